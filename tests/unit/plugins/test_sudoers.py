"""Who gets sudo on the hosts."""

from pathlib import Path

import jinja2
import pytest
from ansible.plugins.filter.core import to_bool

from bulkhead.config.operators import is_admin

TEMPLATE = Path(__file__).resolve().parents[3] / "roles/base/templates/sudoers.j2"


@pytest.mark.parametrize(
    ("operator", "rights"),
    [
        ({}, ["ada ALL=(ALL:ALL) NOPASSWD: ALL"]),
        ({"sudo": True}, ["ada ALL=(ALL:ALL) NOPASSWD: ALL"]),
        ({"sudo": "yes"}, ["ada ALL=(ALL:ALL) NOPASSWD: ALL"]),
        ({"sudo": False}, []),
        ({"sudo": "no"}, []),
        ({"sudo": "false"}, []),
        ({"role": "viewer"}, []),
    ],
    ids=str,
)
def test_an_operator_has_sudo_unless_it_is_denied(operator: dict[str, object], rights: list[str]) -> None:
    environment = jinja2.Environment(trim_blocks=True, autoescape=False)  # noqa: S701  # sudo's own format
    environment.filters["bool"] = to_bool
    template = environment.from_string(TEMPLATE.read_text())
    admins = list(filter(is_admin, [{"name": "ada", "keys": [], **operator}]))
    rendered = template.render({"ansible_managed": "", "__base_admins": admins})
    assert [line for line in rendered.splitlines() if not line.startswith("#")] == rights
