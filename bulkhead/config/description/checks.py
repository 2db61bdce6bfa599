"""How a deploy treats problems in the Django settings of a release."""

from collections.abc import Mapping
from typing import Annotated, Any

from pydantic import Field, model_validator

from bulkhead.config.schema import Model, form

OF_SETTINGS = (
    *("load", "overlay", "debug", "sqlite", "secret_key", "published_secret", "database_url", "django"),
    *("localhost", "site_address", "address", "mail", "sessions", "local_cache", "eager_tasks"),
    *("uploads", "overwritten_uploads", "own_storage", "local_files", "unwritable"),
    *("development", "open_permissions", "preview_cookies", "unset", "empty", "env_file", "incomplete"),
)
OF_PAGES = ("page", "redirect", "asset", "mixed_content", "no_page")
# These have no effect. `bulkhead check` warns of them.
OBSOLETE_FIELDS, OBSOLETE_WAIVERS = ("strict", "version"), ("unconfirmed_tasks", "lost_tasks")
Waiver = Annotated[
    str,
    form(
        rf"{'|'.join(OF_SETTINGS + OF_PAGES + OBSOLETE_WAIVERS)}|\w+\.[EW]\d+|[A-Z][A-Z0-9_]*(\.[\w-]+)*",
        "a check of docs/deploy.md#checks-of-settings such as localhost, or a setting such as CACHES.default",
    ),
]


class Checks(Model):
    waive: tuple[Waiver, ...] = Field(
        (), description="Checks to skip, or settings to leave out of all checks.", examples=["[localhost]"]
    )

    @model_validator(mode="before")
    @classmethod
    def _without_obsolete_fields(cls, data: Any) -> Any:
        if not isinstance(data, Mapping):
            return data
        return {name: value for name, value in data.items() if name not in OBSOLETE_FIELDS}

    def waives(self, check: str, setting: str) -> bool:
        return any(waiver == check or f"{setting}.".startswith(f"{waiver}.") for waiver in self.waive)
