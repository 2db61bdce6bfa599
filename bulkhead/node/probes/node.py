"""Runs on every host for `bulkhead status`: reads the parts that it is asked for. It changes only its own
records of disk usage and pending updates. Each part is the function of its name, in this program or in
another that is sent with it.

The argument is JSON: {"parts": [names], "node_address": "...", "services": [units]}, on a broker also
"virtual_host", "queues" and "history". The sender adds the call of main(), with secrets. The output is JSON:
{"parts": {name: result}, "errors": {name: reason}, "late": {name: seconds}}, where "late" lists the errors
that are only timeouts. Parts run concurrently and share a deadline of LIMIT_SECONDS, so a hung part does not
hide the others.

Parts import HTTP and TLS themselves: that takes a third of the startup time, and many hosts need neither.
"""

import base64
import contextlib
import functools
import glob
import json
import os
import pathlib
import queue
import re
import subprocess
import sys
import threading
import time
import urllib.parse
from typing import Any

from bulkhead.node.files import replace
from bulkhead.node.load_balancers.haproxy_socket import ADMIN_SOCKET
from bulkhead.node.load_balancers.haproxy_socket import ask as ask_haproxy

Settings = dict[str, Any]

LIMIT_SECONDS = 2.5  # for screens; an operation that acts on the result sets a longer "limit_seconds"
# The management API responds in tens of milliseconds, or hangs on a frozen broker. metrics() is the fallback.
MANAGEMENT_SHARE = 0.4
APT_SECONDS = 1.0  # the wait for a new count of updates
NO_ALARMS = threading.Event()  # set by members(), usually within MEMBERS_SECONDS
MEMBERS_SECONDS = 0.3
LEDGER = "/bulkhead/ledger/"
LEDGER_PAGE = 100  # entries
# Usage samples of each file system. They are in memory, so a full disk does not affect them.
LOOKS = pathlib.Path("/run/bulkhead/disks")
LOOKS_APART_SECONDS = 600
LOOKS_KEPT_SECONDS = 86400
PKI = "/etc/bulkhead/pki/"
# Only these blocks leave the host: an operator's file may also contain a key.
CERTIFICATE = re.compile("-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----")
VERSION = pathlib.Path("/var/lib/bulkhead/version")
# Versions without that file, newest first, by another file that they wrote.
UNRECORDED_VERSIONS = {"/var/lib/bulkhead/format": "0.2.0.dev", "/etc/sudoers.d/bulkhead-operators": "0.1.0"}
RELEASE_PROGRAM = "/usr/local/lib/bulkhead/release"
TLS_LOCK = threading.Lock()  # so that parts share one context
IMPORT_LOCK = threading.Lock()  # the loader of probes/__init__.py is not thread-safe
WATCHDOG = pathlib.Path("/dev/watchdog")
HOLD = pathlib.Path("/run/keepalived/hold")
DRAIN_MAP = pathlib.Path("/etc/haproxy/maps/drain.map")
TRAFFIC = pathlib.Path("/run/haproxy-meter/summary.json")
TRAFFIC_MAX_AGE_SECONDS = 60
ACME = pathlib.Path("/var/lib/bulkhead/acme.json")
ACME_MAX_AGE_SECONDS = 3 * 3600  # a run with a slow DNS provider takes long
# The fields to request for each queue.
COLUMNS = (
    "name,type,state,messages_ready,messages_unacknowledged,consumers,members,online,leader,head_message_timestamp,"
    "messages_ready_details,messages_unacknowledged_details,message_stats.publish_details,message_stats.ack_details"
)
# A queue's history is some 10 kB, so a broker is asked for that of this many at most.
QUEUES_PER_PAGE = 100
NAMES_PER_REQUEST = 25  # a request line may have 8,000 bytes


class LoginError(RuntimeError):
    """A service rejects the password."""


def output(*command: str) -> str:
    """Returns a command's output. Raises its last error line if it fails."""
    result = subprocess.run(command, capture_output=True, text=True, timeout=LIMIT_SECONDS, check=False)
    if result.returncode:
        errors = result.stderr.strip().splitlines() or [f"exited with code {result.returncode}"]
        raise RuntimeError(f"{command[0]}: {errors[-1]}")
    return result.stdout


def addresses(_settings: Settings) -> list[str]:
    """The addresses assigned to this host. Skips lo, where an old owner keeps one for its
    connections."""
    links = json.loads(output("ip", "-json", "address", "show"))
    return [
        entry["local"]
        for link in links
        if link["ifname"] != "lo"
        for entry in link.get("addr_info", [])
        if "local" in entry
    ]


def units(settings: Settings) -> dict[str, Any]:
    """Failed units of the whole host, and the state of the services that it should run."""
    listed = json.loads(output("systemctl", "list-units", "--state=failed,running", "--output=json"))
    states = {unit["unit"]: unit["active"] for unit in listed}
    return {
        "failed": [unit for unit, state in states.items() if state == "failed"],
        "services": {unit: states.get(unit) or state_of(unit) for unit in settings["services"]},
    }


def state_of(unit: str) -> str:
    text = output("systemctl", "show", "--property=LoadState,ActiveState", unit)
    properties = dict(line.split("=", 1) for line in text.splitlines())
    return "not installed" if properties["LoadState"] == "not-found" else properties["ActiveState"]


def certificates(_settings: Settings) -> dict[str, str]:
    """The host's certificate and CAs in PEM format, by file name. The controller parses them."""
    texts = {}
    for name in ("node.crt.previous", "ca.crt.previous", "node.crt", "ca.crt"):
        with contextlib.suppress(FileNotFoundError):
            texts[name] = "\n".join(CERTIFICATE.findall(pathlib.Path(PKI, name).read_text(errors="replace")))
    return texts


def acme(_settings: Settings) -> dict[str, dict[str, Any]]:
    """The state of each public name's certificate (acme/install.py)."""
    if not ACME.exists():
        return {}
    report = json.loads(ACME.read_text())
    names: dict[str, dict[str, Any]] = report["names"]
    if time.time() - report["written_at"] > ACME_MAX_AGE_SECONDS:
        error = "bulkhead-acme.timer is not running"
        for state in names.values():
            state.update(
                cause="timer", error=error, failing_since=state["failing_since"] or report["written_at"]
            )
    return names


def version(_settings: Settings) -> str | None:
    """The version of Bulkhead that last applied role base here. None: no version has."""
    if VERSION.exists():
        return VERSION.read_text().strip()
    return next((version for file, version in UNRECORDED_VERSIONS.items() if os.path.exists(file)), None)


def updates(_settings: Settings) -> dict[str, Any]:
    """The fields of Updates (status/facts.py)."""
    from bulkhead.node.updates import cached_pending, lists_age_seconds, reboot_reasons

    report: dict[str, Any] = {"reboot_reasons": reboot_reasons(), "lists_age_seconds": lists_age_seconds()}
    try:
        pending = cached_pending(APT_SECONDS)
    except (OSError, RuntimeError) as error:
        return {**report, "error": str(error)}
    if pending is not None:
        report["packages"] = [update.name for update in pending]
        report["security"] = [update.name for update in pending if update.security]
    return report


def fence(_settings: Settings) -> dict[str, Any]:
    """This host's record of fenced hosts (config/fence.py), and whether it has database data."""
    record = pathlib.Path("/etc/bulkhead/fenced-hosts.json")
    data = [*glob.glob("/var/lib/postgresql/*/*/PG_VERSION"), *glob.glob("/var/lib/etcd/default/member")]
    return {"record": json.loads(record.read_text()) if record.exists() else None, "has_data": bool(data)}


def firewall(_settings: Settings) -> bool:
    """Whether the rules of role firewall are loaded, and will be after a reboot."""
    if not os.path.exists("/etc/systemd/system/multi-user.target.wants/bulkhead-firewall.service"):
        return False
    chains = [
        entry.get("chain", {}) for entry in json.loads(output("nft", "--json", "list chains"))["nftables"]
    ]
    return any(
        chain.get("table") == "bulkhead_firewall" and chain.get("policy") == "drop" for chain in chains
    )


def disks(settings: Settings) -> list[dict[str, Any]]:
    """The file systems of these paths, with their current and earlier usage."""
    return file_systems(settings["disks"])


def volumes(settings: Settings) -> list[dict[str, Any]]:
    """Like disks(), for network file systems. A separate part, so that a hang hides nothing else."""
    return file_systems(settings["volumes"])


def file_systems(places: dict[str, str]) -> list[dict[str, Any]]:
    by_device: dict[int, dict[str, Any]] = {}
    for pattern, contents in places.items():
        for path in glob.glob(pattern):
            mount_point = os.path.realpath(path)
            device = os.stat(mount_point).st_dev
            if device not in by_device:
                while not os.path.ismount(mount_point):
                    mount_point = os.path.dirname(mount_point)
                by_device[device] = {"path": mount_point, "holds": [], **usage(mount_point)}
            if contents not in by_device[device]["holds"]:
                by_device[device]["holds"].append(contents)
    for file_system in by_device.values():
        file_system["earlier"] = remembered(
            file_system["path"], file_system["space"]["used"], file_system["inodes"]["used"]
        )
    return list(by_device.values())


def usage(path: str) -> dict[str, dict[str, int]]:
    """As `df` counts: `free` leaves out what only root may use."""
    now = os.statvfs(path)
    space = {"used": (now.f_blocks - now.f_bfree) * now.f_frsize, "free": now.f_bavail * now.f_frsize}
    return {"space": space, "inodes": {"used": now.f_files - now.f_ffree, "free": now.f_favail}}


def remembered(path: str, space: int, inodes: int) -> list[list[float]]:
    """Two samples of [seconds ago, space, inodes]: the oldest within a day, and the newest that is at least
    LOOKS_APART_SECONDS old. Also records the current usage, in a file that lasts until the next boot."""
    file = LOOKS / (urllib.parse.quote(path, safe="") + ".json")
    now = time.time()
    try:
        samples = [
            sample for sample in json.loads(file.read_text()) if 0 <= now - sample[0] < LOOKS_KEPT_SECONDS
        ]
    except (OSError, ValueError):
        samples = []
    if not samples or now - samples[-1][0] >= LOOKS_APART_SECONDS:
        LOOKS.mkdir(parents=True, exist_ok=True)
        replace(file, json.dumps([*samples, [now, space, inodes]]))
    old = [[now - at, *used] for at, *used in samples if now - at >= LOOKS_APART_SECONDS]
    return old[:1] + old[1:][-1:]


def haproxy(_settings: Settings) -> dict[str, str]:
    commands = ("show info", "show stat", "show servers state")
    return {command: ask_haproxy(ADMIN_SOCKET, command, LIMIT_SECONDS) for command in commands}


def alive(_settings: Settings) -> int:
    """Repeats keepalived's check that HAProxy responds. Returns the HTTP status."""
    import http.client

    connection = http.client.HTTPConnection("127.0.0.1", 8405, timeout=LIMIT_SECONDS)
    connection.request("GET", "/alive")
    return connection.getresponse().status


def traffic(_settings: Settings) -> Any:
    """The last minutes of each pool's requests (load_balancers/haproxy_meter.py)."""
    if not TRAFFIC.exists():
        raise RuntimeError("haproxy-meter.service is not running")
    summary = json.loads(TRAFFIC.read_text())
    if time.time() - summary["at"] > TRAFFIC_MAX_AGE_SECONDS:
        raise RuntimeError("haproxy-meter.service has stalled")
    return summary["pools"]


def public_drained(_settings: Settings) -> bool:
    """Whether the health URL fails on purpose (load_balancers/haproxy_drain.py)."""
    return DRAIN_MAP.exists() and bool(DRAIN_MAP.read_text().strip())


def holds(_settings: Settings) -> list[str]:
    """Addresses that an operation keeps off this host."""
    return marked(HOLD)


def given_up(_settings: Settings) -> list[str]:
    """Addresses that the guard has released: a peer owns them, or no other host is reachable."""
    return marked(HOLD.parent / "yield")


def cloud(_settings: Settings) -> Any:
    """Where the cloud sends the packets of each address, as bulkhead-cloud-addresses knows it."""
    return json.loads(pathlib.Path("/run/bulkhead-cloud-addresses/state.json").read_text())


def marked(room: pathlib.Path) -> list[str]:
    """The files that contain a number other than 0. keepalived treats each as a fault."""
    files = sorted(room.iterdir()) if room.is_dir() else []
    return [file.name for file in files if file.read_text().strip() not in ("", "0")]


@functools.cache
def tls_context() -> Any:
    import ssl

    context = ssl.create_default_context(cafile=PKI + "ca.crt")
    context.load_cert_chain(PKI + "node.crt", PKI + "node.key")
    return context


def fetch(
    settings: Settings,
    port: int,
    path: str,
    body: str | None = None,
    headers: dict[str, str] | None = None,
    share: float = 1.0,
) -> bytes:
    """The response of a service on this host. The request uses the host's own certificate."""
    import http.client

    with TLS_LOCK:
        context = tls_context()
    limit = LIMIT_SECONDS * share
    connection = http.client.HTTPSConnection(settings["node_address"], port, timeout=limit, context=context)
    try:
        connection.request("POST" if body is not None else "GET", path, body=body, headers=headers or {})
        response = connection.getresponse()
        if response.status == http.client.UNAUTHORIZED:
            raise LoginError(f"port {port} rejects this user's password")
        return response.read()
    except TimeoutError:
        raise RuntimeError(f"no response within {limit:g} s") from None


def ask(settings: Settings, port: int, path: str, body: str | None = None) -> Any:
    return json.loads(fetch(settings, port, path, body))


def patroni(settings: Settings) -> dict[str, Any]:
    """Patroni's status, and the findings of bulkhead/node/databases/postgres_watch.py."""
    watch = pathlib.Path("/run/postgres-watch/state.json")
    return {
        "member": ask(settings, 8008, "/patroni"),
        "cluster": ask(settings, 8008, "/cluster"),
        "watch": json.loads(watch.read_text()) if watch.exists() else {},
        "watchdog_armed": is_watchdog_armed(),
    }


def is_watchdog_armed() -> bool | None:
    """Whether Patroni has the watchdog device open, which its API does not report. None: unknown."""
    if not WATCHDOG.exists():
        return False
    try:
        pid = output("systemctl", "show", "--property=MainPID", "--value", "patroni.service").strip()
        descriptors = list(pathlib.Path("/proc", pid, "fd").iterdir())
    except (OSError, RuntimeError, subprocess.TimeoutExpired):
        return None
    return any(os.path.realpath(descriptor) == str(WATCHDOG) for descriptor in descriptors)


def backups(_settings: Settings) -> dict[str, Any]:
    """The results of the last backup check and restore drill (bulkhead/cluster/backups.py)."""
    files = {
        "state": pathlib.Path("/run/postgres-backup/state.json"),
        "drill": pathlib.Path("/var/lib/postgresql/restore/drill.json"),
        "wal": pathlib.Path("/run/postgres-watch/wal.json"),
    }
    return {name: json.loads(file.read_text()) if file.exists() else None for name, file in files.items()}


def volume_backups(_settings: Settings) -> dict[str, Any] | None:
    """The backups of this host's volumes (bulkhead/cluster/volume_backups.py). None: it was not converged."""
    if not pathlib.Path("/etc/bulkhead/volume-backup.json").exists():
        return None
    files = pathlib.Path("/var/lib/bulkhead-volume-backup").glob("*.json")
    return {file.stem: json.loads(file.read_text()) for file in files if not file.name.startswith(".")}


def etcd(settings: Settings) -> dict[str, Any]:
    """Whether it is healthy, and whether it is the leader. From etcd 3.5.28 on, the status needs a login. The
    metrics need none, but take longer."""
    try:
        member = ask(settings, 2379, "/v3/maintenance/status", "{}")
        leads = member.get("leader") == member["header"]["member_id"]
        needs_login = False
    except (LoginError, KeyError):
        leads = "etcd_server_is_leader 1" in fetch(settings, 2381, "/metrics").decode().splitlines()
        needs_login = True
    return {"health": ask(settings, 2379, "/health"), "leads": leads, "needs_login": needs_login}


def etcd_members(settings: Settings) -> Any:
    """Tries without a login first, because a login needs a quorum. From etcd 3.5.28 on, it is required."""
    with contextlib.suppress(LoginError, KeyError, ValueError):
        return ask(settings, 2379, "/v3/cluster/member/list", "{}")["members"]
    return etcd_session(settings).call("cluster/member/list")["members"]


def etcd_session(settings: Settings) -> Any:
    with IMPORT_LOCK:
        from bulkhead.node.etcd_gateway import Gateway

    logins = settings["secrets"].get("etcd_operator_password")
    if not logins:
        raise RuntimeError("etcd_operator_password is not in the inventory: bulkhead secrets")
    gateway = Gateway(f"{settings['node_address']}:2379", PKI + "ca.crt", LIMIT_SECONDS)
    gateway.sign_in("operator", *(login["password"] for login in logins))
    return gateway


def operations(settings: Settings) -> dict[str, Any]:
    """The environment's lock, and its ledger from the last deploy or rollback on."""
    gateway = etcd_session(settings)
    from bulkhead.node.etcd_gateway import decode, encode, end_of

    def search(key: str, **more: Any) -> Any:
        return gateway.call("kv/range", key=encode(key), **more)

    # The latest entries first, in pages: the number of operations since the last deploy is not known before.
    latest = {"limit": LEDGER_PAGE, "sort_order": "DESCEND", "sort_target": "KEY"}
    end = encode(end_of(LEDGER))
    by_revision: dict[int, list[Any]] = {}
    reached_deploy = False
    while end and not reached_deploy:
        page = search(LEDGER, range_end=end, **latest).get("kvs", [])
        end = page[-1]["key"] if len(page) == LEDGER_PAGE else ""
        for pair in page:
            revision = int(decode(pair["key"]).split("/")[-2])
            if reached_deploy and revision not in by_revision:
                break
            entry = json.loads(decode(pair["value"]))
            by_revision.setdefault(revision, []).insert(0, entry)
            reached_deploy = reached_deploy or (
                entry["event"] == "began" and entry["operation"] in ("deploy", "rollback")
            )
    return {"lock": search("/bulkhead/lock"), "operations": sorted(by_revision.items())}


def release(_settings: Settings) -> Any:
    if not pathlib.Path(RELEASE_PROGRAM).exists():
        raise RuntimeError("this host was never converged as an application server or a worker")
    # Not -I: the program of 0.1.0 imports a module from its own directory.
    return json.loads(output(sys.executable, "-ES", RELEASE_PROGRAM, "list"))


def cache(_settings: Settings) -> Any:
    return json.loads(output("/usr/local/lib/bulkhead/valkey-member", "status"))


def manage(settings: Settings, path: str) -> Any:
    """The broker's management API, as a user that may only read."""
    logins = settings["secrets"].get("rabbitmq_operator_password")
    if not logins:
        raise RuntimeError("rabbitmq_operator_password is not in the inventory: bulkhead secrets")
    for login in logins:
        basic = base64.b64encode("{name}:{password}".format_map(login).encode()).decode()
        headers = {"Authorization": f"Basic {basic}"}
        try:
            return json.loads(fetch(settings, 15671, f"/api/{path}", headers=headers, share=MANAGEMENT_SHARE))
        except LoginError as error:
            refusal = error
    raise refusal


def members(settings: Settings) -> list[dict[str, Any]]:
    columns = "name,running,being_drained,mem_alarm,disk_free_alarm,mem_used,mem_limit"
    nodes: list[dict[str, Any]] = manage(settings, f"nodes?columns={columns}")
    if all(node.get("mem_alarm") is node.get("disk_free_alarm") is False for node in nodes):
        NO_ALARMS.set()
    return nodes


def queues(settings: Settings) -> list[dict[str, Any]]:
    """All queues. If there are many, only those in settings["queues"] have their depths and history."""
    first = queue_page(settings)
    if first["page_count"] <= 1:
        return list(first["items"])
    host = urllib.parse.quote(settings["virtual_host"], safe="")
    replicas = manage(settings, f"queues/{host}?disable_stats=true&columns=name,type,members,online,leader")
    detailed = {queue["name"]: queue for queue in named_queues(settings)}
    return [detailed.get(queue["name"], {**queue, "counted": False}) for queue in replicas]


def named_queues(settings: Settings) -> list[dict[str, Any]]:
    """The queues in settings["queues"] that exist, with their history."""
    names = settings["queues"]
    items = []
    for start in range(0, len(names), NAMES_PER_REQUEST):
        pattern = "|".join(map(re.escape, names[start : start + NAMES_PER_REQUEST]))
        items += queue_page(settings, name=f"^({pattern})$", use_regex="true")["items"]
    return [queue for queue in items if queue["name"] in names]  # the broker ignores case


def queue_page(settings: Settings, **filters: str) -> dict[str, Any]:
    host = urllib.parse.quote(settings["virtual_host"], safe="")
    age, step = settings["history"]
    window = {"lengths_age": age, "lengths_incr": step, "msg_rates_age": age, "msg_rates_incr": step}
    query = {"columns": COLUMNS, "page": 1, "page_size": QUEUES_PER_PAGE, **window, **filters}
    page: dict[str, Any] = manage(settings, f"queues/{host}?{urllib.parse.urlencode(query, safe=',')}")
    if "items" not in page:
        raise RuntimeError(f"the broker has no virtual host {settings['virtual_host']}")
    return page


def critical(settings: Settings) -> list[str]:
    """Queues that would lose quorum without this broker. This check asks their replicas. The data of
    queues() may be from before the broker was partitioned from the others."""
    response = manage(settings, "health/checks/node-is-quorum-critical")
    status, listed = response.get("status"), response.get("queues")
    if status == "ok":
        return []
    # "failed" without a list of queues has an unknown cause.
    if status != "failed" or not listed:
        raise RuntimeError(
            f"the broker does not report which queues depend on it: {response.get('reason', response)}"
        )
    # The list also has the broker's internal components, under a placeholder virtual host.
    return sorted(entry["name"] for entry in listed if entry["virtual_host"] == settings["virtual_host"])


def metrics(settings: Settings) -> dict[str, Any]:
    """This broker's alarms, and the depth of the queues that it leads. The metrics endpoint responds at once,
    even while the management API waits for a frozen broker."""
    host = urllib.parse.quote(settings["virtual_host"], safe="")
    families = "family=queue_coarse_metrics&family=queue_consumer_count"
    detailed = fetch(settings, 15691, f"/metrics/detailed?vhost={host}&{families}").decode()
    line = r'^rabbitmq_detailed_queue_(messages_ready|messages_unacked|consumers)\{.*queue="([^"]*)"\} (\d+)'
    by_queue: dict[str, dict[str, int]] = {}
    for metric, name, value in re.findall(line, detailed, re.MULTILINE):
        by_queue.setdefault(name, {})[metric] = int(value)
    # All metrics cost a broker more than the other parts together, and only the alarms are needed.
    everything = "" if NO_ALARMS.wait(MEMBERS_SECONDS) else fetch(settings, 15691, "/metrics").decode()
    alarm = r"^rabbitmq_alarms_(memory|free_disk)\w* 1$"
    return {"queues": by_queue, "alarms": re.findall(alarm, everything, re.MULTILINE)}


def is_loaded() -> bool:
    """Whether processes queue for the CPU, now or in the last minute. Slow responses are then expected."""
    average, _, _, tasks, _ = pathlib.Path("/proc/loadavg").read_text().split()
    cores = os.cpu_count() or 1
    return float(average) > cores or int(tasks.partition("/")[0]) > 2 * cores


def prometheus(settings: Settings) -> dict[str, Any]:
    """Its targets, and what keeps it from alerting (bulkhead/cluster/monitor_state.py)."""

    def api(path: str) -> Any:
        text = fetch(settings, 9090, f"/api/v1/{path}")
        if not text.startswith(b"{"):
            raise RuntimeError("it is starting, and replaying its write-ahead log")
        return json.loads(text)["data"]

    def series(query: str) -> list[dict[str, str]]:
        return [row["metric"] for row in api(f"query?query={urllib.parse.quote(query)}")["result"]]

    own = f'instance=~"[[]?{settings["node_address"]}]?:909[03]"'
    return {
        "now": time.time(),
        "runtime": api("status/runtimeinfo"),
        "targets": [
            (target["labels"].get("host"), target["labels"]["job"], target["lastError"])
            for target in api("targets?state=active")["activeTargets"]
        ],
        "down": series("max_over_time(up[5m]) == 0 and up offset 5m"),
        "failing_rules": series(f"increase(prometheus_rule_evaluation_failures_total{{{own}}}[1m]) > 1"),
        "failing_receivers": series(failing_receivers_query(own)),
    }


def failing_receivers_query(selector: str) -> str:
    """PromQL for the receivers whose last request within a day failed.

    increase() misses the requests before the first scrape of a new receiver, so the totals count too.
    """
    failed = f"alertmanager_notification_requests_failed_total{{{selector}}}"
    total = f"alertmanager_notification_requests_total{{{selector}}}"
    last_failure = f"max_over_time(timestamp(increase({failed}[1m]) > 0)[1d:15s])"
    last_success = f"max_over_time(timestamp(increase({total}[1m]) > increase({failed}[1m]))[1d:15s])"
    return (
        f"(({last_failure} unless {last_success} >= {last_failure}) or ({total} > 0 and {total} == {failed}))"
        f" unless ({total} > 0 and {failed} == 0)"
    )


def alertmanager(settings: Settings) -> dict[str, Any]:
    status = ask(settings, 9093, "/api/v2/status")
    return {
        "now": time.time(),
        "started": status["uptime"],
        "cluster": status["cluster"],
        "receivers": ask(settings, 9093, "/api/v2/receivers"),
        "heartbeats": len(ask(settings, 9093, "/api/v2/alerts?filter=alertname%3DHeartbeat")),
        "silences": ask(settings, 9093, "/api/v2/silences"),
    }


def main(secrets: dict[str, Any]) -> None:
    global LIMIT_SECONDS
    settings = {**json.loads(sys.argv[1]), "secrets": secrets}
    LIMIT_SECONDS = settings.get("limit_seconds", LIMIT_SECONDS)
    if "loaded_limit_seconds" in settings and is_loaded():
        LIMIT_SECONDS = settings["loaded_limit_seconds"]
    late = f"no response within {LIMIT_SECONDS:g} s"
    results: queue.SimpleQueue[tuple[str, Any, str | None]] = queue.SimpleQueue()

    def read_part(name: str) -> None:
        try:
            results.put((name, globals()[name](settings), None))
        except (subprocess.TimeoutExpired, TimeoutError):
            results.put((name, None, late))
        except Exception as error:
            message = getattr(error, "strerror", None) or str(error) or type(error).__name__
            results.put((name, None, message))

    deadline = time.monotonic() + LIMIT_SECONDS
    parts: dict[str, Any] = {}
    errors: dict[str, str] = {}
    waiting = set(settings["parts"])
    for name in settings["parts"]:
        threading.Thread(target=read_part, args=(name,), daemon=True).start()
    while waiting:
        try:
            name, value, problem = results.get(timeout=max(0, deadline - time.monotonic()))
        except queue.Empty:
            errors.update(dict.fromkeys(waiting, late))
            break
        waiting.discard(name)
        if problem is None:
            parts[name] = value
        else:
            errors[name] = problem
    timed_out = {name: LIMIT_SECONDS for name, reason in errors.items() if reason == late}
    print(json.dumps({"parts": parts, "errors": errors, "late": timed_out}), flush=True)
    # Exit without waiting for hung parts.
    os._exit(0)
