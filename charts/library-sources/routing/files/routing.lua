-- Finds the listener and the target where map lookups alone cannot: deep wildcards, tests and weights.
local checks = require("haptic.checks")
local listeners = Map.new("maps/listeners.map", Map._str)
local routes = Map.new("maps/routes.map", Map._beg)

local MAX_HOST = 253
local MAX_KEY_PATH = 4096
local MAX_CACHED_BYTES = 4 * 1024 * 1024
-- The limit for the fragments that one request reads.
local MAX_READ_BYTES = 8 * 1024 * 1024
-- Up to this number of candidates, trying each is cheaper than an index.
local FEW_CANDIDATES = 8
-- Every buffer holds a target of this size.
local SHORT_TARGET_BYTES = 4096
local MAX_ATTEMPTS = 4
local STALE = "the route has changed during the lookup"

local function decode(text)
  return (text:gsub("%%(%x%x)", function(hex) return string.char(tonumber(hex, 16)) end))
end

-- Returns the host names that match a host, the most specific first.
local function host_names(host)
  local names = { host }
  local dot = host:find(".", math.max(1, host:len() - MAX_HOST), true)
  while dot do
    table.insert(names, "*" .. host:sub(dot))
    dot = host:find(".", dot + 1, true)
  end
  table.insert(names, "")
  return names
end

local function find_listener(socket, host)
  for _, name in ipairs(host_names(host)) do
    local listener = listeners:lookup(socket .. "|" .. name)
    if listener and listener ~= "?" then return listener end
  end
  return "-"
end

-- Replaces each key of a fragment with its text.
local function read_fragments(request, text)
  if not text:find("@", 1, true) then return text end
  return (text:gsub("@%x+", function(key)
    local fragment = routes:lookup(key) or error(STALE, 0)
    request.read_bytes = (request.read_bytes or 0) + fragment:len()
    assert(request.read_bytes <= MAX_READ_BYTES, "the routes of a path are too large")
    return fragment
  end))
end

local cache, cached_bytes = {}, 0

-- Parses a text, or the fragments whose keys it starts with. A key is a digest, so no result becomes outdated.
local function parsed(request, text, parse)
  local result = cache[text]
  if result then return result end
  local whole = text:find("^@") and read_fragments(request, text:match("^[^|]*")) or text
  result = parse(whole)
  if cached_bytes > MAX_CACHED_BYTES then cache, cached_bytes = {}, 0 end
  cache[text], cached_bytes = result, cached_bytes + whole:len()
  return result
end

local function parse_test(text)
  local source, subject, name, operator, value = text:match("^((%a+):([^:]*)):(%a+):(.*)$")
  local test = { source = source, subject = subject, name = decode(name) }
  if operator == "equals" then
    test.value = decode(value)
  else
    test.pattern = "^(?:" .. decode(value) .. ")\\z"
  end
  return test
end

local function parse_targets(text)
  local targets = { total = 0 }
  for weight, target in text:gmatch("(%d+)%*([^!]+)") do
    targets.total = targets.total + tonumber(weight)
    table.insert(targets, { limit = targets.total, target = target })
  end
  return targets
end

-- Returns a list of tests, with the candidate's other fields.
local function parse_candidate(text)
  if text:find("^%?@") then return { page = text:sub(2) } end
  local length, tests, targets = text:match("^%?%??(%d+)([^>]*)>(.*)$")
  if not length then return { target = text } end
  local candidate = { key_length = tonumber(length), targets = targets, tenant = checks.tenant(targets:match("|([^|!]*)")) }
  for test in tests:gmatch("[^&]+") do table.insert(candidate, test:find("^@") and { stored = test } or parse_test(test)) end
  return candidate
end

-- Returns the candidates of a line or a page. Their positions are in `index`, by a value that they need, or in `others`.
local function parse_candidates(text)
  local candidates, by_source = { index = {}, others = {} }, {}
  for part in (text == "?" and "" or text):gmatch("[^^]+") do table.insert(candidates, parse_candidate(part)) end
  for position, candidate in ipairs(candidates) do
    local positions, equality = candidates.others, nil
    for _, test in ipairs(candidate) do equality = test.value and test or equality end
    if equality and candidates[FEW_CANDIDATES + 1] then
      if not by_source[equality.source] then
        by_source[equality.source] = {}
        table.insert(candidates.index, { test = equality, by_value = by_source[equality.source] })
      end
      positions = by_source[equality.source][equality.value] or {}
      by_source[equality.source][equality.value] = positions
    end
    table.insert(positions, position)
  end
  return candidates
end

local subjects = {}

function subjects.method(txn) return txn.sf:method():upper() end
function subjects.path(txn, _, request) return request.path or txn.f:path() end
function subjects.header(txn, name) return txn.f:req_fhdr(name, 1) end

function subjects.query(txn, name, request)
  if not request.query then
    request.query = {}
    for key, value in (txn.f:query() or ""):gmatch("([^&=]+)=?([^&]*)") do
      key = decode(key)
      request.query[key] = request.query[key] or value
    end
  end
  local value = request.query[name]
  return value and decode((value:gsub("%+", " ")))
end

local function value_of(txn, test, request)
  if request[test.source] == nil then request[test.source] = subjects[test.subject](txn, test.name, request) or false end
  return request[test.source]
end

local function matches(request, tenant, pattern, value)
  request.budgets = request.budgets or {}
  request.budgets[tenant] = request.budgets[tenant] or checks.budget(tenant)
  return checks.match(request.budgets[tenant], pattern, value)
end

local function passes(txn, candidate, request)
  for _, test in ipairs(candidate) do
    if test.stored then test = parsed(request, test.stored, parse_test) end
    local value = value_of(txn, test, request)
    if not value then return false end
    if value ~= test.value and not (test.pattern and matches(request, candidate.tenant, test.pattern, value)) then
      return false
    end
  end
  return true
end

-- Returns the positions of the candidates that may pass their tests, in order.
local function shortlist(txn, candidates, request)
  local positions
  for _, group in ipairs(candidates.index) do
    local found = group.by_value[value_of(txn, group.test, request)]
    if found then
      positions = positions or table.move(candidates.others, 1, rawlen(candidates.others), 1, {})
      table.move(found, 1, rawlen(found), rawlen(positions) + 1, positions)
    end
  end
  if positions then table.sort(positions) end
  return positions or candidates.others
end

local function draw_target(targets, request)
  local draw = math.random(targets.total)
  for _, weighted in ipairs(targets) do
    if draw <= weighted.limit then return read_fragments(request, weighted.target) end
  end
end

-- Returns the target whose access control applies to another reading of the path, so that it does not depend on a draw.
local function guarded_target(targets, request)
  local backend, same_backend, other = request.routed:match("^[^|]*"), nil, nil
  for _, weighted in ipairs(targets) do
    local target = weighted.target
    local is_guarded = target:find("[|&]guard=1") or target:find("^haptic%-closed")
    if target:match("^[^|]*") == backend then
      if read_fragments(request, target) == request.routed then return request.routed end
      same_backend = same_backend or is_guarded and target
    end
    other = other or is_guarded and target
  end
  return read_fragments(request, same_backend or other or targets[1].target)
end

-- Returns a target of the first candidate that passes its tests, or nil and the length of the entry's path.
local function choose(txn, value, request)
  local candidates = parsed(request, value, parse_candidates)
  local length = candidates[1] and candidates[1].key_length or 0
  for _, position in ipairs(shortlist(txn, candidates, request)) do
    local candidate = candidates[position]
    local target = candidate.target
    if candidate.page then
      target, length = choose(txn, candidate.page, request)
    elseif candidate.targets and passes(txn, candidate, request) then
      local targets = parsed(request, candidate.targets, parse_targets)
      target = (request.routed and guarded_target or draw_target)(targets, request)
    end
    if target then return target end
  end
  return nil, length
end

-- Tries shorter paths and then wider host names. It steps from entry to entry, so a long path costs no more.
local function search(txn, listener, request, tried)
  local full_path = (request.path and request.path .. "/?" or txn:get_var("txn.route_path") or ""):sub(1, MAX_KEY_PATH)
  for _, name in ipairs(host_names(txn:get_var("txn.host") or "")) do
    local path = full_path
    while path ~= "" do
      local value = routes:lookup(listener .. "|" .. name .. "|" .. path)
      if not value then break end
      local target, length
      if value == tried.value then length = tried.length else target, length = choose(txn, value, request) end
      if target then return target end
      path = path:sub(1, math.max(0, math.min(length, path:len()) - 1))
    end
  end
end

-- `value` is the line that the rules have found, if any.
local function choose_or_search(txn, listener, request, value)
  local target, length
  if value then target, length = choose(txn, value, request) end
  return target or listener and search(txn, listener, request, { value = value, length = length })
end

-- A script can pause, and a change can delete a fragment of its line meanwhile. The search then starts again.
local function find_target(txn, request, value)
  for attempt = 1, MAX_ATTEMPTS do
    local succeeded, result = pcall(choose_or_search, txn, txn:get_var("txn.listener"), request, attempt == 1 and value)
    if succeeded and result and result:len() > SHORT_TARGET_BYTES then
      -- Converters fail silently on a text that exceeds a buffer, or cut it off.
      assert(txn.sc:lower(result):len() == result:len(), "a route's filters and policy do not fit into tune.bufsize")
    end
    if succeeded then return result end
    if result ~= STALE then error(result, 0) end
  end
  error("routes.map lacks a fragment")
end

-- `routed` is the target of the path that the client has sent.
require("haptic.readings").listener = function(txn, path, routed)
  return find_target(txn, { path = path, routed = routed or "" })
end

core.register_action("find_listener", { "http-req", "tcp-req" }, function(txn)
  txn:set_var("txn.listener", find_listener(txn:get_var("txn.socket"), txn:get_var("txn.host") or ""))
end)

-- A connection belongs to the listener of its SNI name, and may not reach another one through the Host header.
core.register_action("detect_misdirected", { "http-req" }, function(txn)
  local listener = txn:get_var("txn.listener")
  if listener ~= "-" and listener ~= find_listener(txn:get_var("txn.socket"), txn.sf:ssl_fc_sni():lower()) then
    txn:set_var("txn.misdirected", 1)
  end
end)

-- After an error, the request must not reach another route.
core.register_action("select_target", { "http-req", "tcp-req" }, function(txn, otherwise)
  local value = txn:get_var("txn.backend")
  txn:set_var("txn.backend", "haptic-invalid")
  txn:set_var("txn.backend", find_target(txn, {}, value) or otherwise)
end, 1)
