-- Runs the rules of a policy: rewrites, redirects, conditions and locations, with the semantics that nginx has for them.
local Request = require("haptic.request")
local rules = {}
package.loaded["haptic.rules"] = rules

local REDIRECTS = { [301] = true, [302] = true, [303] = true, [307] = true, [308] = true }
local MAX_REWRITE_ROUNDS = 11
local UNSAFE_IN_URL = '[\0- "#%%?\127-\255]'
local UNSAFE_IN_QUERY = '[\0- "#%%&+;<>?\\^`{|}\127-\255]'

local function matches(request, pattern, subject)
  local groups = Request.match(pattern, subject)
  request.groups = groups or request.groups
  return groups ~= nil
end

local function holds(request, text, operator, operand)
  local value = request:expand(text)
  if operator == "" then return value ~= "" and value ~= "0" end
  local negated = operator:sub(1, 1) == "!"
  if operator:sub(-1) == "=" then return (value == request:expand(operand)) ~= negated end
  return matches(request, (operator:sub(-1) == "*" and "(?i)" or "") .. operand, value) ~= negated
end

-- Each command returns nothing to continue, or how the block stops: "break", "last" or "return".
local commands = {}

commands["break"] = function() return "break" end

commands["return"] = function(request, _, status, text)
  request.result = { status = status, text = request:expand(text, REDIRECTS[status] and UNSAFE_IN_URL) }
  return "return"
end

commands["if"] = function(request, blocks, condition, block)
  if not holds(request, table.unpack(condition)) then return nil end
  table.insert(blocks, block)
  return rules.run(request, blocks, block.rules)
end

function commands.set(request, _, name, text)
  request.variables[name] = request:expand(text)
end

function commands.rewrite(request, _, pattern, target, flag)
  if not matches(request, pattern, request.path) then return nil end
  local path, query = target:match("^([^?]*)%??(.*)$")
  local arguments = { request:expand(query:gsub("%?$", ""), UNSAFE_IN_QUERY) }
  if arguments[1] == "" then arguments = {} end
  if target:sub(-1) ~= "?" and request.query ~= "" then table.insert(arguments, request.query) end
  query = table.concat(arguments, "&")
  if flag == "redirect" or flag == "permanent" or path:find("^https?://") or path:find("^%$scheme") then
    local location = request:expand(path, UNSAFE_IN_URL) .. (query ~= "" and "?" .. query or "")
    request.result = { status = flag == "permanent" and 301 or 302, text = location }
    return "return"
  end
  request.path, request.query, request.rewritten, request.moved = request:expand(path), query, true, true
  return flag ~= "" and flag or nil
end

-- Adds the blocks of the conditions that hold to `blocks`.
function rules.run(request, blocks, list)
  for _, rule in ipairs(list or {}) do
    local stop = commands[rule[1]](request, blocks, table.unpack(rule, 2))
    if stop then return stop end
  end
end

-- Returns the matching location with those nested in it. A prefix must have at least `shortest` characters.
local function find_locations(request, block, shortest)
  local best
  for _, location in ipairs(block.locations or {}) do
    local length = location.path:len()
    if location.match == "exact" and location.path == request.path then return { location.block } end
    local beats_route = length >= shortest or not best and location.match == "priority" and request.policy.pattern
    if (location.match == "prefix" or location.match == "priority") and beats_route
        and request.path:sub(1, length) == location.path then
      best, shortest = location, length
    end
  end
  local nested = best and find_locations(request, best.block, 0) or {}
  local is_final = best and (best.match == "priority" or nested.by_pattern)
  for _, location in ipairs(not is_final and block.locations or {}) do
    local flags = location.match == "iregex" and "(?i)" or location.match == "regex" and ""
    if flags and matches(request, flags .. location.path, request.path) then
      best, nested = location, find_locations(request, location.block, 0)
      nested.by_pattern = true
      break
    end
  end
  if best then table.insert(nested, 1, best.block) end
  return nested
end

-- Selects the blocks for the current path. The last one handles the request.
local function select_blocks(request)
  local policy = request.policy
  local outer = find_locations(request, policy.server or {}, (policy.path or ""):len())
  if outer[1] then return outer end
  local own = policy.location or {}
  return { own, table.unpack(find_locations(request, own, 0)) }, own
end

local function is_on_route(request)
  local policy = request.policy
  if policy.pattern then return Request.match(policy.pattern, request.path) end
  return policy.path and request.path:sub(1, policy.path:len()) == policy.path
end

-- Runs the rules of the server, then those of a location. After a rewrite, it selects a location again. A path that has
-- left the route keeps the route's backend.
function rules.apply(request)
  local policy = request.policy
  local outer = { policy, policy.server }
  request.blocks = outer
  if policy.server and rules.run(request, outer, policy.server.rules) == "return" then return end
  for round = 1, MAX_REWRITE_ROUNDS do
    local blocks, own = select_blocks(request)
    local handler = blocks[rawlen(blocks)]
    request.blocks = table.move(blocks, 1, rawlen(blocks), rawlen(outer) + 1, { table.unpack(outer) })
    request.in_location, request.not_found = handler ~= own, handler ~= own and not handler.proxy
    if round > 1 and handler == own and not is_on_route(request) then return end
    request.moved = false
    local stop = rules.run(request, request.blocks, handler.rules)
    if not stop and handler == own then stop = rules.run(request, request.blocks, policy.rules) end
    if stop == "break" or stop == "return" or not request.moved then return end
  end
  request:reply(500)
end

-- Sends the result of a `return` or of a redirecting rewrite.
function rules.respond(request)
  local status, text = request.result.status, request.result.text
  if REDIRECTS[status] then request:redirect(status, text) end
  if status == 444 then request.txn:done() end
  if text == "" or status == 204 or status == 304 then request:reply(status) end
  local content_type = "text/html"
  for _, block in ipairs(request.blocks) do content_type = block.content_type or content_type end
  request:reply(status, { ["content-type"] = { content_type } }, text)
end
