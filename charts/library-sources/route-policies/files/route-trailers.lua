-- Lets trailers that have arrived reach the rules. HAProxy 3.0 decodes those of HTTP/2 only after passing on the body.
core.register_action("await_trailers", { "http-req" }, function(txn)
  for _ = 1, 3 do
    if txn.sf:internal_htx_has_eom() == "1" then return end
    core.msleep(1)
  end
end)
