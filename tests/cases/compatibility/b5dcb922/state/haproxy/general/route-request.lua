-- A request with its policy, and what all parts of a policy need: variables, patterns, replies and subrequests.
local checks = require("haptic.checks")

local SOCKET = "abns@haptic-mirror-f8d5cdf26fd12172"
local SUBREQUEST_SOCKET = SOCKET:gsub("mirror", "subrequests")
local ERROR_PAGES = ""
local MAX_CACHED_BYTES = 1024 * 1024
local MAX_EXPANDED_BYTES = 512 * 1024
local SUBREQUEST_TIMEOUT_MS = 60000
local ADDRESS_CACHE_SECONDS = 10
-- A loop of subrequests can pass through a server that drops the loop guards, so a namespace gets only this part of
-- the connections.
local SUBREQUEST_SHARE = 8

local NONE = {}

local Request = {}
Request.__index = Request
Request.HOP_HEADERS = {
  connection = true, ["content-length"] = true, expect = true, host = true, ["keep-alive"] = true, te = true,
  ["transfer-encoding"] = true, upgrade = true,
}
package.loaded["haptic.request"] = Request

local function decode_byte(hex) return string.char(tonumber(hex, 16)) end
local function encode_byte(character) return ("%%%02X"):format(character:byte()) end

function Request.decode(text)
  return text:find("%", 1, true) and text:gsub("%%(%x%x)", decode_byte) or text
end

function Request.encode(text, characters)
  return (text:gsub(characters, encode_byte))
end

-- Returns a function that remembers the results of `compute` by their text.
function Request.cached(compute)
  local results, bytes = {}, 0
  return function(text)
    local result = results[text]
    if result == nil then
      result = compute(text)
      if bytes > MAX_CACHED_BYTES then results, bytes = {}, 0 end
      results[text], bytes = result, bytes + text:len() + 256
    end
    return result
  end
end

local ESCAPES = { n = "\n", r = "\r", t = "\t", b = "\b", f = "\f" }

local function unescape(kind, digits)
  return kind == "u" and utf8.char(tonumber(digits, 16)) or (ESCAPES[kind] or kind) .. digits
end

-- Parses valid JSON, and returns the value and the position after it. HAProxy's Lua has no JSON parser.
local function parse_json(text, position)
  local start, first = text:match("^[ ,:]*()(.)", position)
  if first == "]" or first == "}" then return nil, start + 1, true end
  if first == '"' then
    local stop = text:find('["\\]', start + 1)
    while text:sub(stop, stop) == "\\" do stop = text:find('["\\]', stop + 2) end
    return (text:sub(start + 1, stop - 1):gsub("\\(.)(%x?%x?%x?%x?)", unescape)), stop + 1
  end
  if first ~= "[" and first ~= "{" then
    local word, after = text:match("^([%w.+-]+)()", start)
    if word == "null" then return nil, after end
    return tonumber(word) or word == "true", after
  end
  local items, after = {}, start + 1
  while true do
    local item, closed
    item, after, closed = parse_json(text, after)
    if closed then return items, after end
    if first == "[" then table.insert(items, item) else items[item], after = parse_json(text, after) end
  end
end

-- The fields of each type of the route model. `name:type` is a field with fields of its own, and `*` a list's items.
local TYPES = {
  policy = "addresses address_header basic:basic auth:auth certificate:certificate satisfy_any limits:limits bandwidth"
    .. " server:block location:block rules:rules pattern path replace_path replace_once request response replace:replace"
    .. " canary:canary affinity:affinity hash mirror:destination errors:errors silent variables guards:guards"
    .. " api_key:apikey",
  guards = "*:guard",
  guard = "addresses address_header basic:basic auth:auth certificate:certificate satisfy_any limits:limits api_key:apikey",
  apikey = "secret header consumer",
  basic = "secret realm forward",
  auth = "destination:destination method signin copy request block:block always_set_cookie redirects fail_any relay exempt only",
  certificate = "ca required error_page subject",
  limits = "status rates connections exempt",
  replace = "location path domain variables",
  canary = "backend weight total header value pattern cookie sticky",
  affinity = "name attributes secure private backends",
  destination = "backend host path name port address body",
  errors = "statuses service port destination:destination",
  block = "rules:rules access request response auth_set content_type proxy locations:locations",
  rules = "*:rule",
  rule = "1 2 3:block 4",
  locations = "*:location",
  location = "match path block:block",
}
for kind, names in pairs(TYPES) do
  TYPES[kind] = {}
  for name, inner in names:gmatch("([%w_*]+):?(%l*)") do TYPES[kind][tonumber(name) or name] = inner end
end

-- An unknown field may be a restriction, so it raises an error, and the request is rejected.
local function check_fields(value, kind)
  for name, field in pairs(value) do
    local inner = assert(TYPES[kind][name] or TYPES[kind]["*"], "a route's policy has an unknown field")
    if inner ~= "" and type(field) == "table" then check_fields(field, inner) end
  end
  return value
end

Request.parse_policy = Request.cached(function(text) return check_fields(parse_json(Request.decode(text), 1), "policy") end)

-- Returns a pattern for each of the first groups, in which only that group captures.
local single_groups = Request.cached(function(pattern)
  local function blank(text) return ("x"):rep(text:len()) end
  local plain, openings, patterns = pattern:gsub("\\.", blank):gsub("%[%^?.[^%]]*%]", blank), {}, {}
  for start in plain:gmatch("()%(") do
    local opening = plain:match("^%(%?P?<[%a_][%w_]*>", start) or not plain:find("^%(%?", start) and "("
    if opening then table.insert(openings, { start, start + opening:len() }) end
  end
  for kept = 1, pattern:find("\\[1-9gk]") and 0 or math.min(rawlen(openings), 9) do
    local text = pattern
    for index = rawlen(openings), 1, -1 do
      if index ~= kept then text = text:sub(1, openings[index][1]) .. "?:" .. text:sub(openings[index][2]) end
    end
    patterns[kept] = text
  end
  return patterns
end)

-- Returns the match and its groups, or nil. Raises an error at the limit, which must not count as a mismatch.
function Request.match(pattern, subject, budget)
  budget = budget or checks.budget()
  local groups = checks.match(budget, pattern, subject)
  if not groups then return nil end
  -- HAProxy returns no group after one that took no part in the match.
  local patterns = single_groups(pattern)
  for index = rawlen(groups) + 1, rawlen(patterns) do
    local single = checks.match(budget, patterns[index], subject)
    groups[index + 1] = single and single[2]
  end
  return groups
end

-- Merges slashes and resolves dot segments.
function Request.normalize(path)
  if path:find("^/") and not path:find("//", 1, true) and not path:find("/.", 1, true) then return path end
  local segments, last = {}, nil
  for segment in path:gmatch("/([^/]*)") do
    last = segment
    if segment == ".." then table.remove(segments) end
    if segment ~= "" and segment ~= "." and segment ~= ".." then table.insert(segments, segment) end
  end
  if last == "" or last == "." or last == ".." then table.insert(segments, "") end
  return "/" .. table.concat(segments, "/")
end

local find_namespace = Request.cached(checks.tenant)

local parse_filters = Request.cached(function(text)
  local filters = {}
  for name, value in text:gmatch("([^&=]*)=?([^&]*)") do filters[name] = filters[name] or value end
  return filters
end)

function Request.new(txn)
  local namespace, fetches = find_namespace(txn:get_var("txn.route") or ""), txn.sf
  local request = setmetatable({
    txn = txn, variables = {}, groups = {}, blocks = {}, cookies = {}, target = fetches:pathq(), query = fetches:query(),
    filters = parse_filters(txn:get_var("txn.filters")), path = Request.normalize(Request.decode(fetches:path())),
    client = fetches:src():gsub("^::ffff:(%d+%.)", "%1"), namespace = namespace, budget = checks.budget(namespace),
  }, Request)
  local policy = request.filters.policy
  request.policy = policy and Request.parse_policy(policy) or {}
  request.sent_target = txn:get_var("txn.normal_target") and txn:get_var("txn.sent_target")
  for _, item in ipairs(request.policy.variables or NONE) do request.variables[item[1]] = item[2] end
  txn:set_priv(request)
  return request
end

function Request.resume(txn)
  local request = txn:get_priv()
  request.txn = txn
  return request
end

function Request:filter(name)
  return self.filters[name]
end

local function fetch(name, ...)
  local arguments = table.pack(...)
  return function(request) return request.txn.sf[name](request.txn.sf, table.unpack(arguments)) end
end

local function variable(name)
  return function(request) return request.txn:get_var(name) end
end

local function of_certificate(read)
  return function(request) return request.verified and read(request) end
end

local VARIABLES = {
  host = variable("txn.host"), scheme = variable("txn.scheme"), request_id = variable("txn.request_id"),
  http_host = fetch("req_fhdr", "host"), server_port = fetch("req_fhdr", "x-forwarded-port"),
  content_type = fetch("req_fhdr", "content-type"), content_length = fetch("req_fhdr", "content-length"),
  request_method = fetch("method"), ssl_protocol = fetch("ssl_fc_protocol"), ssl_cipher = fetch("ssl_fc_cipher"),
  ssl_client_s_dn = of_certificate(fetch("ssl_c_s_dn", "", 0, "rfc2253")),
  ssl_client_i_dn = of_certificate(fetch("ssl_c_i_dn", "", 0, "rfc2253")),
  ssl_client_s_dn_cn = of_certificate(fetch("ssl_c_s_dn", "cn")),
  ssl_client_der = of_certificate(function(request) return request.txn.c:base64(request.txn.f:ssl_c_der()) end),
  ssl_client_serial = of_certificate(function(request) return request.txn.c:hex(request.txn.f:ssl_c_serial()) end),
  ssl_client_fingerprint = of_certificate(function(request) return request.txn.c:hex(request.txn.f:ssl_c_sha1()):lower() end),
  ssl_client_escaped_cert = of_certificate(function(request)
    local lines = request.txn.c:base64(request.txn.f:ssl_c_der()):gsub(".?" .. (".?"):rep(63), "%0\n")
    return Request.encode("-----BEGIN CERTIFICATE-----\n" .. lines .. "-----END CERTIFICATE-----\n", "[^%w._~-]")
  end),
}
function VARIABLES.ssl_client_verify(request)
  local has_failed = request.txn:get_var("txn.listener") and request.txn.sf:ssl_c_used() == "1"
  return request.verified and "SUCCESS" or has_failed and "FAILED" or "NONE"
end
function VARIABLES.https(request) return request.txn:get_var("txn.scheme") == "https" and "on" end
function VARIABLES.server_protocol(request) return "HTTP/" .. request.txn.sf:req_ver() end
function VARIABLES.request_uri(request) return request.target end
function VARIABLES.escaped_request_uri(request) return Request.encode(request.target, "[^%w._~!*'()-]") end
function VARIABLES.uri(request) return request.path end
function VARIABLES.args(request) return request.query end
function VARIABLES.is_args(request) return request.query ~= "" and "?" end
function VARIABLES.remote_addr(request) return request.client end
function VARIABLES.remote_user(request) return request.user end
function VARIABLES.namespace(request) return request.namespace end
function VARIABLES.ingress_name(request) return request.txn:get_var("txn.route"):match("[^/]*$") end
function VARIABLES.best_http_host(request) return request.txn:get_var("txn.forwarded_host") or VARIABLES.http_host(request) end
-- HAProxy replaces these headers before the policy runs, but nginx's variables have the client's own.
for _, name in ipairs({
  "forwarded_for", "forwarded_proto", "forwarded_host", "forwarded_port", "forwarded_method", "forwarded_uri", "forwarded_prefix",
  "real_ip",
}) do
  VARIABLES["http_x_" .. name] = function(request)
    if request.txn:get_var("txn.nginx") then return request.txn:get_var("txn.original_x_" .. name) end
    return request:header("x-" .. name:gsub("_", "-"))
  end
end
for alias, name in pairs({
  server_name = "host", pass_access_scheme = "scheme", document_uri = "uri",
  query_string = "args", binary_remote_addr = "remote_addr", proxy_add_x_forwarded_for = "remote_addr", req_id = "request_id",
}) do
  VARIABLES[alias] = VARIABLES[name]
end

-- The pattern must also match an item without `=`, or its search would take quadratic time.
local function find_pair(text, pattern, name)
  for key, equals, value in text:gmatch(pattern) do
    if equals ~= "" and key:lower() == name then return value end
  end
end

-- Returns whether a header's name has `_`. Only then does a script need the table of all headers, which is expensive.
local function has_spellings(txn)
  return txn.f:req_hdr_names():find("_", 1, true)
end

-- Returns a header that is spelt with `_`, which CGI-style servers read as `-`.
local function find_spelling(request, name)
  for other, values in pairs(has_spellings(request.txn) and request.txn.http:req_get_headers() or NONE) do
    if other:gsub("-", "_") == name then return table.concat(values, ", ", 0) end
  end
end

function Request:header(name)
  local fetches = self.txn.f
  local first = name ~= "" and fetches:req_fhdr(name, 1) or nil
  if not first or fetches:req_fhdr_cnt(name) == 1 then return first end
  name = name:lower()
  return table.concat(self.txn.http:req_get_headers()[name], name == "cookie" and "; " or ", ", 0)
end

function Request:cookie(name)
  return find_pair(self:header("cookie") or "", "([^=;%s]+)%s*(=?)%s*([^;]*)", name:lower())
end

function Request:variable(name)
  if VARIABLES[name] then return VARIABLES[name](self) or "" end
  if self.variables[name] then return self.variables[name] end
  local family, item = name:match("^(upstream_%l+)_(.*)$")
  if not family then family, item = name:match("^(%l+)_(.*)$") end
  local upstream = self.auth_headers or {}
  return family == "http" and (self:header((item:gsub("_", "-"))) or find_spelling(self, item))
    or family == "cookie" and self:cookie(item)
    or family == "arg" and find_pair(self.query, "([^&=]+)(=?)([^&]*)", item)
    or family == "upstream_http" and table.concat(upstream[item:gsub("_", "-")] or {}, ", ")
    or family == "upstream_cookie"
      and find_pair(table.concat(upstream["set-cookie"] or {}, "\n"), "([^=\n]+)(=?)([^;\n]*)[^\n]*", item)
    or ""
end

-- Splits a text into literal parts, with the name of a variable or the number of a group between them.
local split_variables = Request.cached(function(text)
  local parts, position = {}, 1
  while true do
    local dollar = text:find("$", position, true)
    table.insert(parts, text:sub(position, dollar and dollar - 1))
    if not dollar then return parts end
    local name
    for _, pattern in ipairs({ "^([$%d])()", "^([%w_]+)()", "^[{]([%w_]+)}()", "^(.?)()" }) do
      name, position = text:match(pattern, dollar + 1)
      if name then break end
    end
    table.insert(parts, tonumber(name) or name:lower())
  end
end)

-- Expands the variables of a text. In groups, it percent-encodes the `encoded` characters.
function Request:expand(text, encoded, groups)
  if not text:find("$", 1, true) then return text end
  local parts = split_variables(text)
  local pieces = { table.unpack(parts) }
  for index = 2, rawlen(parts), 2 do
    local name, value = parts[index], nil
    if type(name) == "number" then
      value = (groups or self.groups)[name + 1] or ""
      if encoded then value = Request.encode(value, encoded) end
    end
    value = value or name == "$" and "$" or self:variable(name)
    self.expanded = (self.expanded or 0) + value:len()
    assert(self.expanded < MAX_EXPANDED_BYTES, "a route's variables expand to too much text")
    pieces[index] = value
  end
  return table.concat(pieces)
end

-- Decoded paths and arguments may contain line breaks, which must not end a header.
function Request.header_value(text)
  return text:find("^[ -~]*$") and text or Request.encode(text, "[\0-\8\10-\31\127]")
end

-- Replaces a request header, or removes it if the value is empty. CGI-style servers treat `_` as `-`.
function Request:set_header(name, value)
  local http, wanted = self.txn.http, name:lower():gsub("_", "-")
  if wanted ~= "host" then http:req_del_header(wanted) end
  for other in pairs(wanted:find("-", 1, true) and has_spellings(self.txn) and http:req_get_headers() or NONE) do
    if other ~= "host" and other:gsub("_", "-") == wanted then http:req_del_header(other) end
  end
  if not value or value == "" then return end
  value = Request.header_value(value)
  if wanted ~= "host" then return checks.add_header(self.txn, "req", name, value) end
  http:req_set_header(name, value)
  assert(self.txn.sf:req_fhdr("host") == value, "a route's Host header does not fit into the buffer")
end

local EDIT_ORDER = { "hide", "add", "set" }

-- Expands the response headers while the request is still there. As in nginx, `add` and `hide` lines replace those of
-- outer blocks.
function Request:prepare_response()
  local edits, inherited = {}, {}
  for _, block in ipairs(self.blocks) do
    local own = block.response and {}
    for _, edit in ipairs(block.response or NONE) do
      local kind = edit[1] == "always" and "add" or edit[1]
      own[kind] = own[kind] or (kind == "set" and inherited.set or {})
      inherited[kind] = own[kind]
      table.insert(own[kind], { edit[1], edit[2], Request.header_value(self:expand(edit[3])) })
    end
  end
  for _, kind in ipairs(next(inherited) and EDIT_ORDER or NONE) do
    for _, edit in ipairs(inherited[kind] or NONE) do table.insert(edits, edit) end
  end
  for _, cookie in ipairs(self.cookies) do table.insert(edits, { self.cookie_edit or "add", "set-cookie", cookie }) end
  self.response_edits = edits
  if edits[1] or self.policy.affinity or self.policy.replace then self.txn:set_var("txn.edits_response", 1) end
end

local REASONS = {
  [400] = "bad request", [401] = "authentication required", [403] = "forbidden", [404] = "not found",
  [421] = "misdirected request", [429] = "too many requests", [500] = "internal error", [503] = "service unavailable",
}

-- Stops the script, and lets the next rule respond. `txn:done` would run the response's scripts inside of this one.
function Request:reply(status, headers, body)
  if not self.response_edits then self:prepare_response() end
  self.replied = { status = status, headers = headers or {} }
  self.txn:set_var("txn.edits_response", 1)
  if not body and ERROR_PAGES:find(tostring(status), 1, true) then
    self.txn:set_var("txn.error_page", status)
  else
    self.txn:set_var("txn.reply", body or REASONS[status] and REASONS[status] .. "\n" or "")
  end
  core.done()
end

function Request:redirect(status, location)
  local is_relative = (self.txn:get_var("txn.nginx") or ""):find("relative") and not location:find("^/[/\\]")
  if location:sub(1, 1) == "/" and not is_relative then location = self:expand("$scheme://$host") .. location end
  self:reply(status, { location = { Request.encode(location, "[\0- \127-\255]") } })
end

-- Returns the request's headers for a subrequest. HAProxy's lists start at 0, and it would send that value last.
function Request:forwardable_headers()
  local headers, is_hop = self.txn.http:req_get_headers(), Request.HOP_HEADERS
  for name, values in pairs(headers) do
    if is_hop[name] then
      headers[name] = nil
    elseif values[1] then
      headers[name] = table.move(values, 0, rawlen(values), 1, {})
    end
  end
  return headers
end

local addresses = Request.cached(function() return { expires = 0 } end)

-- Returns the Host header, the path and the header `x-haptic-remote` for a destination.
function Request:locate(destination)
  local host, path = self:expand(destination.host), Request.encode(self:expand(destination.path), "[\0- #\127-\255]")
  if path:sub(1, 1) ~= "/" then path = "/" .. path end
  if not destination.name then return host, path end
  local name = self:expand(destination.name)
  assert(name:find("^[%w._:-]+$"), "the request's host is not a DNS name")
  local known = addresses(name)
  local address = destination.address or known.expires > core.now().sec and known.address or ""
  return host, path, name .. "|" .. destination.port .. "|" .. address, address == "" and known
end

local max_subrequests

-- Sends a request without a body. Returns the status, the headers and, if `page` is set, a body that fits into a buffer;
-- or nil after a failure.
function Request:subrequest(destination, method, headers, page)
  local host, path, remote, unresolved = self:locate(destination)
  local token = self.txn:get_var("proc.mirror_token")
  headers.host, headers["x-haptic-remote"] = headers.host or { host }, remote and { remote }
  max_subrequests = max_subrequests or tostring(math.max(1, core.get_info().Maxconn // SUBREQUEST_SHARE))
  headers["x-haptic-internal"] = {
    token .. "|" .. destination.backend .. "|" .. method .. (page and "|page=1|" or "|-|") .. self.namespace .. "/|"
      .. max_subrequests,
  }
  if self.txn:get_var("txn.is_copy") then headers["x-haptic-copy"] = { "1" } end
  local response = core.httpclient():get({
    url = "http://127.0.0.1" .. path, dst = SUBREQUEST_SOCKET, headers = headers, timeout = SUBREQUEST_TIMEOUT_MS,
  })
  local result = response and response.status == 200 and response.headers["x-haptic-result"]
  if not result then return nil end
  local status, address, complete = result[0]:match("^(%d+) (%S*) ?(%d)$")
  if unresolved then unresolved.address, unresolved.expires = address, core.now().sec + ADDRESS_CACHE_SECONDS end
  local fields, text = {}, Request.decode(response.body)
  for name, value in ("\n" .. text):gmatch("\n([^:\r\n]+): ([^\r\n]*)\r") do
    if fields[name] then table.insert(fields[name], value) else fields[name] = { value } end
  end
  return tonumber(status), fields, page and complete == "1" and self.txn.sc:b64dec(text:match("\n([^\n]*)$"))
end
