"""The checks that a finished task leaves for the next converge."""

from types import SimpleNamespace

import pytest

from bulkhead.cluster.recording import UNCOVERED, Check
from bulkhead.config.places import FILES
from plugins.callback.bulkhead_record import checks_of


@pytest.mark.parametrize(("lines", "checks"), [([], []), (["too low"], [Check(UNCOVERED, "Warn")])])
def test_only_a_warning_that_is_shown_makes_its_play_run_again(lines, checks):
    task = SimpleNamespace(
        action="bulkhead_warning",
        tags=[],
        delegate_to=None,
        get_name=lambda: "Warn",
        get_path=lambda: f"{FILES}/roles/release/tasks/memory.yml:1",
    )
    assert checks_of(task, {"lines": lines}, {"changed": False}) == checks
