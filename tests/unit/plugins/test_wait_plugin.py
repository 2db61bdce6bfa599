"""bulkhead_wait in real runs of Ansible, against a web server and commands on this machine."""

import json
import os
import socket
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

import pytest
import yaml

from bulkhead.config.places import FILES

pytestmark = pytest.mark.real_programs


class Starting(BaseHTTPRequestHandler):
    """Fails twice, and then responds with the number of requests."""

    count = 0

    def do_GET(self) -> None:
        Starting.count += 1
        self.send_response(503 if Starting.count <= 2 else 200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps({"requests": Starting.count}).encode())


def uri(port: int) -> dict[str, Any]:
    return {"url": f"http://127.0.0.1:{port}/", "use_proxy": False}


@pytest.fixture(scope="module", params=["mitogen_linear", "linear"])
def results(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Any:
    """The result of each wait, from one run."""
    directory = tmp_path_factory.mktemp("wait")
    Starting.count = 0
    hangs_later = f"cd {directory}; test -e second && exec sleep 600; touch second; echo starting >&2; exit 3"
    with HTTPServer(("127.0.0.1", 0), Starting) as server, socket.create_server(("127.0.0.1", 0)) as silent:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        waits = {
            "starting": {"uri": uri(server.server_port), "until": "result.json.requests > 3", "seconds": 60},
            "silent": {"uri": uri(silent.getsockname()[1]), "seconds": 2},
            "hanging": {"command": {"argv": ["sh", "-c", hangs_later]}, "seconds": 8},
            "unmet": {"command": {"argv": ["echo", "no"]}, "until": "result.stdout == 'yes'", "seconds": 1},
        }
        tasks: list[dict[str, Any]] = [
            {"bulkhead_wait": {**arguments, "delay": 0.1}, "register": name, "ignore_errors": True}
            for name, arguments in waits.items()
        ]
        tasks.append({"bulkhead_wait": waits["silent"], "check_mode": True, "register": "dry"})
        content = "{{ dict(starting=starting, silent=silent, hanging=hanging, unmet=unmet, dry=dry) }}"
        tasks.append({"copy": {"dest": f"{directory}/results", "content": content}})
        (directory / "play.yml").write_text(yaml.safe_dump([{"hosts": "all", "tasks": tasks}]))
        command = ["ansible-playbook", "--inventory=node,", "--connection=local", "play.yml"]
        environment = {"ANSIBLE_CONFIG": str(FILES / "ansible.cfg"), "ANSIBLE_STRATEGY": request.param}
        subprocess.run(
            [*command, f"--extra-vars=ansible_python_interpreter={sys.executable}"],
            cwd=directory,
            env=os.environ | environment,
            stdin=subprocess.DEVNULL,
            check=True,
            timeout=300,
        )
        server.shutdown()
    return json.loads((directory / "results").read_text())


def test_polls_through_failures_until_the_condition_holds(results: Any) -> None:
    result = results["starting"]
    assert (result["json"], result["failed"], result["changed"]) == ({"requests": 4}, False, False)


def test_deadline_interrupts_a_request(results: Any) -> None:
    assert results["silent"]["failed"]
    assert results["silent"]["elapsed"] < 30, "the default timeout of uri"


def test_deadline_interrupts_a_command_and_reports_the_previous_attempt(results: Any) -> None:
    assert (results["hanging"]["failed"], results["hanging"]["rc"]) == (True, 3)
    assert "starting" in results["hanging"]["msg"]


def test_unmet_condition_fails_with_the_last_result(results: Any) -> None:
    assert (results["unmet"]["failed"], results["unmet"]["stdout"]) == (True, "no")


def test_dry_run_does_not_wait(results: Any) -> None:
    assert results["dry"]["skipped"]
