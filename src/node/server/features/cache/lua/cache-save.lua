--[[
Writes or deletes a cached value, unless its version has been superseded.

ARGV[1]  version
ARGV[2]  the time in ms after which a later deletion's entry may be gone, so that this write must not run
ARGV[3]  TTL in ms; 0: no expiry; -1: delete the value
ARGV[4]  content type
ARGV[5]  body
returns  1 if this version is saved, now or earlier; 0 if there is a later version or fence; this server's time
         if it is too late
]]
local known = call('HMGET', key, 'seen', 'version')
if known[2] == ARGV[1] then
  -- In Valkey, WAIT covers the first attempt only if this one writes. The removal lets a full Redis accept that.
  call('HDEL', key, '')
  call('HSET', key, 'version', ARGV[1])
  return 1
end
if known[1] and not isLater(ARGV[1], known[1]) then return 0 end
if nowMs() > tonumber(ARGV[2]) then return nowMs() end

demand({ 'HSET', 'HDEL', 'PEXPIRE', 'PERSIST' })
local ttlMs = tonumber(ARGV[3])
if ttlMs < 0 then
  -- Delete first: a full Redis allows that, and then all later writes.
  call('HDEL', key, 'type', 'body', 'until')
  call('HSET', key, 'seen', ARGV[1], 'version', ARGV[1])
  call('PEXPIRE', key, KEEP_MS)
  return 1
end
call('HSET', key, 'seen', ARGV[1], 'version', ARGV[1], 'type', ARGV[4], 'body', ARGV[5])
if ttlMs == 0 then
  call('HDEL', key, 'until')
  call('PERSIST', key)
else
  call('HSET', key, 'until', nowMs() + ttlMs)
  call('PEXPIRE', key, ttlMs + KEEP_MS)
end
return 1
