-- Waits until a backend responds, or the request fails. If the backend's connection has failed, it sets `txn.is_lost`.
--
-- In `term_events`, `S` is the backend's side of the stream, `s` the client's, and `E` the backend's connection. The number 1
-- is a shutdown for writing, 4 an error in sending, and 2, 3, 5 and 6 are the ways in which reading ends.
core.register_action("haptic_await_response", { "tcp-res" }, function(txn)
  if txn.f:status() then return act.CONTINUE end
  local stream, backend = txn.sf:term_events():match("^[^,]*,[^,]*,[^,]*,([^,]*),([^,]*),")
  local first = stream:gsub("S[14]", ""):sub(1, 2)
  -- After an error in sending, a response may still arrive.
  local is_lost = first:match("S[2356]") or first == "" and stream:match("S4") and backend:match("E[2356]")
  if not is_lost then return first == "" and act.YIELD or act.CONTINUE end
  txn:set_var("txn.is_lost", 1)
  -- The access log has the state that HAProxy gives this failure on a new connection.
  txn:set_var("txn.hop_state", "SH")
  return act.CONTINUE
end)
