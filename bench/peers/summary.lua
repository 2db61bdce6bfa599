-- Makes wrk finish with one line of JSON. It counts time in microseconds.
function done(summary, latency)
    local failed = 0
    for _, count in pairs(summary.errors) do
        failed = failed + count
    end
    print(string.format(
        '{"requests": %d, "failed": %d, "rate": %.1f, "p50": %.0f, "p99": %.0f}',
        summary.requests, failed, summary.requests / summary.duration * 1e6,
        latency:percentile(50) / 1000, latency:percentile(99) / 1000
    ))
end
