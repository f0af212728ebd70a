--[[
Reads a queue's statistics.

ARGV     see bounds.lua
returns  paused, ready, delayed, in flight, dead, bytes, receivers, the age in ms of the oldest ready message
         (-1: none), the two bounds in force, then the counters in the order of COUNTERS
]]
local function oldestReady()
  local oldest = math.huge
  for lane = 0, 9 do
    local from, to = text(lane * LANE), '(' .. text((lane + 1) * LANE)
    local first = call('ZRANGE', ready, from, to, 'BYSCORE', 'LIMIT', 0, 1)[1]
    if first then oldest = math.min(oldest, first) end
  end
  -- Include messages that wait for the head of their group, so that a stuck group is visible.
  local place = call('ZRANGE', places, '[b', '(c', 'BYLEX', 'LIMIT', 0, 1)[1]
  if place then oldest = math.min(oldest, (struct.unpack('>I8', place, 2))) end
  return oldest == math.huge and -1 or math.max(0, nowMs - publishedAtMs(oldest))
end

-- Excludes the expired receivers of dead nodes, unless there are too many to scan.
local function waiting()
  local all = call('ZCARD', receivers)
  if all > PAGE then return all end
  local found, names = 0, call('ZRANGE', receivers, 0, -1, 'WITHSCORES')
  for i = 1, #names, 2 do
    if isWaiting(names[i], names[i + 1]) then found = found + 1 end
  end
  return found
end

return once(function()
  advance()
  isGap = isGap or not hasPlaces()
  local out, had = call('ZCARD', flight), call('ZCARD', ready) + call('ZCARD', behind)
  local reply = {
    known[3] and 1 or 0, had, call('HLEN', records) - had - out, out, call('ZCARD', dead),
    storedBytes(), waiting(), oldestReady(), maxMessages, maxBytes,
  }
  for i, by in ipairs(call('HMGET', state, unpack(COUNTERS))) do
    reply[#reply + 1] = (by or 0) + (counted[COUNTERS[i]] or 0)
  end
  return reply
end, {}, {}, {})
