--[[
Creates or replaces a schedule. A replacement keeps the last firing, so no instant fires twice. Unless the expression
or zone changes, it also keeps the start time, so a run that is already due is not lost.

ARGV[3]  the schedule's id
ARGV[4]  message delay in ms, record length, record and timing: see fire-schedule.lua
]]
local function instantsOf(schedule)
  local _, length, after = struct.unpack('<dI4', schedule)
  local when = cjson.decode(string.sub(schedule, after + length))
  return when.cron .. '\n' .. when.zone
end

return once(function()
  local kept = call('HGET', schedules, ARGV[3])
  if not kept and call('HLEN', schedules) >= MAX_SCHEDULES then
    return redis.error_reply('LIMIT maxSchedulesPerQueue')
  end
  local setAtMs, firedAtMs = nowMs, 0
  if kept then
    local before
    before, firedAtMs = struct.unpack('<dd', kept)
    if instantsOf(string.sub(kept, 17)) == instantsOf(ARGV[4]) then setAtMs = math.min(before, nowMs) end
  end
  call('HSET', schedules, ARGV[3], struct.pack('<dd', setAtMs, firedAtMs) .. ARGV[4])
  return 0
end)
