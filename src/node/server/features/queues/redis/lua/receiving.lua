--[[
The deliveries and waits of receive.lua and subscribe.lua. See receive.lua for the arguments and the reply.
]]
local max, visibilityMs = tonumber(ARGV[3]), tonumber(ARGV[4]) or settings.visibilityMs
local nonce, receiver = tonumber(ARGV[5]), ARGV[6]
local untilText = text(nowMs + visibilityMs)
local reply = { -1, visibilityMs, settings.maxDeliveries }
-- The length of the reply without messages, and of each message in it.
local HEAD, STRIDE = 3, 4
local HELD_BACK = -2

-- subscribe.lua sets `isIdle` for a worker that holds several messages at once: it tells whether the worker holds none.
-- Such a worker gets a suspect alone (rule U5). `suspect` is then the number of the one that this call delivers.
local isIdle, isHeldBack, suspect = nil, false, nil

local log, logged, arrivalUs = {}, 0, 0
if limit > 0 then
  local kept = call('HMGET', state, 'given', 'arrivalUs')
  log, logged = readLog(kept[1])
  arrivalUs = tonumber(kept[2] or 0)
end

local function allowance()
  if limit == 0 then return max end
  return limit - math.max(logged, math.ceil(math.max(0, arrivalUs - nowMs * 1000) / stepUs))
end

local function available()
  if known[3] then return 0 end
  local most = settings.maxInFlight > 0 and settings.maxInFlight or MAX_IN_FLIGHT
  return math.min(max, allowance(), most - call('ZCARD', flight))
end

-- @return the body's size, or nil if the message is gone, has expired, or is a suspect that must wait
local function take(number)
  local record = call('HGET', records, number)
  if not record then return nil end
  local message = delivered(number) or read(number, record)
  local isSuspect = isIdle and message.attempt > 0 and call('HGET', deliveries, 's' .. number) == SUSPECT
  -- A request that has waited may be that of a dead worker, where the suspect would time out and take the blame.
  if isSuspect and (#reply > HEAD or receiver == 'serve' or not isIdle()) then
    addReady(message.priority, number)
    isHeldBack = true
    return nil
  end
  if message.expiresAtMs > 0 then
    call('ZREM', timers, 'x' .. number)
    -- `advance` can miss it when more than a page is due.
    if ends and message.expiresAtMs <= nowMs then
      advanceGroup(message)
      ends.deadLetter(message, 2)
      return nil
    end
  end
  message.attempt = message.attempt + 1
  message.nonce = nonce
  if isSuspect then suspect, isHeldBack = number, true end
  if isIdle and not isSuspect then keepDelivery(message, 's' .. number, ARGV[5]) else keepDelivery(message) end
  call('ZADD', flight, untilText, number)
  reply[#reply + 1] = tonumber(number)
  reply[#reply + 1] = message.attempt
  reply[#reply + 1] = message.failures
  reply[#reply + 1] = record
  return message.size
end

local function countRate(taken)
  addToLog(log, roundedUp(nowMs, logStepMs(limit, intervalMs)), taken)
  logged = logged + taken
  arrivalUs = math.max(arrivalUs, nowMs * 1000) + taken * stepUs
  call('HSET', state, 'given', cmsgpack.pack(log), 'arrivalUs', text(arrivalUs))
end

local function takeAvailable()
  local room, bytes, taken = available(), 0, 0
  for _ = 1, room + PAGE do
    if isHeldBack or taken >= room or bytes >= MAX_RECEIVE_BYTES then break end
    local number = call('ZPOPMIN', ready)[1]
    if not number then break end
    local size = take(number)
    if size then
      bytes = bytes + size
      taken = taken + 1
    end
  end
  if taken == 0 then return end
  count('delivered', taken)
  if limit > 0 then countRate(taken) end
end

-- When the limit next allows a delivery.
local function allowedAtMs()
  local atMs = (arrivalUs - (limit - 1) * stepUs) / 1000
  local left = logged
  for i = 1, #log, 2 do
    if left < limit then break end
    left = left - log[i + 1]
    atMs = math.max(atMs, log[i] + intervalMs)
  end
  return math.ceil(atMs)
end

local function untilNextMs()
  local had = call('ZCARD', ready)
  -- The reply's size limit can leave available messages in the queue.
  if had > 0 and available() > 0 then return 0 end
  local nextMs = math.huge
  for _, times in ipairs({ flight, timers }) do
    local first = call('ZRANGE', times, 0, 0, 'WITHSCORES')[2]
    if first then nextMs = math.min(nextMs, first - nowMs) end
  end
  if limit > 0 and allowance() <= 0 and had > 0 then nextMs = math.min(nextMs, allowedAtMs() - nowMs) end
  return nextMs
end

-- @return false if Redis is full
local function enter()
  -- In µs since EPOCH, like message numbers.
  local sinceUs = text((time[1] - EPOCH) * 1000000 + time[2])
  if type(redis.pcall('ZADD', receivers, sinceUs, ARGV[7])) == 'table' then return false end
  call('PEXPIRE', receivers, MAX_WAIT_MS)
  return true
end

-- Unregisters the served requests, and wakes the next one on any node if messages remain.
local function dismiss(lastArgument)
  local given = (#reply - HEAD) / STRIDE
  for i = 7, lastArgument, 2 do
    if given <= 0 then break end
    call('ZREM', receivers, ARGV[i + 1])
    given = given - ARGV[i]
  end
  mayDeliver = true
end

local function wait()
  -- A request that is held back must not stand in the line, where it would block the other receivers.
  if isHeldBack then
    reply[1] = HELD_BACK
    return
  end
  local nextMs = untilNextMs()
  -- An unregistered request gets no notification, so it must poll.
  if receiver == 'enter' and #reply == HEAD and not enter() then nextMs = math.min(nextMs, 1000) end
  reply[1] = nextMs == math.huge and -1 or math.max(0, nextMs)
end

-- @param lastArgument the position in ARGV at which the waiters end
local function receive(lastArgument)
  takeAvailable()
  if receiver == 'serve' and #reply > HEAD then dismiss(lastArgument) end
  if receiver ~= '' and #reply < HEAD + STRIDE * max then wait() end
end
