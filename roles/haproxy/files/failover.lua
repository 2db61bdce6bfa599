-- Managed by Ansible. Follows the health checks of the database and the cache (adr/0050 and 0053).
-- Its arguments are an empty map, and ROLE:BACKEND:SECONDS for each back end. ROLE is primary, standby or cache.
-- SECONDS is how long a member that is down keeps its sessions, if it may only have stalled.
local POLL_MILLISECONDS = 200
-- Longer than requests can be held.
local FAILOVER_SECONDS = 60
-- For the application to reconnect, and to work off the held requests.
local RECOVERY_SECONDS = 15
-- A database member gets connections only while it has a lease. That outlasts a standby's change to a new primary, and
-- expires before a restore can finish without the member, which Patroni must drop first. Leases use the system's clock,
-- because HAProxy's own skips a freeze.
local LEASE_SECONDS = 15
-- The longest time between two responses of a busy Patroni.
local REPORT_SECONDS = 5
-- A map, because health checks cannot call Lua. Its keys are `running`, the back ends whose primary is suspect, and
-- BACKEND/SERVER for each standby without a lease.
local FLAGS = ...

local watched, suspects, stalled = {}, {}, {}
for _, argument in ipairs({ select(2, ...) }) do
    local role, name, seconds = argument:match("(.+):(.+):(.+)")
    watched[name] = {
        role = role, stall_seconds = tonumber(seconds), healthy_at = 0, down_at = 0, members = {}, leased_until = 0,
    }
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

-- Keeps what the member's last check has reported (templates/haproxy/postgres.cfg.j2). HAProxy does not.
local function record(members, name, stats)
    if not members[name] then
        -- After a reload, a server that is up had a lease in the old worker.
        local is_inherited = stats.status:find("^UP") and not (stats.check_status or ""):find("INI")
        members[name] = { reported_at = 0, leased_until = is_inherited and os.time() + LEASE_SECONDS or 0 }
    end
    local member, report = members[name], stats.last_chk or ""
    local function field(key)
        return tonumber(report:match(key .. "=(%d+)") or "")
    end
    if field("sent") then
        member.reported_at, member.clock, member.timeline = field("sent"), field("clock") or 0, field("timeline")
        member.position, member.is_primary = field("written") or field("replayed"), field("written") ~= nil
    end
end

-- Returns the statistics of each server that is down, and whether any server passed its last check.
local function inspect(backend, members)
    local down, is_healthy = {}, false
    for name, server in pairs(backend.servers) do
        local stats = checked_stats(server)
        record(members, name, stats)
        is_healthy = is_healthy or stats.status == "UP" -- "UP 2/3" after a failed check
        if stats.status:find("^DOWN") or stats.status:find("^MAINT") then
            down[name] = stats
        end
    end
    return down, is_healthy
end

-- Returns the members that have just reported, the most advanced of them, and by how many they outnumber the others.
-- A primary outweighs any number.
local function survey(members)
    local witnesses, newest, margin, has_primary = {}, { timeline = 0, position = 0 }, 0, false
    for _, member in pairs(members) do
        local is_recent = math.abs(os.time() - member.reported_at) <= REPORT_SECONDS
        local is_witness = is_recent and member.timeline and member.position
        margin = margin + (is_witness and 1 or -1)
        if is_witness then
            witnesses[member], has_primary = true, has_primary or member.is_primary
            local is_further = member.timeline == newest.timeline and member.position > newest.position
            if is_further or member.timeline > newest.timeline then
                newest = member
            end
        end
    end
    return witnesses, newest, has_primary and math.huge or margin
end

-- A standby cannot know that it has missed a restore, so the other members must confirm its data.
local function renew_standby_leases(members)
    local witnesses, newest, margin = survey(members)
    for _, member in pairs(members) do
        local has_lease = os.time() < member.leased_until
        if witnesses[member] and member.timeline == newest.timeline and margin >= (has_lease and 0 or 1) then
            -- After an absence it must catch up first: `db.load` and `db.restore --app` start no timeline.
            member.goal = has_lease and 0 or math.min(member.goal or math.huge, newest.position)
            if member.position >= member.goal then
                member.leased_until, member.goal = member.reported_at + LEASE_SECONDS, nil
            end
        else
            member.goal = nil
            -- The clock of a virtual machine may have stood still with it.
            if member.timeline and member.timeline < newest.timeline and newest.clock > member.leased_until then
                member.leased_until = 0
            end
        end
    end
end

local function update_leases(backend, down, state)
    if state.role == "standby" then
        renew_standby_leases(state.members)
    end
    local earliest = os.time() + LEASE_SECONDS -- for a member that comes up before the next poll
    for name, member in pairs(state.members) do
        if state.role == "primary" then -- it has Patroni's lease whenever it passes a check
            member.leased_until = math.max(member.leased_until, member.reported_at + LEASE_SECONDS)
        else
            local has_expired = os.time() >= member.leased_until
            set_flag(backend:get_name() .. "/" .. name, has_expired)
            if has_expired and backend.servers[name]:get_cur_sess() > 0 then
                backend.servers[name]:shut_sess()
            end
        end
        if not down[name] then
            earliest = math.min(earliest, member.leased_until)
        end
    end
    state.leased_until = earliest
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
    local is_running = false
    for name, state in pairs(watched) do
        local backend = core.backends[name]
        local down, is_healthy = inspect(backend, state.members)
        if state.role ~= "cache" then
            update_leases(backend, down, state)
        end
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

-- `lua.await_leases BACKEND` waits until every member that is up has a lease. The checks renew it, or mark it down.
core.register_action("await_leases", { "tcp-req" }, function(_, name)
    for _ = 1, LEASE_SECONDS * 1000 // POLL_MILLISECONDS do
        if os.time() < watched[name].leased_until then
            return act.CONTINUE
        end
        core.msleep(POLL_MILLISECONDS)
    end
    return act.DENY
end, 1)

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
