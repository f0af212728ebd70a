--[[
Rebuilds the `places` index, one page per call, for a queue that was stored without that index.

ARGV[3]  a unique id for this rebuild
ARGV[4]  the phase: '' at first, then 'behind' or 'timers' as returned by the previous call
ARGV[5]  the cursor within that phase
returns  the next phase and cursor; both are '' when done
]]
local mark, part, from = '?' .. ARGV[3], ARGV[4], ARGV[5]

local function add(found)
  if #found == 0 then return end
  -- A no-op first write, because a full Redis refuses a first write that allocates.
  call('ZREM', places, '')
  call('ZADD', places, unpack(found))
end

local function begin()
  call('UNLINK', places)
  -- Later publishes preserve the mark.
  if known[1] then call('HSET', state, 'placed', known[1] .. mark) end
  return { 'behind', '-' }
end

local function arrangeBehind()
  local page = call('ZRANGE', behind, from, '+', 'BYLEX', 'LIMIT', 0, PAGE)
  local found = {}
  for _, waiting in ipairs(page) do
    local after = 3 + struct.unpack('>I2', waiting)
    found[#found + 1] = 0
    found[#found + 1] = placeBehind(string.sub(waiting, after + 9), string.sub(waiting, after, after + 7))
  end
  add(found)
  if #page < PAGE then return { 'timers', '0' } end
  return { 'behind', '(' .. page[PAGE] }
end

local function arrangeDelayed()
  local reply, found = call('ZSCAN', timers, from, 'COUNT', PAGE), {}
  for i = 1, #reply[2], 2 do
    local timer = reply[2][i]
    if string.byte(timer) == 100 then
      found[#found + 1] = 0
      found[#found + 1] = placeDelayed(string.sub(timer, 2))
    end
  end
  add(found)
  if reply[1] ~= '0' then return { 'timers', reply[1] } end
  if arrangement == mark then call('HSET', state, 'placed', known[1]) end
  return { '', '' }
end

return once(function()
  if part == '' then return begin() end
  return part == 'behind' and arrangeBehind() or arrangeDelayed()
end, { 'HSET', 'ZADD' }, {}, { behind, places })
