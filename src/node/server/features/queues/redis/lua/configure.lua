--[[
Changes the given settings and keeps the others.

ARGV[3…]  pairs of name and value
returns   all settings, in the order of SETTING_NAMES, without the last two if the queue has no bounds of its own
]]

-- Deliveries made under a slower rate delay the new rate by at most its own interval.
local function adjustRate(changed)
  local kept = call('HMGET', state, 'given', 'arrivalUs')
  if changed.rateLimit == 0 then
    call('HDEL', state, 'given', 'arrivalUs')
    return
  end
  local old, sum = readLog(kept[1])
  local log, stepMs = {}, logStepMs(changed.rateLimit, changed.rateIntervalMs)
  for i = 1, #old, 2 do addToLog(log, roundedUp(math.min(old[i], nowMs), stepMs), old[i + 1]) end
  if #log > 0 then call('HSET', state, 'given', cmsgpack.pack(log)) end
  local share = kept[1] and math.min(1, sum / changed.rateLimit) or 1
  local latestUs = nowMs * 1000 + math.floor(share * changed.rateIntervalMs * 1000)
  if tonumber(kept[2] or 0) > latestUs then call('HSET', state, 'arrivalUs', text(latestUs)) end
end

return once(function()
  advance()
  local changed, reply = {}, {}
  for i = 3, #ARGV, 2 do changed[ARGV[i]] = tonumber(ARGV[i + 1]) end
  local isDefault, isSame = true, true
  for i, name in ipairs(SETTING_NAMES) do
    changed[name] = changed[name] or settings[name]
    reply[i] = changed[name]
    isDefault = isDefault and changed[name] == DEFAULT_SETTINGS[name]
    isSame = isSame and changed[name] == settings[name]
  end
  -- Without bounds, the settings and a kept reply are stored in their shorter format, which lacks the two fields.
  if changed.maxMessages + changed.maxBytes == 0 then
    changed.maxMessages, changed.maxBytes = nil, nil
    reply = { unpack(reply, 1, #reply - 2) }
  end
  if isSame then return reply end
  -- Delete first: a full Redis allows that, and then all later writes.
  call('HDEL', state, 'settings')
  if not isDefault then call('HSET', state, 'settings', cmsgpack.pack(changed)) end
  adjustRate(changed)
  sooner = true
  return reply
end)
