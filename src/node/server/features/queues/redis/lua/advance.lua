--[[
Processes one page of due timeouts, delays and expiries.
]]
return once(function()
  advance()
  return 0
end, {}, {}, {})
