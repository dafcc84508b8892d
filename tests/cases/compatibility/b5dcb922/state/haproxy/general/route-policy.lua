-- The actions that apply a route's policy to a request and to its response.
local Request = require("haptic.request")
local access = require("haptic.access")
local checks = require("haptic.checks")
local rules = require("haptic.rules")

local AFFINITY_COOKIE = "haptic-affinity"
-- The number of Services for which one cookie names a server.
local MAX_AFFINITIES = 8
local UNSAFE_IN_PATH = '[\0- "#%%<>?\\^`{|}\127-\255]'
local MAX_TARGET_BYTES = tonumber("32768")
local ADD_HEADER_STATUSES = "200 201 204 206 301 302 303 304 307 308"
local NONE = {}

local function redirect_to_https(request)
  local status = tonumber(request:filter("https")) or 0
  local is_challenge = request.target:find("^/%.well%-known/acme%-challenge/")
  if request.replied or status == 0 or is_challenge or request:variable("scheme") == "https" then return end
  local host = request:variable("best_http_host"):gsub(":%d*$", "")
  request:redirect(status, "https://" .. host .. (request:filter("https_port") or "") .. (request.sent_target or request.target))
end

local function read_client_address(request, header)
  local sent = request.txn:get_var("txn.sent_" .. header:lower():gsub("%W", "_")) or request:header(header) or ""
  local last = sent:sub(-256):match("([^, ]*) *$")
  local address = last:match("^%[(.*)%]") or last:match("^([%d.]+):%d+$") or last
  return access.address_bytes(address) and address:gsub("^::ffff:(%d+%.)", "%1") or nil
end

-- Returns a view of the request for each guard, and then the request itself. A guard sees the path as it has arrived, and the
-- client's address as the earlier guards have found it. The rules of the blocks belong to the first.
local function find_levels(request)
  local levels, policy = {}, request.policy
  for index = 1, rawlen(policy.guards or NONE) + 1 do
    local guard = policy.guards and policy.guards[index]
    local header = (guard or policy).address_header
    local address = header and read_client_address(request, header)
    request.client = address or request.client
    levels[index] = not guard and request or setmetatable({
      policy = guard, client = request.client, path = request.path, query = request.query, has_address = false, is_inner = false,
    }, { __index = request, __newindex = request })
    levels[index].has_address, levels[index].is_inner = address ~= nil, index > 1
  end
  return levels
end

-- Takes a password for a guard out of the request, so that no variable or service of an inner level can read it.
local function hide_password(request)
  if not request.policy.guards then return end
  local header = request.txn.sf:req_fhdr("authorization")
  for index, guard in ipairs(request.policy.guards) do
    if guard.basic and header:lower():find("^basic ") then
      request.authorization = header
      for outer = 1, index do rawset(request.levels[outer], "hidden_password", header) end
      return request:set_header("authorization")
    end
  end
end

local function forward_address(level)
  if not level.has_address then return end
  level:set_header("x-forwarded-for", level.client)
  level:set_header("x-real-ip", level.client)
end

-- All levels share one counter of connections. Each has its own line of rates.
local function start_limits(request)
  local txn, lines = request.txn, {}
  request.limits = {}
  for index, level in ipairs(request.levels) do
    local limits = level.policy.limits
    if limits and not (limits.exempt and access.includes(limits.exempt, level.client)) then
      local route = txn:get_var("txn.route")
      if limits.connections and not txn:get_var("txn.connection_key") then
        txn:set_var("txn.connection_key", txn.c:sha1(route .. "|" .. level.client))
      end
      table.insert(request.limits, limits)
      table.insert(lines, route .. " " .. index .. "|" .. level.client .. "|" .. (limits.rates or ""))
      if limits.rates then txn:set_var("txn.rates", table.concat(lines, "\n")) end
    end
  end
end

local function check_limits(request)
  for index, limits in ipairs(request.limits) do
    local count = limits.connections and (request.txn:get_var("txn.connection_count") or request.txn.f:sc_conn_cur(3))
    local is_full = count and count > limits.connections
    if is_full or request.txn:get_var("txn.limited") == index then request:reply(limits.status) end
  end
end

local function start_policy(txn)
  local request = Request.new(txn)
  local policy = request.policy
  -- Only subrequests and copies need the loop guards.
  if policy.auth or policy.guards or policy.errors or request:filter("mirror") then
    txn:set_var("txn.depth", math.max(0, math.tointeger(txn.sf:req_fhdr("x-haptic-depth")) or 0))
    if txn.f:req_fhdr("x-haptic-copy") then txn:set_var("txn.is_copy", 1) end
  end
  if policy.silent then txn:set_loglevel(-1) end
  request.levels = find_levels(request)
  hide_password(request)
  if access.hide_keys then access.hide_keys(request) end
  forward_address(request.levels[1])
  for _, level in ipairs(request.levels) do
    if level.policy.certificate then
      redirect_to_https(request)
      access.check_certificate(level, level.policy.certificate)
    end
  end
  if policy.pattern then
    -- An encoded slash can make the decoded path leave the route.
    request.groups = Request.match(policy.pattern, request.path, request.budget) or request:reply(400)
  end
  if (policy.rules or policy.server or policy.location) and request.path:find("\0", 1, true) then request:reply(400) end
  rules.apply(request)
  if request.result and not policy.guards then rules.respond(request) end
  request.pending_result, request.result = request.result, nil
  if request.server_path then access.check_rewrite(request, Request.encode(request.server_path, UNSAFE_IN_PATH)) end
  start_limits(request)
  request.started = true
  return request
end

core.register_action("start_policy", { "http-req" }, function(txn) start_policy(txn) end)

-- A redirect needs no access to the backend, so it comes before the route's own access control, but after the guards.
-- It continues after the levels that an earlier call has checked.
local function check_access(request, last)
  if not request.checked then check_limits(request) end
  for index = (request.checked or 0) + 1, last do
    local level = request.levels[index]
    if level == request and request.pending_result then
      request.result = request.pending_result
      rules.respond(request)
    end
    if level.is_inner then forward_address(level) end
    access.enforce(level)
  end
  request.checked = last
end

-- The request host's checks follow the other access control of the outermost level that has one.
core.register_action("reach_checks", { "http-req" }, function(txn)
  local ids = txn:get_var("txn.check_ids")
  txn:unset_var("txn.check_ids")
  local request = Request.resume(txn)
  if not request.started then return end
  -- After an error, `finish_policy` must not admit the request.
  request.started = false
  check_access(request, math.min(tonumber(request:filter("checks_after")) or 1, rawlen(request.levels)))
  request.started = true
  txn:set_var("txn.check_client", request.levels[request.checked].client)
  txn:set_var("txn.check_ids", ids)
end)

core.register_action("redirect_to_https", { "http-req" }, function(txn)
  redirect_to_https(getmetatable(txn:get_priv()) == Request and Request.resume(txn) or Request.new(txn))
end)

local function selects_canary(request, canary)
  local header = canary.header and request:header(canary.header)
  if header then
    if canary.value or canary.pattern then
      if header == canary.value then return true end
      if not canary.value and Request.match(canary.pattern, header, request.budget) then return true end
    elseif header == "always" or header == "never" then
      return header == "always"
    end
  end
  local cookie = canary.cookie and request:cookie(canary.cookie)
  if cookie == "always" or cookie == "never" then return cookie == "always" end
  return math.random(canary.total) <= canary.weight
end

-- The cookie's suffix names one of the weighted backends of a rule, and wins over the weights.
local function keep_backend(request, suffix)
  local drawn = request.txn:get_var("txn.backend")
  for _, item in ipairs(request.policy.affinity.backends) do
    local tag, backend = "." .. item[1], item[2]
    if backend == drawn or tag == suffix then request.suffix = tag end
    if tag == suffix then return request.txn:set_var("txn.backend", backend) end
  end
end

-- Backends share one cookie name, so that the route's own needs no reload. The cookie lists the servers of all Services
-- that share it, the latest first, and a canary's has a suffix.
local function select_backend(request)
  local txn, policy = request.txn, request.policy
  if not (policy.affinity or policy.canary or policy.hash) then return end
  local servers, suffix = (policy.affinity and request:cookie(policy.affinity.name) or ""):match("^([%x-]+)(%.?%x*)$")
  local canary = policy.canary
  if canary and suffix ~= ".c" then suffix = suffix and "" end
  request.to_canary = canary and suffix ~= "" and (suffix and canary.sticky or selects_canary(request, canary))
  if request.to_canary then txn:set_var("txn.backend", canary.backend) end
  request.servers, request.suffix = {}, request.to_canary and ".c" or not canary and suffix or ""
  if policy.affinity and policy.affinity.backends then keep_backend(request, suffix) end
  for server in (servers or ""):gmatch("%x+") do
    if rawlen(request.servers) < MAX_AFFINITIES and server:len() <= 16 then table.insert(request.servers, server) end
  end
  if request.servers[1] then
    local cookies = AFFINITY_COOKIE .. "=" .. table.concat(request.servers, "; " .. AFFINITY_COOKIE .. "=")
    request:set_header("cookie", cookies .. "; " .. request:header("cookie"))
  end
  local hash = policy.hash and request:expand(policy.hash) or ""
  if hash ~= "" then txn:set_var("txn.hash", txn.c:hex(txn.c:sha1(hash))) end
end

local function edit_request(request)
  local txn, policy, headers = request.txn, request.policy, {}
  for _, block in ipairs(request.blocks) do
    for _, header in ipairs(block.request or NONE) do table.insert(headers, { header[1], request:expand(header[2]) }) end
  end
  if policy.mirror then
    local host, path, remote = request:locate(policy.mirror)
    txn:set_var("txn.mirror_to", table.concat({ Request.header_value(host), path, remote or "", policy.mirror.body }, "\n"))
  end
  if policy.basic and not policy.basic.forward then request:set_header("authorization") end
  for _, header in ipairs(headers) do request:set_header(header[1], header[2]) end
  if not request.rewritten and not policy.replace_path then return end
  local path = request.rewritten and Request.encode(request.path, UNSAFE_IN_PATH) or txn.sf:path()
  for _, replacement in ipairs(policy.replace_path or NONE) do
    local groups = Request.match(replacement[1], path, request.budget)
    path = groups and Request.encode(request:expand(replacement[2], nil, groups), "[\0- #\127-\255]") or path
    if groups and policy.replace_once then break end
  end
  local query = Request.encode(request.query, "[\0- #\127-\255]")
  if query ~= "" then path = path .. (path:find("?", 1, true) and "&" or "?") .. query end
  if path:len() > MAX_TARGET_BYTES then request:reply(414) end
  txn:set_var("txn.new_target", (path:sub(1, 1) == "/" and "" or "/") .. path)
end

-- The request's headers are gone by the time of the response.
local function remember_request(request)
  local policy = request.policy
  request.variables_of_request = policy.replace and {}
  for _, name in ipairs(policy.replace and policy.replace.variables or NONE) do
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

local function finish_policy(request)
  local txn, policy = request.txn, request.policy
  if request.replied or not request.started then return end
  -- After an error, a second call must not admit the request.
  request.started = false
  check_access(request, rawlen(request.levels))
  if policy.guards then txn:set_var("txn.guards_passed", 1) end
  -- Conditions see only the resolved path, but the backend may not resolve it.
  if (policy.server or policy.location) and Request.decode(txn.sf:path() .. "/"):find("[/\\]%.%.[/\\;]") then
    request:reply(400)
  end
  if request.not_found then request:reply(404) end
  request:prepare_response()
  remember_request(request)
  select_backend(request)
  if policy.bandwidth and not request:header("upgrade") then txn:set_var("txn.bandwidth", policy.bandwidth) end
  edit_request(request)
  txn:set_var("txn.admitted", 1)
end

core.register_action("finish_policy", { "http-req" }, function(txn) finish_policy(Request.resume(txn)) end)

-- Starts the policy, and also finishes it unless a limit, a check or the HTTPS redirect has rules that must run first.
core.register_action("apply_policy", { "http-req" }, function(txn)
  local request = start_policy(txn)
  local may_redirect = request:filter("https") and txn:get_var("txn.scheme") ~= "https"
  if not (request.limits[1] or request:filter("checks") or may_redirect) then finish_policy(request) end
end)

core.register_action("replace_error", { "http-res" }, function(txn)
  local request, original = Request.resume(txn), tostring(txn.f:status())
  if not request.policy.errors.statuses:find(original, 1, true) then return end
  request.error_headers["x-code"] = { original }
  local status, headers, body = request:subrequest(request.policy.errors.destination, "GET", request.error_headers, true)
  if not body then return end
  for name in pairs(Request.HOP_HEADERS) do headers[name] = nil end
  request:reply(status, headers, body)
end)

-- Applies the first replacement that matches.
local function replace(request, replacements, value)
  local view = setmetatable({ variable = function(_, name) return request.variables_of_request[name] end }, Request)
  for _, replacement in ipairs(replacements or {}) do
    local groups = Request.match(replacement[1], value, request.budget)
    if groups then return Request.header_value(view:expand(replacement[2], nil, groups)) end
  end
  return value
end

local function edit_cookie(request, cookie)
  local affinity, replacements = request.policy.affinity, request.policy.replace or {}
  if affinity and cookie:sub(1, AFFINITY_COOKIE:len() + 1) == AFFINITY_COOKIE .. "=" then
    local secure = (affinity.secure or request.txn:get_var("txn.scheme") == "https") and "; Secure" or ""
    local servers = { cookie:match("=(%x*)") }
    for _, server in ipairs(request.servers) do
      if server ~= servers[1] and rawlen(servers) < MAX_AFFINITIES then table.insert(servers, server) end
    end
    if affinity.private then checks.add_header(request.txn, "res", "cache-control", "private") end
    local value = table.concat(servers, "-") .. request.suffix
    return affinity.name .. "=" .. value .. affinity.attributes .. secure .. "; HttpOnly"
  end
  return (cookie:gsub("(;%s*(%a+)=)([^;]*)", function(start, name, value)
    name = name:lower()
    if name == "path" or name == "domain" then return start .. replace(request, replacements[name], value) end
  end))
end

local function edit_backend_headers(request)
  local http, locations = request.txn.http, request.policy.replace and request.policy.replace.location
  request.budget = checks.budget()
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
      for index = 0, rawlen(headers[name]) do
        checks.add_header(request.txn, "res", name, edit(headers[name][index]))
      end
    end
  end
end

core.register_action("edit_response", { "http-after-res" }, checks.editing(function(txn)
  local request = Request.resume(txn)
  if not request.replied and (request.policy.affinity or request.policy.replace) then edit_backend_headers(request) end
  local reply = request.replied
  if reply then
    txn.http:res_set_status(reply.status)
    for name, values in pairs(reply.headers) do
      txn.http:res_del_header(name)
      for _, value in ipairs(values) do checks.add_header(txn, "res", name, value) end
    end
  end
  local is_success = ADD_HEADER_STATUSES:find(tostring(reply and reply.status or txn.f:status()), 1, true)
  for _, edit in ipairs(request.response_edits) do
    local operation, name, value = table.unpack(edit)
    if operation == "set" or operation == "hide" and not request.replied then txn.http:res_del_header(name) end
    if value ~= "" and (operation ~= "add" or is_success) then checks.add_header(txn, "res", name, value) end
  end
end))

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
  txn.http:req_del_header("x-haptic-internal")
  checks.add_header(txn, "req", "x-haptic-internal", table.concat({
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
