-- Waits for a backend's connection and its response. docs/development/frontend.md#connection-reuse has the reasons.

-- HAProxy's flags of a connection, `CO_FL_*`, and of the backend's side of a stream, `SC_FL_*`.
local WAIT_L4_CONN, WAIT_L6_CONN = 0x400000, 0x800000
local ERROR, NEED_ROOM, ABRT_DONE, SHUT_DONE, EOS = 0x4, 0x200, 0x10000, 0x20000, 0x40000
local MILLISECONDS = { us = 0.001, [""] = 1, ms = 1, s = 1000, m = 60000, h = 3600000, d = 86400000 }
-- A client writes the headers and the only message of a gRPC call within this time.
local MESSAGE_DELAY_MS = 50
-- A short body with a length is no stream, so it may take longer.
local SHORT_BODY_BYTES, SHORT_BODY_DELAY_MS = 8192, 250
-- A full buffer does not wake the stream.
local POLL_MS = 250

local function connection_flags(txn)
  return tonumber(txn.sf:bs_debug_str(8):match("conn%.flg=(0x%x+)") or 0)
end

local function stream_flags(txn)
  local state = txn.sf:bs_debug_str(1)
  return tonumber(state:match("%.sc%.flg=(0x%x+)") or state:match("%.sc=%w+%(%.flg=(0x%x+)") or ERROR)
end

-- Returns whether the time that began with the first call has yet to pass. If so, the stream wakes at its end.
local function has_time_left(txn, variable, milliseconds)
  local time = core.now()
  local now = time.sec * 1000 + time.usec // 1000
  local deadline = txn:get_var(variable) or now + milliseconds
  if now >= deadline then return false end
  txn:set_var(variable, deadline)
  act.wake_time(deadline - now)
  return true
end

-- Before 3.4, HAProxy cannot report the timeout.
local function connect_timeout(txn, configured)
  if txn.f.cur_connect_timeout then return txn.f:cur_connect_timeout() or 0 end
  local number, unit = configured:match("(%d+)(%a*)")
  return math.ceil(number * MILLISECONDS[unit])
end

-- The fetch `status` reads only the first response in the buffer.
local function last_status(txn)
  local last = txn.f:internal_htx_nbblks() - 1
  while txn.f:internal_htx_blk_type(tostring(last + 1)) ~= "HTX_BLK_UNUSED" do last = last + 1 end
  for position = last, 0, -1 do
    local status = txn.sf:internal_htx_blk_start_line(tostring(position)):match(" (%d+)")
    if status then return tonumber(status) end
  end
end

core.register_action("haptic_await_message", { "http-req" }, function(txn)
  local bytes, delay = tonumber(txn.sf:req_fhdr("content-length")), SHORT_BODY_DELAY_MS
  if not bytes or bytes > SHORT_BODY_BYTES then bytes, delay = 1, MESSAGE_DELAY_MS end
  local is_waiting = txn.f:req_body_len() < bytes and has_time_left(txn, "txn.message_deadline", delay)
  return is_waiting and act.YIELD or act.CONTINUE
end)

-- Sets `txn.is_unsent` if the connection fails or times out before HAProxy can write a byte of the request.
core.register_action("haptic_await_connection", { "tcp-res" }, function(txn, configured_timeout)
  txn:unset_var("txn.is_unsent")
  -- `bc_reused` stays set after a retry.
  local is_reused = txn.f:bc_reused() == 1 and txn.f:txn_conn_retries() == 0
  if not is_reused and connection_flags(txn) & (WAIT_L4_CONN | WAIT_L6_CONN) ~= 0 then
    local timeout = connect_timeout(txn, configured_timeout)
    local is_open = stream_flags(txn) & (ERROR | EOS | ABRT_DONE) == 0
    if is_open and (timeout == 0 or has_time_left(txn, "txn.connect_deadline", timeout)) then return act.YIELD end
    txn:set_var("txn.is_unsent", 1)
  end
  txn:unset_var("txn.connect_deadline")
  return act.CONTINUE
end, 1)

-- Stops the rules after a final response, a timeout or the client's abort. Otherwise the next rules respond with 502.
core.register_action("haptic_await_response", { "tcp-res" }, function(txn)
  local status = txn.f:status()
  if status then
    if status >= 200 then return act.STOP end
    status = last_status(txn)
    -- An operator's own HTTP/2 server may get `Expect` on a reused connection, and its client waits for the 100.
    if status >= 200 or status == 101 or txn:get_var("txn.needs_new_connection") then return act.STOP end
    act.wake_time(POLL_MS)
  end

  -- The flags cost more than the events, of which a healthy request has none.
  local events = txn.sf:term_events()
  if not status and not events:find("%d") then return act.YIELD end
  local flags = stream_flags(txn)
  if flags & (ERROR | EOS | ABRT_DONE | NEED_ROOM) == 0 then return act.YIELD end

  -- `S7` is the backend's timeout. `s2`, `s3`, `s5` and `s6` are the ways in which reading from the client ends.
  local stream = events:match("^[^,]*,[^,]*,[^,]*,([^,]*)")
  local is_abandoned = flags & SHUT_DONE ~= 0 and stream:find("s[2356]")
  if flags & ERROR == 0 and (stream:find("S7") or is_abandoned) then return act.STOP end

  -- The access log has the state that HAProxy gives this failure on a new connection.
  txn:set_var("txn.hop_state", "SH")
  txn:set_var("txn.haptic_reason", "backend_closed")
  return act.CONTINUE
end)
