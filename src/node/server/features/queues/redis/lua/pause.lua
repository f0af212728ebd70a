--[[
Pauses or resumes deliveries.

ARGV[3]  1 to pause, 0 to resume
]]
return once(function()
  -- Delete first: a full Redis allows that, and then all later writes.
  call('HDEL', state, 'paused')
  if ARGV[3] == '1' then call('HSET', state, 'paused', 1) end
  mayDeliver = true
  return 0
end, { 'HSET' }, {}, {})
