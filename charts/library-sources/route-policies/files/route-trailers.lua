-- Lets trailers that have arrived reach the rules. HAProxy 3.0 decodes those of HTTP/2 only after passing on the body.
core.register_action("await_trailers", { "http-req" }, function(txn)
  for _ = 1, 3 do
    if txn.sf:internal_htx_has_eom() == "1" then return end
    core.msleep(1)
  end
end)

-- Called for a request that ends with the marker of trailers, which a chunked body has even without any.
core.register_fetches("has_trailers", function(txn)
  local last = txn.f:internal_htx_nbblks() - 1
  local function block(position) return txn.sf:internal_htx_blk_type(tostring(position)) end
  return block(last) ~= "HTX_BLK_EOT" or block(last - 1) == "HTX_BLK_TLR"
end)
