--[[
Requeueing, expiry and dead-lettering. Redis recreates every Lua closure on each call, at 0.3 µs each, so most of
these functions are defined only if something is due or the script sets NEEDS_ENDINGS.
]]
local function due(times)
  -- Usually nothing is due, and a count is cheaper than a list.
  if call('ZCOUNT', times, '-inf', nowText) == 0 then return nil end
  local found = call('ZRANGE', times, '-inf', nowText, 'BYSCORE', 'LIMIT', 0, PAGE)
  isMoreDue = isMoreDue or #found == PAGE
  return found
end

local dueOut, dueTimers, ends = due(flight), due(timers), nil
if dueOut or dueTimers or NEEDS_ENDINGS then
  -- @return nil if the message is gone or is a dead letter
  local function find(number)
    local message = delivered(number)
    if message then return message end
    local record = call('HGET', records, number)
    return record and read(number, record) or nil
  end

  -- Removes a message that waits for its group. @return false if its position is unknown
  local function leaveGroup(message)
    local place = placeBehind(message.number, '')
    local known = call('ZRANGE', places, '[' .. place, '[' .. place .. '\255', 'BYLEX', 'LIMIT', 0, 1)[1]
    if known then call('ZREM', places, known) end
    -- A message that was stored without `places` has the next number as its position.
    local position = known and string.sub(known, #place + 1) or struct.pack('>I8', message.number + 1)
    return call('ZREM', behind, groupPrefix(message.group) .. position .. message.priority .. message.number) == 1
  end

  -- Removes a ready or delayed message from its index. @return false if its position is unknown
  local function withdraw(message)
    local number = message.number
    if call('ZREM', ready, number) == 0 then
      if call('ZREM', timers, 'd' .. number) == 1 then
        call('ZREM', places, placeDelayed(number))
      elseif message.group == '' or not leaveGroup(message) then
        return false
      end
    end
    if message.expiresAtMs > 0 then call('ZREM', timers, 'x' .. number) end
    advanceGroup(message)
    return true
  end

  -- The message must be in no index. `why`: 1 = failed, 2 = expired.
  local function deadLetter(message, why)
    local number = message.number
    local record = call('HGET', records, number)
    if not record then return end
    local reason = message.failures > 0 and call('HGET', deliveries, 'r' .. number)
    call('HDEL', records, number)
    call('HDEL', deliveries, number, 'r' .. number, 's' .. number)
    local remain = struct.pack('<BI4I4', why, message.attempt, message.failures) .. withLife(record, 0)
    call('HSET', remains, number, remain)
    if reason then call('HSET', remains, 'r' .. number, reason) end
    call('ZADD', dead, nextNumber(), number)
    count('deadLettered')
    count('bytes', -message.size)
    count('deadBytes', message.size)
  end

  -- Returns an in-flight message to the queue. @return true if it has expired and was dead-lettered instead
  local function requeue(message, delayMs)
    call('ZREM', flight, message.number)
    if message.expiresAtMs > 0 and message.expiresAtMs <= nowMs then
      advanceGroup(message)
      deadLetter(message, 2)
      return true
    end
    message.nonce = 0
    keepDelivery(message)
    if delayMs > 0 then makeDelayed(message, delayMs) else makeReady(message) end
    return false
  end

  -- Mirrors the embedded queues' backoff: it doubles with each failure, with ±25 % jitter derived from the nonce.
  local function backOffMs(message)
    if settings.backoffMs == 0 then return 0 end
    local fullMs = math.min(settings.maxBackoffMs, settings.backoffMs * 2 ^ math.min(message.failures - 1, 40))
    local spreadMs = math.floor(fullMs / 4)
    return fullMs - spreadMs + (message.nonce + message.number % 1000003 * 7919) % (2 * spreadMs + 1)
  end

  local function isLastAttempt(message)
    return settings.maxDeliveries > 0 and message.failures + 1 >= settings.maxDeliveries
  end

  -- Handles a failed delivery. @param isFinal forbids a retry. @return true if the message was dead-lettered
  local function fail(message, delayMs, isFinal)
    isFinal = isFinal or isLastAttempt(message)
    message.failures = message.failures + 1
    if isFinal then
      call('ZREM', flight, message.number)
      advanceGroup(message)
      deadLetter(message, 1)
      return true
    end
    return requeue(message, delayMs or backOffMs(message))
  end

  -- Mirrors `timeOut` of the embedded queues (rule U5).
  local function timeOut(message)
    local mark = 's' .. message.number
    local isSuspicious = not isLastAttempt(message) and (message.failures > 0 or settings.maxDeliveries == 2)
    if isSuspicious and tonumber(call('HGET', deliveries, mark) or -1) == message.nonce then
      -- Remove first, so that a full Redis accepts the writes that follow.
      call('ZREM', flight, message.number)
      call('HSET', deliveries, mark, SUSPECT)
    end
    fail(message, 0)
  end

  -- Dead-letters an expired message that is not in flight.
  local function expire(message)
    if withdraw(message) or message.group == '' or arrangement == '' then
      deadLetter(message, 2)
    else
      -- It was stored without `places`. Retry after the index is rebuilt.
      isGap = true
      call('ZADD', timers, text(nowMs + 1000), 'x' .. message.number)
    end
  end

  -- Allows the message's dedupe id to be published again.
  local function forgetId(number)
    if call('ZREM', named, number) == 1 then call('ZADD', named, number, 'x' .. number) end
  end

  -- Drops a ready or delayed message. @return false if its position is not yet known
  local function drop(message)
    local number = message.number
    if not withdraw(message) and message.group ~= '' and arrangement ~= '' then
      isGap = true
      return false
    end
    call('HDEL', records, number)
    call('HDEL', deliveries, number, 'r' .. number, 's' .. number)
    forgetId(number)
    count('purged')
    count('bytes', -message.size)
    return true
  end

  ends = {
    find = find, deadLetter = deadLetter, requeue = requeue, fail = fail, timeOut = timeOut, expire = expire,
    forgetId = forgetId, drop = drop,
  }
end

-- Processes due timeouts, delays and expiries by Redis's clock, one page per call. Scripts call it first.
local function advance()
  if not dueOut and not dueTimers then return end
  demand()
  for _, number in ipairs(dueOut or {}) do
    count('timedOut')
    local message = delivered(number)
    if message then ends.timeOut(message) else call('ZREM', flight, number) end
  end
  for _, timer in ipairs(dueTimers or {}) do
    local number = string.sub(timer, 2)
    local message = call('ZREM', timers, timer) == 1 and ends.find(number)
    if message and string.byte(timer) == 100 then
      call('ZREM', places, placeDelayed(number))
      makeReady(message)
    elseif message then
      ends.expire(message)
    end
  end
end
