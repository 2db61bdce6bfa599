-- Managed by Ansible. Actions that make clients wait for the database's next primary (docs/adr/0033).
local POLL_MILLISECONDS = 50
-- The application may reach the database through another load balancer, whose check is up to a second behind.
local SETTLE_SECONDS = 3

-- `lua.hold VARIABLE` waits until the time in that variable. A switchover sets it, and resets it when it is done.
core.register_action("hold", { "http-req", "tcp-req" }, function(txn, variable)
    while txn.f:date() < txn:get_var(variable) do
        core.msleep(POLL_MILLISECONDS)
    end
end, 1)

-- `lua.await_primary BACKEND SECONDS` waits for a server, until the backend has been down for that long.
core.register_action("await_primary", { "http-req" }, function(txn, name, seconds)
    local backend = core.backends[name]
    local deadline = txn.f:date() + tonumber(seconds) - backend:get_stats().lastchg
    while backend:get_srv_act() == 0 and txn.f:date() < deadline do
        txn:set_var("proc.primary_settled_at", math.min(txn.f:date() + SETTLE_SECONDS, deadline))
        core.msleep(5 * POLL_MILLISECONDS)
    end
end, 2)
