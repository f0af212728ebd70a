--[[
Makes dead letters ready again. Their failure count is reset, but their attempt number is not.

ARGV[3]  how many of the oldest to redrive, or '' for the single message in ARGV[4]
ARGV[4]  a message number
returns  the count; for a single message, -1 if it is not dead or -2 if it is not found
]]
local function redrive(number)
  local remain = call('HGET', remains, number)
  if not remain then return end
  call('HDEL', remains, number, 'r' .. number)
  local _, attempt, _, after = struct.unpack('<BI4I4', remain)
  local record = string.sub(remain, after)
  local message = read(number, record)
  message.attempt = attempt
  call('HSET', records, number, record)
  keepDelivery(message)
  count('bytes', message.size)
  count('deadBytes', -message.size)
  count('redriven')
  makeReady(message)
end

return once(function()
  advance()
  if ARGV[3] == '' then
    if call('ZREM', dead, ARGV[4]) == 0 then return call('HEXISTS', records, ARGV[4]) - 2 end
    redrive(ARGV[4])
    return 1
  end
  local popped = call('ZPOPMIN', dead, ARGV[3])
  for i = 1, #popped, 2 do redrive(popped[i]) end
  return #popped / 2
end)
