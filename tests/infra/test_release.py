"""The environment of the application's services. Changes nothing, so it runs on live hosts too."""

import testinfra.host

testinfra_hosts = ["ansible://app_servers", "ansible://workers"]

# Prints the file system type of each process's temporary files, as the process sees it.
KINDS = """
for unit in $(systemctl list-units --state=running --plain --no-legend "$0-*.service" | cut -d " " -f 1); do
    process=$(systemctl show --property=MainPID --value "$unit")
    place=$(tr "\\0" "\\n" < "/proc/$process/environ" | sed -n "s/^TMPDIR=//p")
    mount=$(grep " ${place:-/tmp} " "/proc/$process/mountinfo" | tail -n 1)
    echo "$unit $(echo "${mount##* - }" | cut -d " " -f 1)"
done
"""


def test_temporary_files_are_on_disk_and_not_in_the_memory_of_a_service(host: testinfra.host.Host) -> None:
    name = host.ansible.get_variables()["application"]["name"]
    with host.sudo():
        kinds = dict(line.split() for line in host.check_output("sh -c %s %s", KINDS, name).splitlines())
    assert kinds, "no service of the application runs: bulkhead deploy"
    assert "tmpfs" not in kinds.values(), kinds


# Whether each process was started with the application's settings, and sees what psutil and many others read.
STARTS = """
for unit in $(systemctl list-units --state=running --plain --no-legend "$0-*@*.service" | cut -d " " -f 1); do
    process=$(systemctl show --property=MainPID --value "$unit")
    grep -qz "^DATABASE_HOST=" "/proc/$process/environ" || continue
    ! grep " - proc proc .*subset=pid" "/proc/$process/mountinfo" >/dev/null; echo "$unit $?"
done
"""


def test_services_start_with_their_settings_and_see_the_hosts_memory(host: testinfra.host.Host) -> None:
    """Python and the C library read some settings before any code of the application runs."""
    application = host.ansible.get_variables()["application"]
    with host.sudo():
        output = host.check_output("sh -c %s %s", STARTS, application["name"])
    exit_codes = dict(line.split() for line in output.splitlines())
    assert set(exit_codes.values()) == {"0"}, exit_codes
    if "app_servers" in host.ansible.get_variables()["group_names"]:
        pools = [name for name, pool in application["pools"].items() if pool["kind"] == "http"]
        assert {f"{application['name']}-{pool}" for pool in pools} <= {
            unit.split("@")[0] for unit in exit_codes
        }


def test_application_cannot_read_the_hosts_key(host: testinfra.host.Host) -> None:
    name = host.ansible.get_variables()["application"]["name"]
    with host.sudo():
        assert host.run("runuser -u %s -- test -r /etc/bulkhead/pki/ca.crt", name).rc == 0
        assert host.run("runuser -u %s -- test -r /etc/bulkhead/pki/node.key", name).rc == 1


def test_applications_have_a_memory_ceiling_and_a_history(host: testinfra.host.Host) -> None:
    with host.sudo():
        ceiling = host.check_output("systemctl show --value --property=MemoryMax system-applications.slice")
        assert host.service("bulkhead-memory").is_running
    assert int(ceiling) < host.ansible.get_variables()["node_memory_megabytes"] * 2**20
