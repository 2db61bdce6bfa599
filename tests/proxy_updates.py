"""Shell commands for a host whose HAProxy and nginx have a security update."""

# dpkg then records a lower version than Debian's security archive has, so apt upgrades them.
OUTDATE = (
    r"sed -i -E '/^Package: (haproxy|nginx)$/,/^$/ s/^Version: .*/&~/' /var/lib/dpkg/status"
    " && apt-get update -qq"
)
UPDATE = "systemctl start bulkhead-proxy-update || { journalctl -u bulkhead-proxy-update -n 40 >&2; exit 1; }"
VERSION = "dpkg-query --show --showformat='${Version}' "
