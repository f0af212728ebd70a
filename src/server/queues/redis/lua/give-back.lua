--[[
Requeues deliveries that never reached a consumer. They do not count as failures.

ARGV[3…]  per delivery: number, attempt, nonce
]]
return once(function()
  advance()
  for i = 3, #ARGV, 3 do
    local message = delivered(ARGV[i])
    if message and message.attempt == tonumber(ARGV[i + 1]) and message.nonce == tonumber(ARGV[i + 2]) then
      count('returned')
      ends.requeue(message, 0)
    end
  end
  return 0
end)
