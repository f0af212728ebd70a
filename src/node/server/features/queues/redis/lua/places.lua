-- Whether `places` is complete, judging by its size.
local function hasPlaces()
  return arrangement == ''
    and call('ZCARD', places) == call('HLEN', records) - call('ZCARD', ready) - call('ZCARD', flight)
end
