-- Applies the policies around a route one by one, the outermost first, and keeps their headers against inner edits.
-- The parameter `levels` describes the first guards. While one of them runs, `txn.filters` has only its filters, so the rules
-- give its responses nothing of the route. docs/route-policies.md states the order.
local Request = require("haptic.request")
local access, checks, steps = require("haptic.access"), require("haptic.checks"), require("haptic.steps")

local NONE = {}
-- Inner logins and affinity edit their own cookies, and each level edits `connection`.
local SHARED_HEADERS = { cookie = true, connection = true }

local parse_levels = Request.cached(function(text) return (Request.parse_json(Request.decode(text), 1)) end)

-- Returns the items of one of the route's lists that no outer level has, or nil.
local function own_items(request, name)
  local outer, own = ",", {}
  for _, description in ipairs(request.descriptions) do
    outer = outer .. (Request.parse_filters(description.checks or "")[name] or "") .. ","
  end
  for item in (request:filter(name) or ""):gmatch("[^,]+") do
    if not outer:find("," .. item .. ",", 1, true) then table.insert(own, item) end
  end
  return own[1] and table.concat(own, ",")
end

-- Gives each level its part of the route's filters, policy and checks.
local function divide_policy(request)
  local route = request.levels[rawlen(request.levels)]
  for index, description in ipairs(request.descriptions) do
    local level = request.levels[index]
    rawset(level, "description", description)
    rawset(level, "filters", Request.parse_filters((description.filters or "") .. "&" .. (description.checks or "")))
    level.claim_headers = level:filter("check_headers") or false
    if index == 1 and description.copy then
      local auth = steps.with_fields(level.policy.auth, { copy = description.copy })
      level.policy = steps.with_fields(level.policy, { auth = auth })
    end
  end
  request.check_level, route.claim_headers = route.number, own_items(request, "check_headers") or false
end

local function use_filters(request, filters, hsts)
  local txn = request.txn
  txn:set_var("txn.filters", filters)
  if hsts then txn:set_var("txn.hsts", hsts) else txn:unset_var("txn.hsts") end
  txn:unset_var("txn.cors_headers")
end

-- Expands the level's response headers. They can be multiple, so all removals come first.
local function prepare_response(level)
  local edits, headers = {}, level.description.response or NONE
  for _, header in ipairs(headers) do table.insert(edits, { "set", header[1], "" }) end
  for _, header in ipairs(headers) do
    table.insert(edits, { "always", header[1], Request.header_value(level:expand(header[2])) })
  end
  level.outer_edits[level.number] = edits
  return edits
end

-- An object without an authentication service can ask for further headers of the one in `default_annotations`.
local function copy_default_headers(request, names)
  local auth, headers = { copy = names }, request.default_headers or NONE
  access.remove_forged_headers(request, auth)
  access.copy_headers(request, auth, headers)
  access.reserve(request, auth, headers)
end

local function enter(level)
  if level.entered >= level.number then return end
  local txn, hsts, limit = level.txn, level:filter("hsts"), tonumber(level:filter("body"))
  hsts = hsts and txn:get_var("txn.scheme") == "https" and Request.decode(hsts) or level.route_hsts
  -- The rules reject a request with the parameter `policy` unless the route's own steps admit it.
  use_filters(level, (level.description.filters or "") .. "&policy={}", hsts)
  level.blocks, level.early_headers = NONE, nil
  if level.number > 1 and level.description.copy then copy_default_headers(level, level.description.copy) end
  prepare_response(level)
  if level:filter("cors") then require("haptic.cors")(txn) end
  if txn:get_var("txn.cors_preflight") then level:reply(204) end
  if limit and math.max(txn.f:req_body_size(), txn.f:req_body_len(), txn.f:req_hdr_val("content-length") or 0) > limit then
    level:reply(413)
  end
  steps.enter_level(level)
end

-- Stops the script until the rules have done a step.
local function wait_for(request, step)
  request.txn:set_var("txn.waits", step)
  core.done()
end

local function start_checks(level)
  local txn = level.txn
  txn:set_var("txn.check_ids", level:filter("checks"))
  txn:set_var("txn.check_client", level.client)
  prepare_response(level)
  wait_for(level, level:filter("checks_body") and "check-body" or "check")
end

local function take_result(txn, name)
  local value = txn:get_var("txn.checks." .. name)
  txn:unset_var("txn.checks." .. name)
  return value or "\0"
end

local function reserve(request, name)
  access.reserve(request, { copy = { name } })
end

-- Applies the result of the level's checks. Returns false if they respond, which the rules of `filters/65-policy` do.
local function finish_checks(level)
  local txn, result = level.txn, level.txn:get_var("txn.checks.result")
  txn:unset_var("txn.check_ids")
  if result == "respond" then return false end
  if not (result or level:filter("checks_optional")) then level:reply(503) end
  txn:unset_var("txn.checks.result")
  -- A header that the checks only add to may also have the client's values, so they do not decide on it.
  for name in checks.read_headers(take_result(txn, "request_remove")) do
    txn.http:req_del_header(name)
    reserve(level, name)
  end
  checks.add_headers(txn, "req", take_result(txn, "request_add"))
  local edits = {}
  for name in checks.read_headers(take_result(txn, "response_remove")) do table.insert(edits, { "set", name, "" }) end
  for name, value in checks.read_headers(take_result(txn, "response_add"), true) do
    table.insert(edits, { "always", name, value })
  end
  rawset(level, "check_edits", edits)
  return true
end

-- Returns the request's headers that the first `count` reservations cover.
local function reserved_headers(request, count)
  local headers = count > 0 and request.txn.http:req_get_headers() or {}
  for name in pairs(headers) do
    if SHARED_HEADERS[name] or not access.is_reserved(request, name, count) then headers[name] = nil end
  end
  return headers
end

-- Reverts the edits of the headers that the earlier levels have decided on.
local function restore_headers(request)
  for name in pairs(reserved_headers(request, request.kept_count)) do request.txn.http:req_del_header(name) end
  for name, values in pairs(request.kept_headers) do
    for index = 0, rawlen(values) do checks.add_header(request.txn, "req", name, values[index]) end
  end
end

-- Inner logins and redirects need the client's `Host`, so that header is set last.
local function edit_request(level)
  local edits, edited = {}, {}
  for _, block in ipairs({ level.description, table.unpack(level.blocks) }) do
    for _, header in ipairs(block.request or NONE) do table.insert(edits, { header[1], level:expand(header[2]), block }) end
  end
  for _, edit in ipairs(edits) do
    local name, value, block = edit[1]:lower(), edit[2], edit[3]
    if name == "host" then
      level.kept_host = level.kept_host or value
    elseif edited[name] == block and value ~= "" then
      checks.add_header(level.txn, "req", name, Request.header_value(value))
    else
      level:set_header(name, value)
      reserve(level, name)
    end
    edited[name] = block
  end
end

-- Applies the edits of a level that has admitted the request, and records them.
local function leave(level)
  steps.check_blocks(level)
  level:prepare_response()
  local edits = prepare_response(level)
  for _, more in ipairs({ level.response_edits, level.check_edits }) do
    table.move(more, 1, rawlen(more), rawlen(edits) + 1, edits)
  end
  level.response_edits, level.cookies, level.cookie_edit = nil, {}, nil
  level.txn:unset_var("txn.edits_response")
  edit_request(level)
  for _, name in ipairs(level.policy.address_header and { "x-forwarded-for", "x-real-ip" } or NONE) do reserve(level, name) end
  restore_headers(level)
  if level.number == 1 then level.default_headers = level.auth_headers end
  level.kept_count = rawlen(level.authentications or NONE)
  level.kept_headers = reserved_headers(level, level.kept_count)
end

-- Gives the rules the route's filters, without the checks that have run.
local function start_route(request)
  local txn = request.txn
  local filters = ("&" .. txn:get_var("txn.route_filters")):gsub("&([%l_]+)=[^&]*", function(name)
    if name ~= "checks" and name ~= "firewall" then return nil end
    local own = own_items(request, name)
    return own and "&" .. name .. "=" .. own or ""
  end)
  use_filters(request, filters:sub(2), request.route_hsts)
  txn:unset_var("txn.firewalls")
  request.blocks, request.early_headers = NONE, nil
  if request.descriptions[1].copy then copy_default_headers(request, request.policy.guards[1].auth.copy) end
  request.started = true
end

local function pass_levels(request)
  local firewalls = ""
  for index = 1, rawlen(request.descriptions) do
    local level = request.levels[index]
    if index > request.passed then
      enter(level)
      steps.pass_level(level)
      if level:filter("checks") then start_checks(level) end
      leave(level)
    end
    if level:filter("firewall") then firewalls = firewalls .. level:filter("firewall") .. "," end
  end
  if firewalls == "" then return start_route(request) end
  request.txn:set_var("txn.firewalls", "," .. firewalls)
  wait_for(request, "firewall")
end

core.register_action("start_levels", { "http-req" }, function(txn)
  txn:set_var("txn.route_filters", txn:get_var("txn.filters"))
  local request = steps.start_request(txn)
  request.descriptions, request.route_hsts = parse_levels(request:filter("levels")), txn:get_var("txn.hsts")
  request.outer_edits, request.kept_headers, request.kept_count = {}, NONE, 0
  divide_policy(request)
  enter(request.levels[1])
  if steps.start_limits(request, rawlen(request.descriptions)) then wait_for(request, "limits") end
  pass_levels(request)
end)

core.register_action("continue_levels", { "http-req" }, function(txn)
  local request, step = Request.resume(txn), txn:get_var("txn.waits")
  txn:unset_var("txn.waits")
  txn:unset_var("txn.rates")
  if step == "firewall" then return start_route(request) end
  if step ~= "limits" then
    local level = request.levels[request.passed]
    if not finish_checks(level) then return end
    leave(level)
  end
  pass_levels(request)
end)

core.register_action("keep_request_headers", { "http-req" }, checks.editing(function(txn)
  local request = Request.resume(txn)
  restore_headers(request)
  if request.kept_host then request:set_header("host", request.kept_host) end
end))

core.register_action("keep_response_headers", { "http-after-res" }, checks.editing(function(txn)
  local request = Request.resume(txn)
  for index = rawlen(request.outer_edits or NONE), 1, -1 do
    -- No edit may make a response with the session cookie of an inner login cacheable.
    local is_secret = txn.sf:res_fhdr("cache-control") == "no-store"
    steps.apply_edits(request, request.outer_edits[index])
    if is_secret and txn.f:res_fhdr("set-cookie") then txn.http:res_set_header("cache-control", "no-store") end
  end
  local caching = txn:get_var("txn.check_caching")
  if caching then txn.http:res_set_header("cache-control", caching) end
end))
