-- Applies the access control of every path that a backend may take the request's path for.
local readings = {}
package.loaded["haptic.readings"] = readings

local function decode(path)
  return (path:gsub("%%([2-7]%x)", function(hex)
    return string.char(tonumber(hex, 16)):match("[%w/\\;@:!$&'()*+,=._~^|%[%]-]")
  end))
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
  local found, seen, decoded = {}, { [routed] = true }, decode(path)
  for _, base in ipairs({ path, decoded, (decoded:gsub("\\", "/")), decode(strip_parameters(path)) }) do
    for _, reading in ipairs({ base, strip_parameters(base) }) do
      for _, form in ipairs({ reading, (reading:gsub("//+", "/")), resolve_dots(reading) }) do
        if not seen[form] then table.insert(found, form) end
        seen[form] = true
      end
    end
  end
  return found
end

-- Returns a text that is equal for targets with the same access control, or nil for a target without any.
local function guard_of(target)
  if target:find("^haptic%-closed") then return "closed" end
  return target:find("[|&]guard=1") and (target:match("[|&]policy=([^&]*)") or target) or nil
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
  if not find or not target then return end
  local guard, routed = guard_of(target), txn:get_var("txn.listener") and txn.sf:path() or txn:get_var("txn.path")
  select_target(txn, "haptic-invalid")
  for _, path in ipairs(other_readings(txn.sf:path(), routed)) do
    local other = guard ~= "closed" and find(txn, path)
    local other_guard = other and guard_of(other)
    if other_guard and (not guard or other_guard == "closed") then
      target, guard = other, other_guard
    elseif other_guard and other_guard ~= guard then
      return select_target(txn, "haptic-ambiguous")
    end
  end
  select_target(txn, target)
end)
