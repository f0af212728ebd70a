--[[
The rate limiter, which mirrors that of the embedded queues. It logs the deliveries of the current interval as
{time, count, time, count, …}, oldest first, in at most 101 buckets. Its fields in `state` are:

given      the log
arrivalUs  the theoretical arrival time of a GCRA limiter, which is all that the first stored format has
]]
local limit, intervalMs = settings.rateLimit, settings.rateIntervalMs
local stepUs = limit > 0 and math.max(1, math.floor(intervalMs * 1000 / limit)) or 0

local function logStepMs(byLimit, byIntervalMs)
  return byLimit <= 100 and 1 or math.ceil(byIntervalMs / 100)
end

local function roundedUp(atMs, stepMs)
  return math.ceil(atMs / stepMs) * stepMs
end

-- @return the log without its expired entries, and the number of deliveries in it
local function readLog(kept)
  local log, sum = {}, 0
  local all = kept and cmsgpack.unpack(kept) or {}
  for i = 1, #all, 2 do
    if all[i] + intervalMs > nowMs then
      log[#log + 1], log[#log + 2] = all[i], all[i + 1]
      sum = sum + all[i + 1]
    end
  end
  return log, sum
end

local function addToLog(log, atMs, by)
  if log[#log - 1] == atMs then log[#log] = log[#log] + by else log[#log + 1], log[#log + 2] = atMs, by end
end
