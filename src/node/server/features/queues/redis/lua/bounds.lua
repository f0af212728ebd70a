--[[
The bounds of a queue (rule U9).

ARGV[#ARGV - 1], ARGV[#ARGV]  the default bounds on messages and on bytes; 0: none
]]
local LAST_ARG = #ARGV - 2
local maxMessages = settings.maxMessages > 0 and settings.maxMessages or tonumber(ARGV[LAST_ARG + 1])
local maxBytes = settings.maxBytes > 0 and settings.maxBytes or tonumber(ARGV[LAST_ARG + 2])

local function storedBytes()
  local bytes = call('HMGET', state, 'bytes', 'deadBytes')
  return (bytes[1] or 0) + (bytes[2] or 0) + (counted.bytes or 0) + (counted.deadBytes or 0)
end

local function bodyBytes(record)
  return #record - RECORD_BYTES - select(3, struct.unpack(RECORD, record))
end

-- @return an error reply if this many new messages and bytes do not fit
local function refuseBeyondBounds(messages, bytes)
  if maxMessages > 0 and call('HLEN', records) + call('ZCARD', dead) + messages > maxMessages then
    return redis.error_reply('LIMIT queueMaxMessages')
  end
  if maxBytes > 0 and storedBytes() + bytes > maxBytes then return redis.error_reply('LIMIT queueMaxBytes') end
end
