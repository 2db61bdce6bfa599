"""Static files and uploads, which nginx serves while the application is busy."""

from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

import pytest
from releases import Cluster
from test_requests import THREADS, crowd, held, working

from bulkhead.operations.releases.manifest import Release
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
            response = cluster.get(url).stdout
            assert f"/* {text} */" in response
            assert headers(response)["cache-control"] == "public, max-age=31536000, immutable"
        # Without a digest. The files of both releases have the same time.
        response = cluster.get("/static/css/site.css", options=f"--header 'If-None-Match: {etag}'").stdout
        assert f"/* {name} */" in response
        assert headers(response)["cache-control"] == "public, max-age=300"
        etag = headers(response)["etag"]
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
def test_uploads_are_served_with_a_sandbox_policy(cluster: Cluster) -> None:
    responses = {}
    for name in ("a.png", "a.html", "a.svg", "a.js"):
        assert cluster.get(f"/save/{name}", options="--data x").stdout.endswith("saved\n")
        response = cluster.get(f"/media/of-users/{name}").stdout
        assert response.endswith("\nx")
        responses[name] = headers(response)
        assert responses[name]["x-content-type-options"] == "nosniff"
    assert "content-security-policy" not in responses["a.png"]
    assert responses["a.html"]["content-security-policy"].endswith("sandbox")
    assert responses["a.svg"]["content-security-policy"].endswith("sandbox")
    assert responses["a.js"]["content-type"].startswith("text/plain")


@pytest.mark.usefixtures("serving")
def test_a_link_among_the_uploads_does_not_publish_other_files(cluster: Cluster) -> None:
    assert cluster.get("/save/a.txt", options="--data x").stdout.endswith("saved\n")
    cluster.node("echo private > /srv/private.txt")
    cluster.node("runuser -u example -- ln -sf /srv/private.txt /mnt/uploads/of-users/link.txt")
    assert " 403 " in cluster.get("/media/of-users/link.txt").stdout


@pytest.mark.usefixtures("serving")
def test_published_uploads_have_types_and_no_hidden_files(cluster: Cluster) -> None:
    for name in (".env", "a.vtt"):
        assert cluster.get(f"/save/{name}", options="--data x").stdout.endswith("saved\n")
    assert " 404 " in cluster.get("/media/of-users/.env").stdout
    assert headers(cluster.get("/media/of-users/a.vtt").stdout)["content-type"] == "text/vtt"
    assert headers(cluster.get("/media/of-users").stdout)["location"] == "/media/of-users/"
    assert headers(cluster.get("/").stdout)["server"] == "nginx"


@pytest.mark.parametrize("port", [8001, 8002], ids=["buffered", "unbuffered"])
@pytest.mark.usefixtures("serving")
def test_the_application_sends_a_file_with_x_accel_redirect(cluster: Cluster, port: int) -> None:
    name = quote("März 100%.html")
    assert cluster.get(f"/save/{name}", options="--data invoice").stdout.endswith("saved\n")
    download = f"/download?file=/protected/of-users/{name}"
    response = cluster.ask(download, port).stdout
    assert response.endswith("\ninvoice")
    assert headers(response)["content-type"].startswith("text/html")
    assert headers(response)["cache-control"] == "private, no-cache"
    assert headers(response)["content-security-policy"].endswith("sandbox")

    response = cluster.ask(f"{download}&Content-Type=application/pdf&Cache-Control=no-store", port, "-r 2-4")
    assert response.stdout.endswith("\nvoi")
    assert response.stdout.lower().count("content-type:") == 1
    assert headers(response.stdout)["content-type"] == "application/pdf"
    assert headers(response.stdout)["cache-control"] == "no-store"
    assert "content-security-policy" not in headers(response.stdout)

    assert cluster.ask(f"/download?file=/media/of-users/{name}", port).stdout.endswith("\ninvoice")
    assert " 404 " in cluster.ask("/download?file=/protected/../../etc/hostname", port).stdout
    assert cluster.ask(f"/protected/of-users/{name}", port).stdout.endswith("\nhello\n")
    assert " 404 " in cluster.ask(f"/.bulkhead-protected/protected/of-users/{name}", port).stdout


def test_services_for_files_cannot_read_the_applications_settings(cluster: Cluster) -> None:
    shown = cluster.node("systemctl show --property=InaccessiblePaths request-static request-media").stdout
    assert shown.split() == ["InaccessiblePaths=/etc/example"] * 2
