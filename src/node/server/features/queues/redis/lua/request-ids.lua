--[[
Makes `once` deduplicate by request id (rule Q1), if ARGV[2] is 'SEQUENCE:FLOOR:SHAPE'.

The last key is then the client's sorted set for this queue. It holds each reply with its sequence as the score, and
the member 'floor' with the negated floor.
]]
if string.find(ARGV[2], ':', 1, true) then
  local sequence, floor, shape = string.match(ARGV[2], '(%d+):(%d+):(%d+)')
  local client = KEYS[#KEYS]

  -- Call this after the work. Its first write is a removal, after which a full Redis would accept a publish.
  local function remember(highestFloor, reply)
    local old = call('ZRANGE', client, 0, '(' .. highestFloor, 'BYSCORE', 'LIMIT', 0, PAGE)
    call('ZREM', client, 'floor', unpack(old))
    call('ZADD', client, '-' .. highestFloor, 'floor')
    if reply then call('ZADD', client, sequence, cmsgpack.pack({ shape, reply, sequence })) end
    call('PEXPIRE', client, KEEP_CLIENTS_MS)
  end

  function once(work, commands, hashes, sorted)
    local highestFloor = math.max(tonumber(floor), -tonumber(call('ZSCORE', client, 'floor') or 0))
    if tonumber(sequence) < highestFloor then return redis.error_reply('STALE the request is below the floor') end
    demand({ 'PEXPIRE', 'ZADD', 'ZREM' }, {}, {})
    local kept = call('ZRANGE', client, sequence, sequence, 'BYSCORE')[1]
    if kept then
      remember(text(highestFloor), nil)
      local keptShape, reply = unpack(cmsgpack.unpack(kept))
      return keptShape == shape and { 1, reply, 0 } or redis.error_reply('MISMATCH the id belongs to another request')
    end
    demand(commands, hashes, sorted)
    local reply = work()
    local answer = finish(reply)
    -- A refused request had no effect, so a retry executes it again.
    local isRefused = type(reply) == 'table' and reply.err
    remember(text(highestFloor), not isRefused and reply)
    return isRefused and reply or answer
  end
end
