"""Static files and uploads, which nginx serves while the application is busy."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from releases import Cluster
from test_requests import THREADS, crowd, held, working

from bulkhead.operations.deploy.release import Release
from tests.scenario import wait_until

testinfra_hosts = ["local://"]


def headers(told: str) -> dict[str, str]:
    """Parses the output of `curl --include`, which keeps the original line endings."""
    lines = told.replace("\r", "").partition("\n\n")[0].splitlines()[1:]
    return {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}


def named(cluster: Cluster, release: Release) -> str:
    """URL of the release's file with a digest in its name."""
    directory = f"/srv/example/releases/{release.id}/app/public"
    return "/static/" + cluster.node(f"cd {directory}; ls css/site.*.css").stdout.strip()


def test_pages_of_both_releases_find_their_static_files(
    cluster: Cluster, first: Release, second: Release
) -> None:
    """Ends with the first release, which the next tests use."""
    urls = {named(cluster, first): "first", named(cluster, second): "second"}
    etag = ""
    for current, name in ((second, "second"), (first, "first")):
        cluster.program(f"switch {current.id}")
        for url, text in urls.items():
            answer = cluster.get(url).stdout
            assert f"/* {text} */" in answer
            assert headers(answer)["cache-control"] == "public, max-age=31536000, immutable"
        # Without a digest. The files of both releases have the same time.
        answer = cluster.get("/static/css/site.css", options=f"--header 'If-None-Match: {etag}'").stdout
        assert f"/* {name} */" in answer
        assert headers(answer)["cache-control"] == "public, max-age=300"
        etag = headers(answer)["etag"]
    again = cluster.get("/static/css/site.css", options=f"--header 'If-None-Match: {etag}'")
    assert " 304 " in again.stdout


@pytest.mark.usefixtures("serving")
def test_static_files_are_compressed(cluster: Cluster) -> None:
    for url in ("/static/css/site.css", "/static/css/ready.js"):
        plain, packed = (cluster.get(url, options=option).stdout for option in ("", "--compressed"))
        assert "content-encoding" not in headers(plain)
        assert headers(packed)["content-encoding"] == "gzip"
    assert packed.endswith("\npacked\n")
    assert " 404 " in cluster.get("/static/none.css").stdout


@pytest.mark.usefixtures("serving")
def test_files_need_no_thread(cluster: Cluster) -> None:
    with ThreadPoolExecutor() as clients, held(cluster, cluster.app):
        busy = clients.submit(crowd, cluster, THREADS, "/hold")
        wait_until(lambda: working(cluster) == THREADS, 40, "all threads are busy")
        assert " 200 " in cluster.get("/static/css/site.css").stdout
        assert not busy.done()


@pytest.mark.usefixtures("serving")
def test_uploads_are_served_and_run_nothing_in_the_sites_name(cluster: Cluster) -> None:
    answers = {}
    for name in ("a.png", "a.html", "a.svg", "a.js"):
        assert cluster.get(f"/save/{name}", options="--data x").stdout.endswith("saved\n")
        answer = cluster.get(f"/media/of-users/{name}").stdout
        assert answer.endswith("\nx")
        answers[name] = headers(answer)
        assert answers[name]["x-content-type-options"] == "nosniff"
    assert "content-security-policy" not in answers["a.png"]
    assert answers["a.html"]["content-security-policy"].endswith("sandbox")
    assert answers["a.svg"]["content-security-policy"].endswith("sandbox")
    assert answers["a.js"]["content-type"].startswith("text/plain")


@pytest.mark.usefixtures("serving")
def test_a_link_among_the_uploads_does_not_publish_other_files(cluster: Cluster) -> None:
    assert cluster.get("/save/a.txt", options="--data x").stdout.endswith("saved\n")
    cluster.node("echo private > /srv/private.txt")
    cluster.node("runuser -u example -- ln -sf /srv/private.txt /mnt/uploads/of-users/link.txt")
    assert " 403 " in cluster.get("/media/of-users/link.txt").stdout


def test_services_for_files_cannot_read_the_applications_settings(cluster: Cluster) -> None:
    shown = cluster.node("systemctl show --property=InaccessiblePaths request-static request-media").stdout
    assert shown.split() == ["InaccessiblePaths=/etc/example"] * 2
