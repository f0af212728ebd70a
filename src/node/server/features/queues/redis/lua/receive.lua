--[[
Delivers messages.

ARGV[3]   the maximum count
ARGV[4]   the visibility timeout in ms, or '' for the queue's default
ARGV[5]   a random, non-zero nonce for these deliveries
ARGV[6]   '': do not wait; 'enter': register a waiter if there is no message; 'serve': serve registered waiters
ARGV[7…]  for 'enter', the waiter's name; for 'serve', each waiter's maximum count and name, in order
returns   ms until a message may become available without a publish (-1: never; -2: a suspect holds the worker back),
          the visibility timeout in ms, `maxDeliveries`, then per message: number, attempt, failures, record
]]
return once(function()
  advance()
  receive(#ARGV)
  return reply
end, { 'HGET', 'HSET', 'HINCRBY', 'ZADD', 'ZPOPMIN', 'ZREM' }, { records, deliveries }, { receivers })
