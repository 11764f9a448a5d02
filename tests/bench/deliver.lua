-- A wrk script that sends GitHub-like deliveries, each with a different id and body. The signatures are read from a
-- file and used in order, starting over when they run out.
local file = assert(io.open(os.getenv("LADDER_SIGNED"), "r"))
local head, tail = file:read("*l"), file:read("*l")
local signatures = {}
for signature in file:lines() do
    signatures[#signatures + 1] = signature
end
file:close()

local count = 0
local prefix = string.format("%d-%d-", os.time(), math.random(1, 1000000000))

request = function()
    local at = count % #signatures + 1
    count = count + 1
    return wrk.format("POST", "/in/t/gh", {
        ["Content-Type"] = "application/json",
        ["X-GitHub-Event"] = "issues",
        ["X-GitHub-Delivery"] = prefix .. count,
        ["X-Hub-Signature-256"] = signatures[at],
    }, head .. string.format("%012d", at) .. tail)
end

done = function(summary, latency)
    io.write(string.format("RESULT %.0f %.3f %.3f %d\n", summary.requests / summary.duration * 1e6,
        latency:percentile(50) / 1000, latency:percentile(99) / 1000,
        summary.errors.status + summary.errors.read + summary.errors.timeout))
end
