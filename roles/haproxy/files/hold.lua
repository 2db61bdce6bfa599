-- Managed by Ansible. `lua.hold VARIABLE` makes a request or a connection wait until the time in that variable. A
-- switchover of the database sets the time, and takes it back when the new primary serves (docs/adr/0033).
local POLL_MILLISECONDS = 50

core.register_action("hold", { "http-req", "tcp-req" }, function(txn, variable)
    while txn.f:date() < txn:get_var(variable) do
        core.msleep(POLL_MILLISECONDS)
    end
end, 1)
