--[[
Finds the deliveries of a receive whose reply was lost, one page per call.

ARGV[3]  their nonce
ARGV[4]  their visibility timeout in ms, or '' for the queue's default
ARGV[5]  their maximum age in ms
ARGV[6]  the cursor from the previous page, or ''
returns  the next cursor ('' when done), the visibility timeout in ms, `maxDeliveries`, then the messages as in
         receive.lua
]]
local nonce, visibilityMs = tonumber(ARGV[3]), tonumber(ARGV[4]) or settings.visibilityMs
-- `flight` is sorted by visibility deadline, which is the same for all deliveries of one request.
local endMs = nowMs + visibilityMs
local from = ARGV[6] == '' and text(endMs - ARGV[5]) or '(' .. ARGV[6]
local reply = { '', visibilityMs, settings.maxDeliveries }

local function show(number)
  local message = delivered(number)
  if not message or message.nonce ~= nonce then return end
  reply[#reply + 1] = tonumber(number)
  reply[#reply + 1] = message.attempt
  reply[#reply + 1] = message.failures
  reply[#reply + 1] = call('HGET', records, number)
end

return once(function()
  local page = call('ZRANGE', flight, from, text(endMs), 'BYSCORE', 'LIMIT', 0, PAGE, 'WITHSCORES')
  local lastMs = page[#page]
  for i = 1, #page, 2 do
    if page[i + 1] ~= lastMs then show(page[i]) end
  end
  if lastMs then
    for _, number in ipairs(call('ZRANGE', flight, lastMs, lastMs, 'BYSCORE')) do show(number) end
  end
  if #page == 2 * PAGE then reply[1] = lastMs end
  return reply
end, {}, {}, {})
