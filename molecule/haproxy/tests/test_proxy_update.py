"""The weekly security update of a load balancer."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from haproxy_nodes import Client, Host, admin, wait_until

from tests.proxy_updates import OUTDATE, UPDATE, VERSION

pytestmark = pytest.mark.usefixtures("well")


def test_update_reloads_haproxy_and_fails_no_request(client: Client, lb1: Host) -> None:
    def worker() -> str:
        return next(line for line in admin(lb1, "show info").splitlines() if line.startswith("Pid:"))

    def send() -> set[int]:
        statuses = set()
        while not stop.wait(0.02):
            statuses.add(client.get().status)
        return statuses

    invocation = "systemctl show --value --property=InvocationID haproxy"
    lb1.check_output(OUTDATE)
    before, old, stop = lb1.check_output(invocation), worker(), threading.Event()

    with ThreadPoolExecutor(1) as pool:
        sent = pool.submit(send)
        try:
            lb1.check_output(UPDATE)
            wait_until("a new worker runs", lambda: worker() != old)
        finally:
            stop.set()

    assert sent.result() == {200}
    assert lb1.check_output(invocation) == before
    assert not lb1.check_output(VERSION + "haproxy").endswith("~")
