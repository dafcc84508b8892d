-- Sends an error page on HAProxy 3.0, whose rules cannot respond with arbitrary bytes.
--
-- `txn:done(reply)` evaluates the `http-after-response` rules before it returns, and a script that they start cannot run in
-- the Lua context that is still busy. A stream has one context for the files of `lua-load` and another for those of
-- `lua-load-per-thread`. This file therefore needs `lua-load`, and every script for responses `lua-load-per-thread`.
core.register_action("send_error_page", { "http-res" }, function(txn)
  local body = txn.c:b64dec(txn:get_var("txn.error_page") or "")
  txn:done(txn:reply({ status = 500, headers = { ["content-type"] = { "text/plain" } }, body = body or "" }))
end)

-- If a user's script does start in the busy context, HAProxy skips it and loses the result of `txn:done`. It would then
-- process the finished response again, and crash.
core.register_action("end_response", { "http-res" }, function() return act.ABORT end)
