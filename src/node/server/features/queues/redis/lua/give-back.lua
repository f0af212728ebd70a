--[[
Requeues deliveries that no consumer has processed. They do not count as failures.

ARGV[3…]  per delivery: number, attempt, nonce
returns   the positions, from 0, of those that had expired and are now dead letters
]]
return once(function()
  advance()
  local expired = {}
  for i = 3, #ARGV, 3 do
    local message = delivered(ARGV[i])
    if message and message.attempt == tonumber(ARGV[i + 1]) and message.nonce == tonumber(ARGV[i + 2]) then
      count('returned')
      if ends.requeue(message, 0) then expired[#expired + 1] = i / 3 - 1 end
      -- The in-flight limit, or a worker that has become idle, may allow more deliveries now.
      mayDeliver = true
    end
  end
  return expired
end)
