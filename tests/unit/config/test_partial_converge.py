"""A converge of one tier or of some hosts checks the whole inventory first."""

import pytest

from bulkhead.operations.commands.converge import run


@pytest.mark.real_programs
@pytest.mark.parametrize("selection", ["databases", "--limit app1", "firewall --dry-run"])
def test_misspelled_variable_stops_it_before_any_connection(project, monkeypatch, capsys, selection):
    monkeypatch.setattr(run, "Connections", lambda: pytest.fail("it would connect"))
    project.write("inventories/production/group_vars/all/tuning.yml", "postgres_max_conections: 300\n")
    project.run("converge", *selection.split(), code=2)
    assert "postgres_max_conections" in "".join(capsys.readouterr())
