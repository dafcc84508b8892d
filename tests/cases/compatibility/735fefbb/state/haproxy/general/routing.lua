-- Finds the listener and the target where map lookups alone cannot: deep wildcards, tests and weights.
local listeners = Map.new("maps/listeners.map", Map._str)
local routes = Map.new("maps/routes.map", Map._beg)

local MAX_HOST = 253
local MAX_KEY_PATH = 4096
local MAX_CACHED_BYTES = 1024 * 1024
-- Limits backtracking, so that one route's pattern cannot occupy a thread.
local PATTERN_LIMIT = "(*LIMIT_MATCH=20000)"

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

local function parse_test(text)
  local subject, name, operator, value = text:match("^(%a+):([^:]*):(%a+):(.*)$")
  local test = { subject = subject, name = decode(name) }
  if operator == "equals" then
    test.value = decode(value)
  else
    local compiled, pattern = Regex.new(PATTERN_LIMIT .. "^(?:" .. decode(value) .. ")\\z", true)
    test.pattern = compiled and pattern or nil
  end
  return test
end

local function parse_candidate(text)
  local length, tests, targets = text:match("^%?(%d+)([^>]*)>(.*)$")
  if not length then return { tests = {}, total = 1, { limit = 1, target = text } } end
  local candidate = { key_length = tonumber(length), tests = {}, total = 0 }
  for test in tests:gmatch("[^&]+") do table.insert(candidate.tests, parse_test(test)) end
  for weight, target in targets:gmatch("(%d+)%*([^!]+)") do
    candidate.total = candidate.total + tonumber(weight)
    table.insert(candidate, { limit = candidate.total, target = target })
  end
  return candidate
end

local cache, cached_bytes = {}, 0

local function parse_candidates(value)
  local candidates = cache[value]
  if candidates then return candidates end
  candidates = {}
  if value ~= "?" then
    for text in value:gmatch("[^^]+") do table.insert(candidates, parse_candidate(text)) end
  end
  if cached_bytes > MAX_CACHED_BYTES then cache, cached_bytes = {}, 0 end
  cache[value], cached_bytes = candidates, cached_bytes + value:len()
  return candidates
end

local subjects = {}

function subjects.method(txn) return txn.f:method() end
function subjects.path(txn) return txn.f:path() end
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

local function passes(txn, tests, request)
  for _, test in ipairs(tests) do
    local value = subjects[test.subject](txn, test.name, request)
    if not value then return false end
    if value ~= test.value and not (test.pattern and test.pattern:exec(value)) then return false end
  end
  return true
end

-- Returns a target of the first candidate that passes its tests, or nil and the length of the entry's path.
local function choose(txn, value, request)
  local candidates = parse_candidates(value)
  for _, candidate in ipairs(candidates) do
    if passes(txn, candidate.tests, request) then
      local draw = math.random(candidate.total)
      for _, weighted in ipairs(candidate) do
        if draw <= weighted.limit then return weighted.target end
      end
    end
  end
  return nil, candidates[1] and candidates[1].key_length or 0
end

-- Tries shorter paths and then wider host names. It steps from entry to entry, so a long path costs no more.
local function search(txn, listener, request, tried)
  local full_path = (txn:get_var("txn.route_path") or ""):sub(1, MAX_KEY_PATH)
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

-- If this fails, txn.backend names no backend, and the request is not served.
core.register_action("select_target", { "http-req", "tcp-req" }, function(txn, otherwise)
  local request, value, listener = {}, txn:get_var("txn.backend"), txn:get_var("txn.listener")
  local target, length = choose(txn, value, request)
  if not target and listener then target = search(txn, listener, request, { value = value, length = length }) end
  txn:set_var("txn.backend", target or otherwise)
end, 1)
