--[[
Drops one ready, delayed or dead message.

ARGV[3]  its number
ARGV[4]  'ready', 'delayed' or 'dead' if a message in another state counts as not found, or else ''
returns  1 if dropped, 0 if in flight, -1 if not found; or the error GAP if `places` must be rebuilt first
]]
local number, wanted = ARGV[3], ARGV[4]

local function dropDead()
  local remain = call('HGET', remains, number)
  call('HDEL', remains, number, 'r' .. number)
  ends.forgetId(number)
  count('purged')
  if remain then count('deadBytes', -read(number, string.sub(remain, 10)).size) end
  return 1
end

local function stateOf()
  if call('ZSCORE', dead, number) then return 'dead' end
  return call('ZSCORE', timers, 'd' .. number) and 'delayed' or 'ready'
end

return once(function()
  advance()
  if call('ZSCORE', flight, number) then return 0 end
  if wanted ~= '' and wanted ~= stateOf() then return -1 end
  if call('ZREM', dead, number) == 1 then return dropDead() end
  local message = ends.find(number)
  if not message then return -1 end
  return ends.drop(message) and 1 or redis.error_reply('GAP the places index must be rebuilt')
end)
