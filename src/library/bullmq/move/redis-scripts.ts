// The scripts with which a move reads and writes BullMQ 6's keys. KEYS[1] is `PREFIX:QUEUE:`, which begins every key of
// the queue. ARGV[1] is JSON in which times are text, because Lua would round large numbers. ARGV[2] is the latest
// count of writes that a script has returned.
import { libraryLimits } from "../../limits.ts";

/** The field of the queue's metadata that counts the writes of all moves. If it falls, Redis has lost some. */
export const WRITE_COUNT = "mufakat.writes";
export const NOT_PAUSED = 0;
export const WRITES_LOST = -1;

const COUNT_WRITE = `redis.call("HINCRBY", base .. "meta", "${WRITE_COUNT}", 1)`;

const START = `
local base, input = KEYS[1], cjson.decode(ARGV[1])
if tonumber(redis.call("HGET", base .. "meta", "${WRITE_COUNT}") or 0) < tonumber(ARGV[2]) then return ${WRITES_LOST} end
local sorted = { "prioritized", "delayed", "waiting-children", "completed", "failed" }
local function stampOf(key)
  return redis.call("HGET", key, "timestamp") or (redis.call("EXISTS", key) == 1 and "none" or "")
end
`;

const START_PUT = `${START}
if redis.call("HEXISTS", base .. "meta", "paused") == 0 then return ${NOT_PAUSED} end
`;

export const SCRIPTS = {
  // Adding to `marker` wakes a blocked worker. BullMQ 5 adds jobs to the list `paused` while the queue is paused, so
  // resuming moves them to `wait`.
  changeMeta: `${START}
local meta = base .. "meta"
for name, value in pairs(input.set) do redis.call("HSET", meta, name, value) end
if input.isPaused == true then
  redis.call("HSET", meta, "paused", 1)
  redis.call("DEL", base .. "marker")
  redis.call("XADD", base .. "events", "*", "event", "paused")
elseif input.isPaused == false then
  redis.call("HDEL", meta, "paused")
  local paused, wait = base .. "paused", base .. "wait"
  while redis.call("EXISTS", paused) == 1 and redis.call("RENAMENX", paused, wait) == 0 do
    redis.call("RPUSH", wait, unpack(redis.call("LRANGE", paused, 0, ${libraryLimits.maxMovedJobs - 1})))
    redis.call("LTRIM", paused, ${libraryLimits.maxMovedJobs}, -1)
  end
  redis.call("ZADD", base .. "marker", 0, "0")
  redis.call("XADD", base .. "events", "*", "event", "resumed")
end
for _, name in ipairs(input.remove) do redis.call("HDEL", meta, name) end
return ${COUNT_WRITE}`,

  read: `${START}
local found, bytes = {}, 0
for at, id in ipairs(input.ids) do
  local key = base .. id
  local stamp, held = stampOf(key), redis.call("HGET", key, "deid")
  local job = { stamp = stamp, state = "waiting", score = "0" }
  if redis.call("EXISTS", key .. ":lock") == 1 then job.state = "active" end
  for _, state in ipairs(sorted) do
    local score = redis.call("ZSCORE", base .. state, id)
    if score then job.state, job.score = state, score break end
  end
  job.hasLogs = redis.call("EXISTS", key .. ":logs") > 0
  job.hasChildren = redis.call("EXISTS", key .. ":dependencies", key .. ":processed", key .. ":failed", key .. ":unsuccessful") > 0
  if held and redis.call("GET", base .. "de:" .. held) == id then
    job.ttlMs = redis.call("PTTL", base .. "de:" .. held)
    local later = redis.call("HMGET", base .. "dn:" .. held, "name", "data", "opts", "jid")
    if later[2] then job.successor = { name = later[1], data = later[2], opts = later[3], id = later[4] or nil } end
  end
  found[at] = job
  bytes = bytes + redis.call("HSTRLEN", key, "data") + redis.call("HSTRLEN", key, "returnvalue")
  if bytes >= tonumber(input.maxBytes) then break end
end
return cjson.encode(found)`,

  // The low 12 bits of a delayed job's score, and the low 32 of a prioritized job's, give the order among equals.
  put: `${START_PUT}
for _, job in ipairs(input) do
  if redis.call("EXISTS", base .. job.id) == 0 then
    redis.call("INCR", base .. "id")
    redis.call("HSET", base .. job.id, unpack(job.fields))
    local list, score = base .. job.state, tonumber(job.score)
    if job.state == "prioritized" then
      score = score * 2 ^ 32 + redis.call("INCR", base .. "pc") % 2 ^ 32
    elseif job.state == "delayed" then
      score = score * 4096
      score = score + math.min(redis.call("ZCOUNT", list, score, score + 4095), 4095)
    end
    if job.state == "waiting" then redis.call("LPUSH", base .. "wait", job.id) else redis.call("ZADD", list, score, job.id) end
  end
end
return ${COUNT_WRITE}`,

  putParts: `${START_PUT}
local key = base .. input.id
for at = redis.call("LLEN", key .. ":logs") + 1, #input.logs do redis.call("RPUSH", key .. ":logs", input.logs[at]) end
for at, child in ipairs(input.children) do
  if child.kind == "unprocessed" then redis.call("SADD", key .. ":dependencies", child.key)
  elseif child.kind == "failed" then redis.call("ZADD", key .. ":unsuccessful", at, child.key)
  else redis.call("HSET", key .. (child.kind == "ignored" and ":failed" or ":processed"), child.key, child.value) end
end
local hold = input.hold
if hold and redis.call("SETNX", base .. "de:" .. hold.id, input.id) == 1 then
  if hold.ttlMs ~= "0" then redis.call("PEXPIRE", base .. "de:" .. hold.id, hold.ttlMs) end
  if hold.successor then redis.call("HSET", base .. "dn:" .. hold.id, unpack(hold.successor)) end
end
return ${COUNT_WRITE}`,

  // `LREM` searches from the end of the list, where the oldest job is. BullMQ's own removal searches from the start,
  // which would scan the whole backlog for each job.
  drop: `${START}
local function unlist(key, id)
  for _, state in ipairs(sorted) do if redis.call("ZREM", base .. state, id) > 0 then return true end end
  if redis.call("EXISTS", key .. ":lock") == 1 then return false end
  for _, list in ipairs({ "active", "paused", "wait" }) do if redis.call("LREM", base .. list, -1, id) > 0 then break end end
  return true
end
for _, job in ipairs(input) do
  local key = base .. job.id
  local stamp, held = stampOf(key), redis.call("HGET", key, "deid")
  local isUnchanged = stamp == job.stamp and (stamp == "" or redis.call("SCARD", key .. ":dependencies") <= job.maxPending)
  if isUnchanged and unlist(key, job.id) then
    if held and redis.call("GET", base .. "de:" .. held) == job.id then
      redis.call("DEL", base .. "de:" .. held, base .. "dn:" .. held)
    end
    redis.call("DEL", key, key .. ":logs", key .. ":dependencies", key .. ":processed", key .. ":failed", key .. ":unsuccessful")
  end
end
return ${COUNT_WRITE}`,

  putScheduler: `${START_PUT}
if redis.call("ZADD", base .. "repeat", "NX", input.nextMs, input.id) == 1 then
  redis.call("HSET", base .. "repeat:" .. input.id, unpack(input.fields))
end
return ${COUNT_WRITE}`,

  dropScheduler: `${START}
redis.call("ZREM", base .. "repeat", input.id)
redis.call("DEL", base .. "repeat:" .. input.id)
return ${COUNT_WRITE}`,
} as const;
