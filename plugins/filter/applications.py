"""Functions of bulkhead/config/applications.py as filters."""

from collections.abc import Callable
from typing import Any

from jinja2 import pass_context

from bulkhead.cluster import recording
from bulkhead.config import applications
from bulkhead.config.description.defaults import completed
from bulkhead.config.footprint import Footprint
from bulkhead.config.schema import plain
from bulkhead.config.tiers import application_units


@pass_context
def in_scope(context: Any, variable: str) -> Any:
    """The variable's value for the application that `application_scope` names."""
    return applications.OVERLAY[variable](applications.Entry(context[applications.SCOPE], context))


@pass_context
def pending_applications(context: Any, names: Any) -> list[str]:
    """Those whose part of the play `bulkhead converge` has not verified on this host (ADR 41)."""
    if context.get("__pki_renewed") and "release" in context["application_roles"]:
        return list(names)  # playbooks/tasks/application.yml passes the renewal on
    skipped = context.get("converge_skipped") or {}
    play, host = context["ansible_play_name"], context["inventory_hostname"]
    return [name for name in names if host not in skipped.get(recording.part(play, name), ())]


def footprint(application: Any, name: str) -> Any:
    """A unit, path or port of the application with this description or suffix."""
    of = Footprint.of_suffix if isinstance(application, str) else Footprint.of
    return getattr(of(plain(application)), name)


def application_names(entries: Any, *, removed: bool = False) -> list[str]:
    return applications.names({applications.VARIABLE: entries}, removed=removed)


def with_additional(first: Any, entries: Any) -> list[dict[str, Any]]:
    descriptions = applications.descriptions({"application": first, applications.VARIABLE: entries})
    return [{"pooling": None, "cache": None, **completed(plain(description))} for description in descriptions]


class FilterModule:
    def filters(self) -> dict[str, Callable[..., Any]]:
        functions = (
            in_scope,
            pending_applications,
            footprint,
            with_additional,
            application_names,
            application_units,
            applications.has_cache,
        )
        return {function.__name__: function for function in functions}
