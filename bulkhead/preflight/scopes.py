"""The variables of a host for each application, evaluated without repetition.

Ansible compiles and renders a variable again for every reference to it, and Bulkhead's derived variables are
many levels deep. Here they are evaluated from the bottom up, and their values replace their templates. Hosts
and applications share a result if the template and all its inputs are the same.
"""

import contextlib
import re
from collections.abc import Hashable, Mapping
from typing import Any

from ansible.errors import AnsibleError
from ansible.template import Templar

from bulkhead.config.applications import OVERLAY
from bulkhead.config.sources.ansible_scope import VARIABLES_OF, scope
from bulkhead.preflight.typos import defined_in

_FIRST = ""  # the scope of the first application
# These read variables that a template does not name, and that may differ between hosts or applications.
_IMPLICIT_READERS = frozenset(
    {"lookup", "query", "q", "vars"}
    | {"exporter_ports", "firewall_rules", "in_scope", "memory_limits", "memory_share", "scrape_jobs"}
    | {"pending_applications"}
)


class Scopes:
    def __init__(self, source: Mapping[str, Any], templar: Templar, results: dict[Hashable, Any]) -> None:
        """`results` is shared with the other hosts."""
        self._source, self._templar, self._results = source, templar, results
        # Not the operator's own variables: one in a branch that is not taken may run a lookup.
        self._derived = defined_in("inventories/shared/group_vars/*/*.yml") | OVERLAY.keys()
        self._variables: dict[str, dict[str, Any]] = {}
        self._started: set[tuple[str, str]] = set()
        self._fingerprints: dict[tuple[str, str], str] = {}  # of the evaluated variables

    def value(self, application: str, name: str) -> Any:
        """The value for an additional application, or for the first. Raises AnsibleError."""
        variables = self._of(application)
        if (application, name) not in self._fingerprints:
            template, references = variables[name], self._prepare(application, name)
            key = id(template), self._inputs(application, references)
            if key not in self._results:
                value = self._templar.copy_with_new_env(available_variables=variables).template(template)
                self._results[key] = value, repr(value), template  # keeps the template's id in use
            variables[name], self._fingerprints[application, name], _ = self._results[key]
        return variables[name]

    def _prepare(self, application: str, name: str) -> set[str]:
        """Evaluates the variable's inputs, and returns its references."""
        self._started.add((application, name))
        references = _references(self._of(application)[name])
        for own in (application, *(self._additional() if "per_application" in references else ())):
            for reference in sorted(references & self._derived & self._of(own).keys()):
                self._try(own, reference)
        return references

    def _try(self, application: str, name: str) -> None:
        """A variable that fails keeps its template, so that only those fail that really need it."""
        if (application, name) in self._started:
            return
        # An additional application rarely needs what is collected from all, which takes quadratic time.
        if "per_application" not in self._prepare(application, name) or application == _FIRST:
            with contextlib.suppress(AnsibleError):
                self.value(application, name)

    def _inputs(self, application: str, references: set[str]) -> Hashable:
        """Equal for two scopes only if a template with these references has the same value in both."""
        variables = self._of(application)
        if references & _IMPLICIT_READERS:
            return id(variables)
        inputs: dict[str, Hashable] = {}
        for name in references & variables.keys():
            if (application, name) in self._fingerprints:
                inputs[name] = self._fingerprints[application, name]
            elif name != "hostvars" and _references(variables[name]):
                return id(variables)
            else:
                inputs[name] = id(variables[name])
        return frozenset(inputs.items())

    def _additional(self) -> list[str]:
        with contextlib.suppress(AnsibleError, KeyError):
            return list(self.value(_FIRST, "additional_applications"))
        return []

    def _of(self, application: str) -> dict[str, Any]:
        if application not in self._variables:
            overlay = scope(application) if application else {}
            self._variables[application] = {**self._source, **overlay, VARIABLES_OF: self._of}
        return self._variables[application]


def _references(value: Any) -> set[str]:
    """The words in the value's templates, except the names of filters that read only their arguments.

    A filter may have a variable's name. Evaluating that variable for every application takes quadratic time.
    """
    if isinstance(value, str):
        words = re.findall(r"(\|\s*)?(\w+)", value) if "{{" in value or "{%" in value else ()
        return {word for is_filter, word in words if not is_filter or word in _IMPLICIT_READERS}
    if isinstance(value, dict):
        value = [*value, *value.values()]
    return set().union(*map(_references, value)) if isinstance(value, list | tuple) else set()
