-- A request with its policy, and what all parts of a policy need: variables, patterns, replies and subrequests.
local SOCKET = "abns@haptic-mirror-f8d5cdf26fd12172"
local ERROR_PAGES = ""
local MAX_CACHED_BYTES = 1024 * 1024
-- Limits backtracking, so that one route's pattern cannot occupy a thread.
local PATTERN_LIMIT = "(*LIMIT_MATCH=100000)"
local MAX_EXPANDED_BYTES = 512 * 1024
local SUBREQUEST_TIMEOUT_MS = 60000
local ADDRESS_CACHE_SECONDS = 10

local Request = {}
Request.__index = Request
Request.HOP_HEADERS = {
  connection = true, ["content-length"] = true, expect = true, host = true, ["keep-alive"] = true, te = true,
  ["transfer-encoding"] = true, upgrade = true,
}
package.loaded["haptic.request"] = Request

function Request.decode(text)
  return (text:gsub("%%(%x%x)", function(hex) return string.char(tonumber(hex, 16)) end))
end

function Request.encode(text, characters)
  return (text:gsub(characters, function(character) return ("%%%02X"):format(character:byte()) end))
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

-- Parses the output of `tojson`, and returns the value and the position after it. HAProxy's Lua has no JSON parser.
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

local parse_policy = Request.cached(function(text) return (parse_json(Request.decode(text), 1)) end)

-- PCRE applies its limit to each start position, so the pattern itself does the search.
local compile = Request.cached(function(pattern)
  local compiled, regex = Regex.new(PATTERN_LIMIT .. "\\A(?s:.*?)\\K(?:" .. pattern .. ")", true)
  return assert(compiled and regex, "a route has an invalid regular expression")
end)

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
function Request.match(pattern, subject)
  local matched, groups = compile(pattern):match(subject)
  if not matched then
    assert(compile("(?:" .. pattern .. ")|\\z"):exec(subject), "a route's regular expression backtracks too much")
    return nil
  end
  -- HAProxy returns no group after one that took no part in the match.
  local patterns = single_groups(pattern)
  for index = rawlen(groups) + 1, rawlen(patterns) do
    local _, single = compile(patterns[index]):match(subject)
    groups[index + 1] = single and single[2]
  end
  return groups
end

-- Merges slashes and resolves dot segments.
function Request.normalize(path)
  local segments, last = {}, nil
  for segment in path:gmatch("/([^/]*)") do
    last = segment
    if segment == ".." then table.remove(segments) end
    if segment ~= "" and segment ~= "." and segment ~= ".." then table.insert(segments, segment) end
  end
  if last == "" or last == "." or last == ".." then table.insert(segments, "") end
  return "/" .. table.concat(segments, "/")
end

function Request.new(txn)
  local request = setmetatable({ txn = txn, variables = {}, groups = {}, blocks = {}, cookies = {} }, Request)
  local policy = request:filter("policy")
  request.policy = policy and parse_policy(policy) or {}
  request.target, request.query = txn.sf:pathq(), txn.sf:query()
  request.path = Request.normalize(Request.decode(txn.sf:path()))
  request.client = txn.sf:src():gsub("^::ffff:(%d+%.)", "%1")
  txn:set_priv(request)
  return request
end

function Request.resume(txn)
  local request = txn:get_priv()
  request.txn = txn
  return request
end

function Request:filter(name)
  return ("&" .. self.txn:get_var("txn.filters")):match("&" .. name .. "=([^&]*)")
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
function VARIABLES.ssl_client_verify(request) return request.verified and "SUCCESS" or "NONE" end
function VARIABLES.https(request) return request.txn:get_var("txn.scheme") == "https" and "on" end
function VARIABLES.server_protocol(request) return "HTTP/" .. request.txn.sf:req_ver() end
function VARIABLES.request_uri(request) return request.target end
function VARIABLES.escaped_request_uri(request) return Request.encode(request.target, "[^%w._~!*'()-]") end
function VARIABLES.uri(request) return request.path end
function VARIABLES.args(request) return request.query end
function VARIABLES.is_args(request) return request.query ~= "" and "?" end
function VARIABLES.remote_addr(request) return request.client end
function VARIABLES.remote_user(request) return request.user end
function VARIABLES.namespace(request) return request.txn:get_var("txn.route"):match("^[^/]*") end
function VARIABLES.ingress_name(request) return request.txn:get_var("txn.route"):match("[^/]*$") end
for alias, name in pairs({
  best_http_host = "http_host", server_name = "host", pass_access_scheme = "scheme", document_uri = "uri",
  query_string = "args", binary_remote_addr = "remote_addr", proxy_add_x_forwarded_for = "remote_addr", req_id = "request_id",
}) do
  VARIABLES[alias] = VARIABLES[name]
end

local function find_pair(text, pattern, name)
  for key, value in text:gmatch(pattern) do
    if key:lower() == name then return value end
  end
end

function Request:header(name)
  local values = self.txn.http:req_get_headers()[name:lower()]
  return values and table.concat(values, name:lower() == "cookie" and "; " or ", ", 0)
end

function Request:cookie(name)
  return find_pair(self:header("cookie") or "", "([^=;%s]+)%s*=%s*([^;]*)", name:lower())
end

function Request:variable(name)
  if VARIABLES[name] then return VARIABLES[name](self) or "" end
  if self.variables[name] then return self.variables[name] end
  local family, item = name:match("^(upstream_%l+)_(.*)$")
  if not family then family, item = name:match("^(%l+)_(.*)$") end
  local upstream = self.auth_headers or {}
  return family == "http" and self:header((item:gsub("_", "-")))
    or family == "cookie" and self:cookie(item)
    or family == "arg" and find_pair(self.query, "([^&=]+)=([^&]*)", item)
    or family == "upstream_http" and table.concat(upstream[item:gsub("_", "-")] or {}, ", ")
    or family == "upstream_cookie"
      and find_pair(table.concat(upstream["set-cookie"] or {}, "\n"), "([^=\n]+)=([^;\n]*)[^\n]*", item)
    or ""
end

-- Expands the variables of a text. In groups, it percent-encodes the `encoded` characters.
function Request:expand(text, encoded, groups)
  local parts, position = {}, 1
  while true do
    local dollar = text:find("$", position, true)
    table.insert(parts, text:sub(position, dollar and dollar - 1))
    if not dollar then return table.concat(parts) end
    local name, value
    for _, pattern in ipairs({ "^([$%d])()", "^([%w_]+)()", "^[{]([%w_]+)}()", "^(.?)()" }) do
      name, position = text:match(pattern, dollar + 1)
      if name then break end
    end
    if tonumber(name) then
      value = (groups or self.groups)[tonumber(name) + 1] or ""
      if encoded then value = Request.encode(value, encoded) end
    end
    value = value or name == "$" and "$" or self:variable(name:lower())
    self.expanded = (self.expanded or 0) + value:len()
    assert(self.expanded < MAX_EXPANDED_BYTES, "a route's variables expand to too much text")
    table.insert(parts, value)
  end
end

-- Decoded paths and arguments may contain line breaks, which must not end a header.
function Request.header_value(text)
  return Request.encode(text, "[\0-\8\10-\31\127]")
end

-- Replaces a request header, or removes it if the value is empty. CGI-style servers treat `_` as `-`.
function Request:set_header(name, value)
  local http, wanted = self.txn.http, name:lower():gsub("_", "-")
  for other in pairs(http:req_get_headers()) do
    if other ~= "host" and other:gsub("_", "-") == wanted then http:req_del_header(other) end
  end
  if value and value ~= "" then http:req_set_header(name, Request.header_value(value)) end
end

-- Expands the response headers while the request is still there. As in nginx, `add` and `hide` lines replace those of
-- outer blocks.
function Request:prepare_response()
  local edits, inherited = {}, {}
  for _, block in ipairs(self.blocks) do
    local own = {}
    for _, edit in ipairs(block.response or {}) do
      local kind = edit[1] == "always" and "add" or edit[1]
      own[kind] = own[kind] or (kind == "set" and inherited.set or {})
      inherited[kind] = own[kind]
      table.insert(own[kind], { edit[1], edit[2], Request.header_value(self:expand(edit[3])) })
    end
  end
  for _, kind in ipairs({ "hide", "add", "set" }) do
    for _, edit in ipairs(inherited[kind] or {}) do table.insert(edits, edit) end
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
  if location:sub(1, 1) == "/" then location = self:expand("$scheme://$host") .. location end
  self:reply(status, { location = { Request.encode(location, "[\0- \127-\255]") } })
end

-- Returns the request's headers for a subrequest.
function Request:forwardable_headers()
  local headers = {}
  for name, values in pairs(self.txn.http:req_get_headers()) do
    headers[name] = not Request.HOP_HEADERS[name] and table.move(values, 0, rawlen(values), 1, {}) or nil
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

-- Sends a request without a body. Returns the status, the headers and, if `page` is set, the body; or nil after a failure.
function Request:subrequest(destination, method, headers, page)
  local host, path, remote, unresolved = self:locate(destination)
  local token = self.txn:get_var("proc.mirror_token")
  headers.host, headers["x-haptic-remote"] = headers.host or { host }, remote and { remote }
  headers["x-haptic-internal"] = { table.concat({ token, destination.backend, method, page and "page=1" or "-" }, "|") }
  local response = core.httpclient():get({
    url = "http://127.0.0.1" .. path, dst = SOCKET:gsub("mirror", "subrequests"), headers = headers,
    timeout = SUBREQUEST_TIMEOUT_MS,
  })
  local result = response and response.status == 200 and response.headers["x-haptic-result"]
  if not result then return nil end
  local status, address, complete = result[0]:match("^(%d+) (%S*) ?(%d)$")
  if unresolved then unresolved.address, unresolved.expires = address, core.now().sec + ADDRESS_CACHE_SECONDS end
  if page and complete ~= "1" then return nil end
  local fields, text = {}, Request.decode(response.body)
  for name, value in text:gmatch("([^:\r\n]+): ([^\r\n]*)\r\n") do
    fields[name] = fields[name] or {}
    table.insert(fields[name], value)
  end
  return tonumber(status), fields, page and self.txn.sc:b64dec(text:match("\n([^\n]*)$"))
end
