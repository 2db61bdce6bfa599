"""A Django view's exception reaches the journal once, and `bulkhead logs` shows it."""

import json
import signal
import subprocess
import uuid

import pytest
from releases import Cluster

from bulkhead.config.places import FILES
from bulkhead.node.waiting import poll_until

testinfra_hosts = ["local://"]

WSGI, ASGI = 8001, 8003
LIVE = "import example, django.core.asgi\napplication = django.core.asgi.get_asgi_application()\n"
EXCEPTION = "LookupError: no such table"


@pytest.fixture(scope="module")
def django(cluster: Cluster):
    files = {
        "example.py": (FILES / "molecule/gunicorn/files/django/example.py").read_text(),
        "live.py": LIVE,
        "requirements.txt": "Django==5.2.19\ngunicorn==27.0.1\n",
    }
    release = cluster.release("django", **files)
    cluster.program(f"switch {release.id}")
    cluster.wait_serving(release.id)
    return release


def logs(*arguments):
    result = subprocess.run(["bulkhead", "logs", *arguments], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
    return result.stdout


def fail(cluster, path, port=WSGI):
    """Returns the request's id, once its traceback is in the journal."""
    request_id = str(uuid.uuid4())
    cluster.ask(path, port, f"--header 'X-Request-ID: {request_id}'")
    command = f"journalctl --all --output=cat REQUEST_ID={request_id}"
    assert poll_until(lambda: EXCEPTION in cluster.node(command).stdout, seconds=30, poll_seconds=0.2)
    return request_id


def tracebacks(cluster):
    return cluster.node("journalctl --sync; journalctl --all --output=cat --unit='example-*'").stdout.count(
        EXCEPTION
    )


@pytest.mark.parametrize("port", [WSGI, ASGI])
@pytest.mark.parametrize("path", ["fail", "stream"])
@pytest.mark.parametrize("logging", ["default", "disabled", "stdout,stderr", "queue"])
def test_an_exception_is_logged_once_with_release_and_request(cluster, django, port, path, logging):
    before = tracebacks(cluster)
    request_id = fail(cluster, f"/{path}?logging={logging}", port)
    entries = [json.loads(line) for line in logs("app1", "--request", request_id, "--json").splitlines()]
    (error,) = [entry for entry in entries if entry["error"]]
    assert (error["release"], error["host"]) == (django.id, "app1")
    assert "in fail\n" in error["message"]
    assert tracebacks(cluster) == before + 1


def test_other_handlers_still_get_the_exception(cluster, django):
    fail(cluster, "/fail?logging=file")
    command = f"cat /run/example/web@{django.id}/log"
    assert poll_until(lambda: EXCEPTION in cluster.node(command).stdout, seconds=30, poll_seconds=0.2)


@pytest.mark.usefixtures("django")
def test_application_log_lines_have_the_request_id_and_are_escaped(cluster):
    output = logs("--request", fail(cluster, "/fail?logging=stdout"))
    assert output.index(r"before\x1b[2J") < output.index(EXCEPTION)
    assert "\x1b" not in output
    assert EXCEPTION in logs("--errors", "--pool", "web", "--lines", "1")
    assert EXCEPTION in logs("app_servers", "--grep", "no such TABLE|no such table", "--since", "5m")
    assert logs("--grep", "a text that no log has") == ""


@pytest.mark.usefixtures("django")
def test_follow_resumes_after_a_lost_connection_and_leaves_no_process(cluster):
    def readers():
        return cluster.node("pgrep --full '^journalctl.*--follow'", check=False).stdout.split()

    command = ["bulkhead", "logs", "app1", "--follow", "--errors", "--lines", "1", "--json"]
    fail(cluster, "/fail?logging=default")
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            process.stdout.readline()
            first = fail(cluster, "/fail?logging=default")
            assert json.loads(process.stdout.readline())["request_id"] == first
            cluster.node(f"kill $(ps -o ppid= -p {readers()[0]}) {' '.join(readers())}")
            second = fail(cluster, "/fail?logging=default")
            assert json.loads(process.stdout.readline())["request_id"] == second
        finally:
            process.send_signal(signal.SIGINT)
    assert process.returncode == 0
    assert poll_until(lambda: not readers(), seconds=30, poll_seconds=0.5)
