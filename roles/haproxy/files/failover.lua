-- Managed by Ansible. Follows the health checks of the database and the cache (docs/adr/0050).
-- Its arguments are an empty map, and ROLE:BACKEND:SECONDS for each back end. ROLE is primary, standby or cache.
-- SECONDS is how long a member that is down keeps its sessions, if it may only have stalled.
local POLL_MILLISECONDS = 200
-- Longer than requests can be held.
local FAILOVER_SECONDS = 60
-- For the application to reconnect, and to work off the held requests.
local RECOVERY_SECONDS = 15
-- After this host was frozen for that long, a restore may have undone its standby's rows. The checks must catch up.
local FROZEN_SECONDS, THAW_SECONDS = 15, 10
-- A map, because health checks cannot call Lua. Its keys are `running`, and the back ends whose primary is suspect.
local FLAGS = ...

local watched, suspects, stalled = {}, {}, {}
for _, argument in ipairs({ select(2, ...) }) do
    local role, name, seconds = argument:match("(.+):(.+):(.+)")
    watched[name] = { role = role, stall_seconds = tonumber(seconds), healthy_at = 0, down_at = 0 }
end

local polled_at, thawed_at = os.time(), 0

-- By the system's clock, because HAProxy's own skips a freeze.
local function is_thawing()
    local now = os.time()
    if now - polled_at > FROZEN_SECONDS then
        thawed_at = now
    end
    polled_at = now
    return now >= thawed_at and now < thawed_at + THAW_SECONDS
end

local function set_flag(key, is_set)
    if is_set then
        core.set_map(FLAGS, key, "1")
    else
        core.del_map(FLAGS, key)
    end
end

-- PgBouncer's back end has no checks of its own.
local function checked_stats(server)
    return (server:tracking() or server):get_stats()
end

-- Returns the statistics of each server that is down, and whether any server passed its last check.
local function inspect(backend)
    local down, is_healthy = {}, false
    for name, server in pairs(backend.servers) do
        local stats = checked_stats(server)
        is_healthy = is_healthy or stats.status == "UP" -- "UP 2/3" after a failed check
        if stats.status:find("^DOWN") or stats.status:find("^MAINT") then
            down[name] = stats
        end
    end
    return down, is_healthy
end

local function has_responded(stats)
    local result = stats.check_status or "L7OK" -- a disabled server has none
    return result:find("L7STS") or result:find("L7OK")
end

local function close_lost_sessions(backend, down, state)
    local is_replaced = state.role == "primary" and backend:get_srv_act() > 0
    for name, server in pairs(backend.servers) do
        local stats = down[name]
        local is_lost = stats and (is_replaced or has_responded(stats) or stats.lastchg >= state.stall_seconds)
        stalled[backend:get_name() .. "/" .. name] = stats and not is_lost or nil
        if is_lost and server:get_cur_sess() > 0 then
            server:shut_sess()
        end
    end
end

local function is_failing_over(backend, is_healthy, state)
    local now = core.now().sec
    if is_healthy then
        state.healthy_at = now
        return now < state.down_at + RECOVERY_SECONDS
    end
    local is_recent = now < state.healthy_at + FAILOVER_SECONDS
    if is_recent and backend:get_srv_act() == 0 then
        state.down_at = now
    end
    return is_recent
end

local function poll()
    local is_running, distrusts_standbys = false, is_thawing()
    for name, state in pairs(watched) do
        local backend = core.backends[name]
        if distrusts_standbys and state.role == "standby" then
            for _, server in pairs(backend.servers) do
                server:shut_sess()
            end
        end
        local down, is_healthy = inspect(backend)
        close_lost_sessions(backend, down, state)
        if state.role ~= "standby" then
            suspects[name] = not is_healthy and backend:get_srv_act() > 0
            set_flag(name, suspects[name])
            is_running = is_failing_over(backend, is_healthy, state) or is_running
        end
    end
    set_flag("running", is_running)
end

core.register_task(function()
    -- After a reload, the old worker's checks stop, and haproxy-old-workers closes its sessions.
    while core.get_info().Stopping == 0 do
        local is_done, reason = pcall(poll)
        if not is_done then
            core.Alert(reason)
        end
        core.msleep(POLL_MILLISECONDS)
    end
    suspects = {}
end)

core.register_cli({ "show", "stalled" }, "show stalled : members that are down but keep their sessions", function(cli)
    poll() -- the caller may have seen a member go down since the last one
    local lines = ""
    for name in pairs(stalled) do
        lines = lines .. name .. "\n"
    end
    cli:send(lines)
end)

-- `lua.await_check BACKEND` waits until a primary that has failed a check passes one, or is down.
core.register_action("await_check", { "http-req", "tcp-req" }, function(_, name)
    while suspects[name] do
        core.msleep(POLL_MILLISECONDS)
    end
end, 1)

core.register_fetches("is_thawing", is_thawing)

-- `lua.failing_server(BACKEND)` is a random server that is down only because the checked page returns 500.
core.register_fetches("failing_server", function(_, backend)
    local names = {}
    for name, server in pairs(core.backends[backend].servers) do
        local stats = checked_stats(server)
        local is_failing = stats.check_code == 500 or stats.status:find("^DOWN %d") -- or has passed one check since
        if is_failing and stats.status:find("^DOWN") and not server:is_draining() then
            names[#names + 1] = name
        end
    end
    return #names > 0 and names[math.random(#names)] or ""
end)
