-- Managed by the role garage. Holds requests while all members restart: see `garage-member hold`.
core.register_action("hold", { "http-req" }, function(txn)
    while txn:get_var("proc.held_until") > core.now().sec do
        core.msleep(100) -- polling interval
    end
end)
