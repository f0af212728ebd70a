--[[
The receipt checks and acks of settle.lua and subscribe.lua.
]]
local DONE, DEAD, STALE, UNKNOWN = 0, 1, 2, 3
local acked = {}

-- `settleAll` finishes the removal, with one command per key for all acks.
local function ack(message)
  local number = message.number
  call('HDEL', deliveries, number, 'r' .. number, 's' .. number)
  advanceGroup(message)
  acked[#acked + 1] = number
  count('acked')
  count('bytes', -message.size)
  return DONE
end

local function settle(action, number, attempt, nonce)
  local message = delivered(number)
  if not message or message.nonce == 0 then return tonumber(number) <= last and STALE or UNKNOWN end
  if attempt > message.attempt then return UNKNOWN end
  if attempt < message.attempt or nonce ~= message.nonce then return STALE end
  return action(message)
end

-- Applies `action` to the receipts (number, attempt, nonce) in a range of ARGV. @return one code per receipt
local function settleAll(action, from, to)
  local codes = {}
  for i = from, to, 3 do
    codes[#codes + 1] = settle(action, ARGV[i], tonumber(ARGV[i + 1]), tonumber(ARGV[i + 2]))
  end
  if #acked > 0 then
    call('HDEL', records, unpack(acked))
    call('ZREM', flight, unpack(acked))
    call('ZREM', named, unpack(acked))
  end
  -- The in-flight limit may allow more deliveries now.
  mayDeliver = mayDeliver or #codes > 0
  return codes
end
