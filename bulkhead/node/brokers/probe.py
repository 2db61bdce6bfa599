"""What `bulkhead status` reads on a broker. The settings have "virtual_host", "queues" and "history"."""

from __future__ import annotations

import base64
import json
import re
import threading
import urllib.parse
from typing import Any

from bulkhead.node.probing import LoginError, Settings, fetch

# The management API responds in tens of milliseconds, or hangs on a frozen broker. metrics() is the fallback.
MANAGEMENT_SHARE = 0.4
NO_ALARMS = threading.Event()  # set by members(), usually within MEMBERS_SECONDS
MEMBERS_SECONDS = 0.3
# The fields to request for each queue.
COLUMNS = (
    "name,type,state,messages_ready,messages_unacknowledged,consumers,members,online,leader,head_message_timestamp,"
    "messages_ready_details,messages_unacknowledged_details,message_stats.publish_details,message_stats.ack_details"
)
# A queue's history is some 10 kB, so a broker is asked for that of this many at most.
QUEUES_PER_PAGE = 100
NAMES_PER_REQUEST = 25  # a request line may have 8,000 bytes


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
