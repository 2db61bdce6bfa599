#!/bin/sh
# Runs on a host for bulkhead_packages and proxy-update: apt-install.sh POLICY PACKAGE...
# POLICY is the exit code of policy-rc.d meanwhile. If it is empty, the host's own policy applies.
# With BULKHEAD_UPGRADE set, it also upgrades those of the packages that are installed.
set -eu
export DEBIAN_FRONTEND=noninteractive BULKHEAD_POLICY="$1"
shift
policy=/usr/sbin/policy-rc.d
saved=$policy.bulkhead

restore_policy() {
    ! grep -qs BULKHEAD_POLICY $policy || rm $policy
    [ ! -e $saved ] || mv $saved $policy
}

install() {
    apt-get install -qq --no-install-recommends --no-upgrade -o DPkg::Lock::Timeout=60 \
        -o DPkg::Options::=--force-confdef -o DPkg::Options::=--force-confold \
        ${BULKHEAD_UPGRADE:+--upgrade --no-remove} "$@"
}

# After a power failure, apt refuses to work until dpkg has finished, and partly unpacked packages are replaced.
repair() {
    dpkg --configure --pending --force-confdef --force-confold || true
    damaged=$(dpkg-query --show --showformat='${db:Status-Eflag} ${binary:Package}\n' | sed -n 's/^reinstreq //p')
    # shellcheck disable=SC2086  # one word for each package
    install --fix-broken --no-remove --upgrade --reinstall $damaged || true
}

restore_policy
trap restore_policy EXIT
if [ -n "$BULKHEAD_POLICY" ]; then
    [ ! -e $policy ] || mv $policy $saved
    # It has no effect on other runs of apt, so it does no harm if a power failure leaves it behind.
    cat >$policy.new <<END
#!/bin/sh
[ -z "\$BULKHEAD_POLICY" ] || exit "\$BULKHEAD_POLICY"
[ ! -x $saved ] || exec $saved "\$@"
exit 0
END
    chmod 755 $policy.new
    sync $policy.new
    mv $policy.new $policy
fi

# Updating the index takes seconds, so today's is tried first.
if [ -z "$(find /var/lib/apt/lists -maxdepth 0 -mtime -1)" ] || ! install -- "$@"; then
    apt-get update -qq || true  # another repository may be the one that failed
    [ -z "$(ls /var/lib/dpkg/updates; dpkg --audit)" ] || repair
    install -- "$@"
fi
