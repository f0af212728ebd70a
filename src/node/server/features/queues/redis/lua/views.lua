--[[
Read-only message views. A view is: number, state, ms until its delay or visibility timeout ends (or 0), attempt,
failures, dead-letter reason (or 0), the last nack's reason (or ''), record, a dead letter's score (or 0).
]]
local READY, DELAYED, IN_FLIGHT, DEAD = 0, 1, 2, 3
local views, viewBytes = {}, 0

local function show(number, state, dueAtMs, attempt, failures, why, reason, record, death)
  local dueInMs = dueAtMs and math.max(0, dueAtMs - nowMs) or 0
  for _, value in ipairs({ tonumber(number), state, dueInMs, attempt, failures, why, reason or '', record, death }) do
    views[#views + 1] = value
  end
  viewBytes = viewBytes + #record
end

local function showDead(number)
  local remain = call('HGET', remains, number)
  if not remain then return end
  local why, attempt, failures, after = struct.unpack('<BI4I4', remain)
  local death = tonumber(call('ZSCORE', dead, number)) or 0
  show(number, DEAD, nil, attempt, failures, why, call('HGET', remains, 'r' .. number), string.sub(remain, after), death)
end

-- @param wanted a state, or nil for any
local function showLive(number, wanted)
  local record = call('HGET', records, number)
  if not record then return end
  local message = delivered(number) or read(number, record)
  local outUntilMs = message.nonce ~= 0 and call('ZSCORE', flight, number)
  local readyAtMs = not outUntilMs and call('ZSCORE', timers, 'd' .. number)
  local where = outUntilMs and IN_FLIGHT or readyAtMs and DELAYED or READY
  if wanted and where ~= wanted then return end
  local reason = message.failures > 0 and call('HGET', deliveries, 'r' .. number)
  show(number, where, outUntilMs or readyAtMs, message.attempt, message.failures, 0, reason, record, 0)
end
