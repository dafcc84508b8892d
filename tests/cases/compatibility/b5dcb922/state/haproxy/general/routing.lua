-- Finds the listener and the target where map lookups alone cannot: deep wildcards, tests and weights.
local checks = require("haptic.checks")
local listeners = Map.new("maps/listeners.map", Map._str)
local routes = Map.new("maps/routes.map", Map._beg)

local MAX_HOST = 253
local MAX_KEY_PATH = 4096
local MAX_CACHED_BYTES = 8 * 1024 * 1024
-- The limit for the texts that one lookup uses, cached or not. They must fit into the cache, or each request would parse them.
local MAX_READ_BYTES = 3 * 1024 * 1024
-- Estimates of the work. A clock would also count the requests that run while a script pauses.
local SECONDS_PER_PARSED_BYTE = 1e-7
local SECONDS_PER_TEST = 2e-6
local MIN_CHARGED_SECONDS = 0.001
-- Up to this number of candidates, trying each is cheaper than an index.
local FEW_CANDIDATES = 8
-- Every buffer holds a target of this size.
local SHORT_TARGET_BYTES = 4096
local DIGEST_BYTES = 16
local MAX_ATTEMPTS = 4
local STALE = "the route has changed during the lookup"

local escapes = setmetatable({}, {
  __index = function(known, escape)
    known[escape] = string.char(tonumber(escape:sub(2), 16))
    return known[escape]
  end,
})

local function decode(text) return (text:gsub("%%%x%x", escapes)) end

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

local function budget_of(request, tenant)
  request.budgets = request.budgets or {}
  request.budgets[tenant] = request.budgets[tenant] or checks.budget(tenant)
  return request.budgets[tenant]
end

-- Charges the request's work to a tenant once it is worth counting. An older override of route-checks.lua lacks `spend`.
local function charge(request, tenant)
  if request.work < MIN_CHARGED_SECONDS or not checks.spend then return end
  checks.spend(budget_of(request, tenant), request.work)
  request.work = 0
end

local function count_bytes(request, bytes)
  request.read_bytes = request.read_bytes + bytes
  assert(request.read_bytes <= MAX_READ_BYTES, "the routes of a path are too large")
end

-- Replaces each key of a fragment with its text.
local function read_fragments(request, text)
  if not text:find("@", 1, true) then return text end
  return (text:gsub("@%x+", function(key)
    local fragment = routes:lookup(key) or error(STALE, 0)
    count_bytes(request, fragment:len())
    return fragment
  end))
end

local cache, cached_bytes = {}, 0

-- Parses a text, or the fragments whose keys it starts with. A key is a digest, so no result becomes outdated.
local function parsed(request, text, parse)
  local result, before = cache[text], request.read_bytes
  count_bytes(request, result and result.bytes or text:len())
  if result then return result end
  result = parse(text:find("^@") and read_fragments(request, text:match("^[^|]*")) or text, request)
  result.bytes = request.read_bytes - before
  request.work = request.work + result.bytes * SECONDS_PER_PARSED_BYTE
  if cached_bytes > MAX_CACHED_BYTES then cache, cached_bytes = {}, 0 end
  cache[text], cached_bytes = result, cached_bytes + result.bytes
  return result
end

local function parse_pattern(text) return { pattern = "^(?:" .. decode(text) .. ")\\z" } end

-- Reads no stored value. An equality compares its digest, and a pattern is read when a request has its subject.
local function parse_test(text, request)
  local source, subject, name, operator, value, digest = text:match("^((%a+):([^:]*)):(%a+):([^:]*):?(.*)$")
  local test = { source = source, subject = subject, name = decode(read_fragments(request, name)) }
  if digest ~= "" then
    test.source, test.value, test.is_digest = source .. ":digest", decode((digest:gsub("..", "%%%0"))), true
  elseif operator == "equals" then
    test.value = decode(value)
  elseif value:find("^@") then
    test.stored = value
  else
    test.pattern = parse_pattern(value).pattern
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
local function parse_candidate(text, request)
  if text:find("^%?@") then return { page = text:sub(2) } end
  local length, tests, targets = text:match("^%?%??(%d+)([^>]*)>(.*)$")
  if not length then return { target = text } end
  local candidate = { key_length = tonumber(length), targets = targets, tenant = checks.tenant(targets:match("|([^|!]*)")) }
  candidate.is_pointer, candidate.tests_path = targets:find("^|"), tests:find("&path:", 1, true)
  for test in tests:gmatch("[^&]+") do table.insert(candidate, parse_test(test, request)) end
  return candidate
end

-- Returns the candidates of a line or a page. Their positions are in `index`, by a value that they need, or in `others`.
-- `tenant` has the largest share of the text.
local function parse_candidates(text, request)
  local candidates, by_source, shares = { index = {}, others = {}, tenant = "" }, {}, { [""] = 0 }
  for part in (text == "?" and "" or text):gmatch("[^^]+") do
    local candidate = parse_candidate(part, request)
    local tenant = candidate.tenant or ""
    shares[tenant] = (shares[tenant] or 0) + part:len()
    if shares[tenant] > shares[candidates.tenant] then candidates.tenant = tenant end
    table.insert(candidates, candidate)
  end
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
  if request[test.source] == nil then
    local value = subjects[test.subject](txn, test.name, request)
    request[test.source] = value and test.is_digest and txn.sc:sha2(value):sub(1, DIGEST_BYTES) or value or false
  end
  return request[test.source]
end

local function passes(txn, candidate, request)
  for _, test in ipairs(candidate) do
    request.work = request.work + SECONDS_PER_TEST
    local value = value_of(txn, test, request)
    if not value then return false end
    local pattern = test.stored and parsed(request, test.stored, parse_pattern).pattern or test.pattern
    if pattern then
      charge(request, candidate.tenant)
      if not checks.match(budget_of(request, candidate.tenant), pattern, value) then return false end
    elseif value ~= test.value then
      return false
    end
  end
  return true
end

-- Returns the positions of the candidates that may pass their tests, in order.
local function shortlist(txn, candidates, request)
  local positions
  request.work = request.work + rawlen(candidates.index) * SECONDS_PER_TEST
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

local function is_guarded(target) return target:find("[|&]guard=1") or target:find("^haptic%-closed") end

-- Returns the target whose access control applies to another reading of the path, so that it does not depend on a draw.
local function guarded_target(targets, request)
  local backend, same_backend, other = request.routed:match("^[^|]*"), nil, nil
  for _, weighted in ipairs(targets) do
    local target = weighted.target
    if target:match("^[^|]*") == backend then
      if read_fragments(request, target) == request.routed then return request.routed end
      same_backend = same_backend or is_guarded(target) and target
    end
    other = other or is_guarded(target) and target
  end
  return read_fragments(request, same_backend or other or targets[1].target)
end

-- Returns a target of the first candidate that passes its tests, or nil and the length of the entry's path.
-- It adds the line's pointers to the list `pointers`. Without a list, it tries only candidates that test the path.
local function choose(txn, value, request, pointers)
  local candidates = parsed(request, value, parse_candidates)
  charge(request, candidates.tenant)
  local length, target = candidates[1] and candidates[1].key_length or 0, nil
  for _, position in ipairs(shortlist(txn, candidates, request)) do
    local candidate = candidates[position]
    if candidate.page then
      target, length = choose(txn, candidate.page, request, pointers)
    elseif candidate.is_pointer then
      request.work = request.work + SECONDS_PER_TEST
      table.insert(pointers, candidate)
    elseif candidate.target then
      target = pointers and candidate.target
    elseif (pointers or candidate.tests_path) and passes(txn, candidate, request) then
      local targets = parsed(request, candidate.targets, parse_targets)
      target = (request.routed and guarded_target or draw_target)(targets, request)
    end
    if target then break end
  end
  charge(request, candidates.tenant)
  return target, length
end

-- Returns the set of conditions that a request must meet for a target with access control. Limits are not among them.
local function restrictions_of(target)
  local function items(filter) return (target:match("[|&]" .. filter .. "=([^&]*)") or ""):gmatch("[^,]+") end
  local found, policy = {}, target:match("[|&]policy=([^&]*)")
  -- An override of route-access.lua may lack the function.
  local list = (package.loaded["haptic.access"] or {}).restrictions
  for _, item in ipairs(policy and list and list(policy) or { policy }) do found[item] = true end
  for application in items("firewall") do found[application] = true end
  if not next(found) and not items("checks")() then found[target:match("^[^|]*")] = true end
  local next_name = items("check_names")
  for id in items("checks") do found[id] = next_name() ~= "rate-limit" or nil end
  return found
end

local function includes(set, other)
  for item in pairs(other) do
    if not set[item] then return false end
  end
  return true
end

-- Returns the target for a request that both match. It has the access control of both, or rejects the request.
local function select_stricter(pattern, prefix)
  if not is_guarded(prefix) or pattern:find("^haptic%-closed") then return pattern end
  if not is_guarded(pattern) or prefix:find("^haptic%-closed") then return prefix end
  local of_pattern, of_prefix = restrictions_of(pattern), restrictions_of(prefix)
  return includes(of_pattern, of_prefix) and pattern or includes(of_prefix, of_pattern) and prefix
    or "haptic-ambiguous||guard=1"
end

-- If a pointer of a prefix passes its tests, the host's first pattern that does competes with the prefix's target.
local function follow(txn, root, request, pointers, target)
  for _, pointer in ipairs(pointers) do
    if passes(txn, pointer, request) then
      local patterns = routes:lookup(root)
      local other = patterns and choose(txn, patterns, request)
      return other and select_stricter(other, target) or target
    end
    charge(request, pointer.tenant)
  end
  return target
end

local function try_line(txn, value, request)
  local line = { value = value, pointers = {} }
  line.target, line.length = choose(txn, value, request, line.pointers)
  return line
end

-- Tries shorter paths and then wider host names. It steps from entry to entry, so a long path costs no more.
local function search(txn, listener, request, tried)
  local full_path = (request.path and request.path .. "/?" or txn:get_var("txn.route_path") or ""):sub(1, MAX_KEY_PATH)
  for _, name in ipairs(host_names(txn:get_var("txn.host") or "")) do
    local host, path = listener .. "|" .. name .. "|", full_path
    while path ~= "" do
      local value = routes:lookup(host .. path)
      if not value then break end
      local line = value == tried.value and tried or try_line(txn, value, request)
      if line.target then return follow(txn, host .. "/", request, line.pointers, line.target) end
      path = path:sub(1, math.max(0, math.min(line.length, path:len()) - 1))
    end
  end
end

-- `value` is the line that the rules have found, if any. Its pointers need the host name, which only the search knows.
local function choose_or_search(txn, listener, request, value)
  request.read_bytes, request.work = 0, 0
  local tried = value and try_line(txn, value, request) or {}
  if tried.target and not tried.pointers[1] then return tried.target end
  return listener and search(txn, listener, request, tried)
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
