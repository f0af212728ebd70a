--[[
Looks up messages by number.

ARGV[3]   the required state's code (views.lua), or '' for any
ARGV[4…]  message numbers
returns   how many numbers were processed before the reply was full, then a view of each message found
]]
return once(function()
  advance()
  local wanted, seen = tonumber(ARGV[3]), 0
  for i = 4, #ARGV do
    if viewBytes >= MAX_RECEIVE_BYTES then break end
    seen = seen + 1
    if wanted ~= DEAD then showLive(ARGV[i], wanted) end
    if not wanted or wanted == DEAD then showDead(ARGV[i]) end
  end
  return { seen, unpack(views) }
end, {}, {}, {})
