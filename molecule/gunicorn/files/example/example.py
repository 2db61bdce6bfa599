"""A minimal application with the behavior that the tests need."""

import os
import pathlib
import shutil
import sys
import time
from urllib.parse import parse_qs

HERE = pathlib.Path(__file__).parent


def readyz(_query):
    # A release that carries this file is never ready.
    if (HERE / "unready").exists() or os.environ.get("EXAMPLE_READY") != "yes":
        return "503 Service Unavailable", [b"the release says no\n"]
    return "200 OK", [b"ready\n"]


def stream(query):
    seconds = int(query.get("seconds", ["5"])[0])

    def pieces():
        for number in range(seconds * 10):
            yield f"{number:06d}\n".encode()
            time.sleep(0.1)
        yield b"whole\n"

    return "200 OK", pieces()


def environment(query):
    return "200 OK", [os.environ.get(query["name"][0], "(not set)").encode()]


def slow(query):
    time.sleep(float(query["seconds"][0]))
    return "200 OK", [b"done\n"]


def hold(_query):
    """Keeps a thread busy until the test releases it."""
    while os.path.exists("/run/hold"):
        time.sleep(0.05)  # poll interval
    return "200 OK", [b"done\n"]


def which(query):
    return "200 OK", [str(shutil.which(query["name"][0])).encode()]


def page(query):
    """A page with a Content-Length header, like Django's pages."""
    size = int(query["bytes"][0])
    return "200 OK", [b"x" * size], ("Content-Length", str(size))


def hello(_query):
    return "200 OK", [b"hello\n"]


PATHS = {
    "/readyz": readyz,
    "/stream": stream,
    "/environment": environment,
    "/slow": slow,
    "/api/slow": slow,
    "/hold": hold,
    "/api/hold": hold,
    "/page": page,
    "/which": which,
}


def application(environ, start_response):
    if environ["PATH_INFO"].startswith("/save/"):
        place = pathlib.Path(os.environ["MEDIA_ROOT"], "of-users")
        place.mkdir(exist_ok=True)
        (place / environ["PATH_INFO"].removeprefix("/save/")).write_bytes(environ["wsgi.input"].read())
        status, body, *headers = "200 OK", [b"saved\n"]
    elif environ["PATH_INFO"] == "/upload":
        status, body, *headers = "200 OK", [str(len(environ["wsgi.input"].read())).encode()]
    elif environ["PATH_INFO"] == "/who":
        names = ("REMOTE_ADDR", "SERVER_PORT", "wsgi.url_scheme", "HTTP_X_FORWARDED_FOR")
        status, body, *headers = "200 OK", [" ".join(environ.get(name, "-") for name in names).encode()]
    else:
        status, body, *headers = PATHS.get(environ["PATH_INFO"], hello)(parse_qs(environ["QUERY_STRING"]))
    start_response(
        status,
        [
            *headers,
            ("X-Release", os.environ["RELEASE_ID"]),
            ("X-Served-By", os.environ["NODE_NAME"]),
            ("X-Process", str(os.getpid())),
        ],
    )
    return body


if __name__ == "__main__" and sys.argv[1:] == ["migrate"]:
    print(f"migrating as {os.getuid()} for {os.environ['RELEASE_ID']} with {os.environ['DATABASE_HOST']}")
    if (HERE / "unmigratable").exists():
        sys.exit("the migration fails")
