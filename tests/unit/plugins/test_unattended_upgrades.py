"""What apt makes of role base's settings for unattended upgrades."""

import subprocess

import jinja2
import pytest

from bulkhead.config.places import FILES


@pytest.mark.real_programs
def test_only_the_security_archive_is_allowed(tmp_path):
    debian = 'Unattended-Upgrade::Origins-Pattern { "origin=Debian,codename=trixie,label=Debian"; };\n'
    environment = jinja2.Environment()  # noqa: S701 - no page
    environment.filters.update(ternary=lambda *_: 1, regex_escape=str)
    template = environment.from_string((FILES / "roles/base/templates/apt-periodic.j2").read_text())
    (file := tmp_path / "apt.conf").write_text(debian + template.render(base_never_unattended=[]))
    command = [
        "apt-config",
        "-c",
        file,
        "dump",
        "--no-empty",
        "--format=%v%n",
        "Unattended-Upgrade::Origins-Pattern",
    ]
    (origin,) = subprocess.check_output(command, text=True).split()
    assert origin.endswith("-security,label=Debian-Security")
