"""Preflight evaluates each variable once, and gets the value that a task would."""

import re

import pytest
from ansible.errors import AnsibleError
from ansible.template import Templar, trust_as_template

from bulkhead.config.places import FILES
from bulkhead.preflight.scopes import _IMPLICIT_READERS, Scopes, _references


def hosts(**templates):
    """The names of `templates` that the shared group_vars have count as Bulkhead's own."""
    source, results = {name: trust_as_template(text) for name, text in templates.items()}, {}
    return [Scopes({**source, "inventory_hostname": host}, Templar(), results) for host in ("one", "two")]


@pytest.mark.parametrize(
    "template",
    [
        "{{ inventory_hostname }}",
        "{{ node_address }}",
        "{{ own }}",
        "{{ [{'a': {'b': 1}}, inventory_hostname][1] }}",
    ],
)
def test_hosts_get_their_own_values(template):
    name = "{{ inventory_hostname }}"
    scopes = hosts(media_root=template, node_address=name, own=name)
    assert [host.value("", "media_root") for host in scopes] == ["one", "two"]


def test_hosts_share_a_value_whose_inputs_are_equal():
    one, two = hosts(volumes="{{ [node_address] }}", node_address="{{ inventory_hostname != '' }}")
    assert one.value("", "volumes") is two.value("", "volumes")


def test_broken_variable_fails_only_those_that_need_it():
    one, _ = hosts(volumes="{{ missing }}", media_root="{{ volumes if false else 1 }}", own="{{ volumes }}")
    assert one.value("", "media_root") == 1
    with pytest.raises(AnsibleError, match="missing"):
        one.value("", "own")


def test_value_is_not_rendered_twice():
    one, _ = hosts(volumes="{{ '{{ missing }}' }}", media_root="{{ volumes }}")
    assert one.value("", "media_root") == "{{ missing }}"


def test_filter_does_not_refer_to_the_variable_of_its_name():
    assert _references("{{ volumes | haproxy_pools(node_address) }}") == {"volumes", "node_address"}
    assert "memory_share" in _references("{{ 1 | memory_share }}")


def test_filters_that_read_a_hosts_variables_are_known():
    filters = "".join(file.read_text() for file in (FILES / "plugins/filter").glob("*.py"))
    with_context = set(re.findall(r"^@pass_context\ndef (\w+)", filters, re.MULTILINE))
    # These read only the names of groups, which all hosts share.
    assert with_context - _IMPLICIT_READERS == {"backup_hosts", "tier_hosts", "tier_values"}
