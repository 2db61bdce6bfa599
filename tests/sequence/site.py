"""A scenario's application as its users reach it: over HTTPS, through the public addresses."""

from __future__ import annotations

import itertools
import json
import threading
import time
from base64 import b64encode
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from http.client import HTTPException
from typing import Any

from bulkhead.config.inventory import Inventory
from bulkhead.status.outside import Connection, client_context
from tests.sequence.model import Write

TIMEOUT_SECONDS = 15
# Longer than a load balancer holds requests during a failover. Otherwise a write could follow its timeout.
PATIENT_SECONDS = 60
WRITE_PAUSE_SECONDS = 0.4
CSRF_TOKEN = "x" * 32  # Django compares the header with the cookie


class Site:
    response_seconds = TIMEOUT_SECONDS

    def __init__(self, inventory: Inventory) -> None:
        self.addresses = inventory.public_addresses
        self.has_uploads = bool(inventory.hosts("object_stores"))
        self._name = inventory.variables["public_names"][0]
        self._headers = {
            "Host": self._name,
            "Accept": "application/json",
            "Origin": f"https://{self._name}",
            "Cookie": f"csrftoken={CSRF_TOKEN}",
            "X-CSRFToken": CSRF_TOKEN,
        }
        if login := inventory.variables.get("site_login"):
            credentials = f"{login['user']}:{inventory.variables['site_password']}"
            self._headers["Authorization"] = f"Basic {b64encode(credentials.encode()).decode()}"
        self._context = client_context(inventory)

    def request(self, method: str, path: str, address: str) -> Any:
        """Returns the JSON of a successful response, or None."""
        return self.attempt(method, path, address)[0]

    def attempt(self, method: str, path: str, address: str) -> tuple[Any, str]:
        """Returns the JSON of a successful response and "", or None and the cause of the failure."""
        connection = Connection(address, self._name, self._context, timeout_seconds=TIMEOUT_SECONDS)
        try:
            with closing(connection):
                connection.connect()
                connection.sock.settimeout(self.response_seconds)
                connection.request(method, path, headers=self._headers)
                response = connection.getresponse()
                if response.status == 200:
                    return json.load(response), ""
                return None, f"{response.status}, request {response.getheader('X-Request-ID')}"
        except (OSError, HTTPException) as error:
            return None, f"{type(error).__name__} at {address}"

    @contextmanager
    def write_load(self, writes: list[Write]) -> Iterator[None]:
        """Inserts one row at a time during the block, and appends each attempt to `writes`.

        An attempt is listed before it is sent, because a reader may see its row before the response arrives.
        """
        stop = threading.Event()
        self.response_seconds = PATIENT_SECONDS

        def insert_rows() -> None:
            # Starts above the numbers of earlier runs, including those that a restore has undone.
            numbers = itertools.count(int(time.time()) * 1000)
            for number, address in zip(numbers, itertools.cycle(self.addresses)):
                sent = time.time()
                writes.append(Write(number, sent, float("inf"), None))
                response = self.request("POST", f"/rows/{number}", address)
                writes[-1] = Write(number, sent, time.time(), response and response["server_started"])
                if stop.wait(WRITE_PAUSE_SECONDS):
                    return

        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(insert_rows)
            try:
                yield
            finally:
                stop.set()
                writer.result()
