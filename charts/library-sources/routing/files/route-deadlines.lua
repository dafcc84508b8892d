-- Deadlines and retries behind the hop of the backend haptic-timed. All times are in milliseconds.

-- A timer cannot be cancelled, and one that expires unhandled stalls the worker, so it is moved this far ahead.
local FAR_AHEAD = 20 * 24 * 3600 * 1000
-- This long after a deadline, the first hop has responded with 504.
local ABANDONED_AFTER = 100
local RETRY_STATUS = 425
local HOP_SHARE = 0.9

local function parameter(txn, name)
  return ("&" .. (txn:get_var("txn.filters") or "")):match("&" .. name .. "=(%d+)")
end

local function number(txn, name) return tonumber(parameter(txn, name)) end

local function now(txn) return txn.f:date(0, "ms") end

-- Returns the time that is left until the request's deadline, or nil without one.
local function time_left(txn, received)
  local deadline = number(txn, "deadline")
  return deadline and received + deadline - now(txn)
end

local max_connections

-- The hop is a connection too. Near `maxconn` it would wait for the very clients that wait for it.
core.register_fetches("can_hop", function(txn)
  max_connections = max_connections or core.get_info().Maxconn
  return txn.f:act_conn() < max_connections * HOP_SHARE and "yes" or "no"
end)

-- Waits before a retry, and shortens its timeout to the time that is left.
core.register_action("back_off", { "http-req" }, function(txn)
  local received, backoff = tonumber(txn:get_var("txn.received")), number(txn, "backoff") or 0
  local pause = math.min(backoff, time_left(txn, received) or backoff, FAR_AHEAD)
  -- HAProxy's clock counts whole milliseconds, so a sleep can be up to one shorter.
  if pause > 0 then core.msleep(pause + 1) end
  local left = time_left(txn, received)
  if left and left <= 0 then
    txn:set_var("txn.expired", 1)
  elseif left then
    local timeout = math.min(left, number(txn, "timeout") or left)
    txn:set_var("txn.filters", "timeout=" .. timeout .. "&" .. txn:get_var("txn.filters"))
  end
end)

local function is_retriable(txn, status)
  if not txn:get_var("txn.responded") then
    -- Only after 503 is it certain that no backend has processed the request.
    local is_idempotent = txn.sf:method() ~= "POST" and txn.sf:method() ~= "PATCH"
    return status == "503" or is_idempotent and (status == "502" or status == "504" and parameter(txn, "attempt"))
  end
  for code in (parameter(txn, "codes") or ""):gmatch("%d%d%d") do
    if code == status then return true end
  end
end

core.register_action("request_retry", { "http-after-res" }, function(txn)
  if is_retriable(txn, txn.sf:res_fhdr("x-haptic-hop"):match("%d+$")) then txn.http:res_set_status(RETRY_STATUS) end
end)

-- Ends a response that is incomplete at its deadline. Until the headers arrive, HAProxy's server timeouts apply.
local Deadlines = { id = "deadlines", flags = filter.FLT_CFG_FL_HTX }
Deadlines.__index = Deadlines

function Deadlines:new() return setmetatable({}, self) end

-- HAProxy calls this for the response's channel whenever an attempt has its connection, which may be after the deadline.
function Deadlines:start_analyze(txn, channel)
  if not self.is_timed or not channel:is_resp() then return filter.CONTINUE end
  self.sent = now(txn)
  local left = self.received and time_left(txn, self.received)
  return left and left < -ABANDONED_AFTER and filter.ERROR or filter.CONTINUE
end

function Deadlines:http_headers(txn, message)
  self.is_timed = txn:get_var("txn.timed")
  if not self.is_timed then return end
  if not message:is_resp() then
    self.received = tonumber(txn:get_var("txn.received"))
    if not self.received then filter.register_data_filter(self, message.channel) end
  elseif not message:eom() then
    -- The clocks start when the request is complete, or with a response that comes earlier.
    local received, deadline, attempt = self.received or now(txn), number(txn, "deadline"), number(txn, "attempt")
    local of_attempt = attempt and math.max(received, self.sent or received) + attempt
    self.expiry = math.min(deadline and received + deadline or math.maxinteger, of_attempt or math.maxinteger)
    filter.register_data_filter(self, message.channel)
  end
end

function Deadlines:http_payload(txn, message)
  if not message:is_resp() then return end
  local left = self.expiry - now(txn)
  filter.wake_time(left > 0 and math.min(left, FAR_AHEAD) or FAR_AHEAD)
  if left > 0 or message:eom() then return end
  -- `done` drops the unsent data and leaves through an error. HAProxy would then forward that data unless this returns 0.
  pcall(txn.done, txn)
  return 0
end

function Deadlines:http_end(txn, message)
  if not self.is_timed then return filter.CONTINUE end
  if message:is_resp() then filter.wake_time(FAR_AHEAD) else self.received = now(txn) end
  return filter.CONTINUE
end

core.register_filter("deadlines", Deadlines, function(prototype) return prototype end)
