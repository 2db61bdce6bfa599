"""How a deploy treats problems in the Django settings of a release."""

from typing import Annotated, Literal

from pydantic import Field

from bulkhead.config.schema import Model, form

NAMES = ("debug", "sqlite", "secret_key", "overlay", "localhost", "uploads", "load")
# They can stop a deploy only from `version: 2` on.
SINCE_VERSION_2 = (
    *(
        "published_secret",
        "site_address",
        "address",
        "sessions",
        "local_cache",
        "local_files",
        "unwritable",
        "mail",
    ),
    *("eager_tasks", "development", "open_permissions", "unset", "empty", "django", "incomplete"),
    *("lost_tasks", "unconfirmed_tasks", "overwritten_uploads", "env_file", "own_storage", "database_url"),
)
OF_PAGES = ("page", "redirect", "asset", "mixed_content", "no_page")
Waiver = Annotated[
    str,
    form(
        rf"{'|'.join(NAMES + SINCE_VERSION_2 + OF_PAGES)}|\w+\.[EW]\d+|[A-Z][A-Z0-9_]*(\.[\w-]+)*",
        "a check of docs/checks.md such as localhost, or a setting such as CACHES.default",
    ),
]


class Checks(Model):
    strict: bool = Field(False, description="`true`: a problem stops the deploy. `false`: it is a warning.")
    waive: tuple[Waiver, ...] = Field(
        (), description="Checks to skip, or settings to leave out of all checks.", examples=["[localhost]"]
    )
    version: Literal[1, 2, 3] = Field(1, description="Checks that were added in a later version only warn.")

    def blocks(self, check: str, *, is_certain: bool) -> bool:
        return self.strict and is_certain and (check in NAMES or self.version >= 2)

    def waives(self, check: str, setting: str) -> bool:
        return any(waiver == check or f"{setting}.".startswith(f"{waiver}.") for waiver in self.waive)
