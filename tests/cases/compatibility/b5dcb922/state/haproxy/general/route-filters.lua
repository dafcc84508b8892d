-- The route filters that HAProxy's rules cannot express: CORS, mirroring, and header edits before HAProxy 3.4.
local checks = require("haptic.checks")

local MIRROR_SOCKET = "abns@haptic-mirror-f8d5cdf26fd12172"
-- The limit for each namespace and thread.
local MAX_MIRRORS_IN_FLIGHT = 128
local MIRROR_TIMEOUT_MS = 10000

local function decode(text)
  return (text:gsub("%%(%x%x)", function(hex) return string.char(tonumber(hex, 16)) end))
end

local function parameter(txn, name)
  return ("&" .. txn:get_var("txn.filters")):match("&" .. name .. "=([^&]*)")
end

for side, message in pairs({ request = "req", response = "res" }) do
  for _, edit in ipairs({ "remove", "add" }) do
    local phase = { side == "request" and "http-req" or "http-after-res" }
    core.register_action(edit .. "_" .. side .. "_headers", phase, checks.editing(function(txn)
      checks[edit .. "_headers"](txn, message, txn.c:b64dec(parameter(txn, side .. "_" .. edit)))
    end))
  end
end

local function allows_origin(allowed, origin, wildcard)
  for item in allowed:gmatch("[^,]+") do
    local pattern = decode(item)
    local before, after = pattern:match("^(.*)%*(.*)$")
    if pattern == "*" or pattern == origin then return true end
    if before and origin:sub(1, before:len()) == before and origin:sub(origin:len() - after:len() + 1) == after
        and origin:sub(before:len() + 1, -after:len() - 1):match(wildcard) then
      return true
    end
  end
  return false
end

-- Browsers take `*` literally in requests with credentials, so the response repeats what was requested.
local function allowed_list(txn, name, requested)
  local list = decode(parameter(txn, name) or "")
  if ("," .. list .. ","):find(",*,", 1, true) then return txn.sf:req_fhdr(requested) end
  return (list:gsub(",", ", "))
end

local function matches_origin(txn, pattern, origin)
  return checks.match(checks.budget(checks.tenant(txn:get_var("txn.route"))), decode(pattern), origin)
end

-- Without a mode, this follows Gateway API. With one, `*` is sent as it is, a wildcard stands for one label, and every
-- response has all headers. In the mode `options`, any OPTIONS request counts as a preflight, and in `pass` none does.
core.register_action("cors_request", { "http-req" }, checks.editing(function(txn)
  local origin, mode, allowed, lines = txn.f:req_fhdr("origin"), parameter(txn, "cors_mode"), parameter(txn, "cors"), {}
  local function add(name, value)
    if value and value ~= "" then table.insert(lines, "access-control-" .. name .. ":" .. value) end
  end
  local pattern = parameter(txn, "cors_pattern")
  local granted = mode and ("," .. allowed .. ","):find(",%2A,", 1, true) and "*"
    or origin and allows_origin(allowed, origin:lower(), mode and "^[%w_-]+$" or "^[%w._-]+$") and origin
    or origin and pattern and matches_origin(txn, pattern, origin) and origin
  local preflight = txn.f:method() == "OPTIONS"
    and (mode == "options" and granted or not mode and origin and txn.f:req_fhdr("access-control-request-method"))
  if granted then
    add("allow-origin", granted)
    add("allow-credentials", parameter(txn, "cors_credentials"))
    add("expose-headers", (decode(parameter(txn, "cors_expose") or ""):gsub(",", ", ")))
    if preflight or mode then
      add("allow-methods", allowed_list(txn, "cors_methods", "access-control-request-method"))
      add("allow-headers", allowed_list(txn, "cors_headers", "access-control-request-headers"))
      add("max-age", parameter(txn, "cors_max_age"))
    end
  end
  table.insert(lines, "vary:Origin")
  txn:set_var("txn.cors_headers", table.concat(lines, "\n"))
  if preflight then txn:set_var("txn.cors_preflight", 1) end
end))

-- The route's policy replaces that of the backend. As in nginx, its routes keep the exposed headers unless they name any.
core.register_action("cors_response", { "http-after-res" }, checks.editing(function(txn)
  for _, name in ipairs({ "allow-origin", "allow-credentials", not txn:get_var("txn.nginx") and "expose-headers" or nil }) do
    txn.http:res_del_header("access-control-" .. name)
  end
  for name, value in txn:get_var("txn.cors_headers"):gmatch("([^:\n]+):([^\n]*)") do
    if name ~= "vary" then txn.http:res_del_header(name) end
    checks.add_header(txn, "res", name, value)
  end
end))

local BODILESS_METHODS = { GET = true, HEAD = true, DELETE = true, OPTIONS = true }
local HOP_HEADERS = { "connection", "content-length", "expect", "te", "upgrade" }
local mirrors_in_flight = {}

-- Returns nil unless the whole body is in the buffer, because a truncated copy would be another request.
local function whole_body(txn)
  local length = tonumber(txn.sf:req_fhdr("content-length"))
  if length then
    local body = txn.sf:req_body()
    return body:len() == length and body or nil
  end
  if txn.f:req_fhdr("transfer-encoding") then return nil end
  return (txn.sf:req_ver():sub(1, 1) == "1" or BODILESS_METHODS[txn.f:method()]) and "" or nil
end

-- A policy may set another destination in `txn.mirror_to`, which may lead back to this route. `txn.depth` and
-- `txn.is_copy` hold the loop guards from before the route's header edits.
local function send_copy(txn, tenant, backend, body, host, path, remote)
  local headers = {}
  for name, values in pairs(txn.http:req_get_headers()) do
    headers[name] = table.move(values, 0, rawlen(values), 1, {})
  end
  for _, name in ipairs(HOP_HEADERS) do headers[name] = nil end
  if host and (headers["x-haptic-copy"] or txn:get_var("txn.is_copy")) then return end
  if txn:get_var("txn.depth") then headers["x-haptic-depth"] = { tostring(txn:get_var("txn.depth")) } end
  if host then headers.host, headers["x-haptic-remote"], headers["x-haptic-copy"] = { host }, { remote }, { "1" } end
  -- The client has few methods, so the receiving frontend restores the real one.
  headers["x-haptic-mirror"] = { txn:get_var("proc.mirror_token") .. "|" .. backend .. "|" .. txn.f:method() }
  local request = {
    url = "http://127.0.0.1" .. (path or txn.sf:pathq()), dst = MIRROR_SOCKET, timeout = MIRROR_TIMEOUT_MS,
    headers = headers, body = body ~= "" and body or nil,
  }
  mirrors_in_flight[tenant] = (mirrors_in_flight[tenant] or 0) + 1
  core.register_task(function()
    pcall(function()
      local client = core.httpclient()
      client[request.body and "post" or "get"](client, request)
    end)
    mirrors_in_flight[tenant] = mirrors_in_flight[tenant] > 1 and mirrors_in_flight[tenant] - 1 or nil
  end)
end

core.register_action("mirror", { "http-req" }, function(txn)
  local host, path, remote, with_body = (txn:get_var("txn.mirror_to") or ""):match("^(.*)\n(.*)\n(.*)\n(.*)$")
  local body = with_body == "" and "" or whole_body(txn)
  if not body then return end
  local tenant = checks.tenant(txn:get_var("txn.route"))
  for per_million, backend in decode(parameter(txn, "mirror")):gmatch("(%d+):([^,]+)") do
    if (mirrors_in_flight[tenant] or 0) < MAX_MIRRORS_IN_FLIGHT and math.random(1000000) <= tonumber(per_million) then
      send_copy(txn, tenant, backend, body, host, path, remote)
    end
  end
end)
