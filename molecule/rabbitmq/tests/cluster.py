"""Helpers that use the scenario's cluster as clients and operators do, and stop and start its hosts."""

import base64
import json
import os
import shlex
import ssl
import subprocess
import threading
import urllib.error
import urllib.request
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

import testinfra
import yaml

from bulkhead.operations.skeleton.containers import Nodes
from tests import scenario
from tests.scenario import wait_until

STATE = Path(os.environ["BULKHEAD_STATE"])
SECRETS = yaml.safe_load((STATE / "inventory/group_vars/all/secrets.yml").read_text())
MEMBERS = {"mq1": "198.18.17.51", "mq2": "198.18.17.52", "mq3": "198.18.17.53"}
NODES = {f"rabbit@{member}" for member in MEMBERS}
APPLICATION = "forge"
TLS = ssl.create_default_context(cadata=SECRETS["pki_ca_certificate"])


def ask(member: str, path: str, user: str = "operator", password: str | None = None) -> Any:
    """The management API's response, the status code if it refuses, or nothing."""
    password = password or SECRETS["rabbitmq_operator_password"]
    request = urllib.request.Request(f"https://{MEMBERS[member]}:15671/api/{path}")
    request.add_header("Authorization", "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode())
    try:
        with urllib.request.urlopen(request, timeout=5, context=TLS) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        return error.code
    except OSError:
        return None


def running(member: str) -> set[str]:
    """The brokers that run, as this one sees it."""
    nodes = ask(member, "nodes")
    return {broker["name"] for broker in nodes if broker["running"]} if isinstance(nodes, list) else set()


def sees_all(member: str) -> bool:
    nodes = ask(member, "nodes")
    return (
        isinstance(nodes, list)
        and {broker["name"] for broker in nodes if broker["running"]} == NODES
        and not any(broker.get("mem_alarm") for broker in nodes)
    )


def replicas_are_online() -> bool:
    """Every quorum queue has a copy on every broker, and all of them are online."""
    queues = ask("mq1", f"queues/{APPLICATION}")
    return isinstance(queues, list) and all(
        set(queue.get("online", [])) == NODES for queue in queues if queue["type"] == "quorum"
    )


def is_healthy() -> bool:
    return all(map(sees_all, MEMBERS)) and replicas_are_online()


def wait_until_healthy(seconds: float = 180) -> float:
    return wait_until(is_healthy, seconds, "all brokers run, and every queue has its copies")


def node(member: str) -> Any:
    return testinfra.get_host(f"ansible://{member}")


def podman(action: str, member: str) -> None:
    Nodes("bulkhead-rabbitmq").inject(member, action)


converge = partial(scenario.converge, "rabbitmq")


def bulkhead(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["bulkhead", *arguments], capture_output=True, text=True, timeout=1800, check=False)


def times(member: str, *names: str) -> list[int]:
    """When the broker's unit entered these states. The hosts share a kernel, and so a clock."""
    properties = [f"--property {name}TimestampMonotonic" for name in names]
    shown = node(member).check_output(f"systemctl show {' '.join(properties)} rabbitmq-server")
    known = dict(line.split("=") for line in shown.splitlines())
    return [int(known[f"{name}TimestampMonotonic"]) for name in names]


def started() -> dict[str, int]:
    return {member: times(member, "ActiveEnter")[0] for member in MEMBERS}


@dataclass
class Numbers:
    """The messages confirmed to the publisher, and those that the consumer received."""

    confirmed: int = 0
    result: dict[str, Any] = field(default_factory=dict)

    def go_on(self, more: int = 50, seconds: float = 90) -> float:
        """Waits for this many more confirms, and returns the seconds it took."""
        goal = self.confirmed + more
        return wait_until(lambda: self.confirmed >= goal, seconds, f"{more} more confirmed messages")

    def stand_still(self, looks: int = 6, seconds: float = 60) -> None:
        """Waits until nothing is confirmed for this many polls."""
        seen: list[int] = []

        def stands() -> bool:
            seen.append(self.confirmed)
            return len(seen) > looks and len(set(seen[-looks:])) == 1

        wait_until(stands, seconds, "publishers wait")


@contextmanager
def numbering(name: str) -> Iterator[Numbers]:
    """A publisher and a consumer on client1, for as long as the block runs; then nothing may be missing."""
    settings = {
        "hosts": list(MEMBERS.values()),
        "queue": f"{APPLICATION}.{name}",
        "user": APPLICATION,
        "password": SECRETS["rabbitmq_application_password"],
        "virtual_host": APPLICATION,
        "authority": SECRETS["pki_ca_certificate"],
    }
    numbers = Numbers()
    with (STATE / "log" / f"{name}.stderr").open("w") as errors:
        client = subprocess.Popen(
            ["ssh", "-F", str(STATE / "ssh_config"), "client1", "/usr/local/bin/number-messages"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, text=True,
        )  # fmt: skip
        assert client.stdin
        assert client.stdout

        def read() -> None:
            assert client.stdout
            for line in client.stdout:
                report = json.loads(line)
                if isinstance(report, int):
                    numbers.confirmed = report
                else:
                    numbers.result = report

        reader = threading.Thread(target=read)
        reader.start()
        client.stdin.write(json.dumps(settings) + "\n")
        client.stdin.flush()
        try:
            numbers.go_on()
            yield numbers
        finally:
            client.stdin.close()
            reader.join(180)
            client.wait(10)
    print(f"\n{name}: {numbers.result}")
    assert numbers.result["confirmed"] >= 50
    assert numbers.result["missing"] == []


# Connects, makes the calls in the settings, and prints the result.
TRY = """
import amqp, json, sys
given = json.loads(sys.stdin.readline())
tls = None
if given["tls"]:
    context = {"cadata": given["authority"], "check_hostname": True}
    tls = {"context": context, "server_hostname": given["host"]}
connection = amqp.Connection(
    host="%s:%d" % (given["host"], given["port"]), userid=given["user"], password=given["password"],
    virtual_host=given["virtual_host"], ssl=tls, login_method=given["mechanism"],
    connect_timeout=10, read_timeout=10, write_timeout=10,
)
try:
    connection.connect()
    channel = connection.channel()
    for name, arguments in given["calls"]:
        getattr(channel, name)(**arguments)
    if given["refuse"]:  # publishes a message, and gives it back as often as it comes
        channel.basic_publish_confirm(amqp.Message("x"), routing_key=given["refuse"])
        while message := channel.basic_get(given["refuse"]):
            channel.basic_reject(message.delivery_tag, True)
    print("in")
    connection.close()
except Exception as error:
    print("refused", type(error).__name__, error)
"""


def attempt(*calls: tuple[str, dict[str, Any]], **changes: Any) -> str:
    """The result of these channel calls for a client on client1."""
    settings = {
        "host": MEMBERS["mq1"],
        "port": 5671,
        "tls": True,
        "user": APPLICATION,
        "password": SECRETS["rabbitmq_application_password"],
        "virtual_host": APPLICATION,
        "mechanism": "PLAIN",
        "authority": SECRETS["pki_ca_certificate"],
        "calls": calls,
        "refuse": None,
        **changes,
    }
    command = ["ssh", "-F", str(STATE / "ssh_config"), "client1", f"python3 -c '{TRY}'"]
    run = subprocess.run(
        command, input=json.dumps(settings) + "\n", capture_output=True, text=True, timeout=60, check=True
    )
    return run.stdout.strip()


CONNECT = """
import amqp, json, sys
given = json.loads(sys.stdin.readline())
context = {"cadata": given["authority"], "check_hostname": True}
connection = amqp.Connection(
    host=given["host"] + ":5671", userid=given["user"], password=given["password"],
    virtual_host=given["virtual_host"], ssl={"context": context, "server_hostname": given["host"]},
)
connection.connect()
channel = connection.channel()
"""


def on_client(program: str, **given: Any) -> str:
    """Runs Python on client1, with `given`, and the application's `connection` and `channel`."""
    login = {
        "host": MEMBERS["mq1"],
        "user": APPLICATION,
        "password": SECRETS["rabbitmq_application_password"],
        "virtual_host": APPLICATION,
        "authority": SECRETS["pki_ca_certificate"],
    }
    source = shlex.quote(f"{CONNECT}{program}\nconnection.close()")
    command = ["ssh", "-F", str(STATE / "ssh_config"), "client1", f"python3 -c {source}"]
    return subprocess.check_output(command, input=json.dumps(login | given) + "\n", text=True, timeout=1800)


FILL = """
published, unconfirmed = 0, set()
connection.on_blocked = lambda reason: sys.exit(f"blocked after {published} messages")

def confirm(tag, multiple):
    unconfirmed.difference_update([other for other in unconfirmed if other <= tag] if multiple else [tag])

def await_confirms():
    while unconfirmed:
        connection.drain_events(timeout=180)

channel.confirm_select()
channel.events["basic_ack"].add(confirm)
message = amqp.Message(b"x" * given["bytes"], delivery_mode=2)
for name, count in given["queues"].items():
    if count is None:
        channel.queue_delete(name)
        continue
    channel.queue_declare(name, durable=True, auto_delete=False)
    for _ in range(count):
        published += 1
        unconfirmed.add(published)
        channel.basic_publish(message, routing_key=name)
        if len(unconfirmed) >= 1000:
            await_confirms()
await_confirms()
"""


def fill(queues: Mapping[str, int | None], message_bytes: int = 0) -> None:
    """Declares queues with this many confirmed messages; None deletes one. Fails if a broker blocks."""
    on_client(FILL, queues=queues, bytes=message_bytes)
