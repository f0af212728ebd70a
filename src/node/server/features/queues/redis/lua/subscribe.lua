--[[
Acks, resumes and delivers for a worker, in that order (rule U4).

KEYS      the subscription, a hash: number → the epoch, attempt and nonce of a delivery; 'epoch' → that of the latest
          resume; 'untilMs' → when the key expires; 'sweepAt' → the size at which ended deliveries are removed;
          'name', 'capacity', 'stopping' → the worker's latest report; 'suspect' → the number of the last one that it got
          the queue's workers, a sorted set: the ids of subscriptions by the time of their latest report
ARGV[3…]  the arguments of receive.lua; the receipts to ack; the receipts held; the name, capacity and stopping (0
          or 1) of a report, or three times ''; then the subscription's id, the epoch, the number of acks, and the number
          of receipts held or '' if the request is not a resume
returns   the reply of receive.lua, the reply of settle.lua, and 1 if a resume has ended the request's epoch

Other scripts end deliveries without updating the subscription. Each of its entries is therefore checked
against `deliveries` before use.
]]
local SWEEP_SLACK = 64
local subscription, workers = KEYS[OWN_KEYS + 1], KEYS[OWN_KEYS + 2]
local name, capacity, stopping, id, epochText, ackCount, heldCount = unpack(ARGV, #ARGV - 6)
local epoch, isResume = tonumber(epochText), heldCount ~= ''
local heldFrom = #ARGV - 6 - 3 * (isResume and heldCount or 0)
local acksFrom = heldFrom - 3 * ackCount

-- Removes the entries of ended deliveries. With `held`, it also returns the unlisted deliveries of lower epochs.
-- @return the number of deliveries that remain
local function sweep(held)
  local fields, remaining = call('HGETALL', subscription), 0
  for i = 1, #fields, 2 do
    local number = fields[i]
    if tonumber(number) then
      local message, madeIn = stillHeld(number, fields[i + 1])
      if not message then
        call('HDEL', subscription, number)
      elseif held and madeIn < epoch and not held[number] then
        call('HDEL', subscription, number)
        count('returned')
        ends.requeue(message, 0)
      else
        remaining = remaining + 1
      end
    end
  end
  call('HSET', subscription, 'sweepAt', 2 * call('HLEN', subscription) + SWEEP_SLACK)
  return remaining
end

local function resume()
  -- Delete first: a full Redis allows that, and then all later writes.
  call('HDEL', subscription, 'epoch')
  call('HSET', subscription, 'epoch', epochText)
  local held = {}
  local function hold(message) held[message.number] = true end
  for i = heldFrom, #ARGV - 7, 3 do settle(hold, ARGV[i], tonumber(ARGV[i + 1]), tonumber(ARGV[i + 2])) end
  sweep(held)
  -- Nodes end the waits of lower epochs. Without pub/sub, they learn of the resume when they poll.
  redis.pcall('PUBLISH', ARGV[1], 'resumed:' .. id .. ':' .. epochText .. ' ' .. state)
end

local function keepReport()
  -- Remove first, so that a full Redis accepts the writes that follow.
  call('ZREM', workers, id, unpack(call('ZRANGE', workers, 0, text(nowMs - KEEP_WORKERS_MS), 'BYSCORE', 'LIMIT', 0, PAGE)))
  call('ZADD', workers, nowText, id)
  call('PEXPIRE', workers, KEEP_WORKERS_MS)
  call('HSET', subscription, 'name', name, 'capacity', capacity, 'stopping', stopping)
end

-- Prepares the delivery to a worker that holds several messages at once (rule U5).
local function isolate(lastSuspect)
  isIdle = function() return sweep(nil) == 0 end
  if not lastSuspect then return end
  local entry = call('HGET', subscription, lastSuspect)
  isHeldBack = entry and stillHeld(lastSuspect, entry) ~= nil
  if not isHeldBack then call('HDEL', subscription, 'suspect') end
end

local function recordDeliveries(sweepAt)
  local fields = suspect and { 'suspect', suspect } or {}
  for i = HEAD + 1, #reply, STRIDE do
    fields[#fields + 1] = text(reply[i])
    fields[#fields + 1] = struct.pack(ENTRY, epoch, reply[i + 1], nonce)
  end
  call('HSET', subscription, unpack(fields))
  if call('HLEN', subscription) > sweepAt then sweep(nil) end
end

-- The key must outlive the visibility timeout of each delivery. The extra minute saves most calls these two writes.
local function retain(untilMs)
  local neededMs = math.max(visibilityMs, KEEP_CLIENTS_MS)
  if nowMs + neededMs <= untilMs then return end
  call('HSET', subscription, 'untilMs', text(nowMs + neededMs + 60000))
  call('PEXPIRE', subscription, text(neededMs + 60000))
end

local commands = { 'HDEL', 'HGET', 'HGETALL', 'HSET', 'HINCRBY', 'PEXPIRE', 'ZADD', 'ZPOPMIN', 'ZREM' }

return once(function()
  local isReport = name ~= ''
  if isReport then demand({ 'ZRANGE' }, {}, { workers }) end
  if isResume or call('HLEN', heads) > 0 then demand() end
  local kept = call('HMGET', subscription, 'epoch', 'untilMs', 'sweepAt', 'capacity', 'suspect')
  advance()
  local codes = settleAll(ack, acksFrom, heldFrom - 1)
  if #acked > 0 then call('HDEL', subscription, unpack(acked)) end
  if epoch < tonumber(kept[1] or 0) then return { reply, codes, 1 } end
  if isReport then keepReport() end
  if isResume then resume() end
  if tonumber(isReport and capacity or kept[4] or 1) > 1 then isolate(kept[5]) end
  -- The worker reads a wait as the confirmation of all its acks.
  if #acked < #codes then receiver = '' end
  if max > 0 then receive(acksFrom - 1) end
  if #reply > HEAD then recordDeliveries(tonumber(kept[3] or SWEEP_SLACK)) end
  if #reply > HEAD or isResume or isReport then retain(tonumber(kept[2] or 0)) end
  return { reply, codes, 0 }
end, commands, { records, deliveries }, { ready, named, receivers })
