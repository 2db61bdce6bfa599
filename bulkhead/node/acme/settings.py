"""The settings that role acme writes, and the program's files."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

SETTINGS = Path("/etc/bulkhead/acme/settings.json")
CA_FILE = SETTINGS.with_name("ca.crt")  # acme_ca_certificate, if it is set
SERVED = SETTINGS.with_name("certificates")  # HAProxy loads every file in it
STATE = Path("/var/lib/bulkhead-acme")  # belongs to the unprivileged user
REPORT = Path("/var/lib/bulkhead/acme.json")  # for `bulkhead status` and the metrics
REQUEST = Path("/run/bulkhead-acme-request")  # touched to skip the backoff


@dataclass(frozen=True)
class Settings:
    names: Sequence[str]
    directory_url: str
    account_key: str = field(repr=False)
    thumbprint: str  # of the account key
    environment: str
    load_balancers: int  # they share the account's rate limits
    email: str = ""
    self_check: bool = True
    dns_provider: str = ""
    lego_options: Sequence[str] = ()
    lego_environment: Mapping[str, str] = field(default_factory=dict, repr=False)  # has secrets
    profile: str = ""
    preferred_chain: str = ""

    @classmethod
    def parse(cls, text: str) -> Settings:
        return cls(**json.loads(text))

    def state_of(self, name: str) -> Path:
        """A name's directory. Another CA or account starts with an empty one, and so gets a certificate."""
        account = hashlib.sha256(f"{self.directory_url} {self.thumbprint}".encode()).hexdigest()[:12]
        return STATE / account / file_stem(name)


def file_stem(name: str) -> str:
    """As lego names the files of a wildcard."""
    return name.replace("*", "_")


def served_file(name: str) -> Path:
    return SERVED / f"{file_stem(name)}.pem"
