--[[
Reads one worker. A call for each keeps Redis responsive, because a worker can hold a thousand messages.

KEYS     the subscription and the queue's workers, as in subscribe.lua
ARGV[3]  the subscription's id
returns  its name, capacity, stopping (0 or 1), messages in flight and ms since its report; nothing if it is gone
]]
local subscription, workers = KEYS[OWN_KEYS + 1], KEYS[OWN_KEYS + 2]

return once(function()
  advance()
  local report = call('HMGET', subscription, 'name', 'capacity', 'stopping')
  local reportedAtMs = call('ZSCORE', workers, ARGV[3])
  if not report[1] or not reportedAtMs then return {} end
  local fields, inFlight = call('HGETALL', subscription), 0
  for i = 1, #fields, 2 do
    if tonumber(fields[i]) and stillHeld(fields[i], fields[i + 1]) then inFlight = inFlight + 1 end
  end
  return { report[1], tonumber(report[2]), tonumber(report[3]), inFlight, math.max(0, nowMs - reportedAtMs) }
end, {}, {}, {})
