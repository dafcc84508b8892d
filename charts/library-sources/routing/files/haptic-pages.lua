-- Sends an error page from `tcp-response`, which rules cannot do.
-- `txn:done(reply)` evaluates the `http-after-response` rules, and a script that they start cannot run in the busy Lua context.
-- A stream has one context for `lua-load`, which this file needs, and another for `lua-load-per-thread`, which such scripts need.
local PAGE_FILE = "{% from '_bad-gateway-page' import page %}{{ file('error-502.body', page.body) }}"
local PAGE_TYPE = "{{ page.content_type | url_encode }}"

local file <close> = assert(io.open(PAGE_FILE, "rb"))
local content_type = PAGE_TYPE:gsub("%%(%x%x)", function(digits) return string.char(tonumber(digits, 16)) end)
local headers = { ["content-type"] = { content_type }, ["cache-control"] = { "{{ page.cache_control }}" } }
local body = assert(file:read("a"))

core.register_action("haptic_send_502", { "tcp-res" }, function(txn)
  local reply = txn:reply({ status = 502, headers = headers, body = body })
  -- Only `done` without a reply ends the request's analysis, for which a filter would wait forever. It raises an error.
  pcall(txn.done, txn)
  txn:done(reply)
end)

-- If a user's script does start in the busy context, HAProxy loses the result of `txn:done`, continues the response, and crashes.
core.register_action("haptic_end_response", { "tcp-res" }, function() return act.ABORT end)
