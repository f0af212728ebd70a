--[[
Drops one page of ready or delayed messages.

ARGV[3]  the largest number to drop, or '' for the newest
returns  the count, and ARGV[3] for the next call or '' when done
]]
local upTo = tonumber(ARGV[3]) or last

local function addReady(found)
  for lane = 0, 9 do
    local from, to = text(lane * LANE), text(lane * LANE + upTo)
    if #found >= PAGE then return end
    for _, number in ipairs(call('ZRANGE', ready, from, to, 'BYSCORE', 'LIMIT', 0, PAGE)) do found[#found + 1] = number end
  end
end

local function addPlaces(found, kind)
  if #found >= PAGE then return end
  local to = '[' .. kind .. struct.pack('>I8', upTo) .. '\255'
  for _, place in ipairs(call('ZRANGE', places, '[' .. kind, to, 'BYLEX', 'LIMIT', 0, PAGE)) do
    found[#found + 1] = text((struct.unpack('>I8', place, 2)))
  end
end

return once(function()
  advance()
  isGap = isGap or not hasPlaces()
  local found, dropped, bytes = {}, 0, 0
  addReady(found)
  addPlaces(found, 'b')
  addPlaces(found, 'd')
  for _, number in ipairs(found) do
    if dropped >= PAGE or bytes >= MAX_RECEIVE_BYTES then break end
    local message = ends.find(number)
    if message and ends.drop(message) then
      dropped = dropped + 1
      bytes = bytes + message.size
    end
  end
  return { dropped, dropped > 0 and text(upTo) or '' }
end)
