-- Limits request rates with the generic cell rate algorithm. All threads share this script. Each limit has its own table,
-- so one route's clients cannot evict those of another, as they could in a stick table.
local MAX_CLIENTS = 10000
local SWEEP_MICROSECONDS = 60000000

local zones, swept = {}, 0

-- A zone has two generations of clients. The older one is dropped when it has expired, or when the newer one is full.
local function find_zone(name, now, lifetime)
  local zone = zones[name]
  if not zone or zone.size >= MAX_CLIENTS or now - zone.started > lifetime then
    zone = { current = {}, previous = zone and zone.current or {}, size = 0, started = now }
    zones[name] = zone
  end
  zone.expires = now + lifetime
  return zone
end

-- `txn.rates` is ROUTE|CLIENT|INTERVAL:BURST,… with the interval between two requests in microseconds.
core.register_action("limit_rate", { "http-req" }, function(txn)
  local route, client, rates = txn:get_var("txn.rates"):match("^([^|]*)|([^|]*)|(.*)$")
  local time = core.now()
  local now, admitted = time.sec * 1000000 + time.usec, {}
  for rate, interval, burst in rates:gmatch("((%d+):(%d+))") do
    local zone = find_zone(route .. "|" .. rate, now, tonumber(interval) * (tonumber(burst) + 1))
    local due = math.max(now, zone.current[client] or zone.previous[client] or 0)
    if due - now > tonumber(interval) * tonumber(burst) then return txn:set_var("txn.limited", 1) end
    admitted[zone] = due + tonumber(interval)
  end
  for zone, due in pairs(admitted) do
    zone.size, zone.current[client] = zone.size + (zone.current[client] and 0 or 1), due
  end
  if now - swept < SWEEP_MICROSECONDS then return end
  swept = now
  for name, zone in pairs(zones) do
    if zone.expires < now then zones[name] = nil end
  end
end)
