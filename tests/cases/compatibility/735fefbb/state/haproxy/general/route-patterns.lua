-- Matches regex paths, and decides whether one of them wins over the plain path that the map lookups found.
local Request = require("haptic.request")
local patterns = Map.new("maps/path-regex.map", Map._beg)
local targets = Map.new("maps/path-regex-targets.map", Map._str)
local decoded_hosts = Map.new("maps/decoded-hosts.map", Map._str)

local parse_patterns = Request.cached(function(line)
  local parsed = {}
  for length, claims, key in line:gmatch("(%d+):(%+?):([^^]+)") do
    table.insert(parsed, { length = tonumber(length), claims_prefix = claims ~= "", key = key, pattern = Request.decode(key) })
  end
  return parsed
end)

-- A namespace's patterns are tried longest first. Between namespaces, the longer literal prefix and then the older
-- Ingress come first, so a long pattern cannot take over another tenant's paths.
local function find_candidates(host, path)
  local found, ranks, count = {}, {}, 0
  while path ~= "" do
    local line, prefix = patterns:lookup(host .. path), ""
    for length, namespace, ingress in (line or ""):gmatch("(%d+):([^:]*):(%x+)") do
      prefix = path:sub(1, tonumber(length))
      for _, parsed in ipairs(parse_patterns(targets:lookup(host .. prefix .. "~" .. namespace .. ":" .. ingress) or "")) do
        count = count + 1
        ranks[namespace] = ranks[namespace] or count
        table.insert(found, setmetatable({ prefix = prefix, namespace = namespace, order = count }, { __index = parsed }))
      end
    end
    path = prefix:sub(1, -2)
  end
  table.sort(found, function(a, b)
    if a.namespace ~= b.namespace then return ranks[a.namespace] < ranks[b.namespace] end
    if a.length ~= b.length then return a.length > b.length end
    return a.order < b.order
  end)
  return found
end

local function stem_length(path)
  return path:len() - (path:sub(-1) == "/" and 1 or 0)
end

local function find_target(txn, plain)
  local exact, whole, prefix = txn:get_var("txn.plain_keys"):match("^([^?]*)%?([^?]*)%?(.*)$")
  local path, own_host = txn:get_var("txn.path") or "", txn:get_var("txn.host") or ""
  local subject = Request.normalize(Request.decode(path))
  local owner = plain and (plain:match("^[^|]*|([^/|]*)/") or plain:match("^[^_]*"))
  for _, host in ipairs({ own_host, txn:get_var("txn.wildcard") or "", "" }) do
    local is_last = txn:get_var("txn.key") == host .. path
    if is_last and exact ~= "" then return plain end
    local key = is_last and (whole ~= "" and whole or prefix) or ""
    local taken = key == "" and -1 or stem_length(key) - host:len()
    for _, candidate in ipairs(find_candidates(host, path:lower())) do
      local target = targets:lookup(host .. "~" .. candidate.key)
      local reach = candidate.namespace == owner and not candidate.claims_prefix and candidate.length
      local wins = target == plain or (reach or stem_length(candidate.prefix)) > taken
      if target and wins and Request.match(candidate.pattern, subject) then return target end
    end
    if is_last then return plain end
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
    txn:set_var("txn.path", Request.normalize((txn:get_var("txn.path"):gsub("%%2[Ff]", "/"))))
  end
end)
