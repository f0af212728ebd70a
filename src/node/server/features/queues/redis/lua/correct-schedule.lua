--[[
Resets a schedule that was set or fired while Redis's clock was ahead, and would not fire until the clock caught up.

ARGV[3]  the schedule's id
ARGV[4]  the expected time of the last firing, in ms; on a mismatch nothing changes
ARGV[5]  the latest past instant in ms, or 0
returns  1 if the schedule was corrected
]]
return once(function()
  local kept = call('HGET', schedules, ARGV[3])
  if not kept then return 0 end
  local setAtMs, firedAtMs = struct.unpack('<dd', kept)
  if firedAtMs ~= tonumber(ARGV[4]) then return 0 end
  local times = struct.pack('<dd', math.min(setAtMs, nowMs), math.min(firedAtMs, tonumber(ARGV[5])))
  call('HSET', schedules, ARGV[3], times .. string.sub(kept, 17))
  return 1
end)
