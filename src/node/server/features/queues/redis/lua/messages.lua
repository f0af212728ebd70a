--[[
Message state transitions. A message table has: number (a string), priority, group ('' if none), expiresAtMs
(0: never), size (of the body), attempt, failures and nonce (0 unless in flight).

records     number → priority, TTL in ms, group length, group, body
deliveries  number → delivery state, kept from the first delivery on; 'r' .. number → the last nack's reason;
            's' .. number → SUSPECT, or the nonce of a delivery to a worker that may hold others too (rule U5)
behind      messages that wait for the head of their group, sorted by group and then by when they became ready
places      an index by number of the messages in neither `ready` nor `flight`: 'b' .. number .. position in
            `behind`, or 'd' .. number if delayed
named       numbers of unacked messages with a dedupe id; 'x' .. number if the message was dropped
]]
local RECORD = '<BI4I2'
local RECORD_BYTES = 7
-- Marks a TTL too large for the record. The expiry time is then in `timers`.
local LONG_LIFE_MS = 4294967295
local DELIVERY = '<I4I4dI4Bd'
local SUSPECT = 'suspect'
-- The score range per priority in `ready`, which sorts by descending priority, then by number.
local LANE = 900000000000000

local function read(number, record)
  local priority, lifeMs, length = struct.unpack(RECORD, record)
  local expiresAtMs = lifeMs > 0 and publishedAtMs(number) + lifeMs or 0
  if lifeMs == LONG_LIFE_MS then expiresAtMs = tonumber(call('ZSCORE', timers, 'x' .. number) or expiresAtMs) end
  return {
    number = number,
    priority = priority,
    group = length > 0 and string.sub(record, RECORD_BYTES + 1, RECORD_BYTES + length) or '',
    expiresAtMs = expiresAtMs,
    size = #record - RECORD_BYTES - length,
    attempt = 0,
    failures = 0,
    nonce = 0,
  }
end

local function withLife(record, lifeMs)
  return string.sub(record, 1, 1) .. struct.pack('<I4', lifeMs) .. string.sub(record, 6)
end

-- @return nil if the message was never delivered or is gone
local function delivered(number)
  local kept = call('HGET', deliveries, number)
  if not kept then return nil end
  local attempt, failures, nonce, size, priority, expiresAtMs, after = struct.unpack(DELIVERY, kept)
  local group = string.sub(kept, after)
  return {
    number = number, priority = priority, group = group, expiresAtMs = expiresAtMs, size = size,
    attempt = attempt, failures = failures, nonce = nonce,
  }
end

-- @param ... more fields and values for `deliveries`
local function keepDelivery(message, ...)
  local m = message
  local kept = struct.pack(DELIVERY, m.attempt, m.failures, m.nonce, m.size, m.priority, m.expiresAtMs)
  call('HSET', deliveries, m.number, kept .. m.group, ...)
end

local function addReady(priority, number)
  call('ZADD', ready, text((9 - priority) * LANE + number), number)
  mayDeliver = true
end

local function groupPrefix(group)
  return struct.pack('>I2', #group) .. group
end

local function placeBehind(number, position)
  return 'b' .. struct.pack('>I8', number) .. position
end

local function placeDelayed(number)
  return 'd' .. struct.pack('>I8', number)
end

-- Makes the message available, or queues it after the head of its group.
local function makeReady(message)
  local group, number = message.group, message.number
  if message.expiresAtMs > 0 then call('ZADD', timers, message.expiresAtMs, 'x' .. number) end
  if group ~= '' then
    local head = call('HGET', heads, group)
    if head and head ~= number then
      local position = struct.pack('>I8', nextNumber())
      call('ZADD', behind, 0, groupPrefix(group) .. position .. message.priority .. number)
      call('ZADD', places, 0, placeBehind(number, position))
      return
    end
    if not head then call('HSET', heads, group, number) end
  end
  addReady(message.priority, number)
end

local function makeDelayed(message, delayMs)
  local number = message.number
  call('ZADD', timers, text(nowMs + delayMs), 'd' .. number)
  call('ZADD', places, 0, placeDelayed(number))
  if message.expiresAtMs > 0 then call('ZADD', timers, message.expiresAtMs, 'x' .. number) end
  sooner = true
end

-- Call when a message leaves. If it was the head of its group, the next one becomes available.
local function advanceGroup(message)
  local group = message.group
  if group == '' or call('HGET', heads, group) ~= message.number then return end
  local prefix = groupPrefix(group)
  local waiting = call('ZRANGE', behind, '[' .. prefix, '[' .. prefix .. '\255', 'BYLEX', 'LIMIT', 0, 1)[1]
  if not waiting then
    call('HDEL', heads, group)
    return
  end
  local position = string.sub(waiting, #prefix + 1, #prefix + 8)
  local priority, number = string.sub(waiting, #prefix + 9, #prefix + 9), string.sub(waiting, #prefix + 10)
  call('ZREM', behind, waiting)
  call('ZREM', places, placeBehind(number, position))
  call('HSET', heads, group, number)
  addReady(priority, number)
end
