--[[
A cached value is a hash:

seen     the largest version or fence so far; writes below it are rejected
version  the version of the last write or deletion
type     the content type
body     the value; absent if there is none
until    the expiry time in ms; absent without a TTL

An entry without a live value is kept for KEEP_MS, because a delayed write may still arrive.
]]
local key = KEYS[1]
local call = redis.call

local function nowMs()
  local time = call('TIME')
  return time[1] * 1000 + math.floor(time[2] / 1000)
end

-- Redis does not roll back a failed script, so check all permissions before the first write.
local function demand(commands)
  if not redis.acl_check_cmd then return end
  for _, command in ipairs(commands) do
    if not mayRun(command, key) then error({ err = 'NOPERM ' .. command }) end
  end
end

-- Compares bytes, because Lua's string comparison depends on Redis's locale.
local function isLater(a, b)
  if not b then return true end
  for i = 1, math.min(#a, #b) do
    local x, y = a:byte(i), b:byte(i)
    if x ~= y then return x > y end
  end
  return #a > #b
end
