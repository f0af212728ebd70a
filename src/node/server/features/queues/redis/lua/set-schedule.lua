--[[
Creates or replaces a schedule. A replacement keeps the last firing, so no instant fires twice. Unless the expression
or zone changes, it also keeps the start time, so a run that is already due is not lost. With `overlap`, it keeps
track of the last message.

ARGV[3]  the schedule's id
ARGV[4]  message delay in ms, record length, record and timing: see fire-schedule.lua
]]
-- @return the timing, and the bytes before it
local function timingOf(schedule)
  local _, length, after = struct.unpack('<dI4', schedule)
  return cjson.decode(string.sub(schedule, after + length)), string.sub(schedule, 1, after + length - 1)
end

return once(function()
  local kept = call('HGET', schedules, ARGV[3])
  if not kept and call('HLEN', schedules) >= MAX_SCHEDULES then
    return redis.error_reply('LIMIT maxSchedulesPerQueue')
  end
  local schedule, setAtMs, firedAtMs = ARGV[4], nowMs, 0
  if kept then
    local before
    before, firedAtMs = struct.unpack('<dd', kept)
    local was = timingOf(string.sub(kept, 17))
    local when, message = timingOf(schedule)
    if was.cron == when.cron and was.zone == when.zone then setAtMs = math.min(before, nowMs) end
    if when.overlap and was.last then
      when.last, when.skipped = was.last, was.skipped
      schedule = message .. cjson.encode(when)
    end
  end
  call('HSET', schedules, ARGV[3], struct.pack('<dd', setAtMs, firedAtMs) .. schedule)
  return 0
end)
