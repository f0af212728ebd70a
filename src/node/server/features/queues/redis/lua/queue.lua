--[[
The prelude of every queue script: the queue's keys, the time and the settings.

KEYS   the queue's keys in the order of QUEUE_KEYS (keys.ts), then the script's own, then the key for an
       Idempotency-Key or request id. All share one hash tag, and thus one Redis Cluster slot.
ARGV   1: the notification channel; 2: the request's fingerprint if it has an Idempotency-Key, its id
       (request-ids.lua), or ''; then the script's own arguments
reply  {0 if the queue is missing from the index, the script's result, flags: 1 more is due, 2 `places` has gaps}

A queue may have been stored before `places` and `named` existed, so no script assumes that these two are complete.

At `maxmemory`, Redis refuses a script's first write if it could allocate, but no later write. Scripts therefore free
memory first where they can: a full Redis rejects publishes but accepts receives, acks and nacks.
]]
local call = redis.call
local state, records, deliveries, ready, flight, timers, behind, heads, dead, remains, receivers, schedules, places, named =
  unpack(KEYS, 1, OWN_KEYS)
local known = call('HMGET', state, 'last', 'settings', 'paused', 'listed', 'placed')

-- Use Redis's clock, because node clocks may differ.
local time = call('TIME')
local nowMs = time[1] * 1000 + math.floor(time[2] / 1000)

-- Formats an integer exactly; Lua's default keeps 14 digits. Passing `call` a string also costs half as much as a
-- number.
local function text(number)
  return string.format('%.0f', number)
end

local nowText = text(nowMs)

local settings = DEFAULT_SETTINGS
if known[2] then
  settings = setmetatable(cmsgpack.unpack(known[2]), { __index = DEFAULT_SETTINGS })
end

-- A message number is its publish time in µs since EPOCH, incremented on a collision. Numbers therefore keep increasing
-- even when an idle queue is deleted and recreated.
local last, newest = tonumber(known[1] or 0), nil

local function nextNumber()
  last = math.max(last + 1, (time[1] - EPOCH) * 1000000 + time[2])
  newest = text(last)
  return newest
end

local function publishedAtMs(number)
  return EPOCH * 1000 + math.floor(number / 1000)
end

-- `placed` equals `last` unless messages were stored without `places`.
-- `arrangement` is '' if `places` is complete, the mark of a rebuild in progress (arrange.lua), or nil if it has gaps.
local arrangement = nil
if known[5] == known[1] then
  arrangement = ''
elseif known[1] and known[5] and string.sub(known[5], 1, #known[1]) == known[1] then
  arrangement = string.sub(known[5], #known[1] + 1)
end

-- `receivers` holds the waiting requests in arrival order. Each name starts with its wait in ms, so the entries of a
-- dead node expire.
local function isWaiting(name, sinceUs)
  return publishedAtMs(sinceUs) + string.match(name, '^%d+') > nowMs
end

-- Pending increments of the counters in `state`.
local counted = {}

local function count(name, by)
  counted[name] = (counted[name] or 0) + (by or 1)
end

-- A waiting receiver may be servable now (`mayDeliver`), or earlier than its node expects (`sooner`).
local mayDeliver = false
local sooner = false
-- Work left over: more than a page is due (`isMoreDue`), or `places` lacks a message (`isGap`).
local isMoreDue = false
local isGap = false

-- Announces the next receiver to all nodes. If pub/sub is forbidden, nodes poll instead (redis-parts.ts).
local function wake()
  if not sooner and call('ZCARD', ready) == 0 then return end
  for _ = 1, PAGE do
    local name, sinceUs = unpack(call('ZRANGE', receivers, 0, 0, 'WITHSCORES'))
    if not name then return end
    if isWaiting(name, sinceUs) then return call('PUBLISH', ARGV[1], name .. ' ' .. state) end
    call('ZREM', receivers, name)
  end
end

local function finish(reply)
  if newest and arrangement then
    call('HSET', state, 'last', newest, 'placed', newest .. arrangement)
  elseif newest then
    call('HSET', state, 'last', newest)
  end
  for name, by in pairs(counted) do
    if by ~= 0 then call('HINCRBY', state, name, by) end
  end
  -- A failed notification must not fail a call whose writes are already applied.
  if (mayDeliver or sooner) and call('ZCARD', receivers) > 0 then pcall(wake) end
  local isListed = known[4] or call('HLEN', state) == 0
  return { isListed and 1 or 0, reply, (isMoreDue and 1 or 0) + (isGap and 2 or 0) }
end

-- Redis does not roll back a failed script, so check before the first write for everything that could fail later:
-- forbidden commands, and keys of the wrong type. Out-of-memory errors occur only at the first write. Without
-- arguments, checks everything that any script needs.
local demand
function demand(commands, hashes, sorted)
  if not commands then
    return demand(
      { 'HGET', 'HSET', 'HDEL', 'HINCRBY', 'ZADD', 'ZREM', 'ZRANGE', 'ZSCORE', 'ZPOPMIN', 'SET', 'PEXPIRE', 'UNLINK' },
      { records, deliveries, heads, remains },
      { ready, flight, timers, behind, dead, places, named }
    )
  end
  local found = nil
  -- Before Redis 7, only the node's own check (permissions.ts) detects forbidden commands.
  for _, command in ipairs(redis.acl_check_cmd and commands or {}) do
    if not mayRun(command, state) then found = 'NOPERM ' .. command end
  end
  for _, key in ipairs(hashes) do
    if type(redis.pcall('HLEN', key)) == 'table' then found = 'WRONGTYPE ' .. key end
  end
  for _, key in ipairs(sorted) do
    if type(redis.pcall('ZCARD', key)) == 'table' then found = 'WRONGTYPE ' .. key end
  end
  if found then error(redis.acl_check_cmd and { err = found } or found) end
end

-- Runs a script's body. With an Idempotency-Key it runs once, and retries get the stored reply.
-- @param commands, hashes, sorted the commands and keys to check for `work`; nil checks all
local function once(work, commands, hashes, sorted)
  local place = ARGV[2] ~= '' and KEYS[#KEYS]
  local kept = place and call('GET', place)
  if kept then
    -- In Valkey, WAIT covers the first attempt only if this one writes. The removal lets a full Redis accept that.
    call('HDEL', state, '')
    call('SET', place, kept, 'KEEPTTL')
    local fingerprint, reply = unpack(cmsgpack.unpack(kept))
    return fingerprint == ARGV[2] and { 1, reply, 0 } or redis.error_reply('REUSED this key was used for a different request')
  end
  demand(commands, hashes, sorted)
  local reply = work()
  local answer = finish(reply)
  if type(reply) == 'table' and reply.err then return reply end
  if place then call('SET', place, cmsgpack.pack({ ARGV[2], reply }), 'PX', KEEP_KEYS_MS) end
  return answer
end
