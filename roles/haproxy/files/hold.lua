-- Managed by Ansible. Actions that make clients wait for the next primary of the database or cache (adr/0033).
local POLL_MILLISECONDS = 50
-- The application may reach the database through another load balancer, whose check is up to a second behind.
local SETTLE_SECONDS = 3
-- For the database, if that load balancer holds connections too. HAProxy's clock counts whole seconds.
local HELD_SETTLE_SECONDS = 1

-- `lua.hold VARIABLE` waits until the time in that variable. A switchover sets it, and resets it when it is done.
core.register_action("hold", { "http-req", "tcp-req" }, function(txn, variable)
    while txn.f:date() < txn:get_var(variable) do
        core.msleep(POLL_MILLISECONDS)
    end
end, 1)

-- Waits for a server, until the backend has been down for that many seconds. Meanwhile, it extends the variable's hold.
local function await_server(txn, name, seconds, variable, settle_seconds)
    local backend = core.backends[name]
    if backend:get_srv_act() > 0 then
        return
    end
    local deadline = txn.f:date() + tonumber(seconds) - backend:get_stats().lastchg
    while backend:get_srv_act() == 0 and txn.f:date() < deadline do
        txn:set_var(variable, math.min(txn.f:date() + settle_seconds, deadline))
        core.msleep(5 * POLL_MILLISECONDS)
    end
end

-- `lua.await_primary BACKEND SECONDS CONNECTION_SECONDS`. The last is how long connections are held.
core.register_action("await_primary", { "http-req", "tcp-req" }, function(txn, name, seconds, connection_seconds)
    local settle_seconds = connection_seconds == "0" and SETTLE_SECONDS or HELD_SETTLE_SECONDS
    await_server(txn, name, seconds, "proc.primary_settled_at", settle_seconds)
end, 3)

-- `lua.await_cache BACKEND SECONDS VARIABLE`
core.register_action("await_cache", { "http-req" }, function(txn, name, seconds, variable)
    await_server(txn, name, seconds, variable, SETTLE_SECONDS)
end, 3)
