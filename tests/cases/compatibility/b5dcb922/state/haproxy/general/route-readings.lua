-- Applies the access control of every path that a backend may take the request's path for.
local readings = {}
package.loaded["haptic.readings"] = readings

local function decode(path)
  return (path:gsub("%%([2-7]%x)", function(hex)
    return string.char(tonumber(hex, 16)):match("[%w/\\;@:!$&'()*+,=._~^|%[%]-]")
  end))
end

-- The maps have bytes above 127 as escapes.
function readings.escape(path)
  return (path:gsub("[\128-\255]", function(byte) return ("%%%02X"):format(byte:byte()) end))
end

local function strip_parameters(path)
  return (path:gsub(";[^/]*", ""))
end

local function resolve_dots(path)
  local segments, last = {}, nil
  for segment in path:gmatch("/([^/]*)") do
    last = segment
    if segment == ".." then
      table.remove(segments)
    elseif segment ~= "" and segment ~= "." then
      table.insert(segments, segment)
    end
  end
  if last == "" or last == "." or last == ".." then table.insert(segments, "") end
  return "/" .. table.concat(segments, "/")
end

-- Returns the distinct readings of a path, except the one that has selected the route.
local function other_readings(path, routed)
  path = readings.escape(path)
  local found, seen, decoded = {}, { [routed] = true }, decode(path)
  -- A URL parser takes `//a/b` and `/\a/b` for the host `a`.
  local without_host = path:gsub("\\", "/"):match("^//+[^/]*(/.*)")
  for _, base in ipairs({ path, decoded, (decoded:gsub("\\", "/")), decode(strip_parameters(path)), without_host }) do
    for _, reading in ipairs({ base, strip_parameters(base) }) do
      for _, form in ipairs({ reading, (reading:gsub("//+", "/")), resolve_dots(reading) }) do
        if not seen[form] then table.insert(found, form) end
        seen[form] = true
      end
    end
  end
  return found
end

-- Returns a text that is equal for targets with the same access control, or nil for a target without any. The route
-- for a host's remaining paths protects no backend, but a redirect may replace a protected path.
local function guard_of(target)
  if target:find("^haptic%-closed") then return "closed" end
  if target:find("^haptic%-default|") and not target:find('"return"', 1, true) then return nil end
  if not target:find("[|&]guard=1") then return nil end
  local guard = ""
  for _, name in ipairs({ "policy", "checks", "firewall" }) do
    guard = guard .. (target:match("[|&](" .. name .. "=[^&]*)") or "")
  end
  return guard ~= "" and guard or target
end

local function select_target(txn, target)
  local backend, route, filters = target:match("^([^|]*)|?([^|]*)|?(.*)$")
  txn:set_var("txn.route", route)
  if filters == "" then txn:unset_var("txn.filters") else txn:set_var("txn.filters", filters) end
  txn:set_var("txn.backend", backend)
end

-- The scripts that own the tables set `readings.listener` and `readings.ingress`, which return the target of a path.
core.register_action("check_readings", { "http-req" }, function(txn)
  local find = readings[txn:get_var("txn.listener") and "listener" or "ingress"]
  local target = txn:get_var("txn.target") or txn:get_var("txn.backend")
  if not find or not target or target:find("^haptic%-default|") then return end
  local guard, routed = guard_of(target), txn:get_var("txn.listener") and txn.sf:path() or txn:get_var("txn.path")
  select_target(txn, "haptic-invalid")
  for _, path in ipairs(other_readings(txn.sf:path(), routed)) do
    local other = guard ~= "closed" and find(txn, path, target)
    local other_guard = other and guard_of(other)
    if other_guard and (not guard or other_guard == "closed") then
      target, guard = other, other_guard
    elseif other_guard and other_guard ~= guard then
      return select_target(txn, "haptic-ambiguous")
    end
  end
  select_target(txn, target)
end)

-- Sets `txn.normal_target` if the backend may get the path as the client has sent it: no reading of it has other access
-- control than the route, or leaves the root. Snippets, checks and authentication services get the normalised path,
-- so they allow no dot segments.
core.register_action("check_sent_target", { "http-req" }, function(txn)
  local sent, normal = txn:get_var("txn.sent_target"), txn.sf:pathq()
  if sent == normal then return end
  local path, guard = sent:match("^[^?]*"), guard_of(txn:get_var("txn.backend") .. "||" .. txn:get_var("txn.filters"))
  local segments = strip_parameters(decode(path)):gsub("\\", "/") .. "/"
  local reads_path = guard and (guard:find('"auth":') or guard:find('"server":') or guard:find('"location":')
    or guard:find("checks=") or guard:find("firewall="))
  -- Backends disagree on whether `..` removes an empty segment.
  if segments:find("//.") and segments:find("/%.%./") then return end
  if reads_path and segments:find("/%.%.?/") or not resolve_dots("/\0" .. segments):find("^/\0") then return end
  for _, reading in ipairs(other_readings(path, txn:get_var("txn.path"))) do
    local other = guard_of(readings.ingress(txn, reading) or "")
    if other and other ~= guard then return end
  end
  txn:set_var("txn.normal_target", normal)
  txn:set_var("txn.needs_filters", 1)
end)
