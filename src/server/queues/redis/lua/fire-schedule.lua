--[[
Fires one instant of a schedule once, however many nodes propose it. Earlier instants can no longer fire.

schedules  id → time set, last instant fired (or 0), message delay in ms, record length, record, timing as JSON
ARGV[3]    the schedule's id
ARGV[4]    the instant, in ms
returns    1 if this call fired it
]]
return once(function()
  local kept = call('HGET', schedules, ARGV[3])
  if not kept then return 0 end
  local setAtMs, firedAtMs, delayMs, length, after = struct.unpack('<dddI4', kept)
  local instantMs = tonumber(ARGV[4])
  if instantMs <= firedAtMs then return 0 end
  call('HSET', schedules, ARGV[3], struct.pack('<dd', setAtMs, instantMs) .. string.sub(kept, 17))
  publish(string.sub(kept, after, after + length - 1), delayMs)
  return 1
end)
