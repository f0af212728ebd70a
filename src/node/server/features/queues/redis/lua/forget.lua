--[[
Deletes the counters of an empty, unconfigured, idle queue.

ARGV[3]  the minimum time since the last publish, in ms
returns  1 if the queue is gone
]]
local function isMissed()
  if known[2] or known[3] then return true end
  if call('EXISTS', records, dead, schedules, receivers) > 0 then return true end
  return last > 0 and publishedAtMs(last) > nowMs - ARGV[3]
end

return once(function()
  advance()
  if isMissed() then return 0 end
  -- Old data can have stale entries in the keys other than `state`.
  call('UNLINK', state, deliveries, remains, places)
  return 1
end, {}, {}, {})
