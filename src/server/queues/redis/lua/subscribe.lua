--[[
Acks, resumes and delivers for a worker, in that order (rule U4).

KEYS      the subscription, a hash: number → the epoch, attempt and nonce of a delivery; 'epoch' → that of the latest
          resume; 'untilMs' → when the key expires; 'sweepAt' → the size at which ended deliveries are removed
ARGV[3…]  the arguments of receive.lua; the receipts to ack; the receipts held; then the subscription's id, the epoch,
          the number of acks, and the number of receipts held or '' if the request is not a resume
returns   the reply of receive.lua, the reply of settle.lua, and 1 if a resume has ended the request's epoch

Other scripts, and nodes of an earlier release, end deliveries without updating the subscription. Each of its entries
is therefore checked against `deliveries` before use.
]]
local ENTRY = '<dI4d'
local SWEEP_SLACK = 64
local subscription = KEYS[OWN_KEYS + 1]
local id, epochText, ackCount, heldCount = unpack(ARGV, #ARGV - 3)
local epoch, isResume = tonumber(epochText), heldCount ~= ''
local heldFrom = #ARGV - 3 - 3 * (isResume and heldCount or 0)
local acksFrom = heldFrom - 3 * ackCount

-- Removes the entries of ended deliveries. With `held`, it also returns the unlisted deliveries of lower epochs.
local function sweep(held)
  local fields = call('HGETALL', subscription)
  for i = 1, #fields, 2 do
    local number = fields[i]
    if tonumber(number) then
      local madeIn, attempt, madeWith = struct.unpack(ENTRY, fields[i + 1])
      local message = delivered(number)
      if not message or message.attempt ~= attempt or message.nonce ~= madeWith then
        call('HDEL', subscription, number)
      elseif held and madeIn < epoch and not held[number] then
        call('HDEL', subscription, number)
        count('returned')
        ends.requeue(message, 0)
      end
    end
  end
  call('HSET', subscription, 'sweepAt', 2 * call('HLEN', subscription) + SWEEP_SLACK)
end

local function resume()
  -- Delete first: a full Redis allows that, and then all later writes.
  call('HDEL', subscription, 'epoch')
  call('HSET', subscription, 'epoch', epochText)
  local held = {}
  local function hold(message) held[message.number] = true end
  for i = heldFrom, #ARGV - 4, 3 do settle(hold, ARGV[i], tonumber(ARGV[i + 1]), tonumber(ARGV[i + 2])) end
  sweep(held)
  -- Nodes end the waits of lower epochs. Without pub/sub, they learn of the resume when they poll.
  redis.pcall('PUBLISH', ARGV[1], 'resumed:' .. id .. ':' .. epochText .. ' ' .. state)
end

local function recordDeliveries(sweepAt)
  for i = 3, #reply, 3 do
    call('HSET', subscription, text(reply[i]), struct.pack(ENTRY, epoch, reply[i + 1], nonce))
  end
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
  if isResume or call('HLEN', heads) > 0 then demand() end
  local kept = call('HMGET', subscription, 'epoch', 'untilMs', 'sweepAt')
  advance()
  local codes = settleAll(ack, acksFrom, heldFrom - 1)
  if #acked > 0 then call('HDEL', subscription, unpack(acked)) end
  if epoch < tonumber(kept[1] or 0) then return { reply, codes, 1 } end
  if isResume then resume() end
  -- The worker reads a wait as the confirmation of all its acks.
  if #acked < #codes then receiver = '' end
  if max > 0 then receive(acksFrom - 1) end
  if #reply > 2 then recordDeliveries(tonumber(kept[3] or SWEEP_SLACK)) end
  if #reply > 2 or isResume then retain(tonumber(kept[2] or 0)) end
  return { reply, codes, 0 }
end, commands, { records, deliveries }, { ready, named, receivers })
