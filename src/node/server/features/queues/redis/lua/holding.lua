--[[
The entries of a subscription, for subscribe.lua and worker.lua: the epoch, attempt and nonce of a delivery.
]]
local ENTRY = '<dI4d'

-- @return the message and the epoch of its delivery, or nil if that delivery has ended
local function stillHeld(number, entry)
  local madeIn, attempt, madeWith = struct.unpack(ENTRY, entry)
  local message = delivered(number)
  if message and message.attempt == attempt and message.nonce == madeWith then return message, madeIn end
  return nil
end
