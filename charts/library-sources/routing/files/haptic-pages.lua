-- Sends an error page from `tcp-response`, which rules cannot do.
--
-- `txn:done(reply)` evaluates the `http-after-response` rules, and a script that they start cannot run in the busy Lua context.
-- A stream has one context for `lua-load`, which this file needs, and another for `lua-load-per-thread`, which such scripts need.
local PAGE_FILE = "{% set page = error_pages | dig('502') or {} %}{{ file('error-502.body', page.body) if page else '' }}"
local PAGE_TYPE = "{{ (page | dig('content_type') or 'text/html; charset=utf-8') | url_encode }}"

local headers = { ["content-type"] = { "text/html" }, ["cache-control"] = { "no-cache" } }
local body = "<html><body><h1>502 Bad Gateway</h1>\nThe server returned an invalid or incomplete response.\n</body></html>\n"
if PAGE_FILE ~= "" then
  local file <close> = assert(io.open(PAGE_FILE, "rb"))
  local content_type = PAGE_TYPE:gsub("%%(%x%x)", function(digits) return string.char(tonumber(digits, 16)) end)
  headers, body = { ["content-type"] = { content_type }, ["cache-control"] = { "no-store" } }, assert(file:read("a"))
end

core.register_action("haptic_send_502", { "tcp-res" }, function(txn)
  local reply = txn:reply({ status = 502, headers = headers, body = body })
  -- Only `done` without a reply ends the request's analysis, for which a filter would wait forever. It raises an error.
  pcall(txn.done, txn)
  txn:done(reply)
end)

-- If a user's script does start in the busy context, HAProxy loses the result of `txn:done`, continues the response, and crashes.
core.register_action("haptic_end_response", { "tcp-res" }, function() return act.ABORT end)
