--[[
Acks, nacks or extends deliveries.

ARGV[3]   'ack', 'nack', 'deadLetter' or 'extend'
ARGV[4]   for a nack, the delay in ms or '' for the queue's backoff; for an extension, the new timeout in ms
ARGV[5]   a nack's reason, or ''
ARGV[6…]  per delivery: number, attempt, nonce
returns   per delivery: 0 done, 1 dead, 2 stale_attempt, 3 unknown_receipt
]]
local kind, valueMs, reason = ARGV[3], tonumber(ARGV[4]), ARGV[5]

local function nack(message)
  count('nacked')
  -- Remove first, so that a full Redis accepts the writes that follow.
  call('ZREM', flight, message.number)
  if reason ~= '' then call('HSET', deliveries, 'r' .. message.number, reason) end
  -- The worker has outlived the message, so it is no suspect.
  call('HDEL', deliveries, 's' .. message.number)
  return ends.fail(message, valueMs, kind == 'deadLetter') and DEAD or DONE
end

local function extend(message)
  call('ZREM', flight, message.number)
  call('ZADD', flight, text(nowMs + valueMs), message.number)
  sooner = true
  return DONE
end

local settled = { ack = ack, nack = nack, deadLetter = nack, extend = extend }

-- An ack in a queue without groups needs fewer checks.
local commands, hashes, sorted
if kind == 'ack' and call('HLEN', heads) == 0 then
  commands, hashes, sorted = { 'HDEL', 'HINCRBY', 'ZREM' }, { records }, { named }
end

return once(function()
  advance()
  return settleAll(settled[kind], 6, #ARGV)
end, commands, hashes, sorted)
