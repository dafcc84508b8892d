-- The actions that apply a route's policy to a request and to its response.
local Request = require("haptic.request")
local access = require("haptic.access")
local rules = require("haptic.rules")

local AFFINITY_COOKIE = "haptic-affinity"
local UNSAFE_IN_PATH = '[\0- "#%%<>?\\^`{|}\127-\255]'
local ADD_HEADER_STATUSES = "200 201 204 206 301 302 303 304 307 308"

local function redirect_to_https(request)
  local status = tonumber(request:filter("https")) or 0
  local is_challenge = request.target:find("^/%.well%-known/acme%-challenge/")
  if request.replied or status == 0 or is_challenge or request:variable("scheme") == "https" then return end
  local host = request:variable("http_host"):gsub(":%d*$", "")
  request:redirect(status, "https://" .. host .. (request:filter("https_port") or "") .. request.target)
end

local function take_client_address(request, header)
  local address = (request:header(header) or ""):match("([^, ]*) *$")
  if not access.address_bytes(address) then return end
  request.client = address:gsub("^::ffff:(%d+%.)", "%1")
  request:set_header("x-forwarded-for", request.client)
  request:set_header("x-real-ip", request.client)
end

local function start_limits(request, limits)
  if limits.exempt and access.includes(limits.exempt, request.client) then return end
  local txn = request.txn
  local key = txn:get_var("txn.route") .. "|" .. request.client
  if limits.connections then txn:set_var("txn.connection_key", txn.c:sha1(key)) end
  if limits.rates then txn:set_var("txn.rates", key .. "|" .. limits.rates) end
end

core.register_action("start_policy", { "http-req" }, function(txn)
  local request = Request.new(txn)
  local policy = request.policy
  if policy.silent then txn:set_loglevel(-1) end
  if policy.address_header then take_client_address(request, policy.address_header) end
  if policy.certificate then
    redirect_to_https(request)
    access.check_certificate(request, policy.certificate)
  end
  if policy.pattern then
    -- An encoded slash can make the decoded path leave the route.
    request.groups = Request.match(policy.pattern, request.path) or request:reply(400)
  end
  if request.path:find("\0", 1, true) and (policy.rules or policy.server or policy.location) then request:reply(400) end
  rules.apply(request)
  if request.result then rules.respond(request) end
  if policy.limits then start_limits(request, policy.limits) end
  request.started = true
end)

core.register_action("redirect_to_https", { "http-req" }, function(txn)
  redirect_to_https(getmetatable(txn:get_priv()) == Request and Request.resume(txn) or Request.new(txn))
end)

local function selects_canary(request, canary)
  local header = canary.header and request:header(canary.header)
  if header then
    if canary.value or canary.pattern then
      if header == canary.value or not canary.value and Request.match(canary.pattern, header) then return true end
    elseif header == "always" or header == "never" then
      return header == "always"
    end
  end
  local cookie = canary.cookie and request:cookie(canary.cookie)
  if cookie == "always" or cookie == "never" then return cookie == "always" end
  return math.random(canary.total) <= canary.weight
end

-- Backends share one cookie name, so that the route's own needs no reload. A canary's cookie has a suffix.
local function select_backend(request)
  local txn, policy = request.txn, request.policy
  local server, suffix = (policy.affinity and request:cookie(policy.affinity.name) or ""):match("^(%x+)(%.?c?)$")
  local canary = policy.canary
  request.to_canary = canary and suffix ~= "" and (suffix and canary.sticky or selects_canary(request, canary))
  if request.to_canary then txn:set_var("txn.backend", canary.backend) end
  if server then
    txn.http:req_set_header("cookie", AFFINITY_COOKIE .. "=" .. server .. "; " .. request:header("cookie"))
  end
  local hash = policy.hash and request:expand(policy.hash) or ""
  if hash ~= "" then txn:set_var("txn.hash", txn.c:hex(txn.c:sha1(hash))) end
end

local function edit_request(request)
  local txn, policy, headers = request.txn, request.policy, {}
  for _, block in ipairs(request.blocks) do
    for _, header in ipairs(block.request or {}) do table.insert(headers, { header[1], request:expand(header[2]) }) end
  end
  if policy.mirror then
    local host, path, remote = request:locate(policy.mirror)
    txn:set_var("txn.mirror_to", table.concat({ Request.header_value(host), path, remote or "", policy.mirror.body }, "\n"))
  end
  if policy.basic then request:set_header("authorization") end
  for _, header in ipairs(headers) do request:set_header(header[1], header[2]) end
  local path = request.rewritten and Request.encode(request.path, UNSAFE_IN_PATH) or txn.sf:path()
  for _, replacement in ipairs(policy.replace_path or {}) do
    local groups = Request.match(replacement[1], path)
    path = groups and Request.encode(request:expand(replacement[2], nil, groups), "[\0- #\127-\255]") or path
    if groups and policy.replace_once then break end
  end
  if request.rewritten or policy.replace_path then
    local query = Request.encode(request.query, "[\0- #\127-\255]")
    if query ~= "" then path = path .. (path:find("?", 1, true) and "&" or "?") .. query end
    local authority = txn.sf:url():match("^%a+://[^/?]*") or ""
    txn.http:req_set_uri(authority .. (path:sub(1, 1) == "/" and "" or "/") .. path)
  end
end

-- The request's headers are gone by the time of the response.
local function remember_request(request)
  local policy = request.policy
  request.variables_of_request = {}
  for _, name in ipairs(policy.replace and policy.replace.variables or {}) do
    request.variables_of_request[name] = request:variable(name)
  end
  if not policy.errors then return end
  request.txn:set_var("txn.replaces_errors", 1)
  request.error_headers = request:forwardable_headers()
  request.error_headers["accept-encoding"] = nil
  for name, text in pairs({
    host = "$http_host", ["x-format"] = "$http_accept", ["x-original-uri"] = "$request_uri", ["x-namespace"] = "$namespace",
    ["x-ingress-name"] = "$ingress_name", ["x-request-id"] = "$request_id", ["x-forwarded-for"] = "$remote_addr",
    ["x-service-name"] = policy.errors.service, ["x-service-port"] = policy.errors.port,
  }) do
    local value = request:expand(text)
    request.error_headers[name] = value ~= "" and { value } or nil
  end
end

core.register_action("finish_policy", { "http-req" }, function(txn)
  local request = Request.resume(txn)
  local policy = request.policy
  if request.replied or not request.started then return end
  local limits = policy.limits
  if txn:get_var("txn.limited") or txn:get_var("txn.connection_key") and txn.f:sc_conn_cur(3) > limits.connections then
    request:reply(limits.status)
  end
  access.enforce(request)
  if request.not_found then request:reply(404) end
  request:prepare_response()
  remember_request(request)
  select_backend(request)
  if policy.bandwidth and not request:header("upgrade") then txn:set_var("txn.bandwidth", policy.bandwidth) end
  edit_request(request)
  txn:set_var("txn.admitted", 1)
end)

core.register_action("replace_error", { "http-res" }, function(txn)
  local request, original = Request.resume(txn), tostring(txn.f:status())
  if not request.policy.errors.statuses:find(original, 1, true) then return end
  request.error_headers["x-code"] = { original }
  local status, headers, body = request:subrequest(request.policy.errors.destination, "GET", request.error_headers, true)
  if not status then return end
  for name in pairs(Request.HOP_HEADERS) do headers[name] = nil end
  request:reply(status, headers, body)
end)

-- Applies the first replacement that matches.
local function replace(request, replacements, value)
  local view = setmetatable({ variable = function(_, name) return request.variables_of_request[name] end }, Request)
  for _, replacement in ipairs(replacements or {}) do
    local groups = Request.match(replacement[1], value)
    if groups then return Request.header_value(view:expand(replacement[2], nil, groups)) end
  end
  return value
end

local function edit_cookie(request, cookie)
  local affinity, replacements = request.policy.affinity, request.policy.replace or {}
  if affinity and cookie:sub(1, AFFINITY_COOKIE:len() + 1) == AFFINITY_COOKIE .. "=" then
    local secure = (affinity.secure or request.txn:get_var("txn.scheme") == "https") and "; Secure" or ""
    local value = cookie:match("=(%x*)") .. (request.to_canary and ".c" or "")
    return affinity.name .. "=" .. value .. affinity.attributes .. secure .. "; HttpOnly"
  end
  return (cookie:gsub("(;%s*(%a+)=)([^;]*)", function(start, name, value)
    name = name:lower()
    if name == "path" or name == "domain" then return start .. replace(request, replacements[name], value) end
  end))
end

local function edit_backend_headers(request)
  local http, locations = request.txn.http, request.policy.replace and request.policy.replace.location
  local headers = http:res_get_headers()
  for name, edit in pairs({
    ["set-cookie"] = function(value) return edit_cookie(request, value) end,
    location = function(value) return replace(request, locations, value) end,
    refresh = function(value)
      return (value:gsub("([Uu][Rr][Ll]=)(.*)", function(start, url) return start .. replace(request, locations, url) end))
    end,
  }) do
    if headers[name] then
      http:res_del_header(name)
      for index = 0, rawlen(headers[name]) do http:res_add_header(name, edit(headers[name][index])) end
    end
  end
end

core.register_action("edit_response", { "http-after-res" }, function(txn)
  local request = Request.resume(txn)
  if not request.replied and (request.policy.affinity or request.policy.replace) then edit_backend_headers(request) end
  local reply = request.replied
  if reply then
    txn.http:res_set_status(reply.status)
    for name, values in pairs(reply.headers) do
      txn.http:res_del_header(name)
      for _, value in ipairs(values) do txn.http:res_add_header(name, value) end
    end
  end
  local is_success = ADD_HEADER_STATUSES:find(tostring(reply and reply.status or txn.f:status()), 1, true)
  for _, edit in ipairs(request.response_edits) do
    local operation, name, value = table.unpack(edit)
    if operation == "set" or operation == "hide" and not request.replied then txn.http:res_del_header(name) end
    if value ~= "" and (operation ~= "add" or is_success) then txn.http:res_add_header(name, value) end
  end
end)

core.register_service("reply", "http", function(applet)
  local body = applet:get_var("txn.reply")
  applet:unset_var("txn.reply")
  applet:unset_var("txn.replaces_errors")
  applet:set_status(200)
  applet:add_header("content-length", tostring(body:len()))
  if body ~= "" then applet:add_header("content-type", "text/plain") end
  applet:start_response()
  if applet.method ~= "HEAD" then applet:send(body) end
end)

-- The response's other scripts cannot run inside of `txn:done`, so this one applies their headers.
core.register_action("send_page", { "http-res" }, function(txn)
  local request = Request.resume(txn)
  local status, body = request.replied.status, txn:get_var("txn.reply")
  local reply = txn:reply({ status = status, body = body, headers = request.replied.headers })
  for name, value in (txn:get_var("txn.cors_headers") or ""):gmatch("([^:\n]+):([^\n]*)") do
    if name ~= "vary" then reply:del_header(name) end
    reply:add_header(name, value)
  end
  for _, edit in ipairs(request.response_edits) do
    local operation, name, value = edit[1], edit[2]:lower(), edit[3]
    if operation == "set" then reply:del_header(name) end
    if value ~= "" and (operation ~= "add" or ADD_HEADER_STATUSES:find(tostring(status), 1, true)) then
      reply:add_header(name, value)
    end
  end
  txn:unset_var("txn.edits_response")
  txn:unset_var("txn.cors_headers")
  txn:done(reply)
end)

-- Passes on what the backend's rules need after the second hop.
core.register_action("describe_metered", { "http-req" }, function(txn)
  local filters = {}
  for item in (txn:get_var("txn.filters") .. "&"):gmatch("([^&]*)&") do
    if item:find("^%l+=%d+$") then table.insert(filters, item) end
  end
  txn.http:req_set_header("x-haptic-internal", table.concat({
    txn:get_var("proc.mirror_token"), txn:get_var("txn.backend"), table.concat(filters, "&"), txn:get_var("txn.hash") or "",
    txn.sf:src(), txn.sf:src_port(), txn.sf:dst(), txn.sf:dst_port(),
  }, "|"))
end)

local BodyLimit = { id = "body limit", flags = filter.FLT_CFG_FL_HTX }
BodyLimit.__index = BodyLimit

function BodyLimit:new() return setmetatable({ action = self.action }, BodyLimit) end

function BodyLimit:http_headers(txn, message)
  -- If only the request is filtered, HAProxy stalls large responses of bidirectional streams.
  if not message:is_resp() then self.remaining = tonumber(txn:get_var("txn.body_limit")) end
  if self.remaining then filter.register_data_filter(self, message.channel) end
end

function BodyLimit:http_payload(txn, message)
  if message:is_resp() then return end
  self.remaining = self.remaining - (message:body() or ""):len()
  if self.remaining >= 0 then return end
  if self.action == "abort" then txn:done(txn:reply({ status = 413 })) else txn:set_var("txn.too_large", 1) end
end

core.register_filter("limit_body", BodyLimit, function(prototype, arguments)
  prototype.action = arguments[1]
  return prototype
end)
