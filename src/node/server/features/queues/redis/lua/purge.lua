--[[
Drops all ready and delayed messages, or all dead letters. It unlinks whole keys and copies the in-flight messages
back, so a backlog of millions takes one step and Redis frees it in the background.

KEYS     a temporary key
ARGV[3]  'live' or 'dead'
ARGV[4]  '', or the count that purge-page.lua has already dropped, to store as the reply
returns  the count, or the error PAGES if too much is in flight to copy in one step
]]
local MAX_COPIED_BYTES = 4 * MAX_RECEIVE_BYTES

local function purgeDead()
  local dropped = call('ZCARD', dead)
  call('UNLINK', dead, remains)
  call('HDEL', state, 'deadBytes')
  counted.deadBytes = nil
  return dropped
end

-- @return the in-flight messages and their size, or nil if they are too large for one step
local function messagesOut()
  if call('ZCARD', flight) > PAGE then return nil end
  local out, bytes = {}, 0
  for _, number in ipairs(call('ZRANGE', flight, 0, -1)) do
    local message = delivered(number)
    if message then
      out[#out + 1] = message
      bytes = bytes + message.size
    end
  end
  if bytes <= MAX_COPIED_BYTES then return out, bytes end
end

local function purgeLive()
  local had, out, bytes = call('HLEN', records), messagesOut()
  if had == 0 then return 0 end
  for _, message in ipairs(out) do
    message.reason, message.mark = unpack(call('HMGET', deliveries, 'r' .. message.number, 's' .. message.number))
  end
  local dropped = KEYS[OWN_KEYS + 1]
  call('RENAME', records, dropped)
  call('UNLINK', deliveries, ready, timers, behind, heads, places)
  for _, message in ipairs(out) do
    call('HSET', records, message.number, call('HGET', dropped, message.number))
    keepDelivery(message)
    if message.reason then call('HSET', deliveries, 'r' .. message.number, message.reason) end
    if message.mark then call('HSET', deliveries, 's' .. message.number, message.mark) end
    if message.group ~= '' then call('HSET', heads, message.group, message.number) end
  end
  call('UNLINK', dropped)
  call('HSET', state, 'bytes', bytes)
  counted.bytes = nil
  return had - #out
end

return once(function()
  if ARGV[4] ~= '' then return tonumber(ARGV[4]) end
  if ARGV[3] == 'live' and not messagesOut() then return redis.error_reply('PAGES too much is in flight') end
  advance()
  local dropped = (ARGV[3] == 'dead' and purgeDead or purgeLive)()
  count('purged', dropped)
  -- publish.lua uses `purgedAt` to ignore the dedupe ids of purged messages.
  if dropped > 0 then call('HSET', state, 'purgedAt', text(last)) end
  return dropped
end)
