-- Managed by Ansible. Makes a request or a connection wait until the time in proc.held_until. A switchover of the
-- database sets that time, and takes it back when the new primary serves (docs/adr/0033).
local POLL_MILLISECONDS = 50

core.register_action("hold", { "http-req", "tcp-req" }, function(txn)
    while txn.f:date() < txn:get_var("proc.held_until") do
        core.msleep(POLL_MILLISECONDS)
    end
end)
