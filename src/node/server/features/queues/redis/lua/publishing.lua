-- @return the message's number
local function publish(record, delayMs)
  local number = nextNumber()
  local lifeMs = struct.unpack('<I4', record, 2)
  -- The queue's default TTL starts when the message becomes due.
  if lifeMs == 0 and settings.expiresMs > 0 then
    lifeMs = delayMs + settings.expiresMs
    record = withLife(record, math.min(lifeMs, LONG_LIFE_MS))
  end
  call('HSET', records, number, record)
  local message = read(number, record)
  if lifeMs > 0 then message.expiresAtMs = publishedAtMs(number) + lifeMs end
  count('published')
  count('bytes', message.size)
  if delayMs > 0 then makeDelayed(message, delayMs) else makeReady(message) end
  return tonumber(number)
end
