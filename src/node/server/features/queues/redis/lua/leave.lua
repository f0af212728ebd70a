--[[
Unregisters a waiting receiver that got no message, and wakes the next one.

ARGV[3]  the receiver's name
]]
return once(function()
  sooner = call('ZREM', receivers, ARGV[3]) == 1
  return 0
end, {}, {}, {})
