--[[
Fires one instant of a schedule once, however many nodes propose it. Earlier instants can no longer fire. With
`overlap`, it publishes nothing while the schedule's last message is ready, delayed or in flight.

schedules  id → time set, last instant fired (or 0), message delay in ms, record length, record, timing as JSON
ARGV[3]    the schedule's id
ARGV[4]    the instant, in ms; then see bounds.lua
returns    1 if this call published a message
]]
return once(function()
  local kept = call('HGET', schedules, ARGV[3])
  if not kept then return 0 end
  local setAtMs, firedAtMs, delayMs, length, after = struct.unpack('<dddI4', kept)
  local instantMs = tonumber(ARGV[4])
  if instantMs <= firedAtMs then return 0 end
  local times, record = struct.pack('<dd', setAtMs, instantMs), string.sub(kept, after, after + length - 1)
  local when = cjson.decode(string.sub(kept, after + length))
  -- The last message may have expired, or timed out for the last time.
  if when.overlap then advance() end
  local isSkipped = when.overlap and when.last and call('HEXISTS', records, when.last) == 1
  -- A queue has one spare place for each of its schedules.
  local others = call('HLEN', schedules) - 1
  local refusal = not isSkipped and refuseBeyondBounds(-others, -others * bodyBytes(record))
  if refusal then return refusal end
  call('HSET', schedules, ARGV[3], times .. string.sub(kept, 17))
  if not when.overlap then
    publish(record, delayMs)
    return 1
  end
  if isSkipped then
    when.skipped = when.skipped + 1
  else
    -- As text, because cjson keeps only 14 digits of a number.
    when.last, when.skipped = text(publish(record, delayMs)), 0
  end
  call('HSET', schedules, ARGV[3], times .. string.sub(kept, 17, after + length - 1) .. cjson.encode(when))
  return when.skipped == 0 and 1 or 0
end)
