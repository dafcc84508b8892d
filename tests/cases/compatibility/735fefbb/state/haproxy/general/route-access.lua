-- Access control: client certificates, address lists, passwords and external authentication.
local Request = require("haptic.request")
local rules = require("haptic.rules")
local has_password = require("haptic.passwords")
local access = {}
package.loaded["haptic.access"] = access

-- An authentication URL may lead back to a route that needs authentication.
local MAX_DEPTH = 3
local AUTH_HEADERS = {
  ["x-original-url"] = "$scheme://$http_host$request_uri", ["x-original-uri"] = "$request_uri", ["x-scheme"] = "$scheme",
  ["x-original-method"] = "$request_method", ["x-auth-request-redirect"] = "$request_uri", ["x-sent-from"] = "haptic",
}

-- Returns the 4 or 16 bytes of an address, or nil.
local function address_bytes(text)
  local function octets(dotted)
    local a, b, c, d = dotted:match("^(%d%d?%d?)%.(%d%d?%d?)%.(%d%d?%d?)%.(%d%d?%d?)$")
    if a and math.max(tonumber(a), tonumber(b), tonumber(c), tonumber(d)) < 256 then return string.char(a, b, c, d) end
  end
  local function groups(part)
    return (part:gsub(":?([^:]+)", function(group)
      return octets(group) or group:find("^%x%x?%x?%x?$") and string.pack(">I2", tonumber(group, 16)) or ("?"):rep(17)
    end))
  end
  if not text:find(":", 1, true) then return octets(text) end
  local head, tail = text:match("^(.-)::(.*)$")
  head, tail = groups(head or text), tail and groups(tail)
  local bytes = tail and head .. ("\0"):rep(16 - head:len() - tail:len()) .. tail or head
  return bytes:len() == 16 and bytes or nil
end
access.address_bytes = address_bytes

local function network_key(bytes, bits)
  local whole = bits // 8
  return bytes:len() .. "/" .. bits .. "/" .. bytes:sub(1, whole) .. ((bytes:byte(whole + 1) or 0) >> (8 - bits % 8))
end

local parse_networks = Request.cached(function(list)
  local networks = { keys = {}, lengths = {} }
  for address, length in list:gmatch("([^,/]+)/?(%d*)") do
    local bytes = address_bytes(address)
    local bits = tonumber(length) or bytes:len() * 8
    networks.keys[network_key(bytes, bits)], networks.lengths[bits] = true, true
  end
  return networks
end)

-- `list` has networks separated by commas. The cost depends only on the number of distinct prefix lengths.
function access.includes(list, client)
  if list == "all" then return true end
  local networks, bytes = parse_networks(list), assert(address_bytes(client), "the client has no IP address")
  for bits in pairs(networks.lengths) do
    if networks.keys[network_key(bytes, bits)] then return true end
  end
  return false
end

-- A wildcard certificate may win over an exact one, so the CA is uncertain if the two differ.
function access.check_certificate(request, wanted)
  local txn = request.txn
  local exact, wildcard = txn:get_var("sess.client_ca"), txn:get_var("sess.wildcard_ca")
  if txn.sf:ssl_fc_protocol() ~= "" and txn.sf:ssl_fc_sni():lower() ~= txn:get_var("txn.host") then request:reply(421) end
  request.verified = txn:get_var("sess.client_verified") and (exact == wanted.ca or wildcard == wanted.ca)
    and (exact == wildcard or exact == "-" or wildcard == "-")
  if wanted.required and not request.verified then
    if wanted.error_page then request:redirect(302, request:expand(wanted.error_page)) end
    request:reply(400, nil, "a client certificate is required\n")
  end
  if wanted.subject and not Request.match(wanted.subject, request:variable("ssl_client_s_dn")) then request:reply(403) end
end

-- The checks return 200, another status with its headers, or nil if they do not apply.
local function check_address(request, list)
  for _, rule in ipairs(list or {}) do
    if access.includes(rule[2], request.client) then return rule[1] == "allow" and 200 or 403 end
  end
end

local function check_password(request)
  local basic = request.policy.basic
  if not basic then return nil end
  if has_password(request, basic.secret) then return 200 end
  return 401, { ["www-authenticate"] = { 'Basic realm="' .. basic.realm:gsub('["\\]', "\\%0") .. '"' } }
end

local function call_auth_service(request, auth)
  local blocks, headers, path, query = { auth, auth.block }, request:forwardable_headers(), request.path, request.query
  rules.run(request, blocks, auth.block and auth.block.rules)
  local result = request.result
  request.result, request.path, request.query = nil, path, query
  if result then return result.status, {} end
  local depth = math.max(0, math.tointeger(request:header("x-haptic-depth")) or 0) + 1
  if depth > MAX_DEPTH then return nil end
  headers["x-haptic-depth"] = { tostring(depth) }
  local function set(name, text)
    local value = Request.header_value(request:expand(text))
    for other in pairs(headers) do
      if other:gsub("_", "-") == name:gsub("_", "-") then headers[other] = nil end
    end
    headers[name] = value ~= "" and { value } or nil
  end
  for name, text in pairs(AUTH_HEADERS) do set(name, text) end
  for _, block in ipairs(blocks) do
    for _, header in ipairs(block.request or {}) do set(header[1]:lower(), header[2]) end
  end
  return request:subrequest(auth.destination, auth.method or "GET", headers)
end

-- A name may end with `*`. A lone `*` stands for the headers that the service has `returned`, except those of its message.
local function is_copied(auth, name, returned)
  name = name:gsub("_", "-")
  if Request.HOP_HEADERS[name] then return false end
  for _, wanted in ipairs(auth.copy or {}) do
    local prefix, star = wanted:lower():gsub("_", "-"):match("^(.-)(%*?)$")
    local is_message = name:find("^content%-") or name == "date" or name == "server" or name == "set-cookie"
    if name == prefix or star ~= "" and name:sub(1, prefix:len()) == prefix and (prefix ~= "" or returned and not is_message) then
      return true
    end
  end
  return false
end

local function check_external(request)
  local auth = request.policy.auth
  local function is_exempt(path) return auth.exempt and path:sub(1, auth.exempt:len()) == auth.exempt end
  if not auth or is_exempt(request.path) and is_exempt(request.target) then return nil end
  local status, headers = call_auth_service(request, auth)
  if not status then return 500 end
  request.auth_headers, request.cookies = headers, headers["set-cookie"] or {}
  request.cookie_edit = auth.always_set_cookie and "always" or "add"
  for _, block in ipairs(request.blocks) do
    for _, item in ipairs(block.auth_set or {}) do request.variables[item[1]] = request:expand(item[2]) end
  end
  if status >= 200 and status < 300 then
    for name, values in pairs(headers) do
      if is_copied(auth, name, true) then request:set_header(name, table.concat(values, ", ")) end
    end
    return 200
  end
  if auth.redirects and status >= 300 and status < 400 and headers.location then
    return status, { location = headers.location }
  end
  if status == 401 or auth.fail_any then
    return 401, headers["www-authenticate"] and { ["www-authenticate"] = headers["www-authenticate"] }
  end
  return status == 403 and 403 or 500
end

local function deny(request, status, headers)
  local signin = status == 401 and request.policy.auth and request.policy.auth.signin
  if signin then request:redirect(302, request:expand(signin)) end
  request:reply(status, headers)
end

-- Responds to the client unless the request may pass.
function access.enforce(request)
  local policy, innermost = request.policy, nil
  for name in pairs(policy.auth and policy.auth.copy and request.txn.http:req_get_headers() or {}) do
    if is_copied(policy.auth, name) then request.txn.http:req_del_header(name) end
  end
  if policy.auth or policy.certificate then
    -- A proxy behind HAProxy would drop the identity headers that a client lists here.
    request:set_header("connection", request:header("upgrade") and "upgrade")
  end
  for _, block in ipairs(request.blocks) do innermost = block.access or innermost end
  local by_snippet = check_address(request, innermost)
  if by_snippet == 403 and request.in_location then request:reply(403) end
  local function check_addresses()
    local by_list = check_address(request, policy.addresses)
    return by_snippet == 403 and 403 or by_list or by_snippet
  end
  local denied, challenge
  for _, check in ipairs({ check_addresses, check_password, check_external }) do
    local status, headers = check(request)
    if status == 200 and policy.satisfy_any then return end
    if status and status ~= 200 then
      if not policy.satisfy_any then deny(request, status, headers) end
      if denied ~= 401 or headers and not challenge then denied, challenge = status, headers end
    end
  end
  if denied then deny(request, denied, challenge) end
end
