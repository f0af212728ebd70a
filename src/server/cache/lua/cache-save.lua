--[[
Writes or deletes a cached value, unless its version has been superseded.

ARGV[1]  version
ARGV[2]  TTL in ms; 0: no expiry; -1: delete the value
ARGV[3]  content type
ARGV[4]  body
returns  1 if this version is saved, now or earlier; 0 if there is a later version or fence
]]
local known = call('HMGET', key, 'seen', 'version')
if known[2] == ARGV[1] then
  -- In Valkey, WAIT covers the first attempt only if this one writes. The removal lets a full Redis accept that.
  call('HDEL', key, '')
  call('HSET', key, 'version', ARGV[1])
  return 1
end
if known[1] and not isLater(ARGV[1], known[1]) then return 0 end

demand({ 'HSET', 'HDEL', 'PEXPIRE', 'PERSIST' })
local ttlMs = tonumber(ARGV[2])
if ttlMs < 0 then
  -- Delete first: a full Redis allows that, and then all later writes.
  call('HDEL', key, 'type', 'body', 'until')
  call('HSET', key, 'seen', ARGV[1], 'version', ARGV[1])
  call('PEXPIRE', key, KEEP_MS)
  return 1
end
call('HSET', key, 'seen', ARGV[1], 'version', ARGV[1], 'type', ARGV[3], 'body', ARGV[4])
if ttlMs == 0 then
  call('HDEL', key, 'until')
  call('PERSIST', key)
else
  call('HSET', key, 'until', nowMs() + ttlMs)
  call('PEXPIRE', key, ttlMs + KEEP_MS)
end
return 1
