--[[
Reads a cached value and sets a fence.

ARGV[1]  the fence: later saves with a smaller version are rejected
returns  version, content type, body and remaining TTL in ms (-1: none); an empty list if there is no value
]]
local entry = call('HMGET', key, 'seen', 'version', 'type', 'body', 'until')
local leftMs = -1
if entry[5] then leftMs = tonumber(entry[5]) - nowMs() end
local isThere = entry[4] and (not entry[5] or leftMs > 0)

if isLater(ARGV[1], entry[1]) then
  demand({ 'HSET', 'PTTL', 'PEXPIRE' })
  -- A no-op first write lets a full Redis still serve existing values. Fences for absent keys must not add to it.
  if isThere then call('HDEL', key, '') end
  call('HSET', key, 'seen', ARGV[1])
  if not isThere or entry[5] then
    call('PEXPIRE', key, math.max(call('PTTL', key), KEEP_MS))
  end
end

if not isThere then return {} end
return { entry[2], entry[3], entry[4], leftMs }
