"""A minimal application with the behavior that the tests need."""

import os
import pathlib
import shutil
import sys
import tempfile
import time
from urllib.parse import parse_qs, quote

HERE = pathlib.Path(__file__).parent
if "EXAMPLE_CRASH" in os.environ and "gunicorn" in sys.modules:  # so that it passes the checks
    raise RuntimeError("this setting breaks the application")
LEAKED = []
while (HERE / "leaks").exists():
    LEAKED.append(b"x" * 2**24)
    time.sleep(0.05)  # the rate of the leak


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


def ticks(_query):
    def pieces():
        try:
            while True:
                yield b"tick\n"
                time.sleep(1.8)  # longer than the worker's loop takes
        finally:
            print("ticks stopped", flush=True)

    return "200 OK", pieces()


def protected(query):
    """Lets nginx send a file."""
    headers = [(name, query[name][0]) for name in ("Content-Type", "Cache-Control") if name in query]
    return "200 OK", [b""], ("X-Accel-Redirect", quote(query["file"][0])), *headers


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


def allocate(query):
    block = b"x" * (int(query["megabytes"][0]) * 2**20)
    if "leak" in query:
        LEAKED.append(block)
    return "200 OK", [b"allocated\n"]


def cache(query):
    """Fills the page cache."""
    with tempfile.TemporaryFile() as file:
        file.writelines(b"x" * 2**20 for _ in range(int(query["megabytes"][0])))
    return "200 OK", [b"cached\n"]


def hello(_query):
    return "200 OK", [b"hello\n"]


PATHS = {
    "/readyz": readyz,
    "/stream": stream,
    "/ticks": ticks,
    "/download": protected,
    "/environment": environment,
    "/slow": slow,
    "/api/slow": slow,
    "/hold": hold,
    "/api/hold": hold,
    "/allocate": allocate,
    "/api/cache": cache,
    "/page": page,
    "/which": which,
}


def read_as_django_does(environ):
    return environ["wsgi.input"].read(int(environ.get("CONTENT_LENGTH") or 0))


def application(environ, start_response):
    if environ["PATH_INFO"].startswith("/save/"):
        place = pathlib.Path(os.environ["MEDIA_ROOT"], "of-users")
        place.mkdir(exist_ok=True)
        (place / environ["PATH_INFO"].encode("latin-1").decode().removeprefix("/save/")).write_bytes(
            environ["wsgi.input"].read()
        )
        status, body, *headers = "200 OK", [b"saved\n"]
    elif environ["PATH_INFO"] == "/upload":
        status, body, *headers = "200 OK", [str(len(read_as_django_does(environ))).encode()]
    elif environ["PATH_INFO"] == "/session":
        cookies = [("Set-Cookie", "csrf=1; Secure"), ("Set-Cookie", "session=2; Path=/")]
        sent = environ.get("HTTP_COOKIE", "")
        status, body, *headers = "200 OK", [sent.encode()], *cookies[: 1 if sent else 2]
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
