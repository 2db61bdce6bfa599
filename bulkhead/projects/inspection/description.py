"""An application's description: its values, some with a comment."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True)
class Line:
    value: Any
    note: str = ""  # for a guess, or for what the operator has to do
    is_open: bool = False  # only a proposal, which needs a decision first


type Lines = dict[str, Line]


@dataclass
class Description:
    application: Lines = field(default_factory=dict)
    settings: Lines = field(default_factory=dict)  # application.environment
    secrets: Lines = field(default_factory=dict)  # by name, without values
    aliases: Lines = field(default_factory=dict)
    varying: Lines = field(default_factory=dict)  # application_environment
    remarks: list[str] = field(default_factory=list)  # comments that belong to no single value
    is_open: bool = True  # the overlay can take statements
    preparations: list[str] = field(default_factory=list)  # Python, before the project's settings
    statements: list[str] = field(default_factory=list)  # after them
    files: dict[str, str] = field(default_factory=dict)  # of the operator's project, by path
    managed: dict[str, str] = field(default_factory=dict)  # Python for the settings that Bulkhead overrides
    packages: set[str] = field(default_factory=set)  # the project's
    traced: set[str] = field(default_factory=set)  # managed settings that must be replaced while they load

    def state(self, statement: str) -> bool:
        """Adds a statement to the overlay, unless the overlay is closed."""
        if self.is_open:
            self.statements.append(statement)
        return self.is_open

    def remark(self, text: str) -> None:
        if text not in self.remarks:
            self.remarks.append(text)

    def unprefixed(self, variable: str) -> str:
        """The variable's name without Django's or the project's prefix. Any other may name a service."""
        return variable.removeprefix("DJANGO_").removeprefix(f"{self.application['name'].value.upper()}_")

    def names(self) -> set[str]:
        """Variables that the application gets from this description."""
        parts: tuple[Mapping[str, Line], ...] = (self.settings, self.secrets, self.aliases, self.varying)
        return {name for part in parts for name in part}
