-- Matches regex paths, and decides whether one of them wins over the plain path that the map lookups found.
local Request = require("haptic.request")
local checks, readings = require("haptic.checks"), require("haptic.readings")
local patterns = Map.new("maps/path-regex.map", Map._beg)
local targets = Map.new("maps/path-regex-targets.map", Map._str)
local decoded_hosts = Map.new("maps/decoded-hosts.map", Map._str)
local exact_paths = Map.new("maps/path-exact.map", Map._str)
local whole_prefixes = Map.new("maps/path-prefix-exact.map", Map._str)
local prefixes = Map.new("maps/path-prefix.map", Map._beg)
local host_defaults = Map.new("maps/host-default.map", Map._str)
local closed_paths = Map.new("maps/closed-paths.map", Map._beg)

local parse_patterns = Request.cached(function(line)
  local parsed = {}
  for length, claims, key in line:gmatch("(%d+):(%+?):([^^]+)") do
    table.insert(parsed, { length = tonumber(length), claims_prefix = claims ~= "", key = key, pattern = Request.decode(key) })
  end
  return parsed
end)

-- Returns the length of a line's literal prefix, its namespaces from the oldest, and the Ingresses of each.
local parse_owners = Request.cached(function(line)
  local owners = { namespaces = {}, ingresses = {} }
  for length, namespace, ingress in line:gmatch("(%d+):([^:]*):(%x+)") do
    if not owners.ingresses[namespace] then
      table.insert(owners.namespaces, namespace)
      owners.length, owners.ingresses[namespace] = tonumber(length), {}
    end
    table.insert(owners.ingresses[namespace], ingress)
  end
  return owners
end)

local function stem_length(path)
  return path:len() - (path:sub(-1) == "/" and 1 or 0)
end

local function is_guarded(target)
  return target:find("^haptic%-closed") or target:find("[|&]guard=1")
end

local function is_nginx(target)
  return target:find("[|&]nginx=")
end

local function namespace_of(target)
  return target:match("^[^|]*|([^/|]*)/") or target:match("^[^_]*")
end

-- Returns the lines for a path, and the namespaces whose patterns can win: by longer literal prefix, and then by age.
-- A long pattern therefore cannot take over another tenant's paths, and is not even read for them.
local function find_lines(host, path, taken, owner)
  local lines, namespaces, seen = {}, {}, {}
  while path ~= "" do
    local line = patterns:lookup(host .. path)
    if not line then break end
    local owners = parse_owners(line)
    local prefix = path:sub(1, owners.length)
    table.insert(lines, { prefix = prefix, ingresses = owners.ingresses })
    local contenders = stem_length(prefix) > taken and owners.namespaces or owners.ingresses[owner] and { owner } or {}
    for _, namespace in ipairs(contenders) do
      if not seen[namespace] then table.insert(namespaces, namespace) end
      seen[namespace] = true
    end
    path = prefix:sub(1, -2)
  end
  return lines, namespaces
end

-- Returns a namespace's patterns, the longest first.
local function find_candidates(host, lines, namespace)
  local found = {}
  for _, line in ipairs(lines) do
    for _, ingress in ipairs(line.ingresses[namespace] or {}) do
      local key = host .. line.prefix .. "~" .. namespace .. ":" .. ingress
      for _, parsed in ipairs(parse_patterns(targets:lookup(key) or "")) do
        table.insert(found, { parsed = parsed, stem = stem_length(line.prefix), order = rawlen(found) })
      end
    end
  end
  table.sort(found, function(a, b)
    if a.parsed.length ~= b.parsed.length then return a.parsed.length > b.parsed.length end
    return a.order < b.order
  end)
  return found
end

-- Returns the target of the pattern of `host` that wins over `plain`, whose path has `taken` characters, or nil.
local function match_host(host, path, subject, plain, taken)
  local owner = plain and namespace_of(plain) or ""
  local lines, namespaces = find_lines(host, path:lower(), taken, owner)
  for _, namespace in ipairs(namespaces) do
    local budget = checks.budget(namespace)
    for _, candidate in ipairs(find_candidates(host, lines, namespace)) do
      local parsed = candidate.parsed
      local target = targets:lookup(host .. "~" .. parsed.key)
      -- Within a namespace the longer text wins, but a wider open pattern never takes a protected path.
      local by_text = target and namespace == owner and (not parsed.claims_prefix or is_nginx(target) and is_nginx(plain))
        and (candidate.stem >= taken or is_guarded(target) or not is_guarded(plain))
      local wins = target == plain or (by_text and parsed.length or candidate.stem) > taken
      if target and wins and Request.match(parsed.pattern, subject, budget) then return target end
    end
  end
end

-- Returns the target for the path that the rules have looked up.
local function find_target(txn, plain)
  local exact, whole, prefix = txn:get_var("txn.plain_keys"):match("^([^?]*)%?([^?]*)%?(.*)$")
  local path, own_host = txn:get_var("txn.path") or "", txn:get_var("txn.host") or ""
  local subject = Request.normalize(Request.decode(path))
  for _, host in ipairs({ own_host, txn:get_var("txn.wildcard") or "", "" }) do
    local is_last = txn:get_var("txn.key") == host .. path
    if is_last and exact ~= "" then return plain end
    local key = is_last and (whole ~= "" and whole or prefix) or ""
    local target = match_host(host, path, subject, plain, key == "" and -1 or stem_length(key) - host:len())
    if target or is_last then return target or plain end
  end
end

-- Returns the plain target of a path and the length of its key's path. Lua gets no key from a lookup, so this
-- bisects for it.
local function find_prefix(host, path)
  local target, low, high = whole_prefixes:lookup(host .. path), 1, path:len()
  if target then return target, stem_length(path) end
  target = prefixes:lookup(host .. path)
  if not target then return host_defaults:lookup(host == "" and "*" or host), -1 end
  while low < high do
    local middle = (low + high) // 2
    if prefixes:lookup(host .. path:sub(1, middle)) == target then high = middle else low = middle + 1 end
  end
  return target, stem_length(path:sub(1, low))
end

-- Returns the target that the rules and `find_target` would select for another reading of the path.
function readings.ingress(txn, path)
  local own_host = txn:get_var("txn.host") or ""
  local hosts = { own_host, "*." .. (own_host:match("%.(.*)") or ""), "" }
  for index, host in ipairs(hosts) do
    local target = exact_paths:lookup(host .. path)
    if not target then
      local plain, taken = find_prefix(host, path)
      target = match_host(host, path, Request.decode(path), plain, taken) or plain
    end
    for passed = 1, target and index or 0 do
      if closed_paths:lookup((namespace_of(target) .. "|" .. hosts[passed] .. path):lower()) then return "haptic-closed" end
    end
    if target then return target end
  end
end

-- After an error, the request must not reach a route with weaker access control.
core.register_action("match_patterns", { "http-req" }, function(txn)
  local plain = txn:get_var("txn.backend")
  txn:set_var("txn.backend", "haptic-invalid")
  local target = find_target(txn, plain)
  if target then txn:set_var("txn.backend", target) else txn:unset_var("txn.backend") end
end)

core.register_action("decode_slashes", { "http-req" }, function(txn)
  local host = txn:get_var("txn.host") or ""
  if decoded_hosts:lookup("*") or decoded_hosts:lookup(host) or decoded_hosts:lookup((host:gsub("^[^.]*", "*"))) then
    txn:set_var("txn.path", Request.normalize((readings.escape(txn:get_var("txn.path")):gsub("%%2[Ff]", "/"))))
  end
end)
