"""The names of an application's units, files and ports on the hosts (ADR 47).

The first application has the names that a cluster with one application always had. `bulkhead status` loads
this module, so it must not import pydantic.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

USER_ID, CACHE_PORT, CATCH_UP_PORT = 640, 6379, 8435  # plus the slot
FIRST_PORT = 8001
SLOT_PORTS, PORTS_PER_SLOT = 8501, 20  # for the pools of additional applications, above the tiers' ports
# Each application has its own instance of these.
APPLICATION_UNITS = {
    "request-buffer.service": "request-buffer-{}.service",
    "request-queue.service": "request-queue-{}.service",
    "valkey-server.service": "valkey-server@{}.service",
    "valkey-watch.service": "valkey-watch-{}.service",
    "bulkhead-catch-up.service": "bulkhead-catch-up-{}.service",
}


@dataclass(frozen=True)
class Footprint:
    scope: str = ""  # the name of an additional application
    slot: int = 0

    @classmethod
    def of(cls, description: Mapping[str, Any]) -> Footprint:
        slot = description.get("slot")
        return cls(str(description.get("name", "")), slot) if slot and isinstance(slot, int) else cls()

    @classmethod
    def of_suffix(cls, suffix: str) -> Footprint:
        """For callers that have only the suffix. Its ports are not valid."""
        return cls(suffix[1:])

    @property
    def is_first(self) -> bool:
        return not self.scope

    # --- names ---

    def _joined(self, name: str, separator: str) -> str:
        return name if self.is_first else f"{name}{separator}{self.scope}"

    @property
    def suffix(self) -> str:
        """Ends the names of its files and programs."""
        return self._joined("", "-")

    def identifier(self, name: str) -> str:
        """The name of its secret in the vault, or of its table."""
        return self._joined(name, "_")

    def pool(self, name: str) -> str:
        """The name of a pool or queue where several applications meet: `web`, or `blog.web`."""
        return name if self.is_first else f"{self.scope}.{name}"

    def unit(self, unit: str) -> str:
        """Its instance of a unit. A shared unit keeps its name."""
        is_shared = self.is_first or unit not in APPLICATION_UNITS
        return unit if is_shared else APPLICATION_UNITS[unit].format(self.scope)

    @property
    def web_user(self) -> str:
        return "www-data" if self.is_first else f"{self.scope}-www"

    @property
    def builder_user(self) -> str:
        return f"{self.scope or 'bulkhead'}-build"

    @property
    def bucket(self) -> str:
        return f"uploads{self.suffix}".replace("_", "-")

    def uploads_volume(self, described: str) -> str:
        """The id under which its uploads are backed up."""
        return described if self.is_first else f"{self.scope}_uploads"

    # --- paths ---

    def services_file(self, role: str) -> str:
        """Lists the services of a role for the release program."""
        return f"/etc/bulkhead/release{self.suffix}.d/{role}.json"

    @property
    def drain_mark(self) -> str:
        return f"/var/lib/bulkhead/drained{self.suffix}"

    @property
    def maintenance_map(self) -> str:
        """Its name among HAProxy's maps."""
        return f"maintenance{self.suffix}.map"

    @property
    def builder_directory(self) -> str:
        return f"/var/lib/bulkhead-build{self.suffix}"

    @property
    def cache_directory(self) -> str:
        return "/var/lib/valkey" if self.is_first else f"/var/lib/valkey/data{self.suffix}"

    def store_key(self, file: str) -> str:
        """The path of a file in the release store and in its bucket."""
        return file if self.is_first else f"applications/{self.scope}/{file}"

    # --- numbers ---

    @property
    def user_id(self) -> int:
        return USER_ID + self.slot

    @property
    def cache_port(self) -> int:
        return CACHE_PORT + self.slot

    @property
    def catch_up_port(self) -> int:
        return CATCH_UP_PORT + self.slot

    @property
    def first_pool_port(self) -> int:
        return SLOT_PORTS + PORTS_PER_SLOT * self.slot if self.slot else FIRST_PORT
