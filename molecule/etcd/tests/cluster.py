"""Client helpers for the scenario's cluster: etcd's JSON gateway, and stopping and starting hosts."""

import base64
import json
import os
import ssl
import urllib.error
import urllib.request
from functools import partial
from pathlib import Path
from typing import Any

import yaml

from bulkhead.operations.skeleton.containers import Nodes
from tests import scenario

STATE = Path(os.environ["BULKHEAD_STATE"])
SECRETS = yaml.safe_load((STATE / "inventory/group_vars/all/secrets.yml").read_text())
MEMBERS = {"etcd1": "198.18.14.41", "etcd2": "198.18.14.42", "etcd3": "198.18.14.43"}
TLS = ssl.create_default_context(cadata=SECRETS["pki_ca_certificate"])


class RefusedError(Exception):
    """A refusal, with etcd's error message."""


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def call(member: str, path: str, token: str | None = None, **body: Any) -> Any:
    request = urllib.request.Request(f"https://{MEMBERS[member]}:2379/v3/{path}", json.dumps(body).encode())
    if token:
        request.add_header("Authorization", token)
    try:
        with urllib.request.urlopen(request, timeout=5, context=TLS) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        raise RefusedError(json.loads(error.read())["message"]) from error


def sign_in(user: str, member: str = "etcd1", password: str | None = None) -> str:
    password = password or SECRETS[f"etcd_{user}_password"]
    return str(call(member, "auth/authenticate", name=user, password=password)["token"])


def put(token: str, key: str, value: str, member: str = "etcd1") -> None:
    call(member, "kv/put", token, key=encode(key), value=encode(value))


def get(token: str, key: str, member: str = "etcd1") -> str | None:
    pairs = call(member, "kv/range", token, key=encode(key)).get("kvs", [])
    return base64.b64decode(pairs[0]["value"]).decode() if pairs else None


def healthy(member: str) -> bool:
    try:
        with urllib.request.urlopen(
            f"https://{MEMBERS[member]}:2379/health", timeout=3, context=TLS
        ) as response:
            return bool(json.load(response)["health"] == "true")
    except OSError:
        return False


def podman(action: str, member: str) -> None:
    Nodes("bulkhead-etcd").inject(member, action)


converge = partial(scenario.converge, "etcd")
