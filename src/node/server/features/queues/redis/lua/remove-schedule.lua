--[[
Removes a schedule.

ARGV[3]  the schedule's id
returns  1 if it existed
]]
return once(function() return call('HDEL', schedules, ARGV[3]) end)
