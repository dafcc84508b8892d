-- Applies the result of the request host's checks where HAProxy's rules cannot.
local Request = require("haptic.request")
local checks = require("haptic.checks")

for side, message in pairs({ request = "req", response = "res" }) do
  for _, edit in ipairs({ "remove", "add" }) do
    local phase = { side == "request" and "http-req" or "http-after-res" }
    core.register_action(edit .. "_checked_" .. side .. "_headers", phase, checks.editing(function(txn)
      checks[edit .. "_headers"](txn, message, txn:get_var("txn.checks." .. side .. "_" .. edit))
    end))
  end
end

-- An error without a body gets the configuration's error page.
core.register_action("respond_for_check", { "http-req" }, function(txn)
  local request, headers = getmetatable(txn:get_priv()) == Request and Request.resume(txn) or Request.new(txn), {}
  for name, value in checks.read_headers(txn:get_var("txn.checks.response_add") or "\0", true) do
    headers[name:lower()] = headers[name:lower()] or {}
    table.insert(headers[name:lower()], value)
  end
  txn:unset_var("txn.checks.response_add")
  txn:unset_var("txn.checks.response_remove")
  if headers["cache-control"] then txn:set_var("txn.check_caching", table.concat(headers["cache-control"], ", ")) end
  local body = txn:get_var("txn.checks.body")
  request:reply(txn:get_var("txn.checks.status"), headers, body ~= "" and body or nil)
end)
