-- Access control: client certificates, address lists, passwords, API keys and external authentication.
local Request = require("haptic.request")
local readings, rules = require("haptic.readings"), require("haptic.rules")
local has_password = require("haptic.passwords")
local credentials = Map.new("maps/credentials.map", Map._str)
local access = {}
package.loaded["haptic.access"] = access

-- An authentication URL may lead back to a route that needs authentication.
local MAX_DEPTH = 3
local NONE = {}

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
  if wanted.ca == "" then
    request.verified = txn:get_var("sess.gateway_client")
  else
    if txn.sf:ssl_fc_protocol() ~= "" and txn.sf:ssl_fc_sni():lower() ~= txn:get_var("txn.host") then request:reply(421) end
    request.verified = txn:get_var("sess.client_verified") and (exact == wanted.ca or wildcard == wanted.ca)
      and (exact == wildcard or exact == "-" or wildcard == "-")
  end
  if wanted.required and not request.verified then
    if wanted.error_page then request:redirect(302, request:expand(wanted.error_page)) end
    request:reply(400, nil, "a client certificate is required\n")
  end
  if wanted.subject and not Request.match(wanted.subject, request:variable("ssl_client_s_dn"), request.budget) then
    request:reply(403)
  end
end

local function is_equal(a, b)
  if type(a) ~= "table" or type(b) ~= "table" then return a == b end
  for key in pairs(b) do
    if a[key] == nil then return false end
  end
  for key, value in pairs(a) do
    if not is_equal(value, b[key]) then return false end
  end
  return true
end

-- Returns whether the request has all checks and firewalls of a target.
local function has_checks_of(request, target)
  for _, filter in ipairs({ "checks", "firewall" }) do
    local own = "," .. (request:filter(filter) or "") .. ","
    for item in (target:match("[|&]" .. filter .. "=([^&]*)") or ""):gmatch("[^,]+") do
      if not own:find("," .. item .. ",", 1, true) then return false end
    end
  end
  return true
end

-- Returns a text that is equal for equal values.
local function canonical(value)
  if type(value) ~= "table" then return ("%q"):format(value) end
  local fields = {}
  for key, field in pairs(value) do table.insert(fields, key .. "=" .. canonical(field)) end
  table.sort(fields)
  return "(" .. table.concat(fields, ",") .. ")"
end

-- Lists the conditions that a request must meet for a policy, as restrictions.rs of the route model does.
access.restrictions = Request.cached(function(text)
  local policy, all = Request.parse_policy(text), {}
  local function add(list, value) table.insert(list, value and canonical(value) or nil) end
  for _, level in ipairs({ policy, table.unpack(policy.guards or {}) }) do
    local own = {}
    add(own, level.addresses and { level.addresses, level.address_header })
    for _, field in ipairs({ "basic", "api_key", "auth" }) do add(own, level[field]) end
    for _, item in ipairs(level.satisfy_any and own[2] and { table.concat(own) } or own) do table.insert(all, item) end
    add(all, level.certificate)
  end
  add(all, policy.server)
  add(all, policy.location)
  return all
end)

-- A server snippet runs on every route of its host, and the request stays on its route. Its rewrite must not lead to
-- the path of a route that has other access control.
function access.check_rewrite(request, path)
  local target = not request.txn:get_var("txn.listener") and readings.ingress(request.txn, path) or ""
  if target:find("^haptic%-closed") then request:reply(403) end
  if target:find("^haptic%-default") or not target:find("[|&]guard=1") then return end
  if not has_checks_of(request, target) then request:reply(403) end
  local own, other = request.policy, Request.parse_policy(target:match("[|&]policy=([^&]*)") or "{}")
  local own_block, other_block = own.location or {}, other.location or {}
  for _, field in ipairs({ "guards", "addresses", "basic", "api_key", "auth", "certificate", "access", "locations", "rules" }) do
    local wanted = other_block[field] or field ~= "rules" and other[field]
    if wanted and not is_equal(wanted, other_block[field] and own_block[field] or own[field]) then request:reply(403) end
  end
end

-- The checks return 200, another status with its headers, or nil if they do not apply.
local function check_address(request, list)
  for _, rule in ipairs(list or NONE) do
    if access.includes(rule[2], request.client) then return rule[1] == "allow" and 200 or 403 end
  end
end

local function check_password(request)
  local basic = request.policy.basic
  if not basic then return nil end
  if has_password(request, basic.secret) then return 200 end
  return 401, { ["www-authenticate"] = { 'Basic realm="' .. basic.realm:gsub('["\\]', "\\%0") .. '"' } }
end

-- Takes an API key out of the request, and returns it. Several levels may read the same header.
local function take_key(request, header)
  request.sent_keys = request.sent_keys or {}
  if not request.sent_keys[header] then
    request.sent_keys[header] = request:header(header) or ""
    request:set_header(header)
  end
  return request.sent_keys[header]
end

-- The map has digests, so the time of the lookup reveals nothing about a key.
local function check_api_key(request)
  local wanted, converters = request.policy.api_key, request.txn.sc
  if not wanted then return nil end
  local key = take_key(request, wanted.header)
  local consumer = key ~= "" and credentials:lookup(wanted.secret .. "|" .. converters:hex(converters:sha2(key)):lower())
  if not consumer then return 401 end
  if wanted.consumer then request:set_header(wanted.consumer, Request.decode(consumer)) end
  return 200
end

-- Removes the client's own identity header, and keeps later authentication services from setting it.
local function reserve_header(request, name)
  request:set_header(name)
  request.authentications = request.authentications or {}
  table.insert(request.authentications, { auth = { copy = { name } }, headers = {} })
end

-- Returns the method and the headers for Gateway API's external authorization, which gets the request's own method and path.
local function describe_request(request, names, headers)
  local method, allowed = request:variable("request_method"), {}
  -- The service could resolve such a path to one outside of its prefix.
  local has_dots = Request.decode(request.target:match("^[^?]*") .. "/"):find("[/\\]%.%.[/\\;]")
  if has_dots or not method:find("^[%u_-]+$") then request:reply(400) end
  for _, name in ipairs(names) do allowed[name] = headers[name] end
  return method, allowed
end

-- CGI-style servers treat `_` as `-`.
local function dashed(name)
  return name:find("_", 1, true) and name:gsub("_", "-") or name
end

local function has_spellings(request)
  return request.txn.f:req_hdr_names():find("_", 1, true)
end

local function set_header(headers, name, value, may_have_spellings)
  for other in pairs(may_have_spellings and headers or NONE) do
    if dashed(other) == dashed(name) then headers[other] = nil end
  end
  headers[name] = value ~= "" and { value } or nil
end

local function add_original_request(request, headers, may_have_spellings)
  local target, scheme = Request.header_value(request.target), request:variable("scheme")
  local url = scheme .. "://" .. Request.header_value(request:variable("http_host")) .. target
  set_header(headers, "x-original-url", url, may_have_spellings)
  set_header(headers, "x-original-uri", target, may_have_spellings)
  set_header(headers, "x-auth-request-redirect", target, may_have_spellings)
  set_header(headers, "x-original-method", request:variable("request_method"), may_have_spellings)
  set_header(headers, "x-scheme", scheme, may_have_spellings)
  set_header(headers, "x-sent-from", "haptic", may_have_spellings)
end

local function call_auth_service(request, auth)
  local blocks, headers, path, query = { auth, auth.block }, request:forwardable_headers(), request.path, request.query
  rules.run(request, blocks, auth.block and auth.block.rules or NONE)
  local result = request.result
  request.result, request.path, request.query = nil, path, query
  if result then return result.status, {} end
  local depth = headers["x-haptic-depth"] and math.max(0, math.tointeger(request:header("x-haptic-depth")) or 0) + 1 or 1
  if depth > MAX_DEPTH then return nil end
  local method, may_have_spellings = auth.method or "GET", has_spellings(request)
  if request.hidden_password then headers.authorization = { request.hidden_password } end
  if auth.only then
    method, headers = describe_request(request, auth.only, headers)
  else
    add_original_request(request, headers, may_have_spellings)
  end
  for _, block in ipairs(blocks) do
    for _, header in ipairs(block.request or NONE) do
      may_have_spellings = may_have_spellings or header[1]:find("_", 1, true)
      set_header(headers, header[1]:lower(), Request.header_value(request:expand(header[2])), may_have_spellings)
    end
  end
  headers["x-haptic-depth"] = { tostring(depth) }
  return request:subrequest(auth.destination, method, headers, auth.relay)
end

local parse_name = Request.cached(function(name)
  local prefix, star = dashed(name:lower()):match("^(.-)(%*?)$")
  return { prefix = prefix, has_star = star ~= "" }
end)

local function describes_message(name)
  return name:find("^content%-") or name == "date" or name == "server" or name == "set-cookie"
end

-- A name may end with `*`. A lone `*` stands for the headers that the service has `returned`, except those of its message.
local function is_copied(auth, name, returned)
  name = dashed(name)
  if Request.HOP_HEADERS[name] then return false end
  for _, text in ipairs(auth.copy or NONE) do
    local wanted = parse_name(text)
    local prefix = wanted.prefix
    if name == prefix then return true end
    if wanted.has_star and name:sub(1, prefix:len()) == prefix and (prefix ~= "" or returned and not describes_message(name)) then
      return true
    end
  end
  return false
end

-- A header that an earlier authentication decides on stays as it is.
local function may_copy(request, auth, name, returned)
  if not is_copied(auth, name, returned) then return false end
  for _, earlier in ipairs(request.authentications or NONE) do
    if is_copied(earlier.auth, name, earlier.headers[dashed(name)]) then return false end
  end
  return true
end

-- Removes the client's own headers with the names that the service may set.
local function remove_forged_headers(request, auth)
  local http, may_have_others = request.txn.http, has_spellings(request)
  for _, text in ipairs(auth.copy) do
    local wanted = parse_name(text)
    may_have_others = may_have_others or wanted.has_star or wanted.prefix == ""
    if not may_have_others and may_copy(request, auth, wanted.prefix) then http:req_del_header(wanted.prefix) end
  end
  for name in pairs(may_have_others and http:req_get_headers() or NONE) do
    if may_copy(request, auth, name) then http:req_del_header(name) end
  end
end

-- Runs before any rule, so that no variable, service or check can read an API key or an identity that the client has forged.
function access.hide_keys(request)
  local reserved = request:filter("check_headers")
  if reserved then
    for name in reserved:gmatch("[^,]+") do reserve_header(request, name) end
  end
  local checks_after = tonumber(request:filter("checks_after"))
  for index, level in ipairs(request.levels) do
    local key, auth = level.policy.api_key, level.policy.auth
    if key then take_key(request, key.header) end
    if key and key.consumer then request:set_header(key.consumer) end
    for name in pairs(auth and index > (checks_after or index) and request.txn.http:req_get_headers() or NONE) do
      -- A check may verify these two itself.
      if name ~= "authorization" and name ~= "cookie" and is_copied(auth, name) then request.txn.http:req_del_header(name) end
    end
  end
end

local function is_exempt(auth, path)
  return auth.exempt and path:sub(1, auth.exempt:len()) == auth.exempt
end

local function check_external(request)
  local auth = request.policy.auth
  if not auth or is_exempt(auth, request.path) and is_exempt(auth, request.target) then return nil end
  local status, headers, body = call_auth_service(request, auth)
  if not status then return 500 end
  if auth.only and status > 200 and status < 300 then return 403 end
  request.auth_headers = headers
  for _, cookie in ipairs(headers["set-cookie"] or NONE) do table.insert(request.cookies, cookie) end
  request.cookie_edit = auth.always_set_cookie and "always" or request.cookie_edit or "add"
  for _, block in ipairs(request.blocks) do
    for _, item in ipairs(block.auth_set or NONE) do request.variables[item[1]] = request:expand(item[2]) end
  end
  if status >= 200 and status < 300 then
    for name, values in pairs(auth.copy and headers or NONE) do
      if may_copy(request, auth, name, true) then request:set_header(name, table.concat(values, ", ")) end
    end
    return 200
  end
  if auth.relay then
    for name in pairs(headers) do
      if Request.HOP_HEADERS[name] or not body and name:find("^content%-") then headers[name] = nil end
    end
    request.cookies, request.denial = {}, { headers = headers, body = body or nil }
    return status, headers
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
  request:reply(status, headers, request.denial and request.denial.headers == headers and request.denial.body or nil)
end

local function check_addresses(request, by_snippet)
  local by_list = check_address(request, request.policy.addresses)
  return by_snippet == 403 and 403 or by_list or by_snippet
end

local CHECKS = { check_addresses, check_password, check_api_key, check_external }

-- Responds to the client unless the request may pass.
function access.enforce(request)
  local policy, innermost = request.policy, nil
  if policy.auth and policy.auth.copy then remove_forged_headers(request, policy.auth) end
  local consumer_header = policy.api_key and policy.api_key.consumer
  if consumer_header then reserve_header(request, consumer_header) end
  if policy.auth or policy.certificate or consumer_header then
    -- A proxy behind HAProxy would drop the identity headers that a client lists here.
    request:set_header("connection", request:header("upgrade") and "upgrade")
  end
  for _, block in ipairs(request.is_inner and NONE or request.blocks) do innermost = block.access or innermost end
  local by_snippet = check_address(request, innermost)
  if by_snippet == 403 and request.in_location then request:reply(403) end
  local denied, challenge
  for _, check in ipairs(CHECKS) do
    local status, headers = check(request, by_snippet)
    if status == 200 and policy.satisfy_any then
      denied = nil
      break
    end
    if status and status ~= 200 then
      if not policy.satisfy_any then deny(request, status, headers) end
      if denied ~= 401 or headers and not challenge then denied, challenge = status, headers end
    end
  end
  if denied then deny(request, denied, challenge) end
  if not policy.auth then return end
  request.authentications = request.authentications or {}
  table.insert(request.authentications, { auth = policy.auth, headers = request.auth_headers or {} })
end
