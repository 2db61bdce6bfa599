-- Managed by the role garage. Holds requests while all members restart (see `garage-member hold`), and after a reload
-- until garage-watch has set the variables again.
local FIRST_CHECK_DUE = os.time() + 3

local function must_wait(txn)
    local now = core.now().sec
    local awaits_first_check = not txn:get_var("proc.checked_until") and now < FIRST_CHECK_DUE
    return awaits_first_check or (txn:get_var("proc.held_until") or 0) > now
end

core.register_action("hold", { "http-req" }, function(txn)
    while must_wait(txn) do
        core.msleep(100) -- polling interval
    end
end)
