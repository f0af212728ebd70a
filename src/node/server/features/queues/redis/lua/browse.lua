--[[
Lists a page of messages in publish order or, for dead letters, in dead-letter order.

ARGV[3]  the state's code (views.lua), except IN_FLIGHT
ARGV[4]  the number of the last message of the previous page, or 0
ARGV[5]  the page size
ARGV[6]  1 for the ready or delayed messages before that number, the latest first
returns  1 if there may be more, then the views
]]
local wanted, after, limit = tonumber(ARGV[3]), tonumber(ARGV[4]), tonumber(ARGV[5])
local isBackwards = ARGV[6] == '1'

local function range(key, low, high, by)
  if isBackwards then return call('ZRANGE', key, high, low, by, 'REV', 'LIMIT', 0, limit) end
  return call('ZRANGE', key, low, high, by, 'LIMIT', 0, limit)
end

local function inPlaces(kind, found)
  local bound = '(' .. kind .. struct.pack('>I8', after)
  local low, high = bound .. '\255', '(' .. kind .. '\255'
  if isBackwards then low, high = '(' .. kind, bound end
  for _, place in ipairs(range(places, low, high, 'BYLEX')) do
    found[#found + 1] = struct.unpack('>I8', place, 2)
  end
end

local function inReady(found)
  for lane = 0, 9 do
    local low, high = lane * LANE + after, (lane + 1) * LANE
    if isBackwards then low, high = lane * LANE, lane * LANE + after end
    for _, number in ipairs(range(ready, '(' .. text(low), '(' .. text(high), 'BYSCORE')) do
      found[#found + 1] = tonumber(number)
    end
  end
end

local function inDead(found)
  local rank = after == 0 and -1 or call('ZRANK', dead, ARGV[4])
  if not rank then return end
  for _, number in ipairs(call('ZRANGE', dead, rank + 1, rank + limit)) do found[#found + 1] = tonumber(number) end
end

return once(function()
  advance()
  local found = {}
  if wanted == DEAD then
    inDead(found)
  else
    isGap = isGap or not hasPlaces()
    if wanted == READY then inReady(found) end
    inPlaces(wanted == READY and 'b' or 'd', found)
    table.sort(found, isBackwards and function(a, b) return a > b end or nil)
  end
  local shown = 0
  for i = 1, math.min(limit, #found) do
    if viewBytes >= MAX_RECEIVE_BYTES then break end
    if wanted == DEAD then showDead(text(found[i])) else showLive(text(found[i]), wanted) end
    shown = i
  end
  -- Without a view, the caller has no number from which to continue.
  local isFull = shown == limit and #views > 0
  return { (shown < #found or isFull) and 1 or 0, unpack(views) }
end, {}, {}, {})
