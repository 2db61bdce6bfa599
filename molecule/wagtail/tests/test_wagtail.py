"""An unchanged site from Wagtail's project template, on three hosts of 4 GB. The tests run in order."""

import json
import secrets
import ssl
import subprocess
from contextlib import closing
from http.client import HTTPException
from itertools import cycle

import pytest

from bulkhead.node.waiting import poll_until
from bulkhead.status.outside import Connection
from tests.browser import Browser
from tests.lab_operator import RECOVERY_SECONDS, container, run
from tests.load import FAILING_SECONDS, visitors
from tests.sequence.site import PATIENT_SECONDS
from tests.tutorial import DOMAIN, commands, reader_for

ADDRESSES = {f"host{number}": f"198.18.66.1{number}" for number in (1, 2, 3)}
SITE = f"https://{DOMAIN}"
WITH_WAGTAIL = ["uv", "tool", "run", "--quiet", "--from", "wagtail~=7.0.0"]
# 24 megapixels, and just within Wagtail's limit of 10 MB.
PHOTO = """
from PIL import Image
bands = [Image.effect_noise((1500, 1000), 40) for _ in "RGB"]
Image.merge("RGB", bands).resize((6000, 4000)).save("photo.jpg", quality=80)
"""


def server(host):
    return container(host.replace("host", "server"))


@pytest.fixture(scope="module")
def reader(tmp_path_factory):
    home = tmp_path_factory.mktemp("reader")
    subprocess.run([*WITH_WAGTAIL, "wagtail", "start", "shop"], cwd=home, check=True)
    subprocess.run([*WITH_WAGTAIL, "python", "-c", PHOTO], cwd=home, check=True)
    reader = reader_for(home, {server(host): address for host, address in ADDRESSES.items()})
    reader.follow(commands([f"bulkhead@{address}" for address in ADDRESSES.values()]))
    return reader


def submit(browser, button, **fields):
    browser.wait_for(button)
    for name, value in fields.items():
        browser.evaluate(f"document.querySelector('[name={name}]').value = {json.dumps(value)}")
    browser.evaluate(f"document.querySelector({json.dumps(button)}).click()")


@pytest.fixture(scope="module")
def published(reader):
    """The paths of what an editor has published. The template's page type has no field for an image."""
    password = secrets.token_hex()
    manage = f"bulkhead app.run env DJANGO_SUPERUSER_PASSWORD={password} python manage.py"
    assert reader.run(f"{manage} createsuperuser --noinput --username ed --email ed@{DOMAIN}").returncode == 0
    with closing(Browser(reader.home, {DOMAIN: ADDRESSES["host1"]})) as browser:
        browser.open(f"{SITE}/admin/images/add/")
        submit(browser, "form [type=submit]", username="ed", password=password)
        browser.choose_file("#id_file", reader.home / "photo.jpg")
        submit(browser, "form[enctype] [type=submit]", title="Harbour")
        browser.wait_for(".messages", "Harbour")

        browser.open(f"{SITE}/admin/images/1/")
        image = "document.querySelector('.focal-point-chooser img')"
        browser.wait_for(".focal-point-chooser img")
        assert browser.evaluate(f"{image}.decode().then(() => {image}.naturalWidth)") == 800
        rendition = browser.evaluate(f"{image}.src")
        original = browser.evaluate("document.querySelector('a[href*=original]').href")

        browser.open(f"{SITE}/admin/pages/add/home/homepage/3/")
        submit(browser, "[name=action-publish]", title="News", slug="news")
        browser.wait_for(".messages", "published")
        browser.open(f"{SITE}/news/")
        browser.wait_for("body.template-homepage")
        assert "News" in browser.evaluate("document.title")
    return {"page": "/news/", "image": rendition.removeprefix(SITE), "original": original.removeprefix(SITE)}


def download(reader, address, path):
    context = ssl.create_default_context(cafile=reader.home / "root.crt")
    with closing(Connection(address, DOMAIN, context, timeout_seconds=PATIENT_SECONDS)) as connection:
        connection.request("GET", path, headers={"Host": DOMAIN})
        response = connection.getresponse()
        if response.status != 200:
            raise HTTPException(response.status)
        return response.read()


def client(reader, addresses, path):
    expected, turns = download(reader, addresses[0], path), cycle(addresses)

    def send():
        try:
            return "" if download(reader, next(turns), path) == expected else "different content"
        except (OSError, HTTPException) as error:
            return str(error) or type(error).__name__

    return send


def healthy_status(reader):
    report = poll_until(
        lambda: json.loads(reader.run("bulkhead status --json", capture=True).stdout),
        lambda report: not report["findings"],
        seconds=RECOVERY_SECONDS,
        poll_seconds=3,
    )
    assert report["findings"] == []
    return report


@pytest.mark.usefixtures("published")
def test_large_photo_gets_no_process_killed(reader):
    for host in ADDRESSES:
        # The counters of cgroups version 1 and 2.
        files = ("--include=memory.oom_control", "--include=memory.events")
        counts = run("podman", "exec", server(host), "grep", "-rh", *files, "^oom_kill ", "/sys/fs/cgroup")
        assert set(counts.splitlines()) == {"oom_kill 0"}
    assert reader.run("bulkhead status").returncode == 0


@pytest.mark.parametrize("host", ADDRESSES)
def test_page_and_image_stay_up_without_a_host(reader, published, host):
    role = "primary" if healthy_status(reader)["database"]["leader"] == host else "standby"
    live = [address for name, address in ADDRESSES.items() if name != host]
    clients = {kind: client(reader, live, published[kind]) for kind in ("page", "image")}
    full_size = client(reader, live, published["original"])
    run("podman", "kill", server(host))
    try:
        with visitors(f"{host} ({role}) is killed", clients) as visits:
            pass
        assert full_size() == ""
    finally:
        run("podman", "start", server(host))
    assert visits.failed(after=FAILING_SECONDS) == []
