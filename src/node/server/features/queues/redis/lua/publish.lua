--[[
Publishes messages atomically.

KEYS      one key per message with a dedupe id, in order; it holds the message's number for the dedupe window
ARGV[3…]  per message: its record, its delay in ms, and 1 if it has a dedupe id; then see bounds.lua
returns   per message: its number, and 1 if it is a duplicate
]]
-- Maps each dedupe key to its message's number.
local numbers = {}
local ids = #KEYS - OWN_KEYS - (ARGV[2] == '' and 0 or 1)
local name

if ids > 0 then
  -- The id of a dropped message may be reused. A purged message is recognized by being gone without an ack.
  local function isForgotten(number)
    if call('ZSCORE', named, 'x' .. number) then return true end
    local purgedAt = tonumber(call('HGET', state, 'purgedAt') or 0)
    if tonumber(number) > purgedAt or not call('ZSCORE', named, number) then return false end
    return call('HEXISTS', records, number) + call('HEXISTS', remains, number) == 0
  end

  function name(place, number)
    local windowMs = settings.dedupeWindowMs
    if windowMs == 0 then return end
    numbers[place] = number
    call('SET', place, text(number), 'PX', windowMs)
    call('ZADD', named, text(number), text(number))
    call('PEXPIRE', named, windowMs)
    -- Remove up to two expired ids for each new one.
    local old = call('ZRANGE', named, '-inf', text(number - windowMs * 1000), 'BYSCORE', 'LIMIT', 0, 2)
    if #old > 0 then call('ZREM', named, unpack(old)) end
  end

  for i, number in ipairs(call('MGET', unpack(KEYS, OWN_KEYS + 1, OWN_KEYS + ids))) do
    if number and not isForgotten(number) then numbers[KEYS[OWN_KEYS + i]] = tonumber(number) end
  end
end

-- Messages without a delay, TTL, group or dedupe id need fewer checks.
local isPlain = ids == 0 and settings.expiresMs == 0
for i = 3, LAST_ARG, 3 do
  local _, lifeMs, group = struct.unpack(RECORD, ARGV[i])
  isPlain = isPlain and lifeMs + group == 0 and ARGV[i + 1] == '0'
end
local commands, hashes, sorted = { 'HSET', 'HINCRBY', 'ZADD' }, { records }, { ready }
if not isPlain then
  commands = { 'HGET', 'HSET', 'HINCRBY', 'PEXPIRE', 'SET', 'ZADD', 'ZRANGE', 'ZREM' }
  hashes, sorted = { records, heads }, { ready, behind, places, named }
end

-- A duplicate takes no room.
local function checkBounds()
  local messages, bytes, id, seen = 0, 0, OWN_KEYS, {}
  for i = 3, LAST_ARG, 3 do
    local isNew = true
    if ARGV[i + 2] == '1' then
      id = id + 1
      isNew = not numbers[KEYS[id]] and not seen[KEYS[id]]
      seen[KEYS[id]] = settings.dedupeWindowMs > 0
    end
    if isNew then messages, bytes = messages + 1, bytes + bodyBytes(ARGV[i]) end
  end
  return messages > 0 and refuseBeyondBounds(messages, bytes)
end

return once(function()
  advance()
  local refusal = maxMessages + maxBytes > 0 and checkBounds()
  if refusal then return refusal end
  local reply, id = {}, OWN_KEYS
  for i = 3, LAST_ARG, 3 do
    local place = nil
    if ARGV[i + 2] == '1' then
      id = id + 1
      place = KEYS[id]
    end
    local number = place and numbers[place]
    if number then
      count('duplicates')
    else
      number = publish(ARGV[i], tonumber(ARGV[i + 1]))
      if place then name(place, number) end
      place = nil
    end
    reply[#reply + 1] = number
    reply[#reply + 1] = place and 1 or 0
  end
  return reply
end, commands, hashes, sorted)
