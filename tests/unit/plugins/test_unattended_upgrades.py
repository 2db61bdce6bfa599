"""What apt makes of role base's settings for unattended upgrades."""

import re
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


@pytest.mark.parametrize("count", [1, 3, 7, 200])
def test_hosts_update_their_proxies_at_different_times(count):
    template = jinja2.Template((FILES / "roles/base/templates/bulkhead-proxy-update.timer.j2").read_text())
    hosts = [f"host{number}" for number in range(count)]
    units = (template.render(base_hosts=hosts, inventory_hostname=host) for host in hosts)
    turns = {re.findall(r"(?m)^OnCalendar=(\w{3}) (\d\d:\d\d) UTC$", unit)[0] for unit in units}
    assert (len(turns), len({day for day, _ in turns})) == (count, min(count, 7))
