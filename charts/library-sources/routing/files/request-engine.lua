-- Connects HAProxy to the request engine, which the agent provides. The engine cannot wait, so it returns each wait.
local MODULE = os.getenv("HAPTIC_REQUEST_ENGINE") or "./request-engine.so"
local SETTINGS = [=[{% include "_engine-settings" %}]=]
local MAX_HEADERS = tonumber("{% include '_max-headers' %}")
local MIRROR_SOCKET = "{% from '_routing-hops' import socket %}{{ socket('mirror') }}"
local SUBREQUEST_SOCKET = "{{ socket('subrequests') }}"
local SUBREQUEST_TIMEOUT_MS = 60000
local MIRROR_TIMEOUT_MS = 10000
-- The limit for each namespace and thread.
local MAX_MIRRORS_IN_FLIGHT = 128
local AGENT_TIMEOUT_SECONDS = 10
local LOST_BACKEND_MS = tonumber("{{ lost_backend_seconds | default(0) }}") * 1000
local SCAN_INTERVAL_MS = 2000

local module = assert(package.loadlib(MODULE, "luaopen_haptic_engine"))()
--[[ The engine loads these maps. They are named here, because a scoped check has only the files that a text names.
{% for name in ["path-exact", "path-prefix-exact", "path-prefix", "host-default", "path-regex", "path-regex-targets",
    "decoded-hosts", "closed-namespaces", "closed-paths", "listeners", "routes", "shared-domains", "shared-hosts",
    "shared-parents", "retried-backends", "https-redirect", "hsts", "haptic-trusted-proxies", "auth-endpoints"] %}
{{- map_file(name ~ ".map") }} {% endfor %}and, with `has_credentials`, maps/credentials.map ]]
local has_started, engine = pcall(module.start_interface_3, SETTINGS, MAX_HEADERS)
-- HAProxy prints only errors that are strings.
if not has_started then error(tostring(engine)) end

if core.thread == 1 and LOST_BACKEND_MS > 0 then
  core.register_task(function()
    while true do
      core.msleep(engine.scan_sockets(LOST_BACKEND_MS) and 1 or SCAN_INTERVAL_MS)
    end
  end)
end

local waits, mirrors_in_flight = {}, {}

-- The yield clears the expired timer, at which a later wait-for-body could respond with 408.
function waits.sleep(milliseconds)
  core.msleep(milliseconds)
  core.yield()
end

function waits.fetch(request)
  request.dst, request.timeout = SUBREQUEST_SOCKET, SUBREQUEST_TIMEOUT_MS
  return core.httpclient():get(request)
end

function waits.verify(line)
  local socket = core.tcp()
  socket:settimeout(AGENT_TIMEOUT_SECONDS)
  local response = socket:connect(os.getenv("HAPTIC_PASSWORD_SOCKET")) and socket:send(line) and socket:receive("*l")
  socket:close()
  return response
end

function waits.mirror(request)
  local tenant = request.tenant
  if (mirrors_in_flight[tenant] or 0) >= MAX_MIRRORS_IN_FLIGHT then return end
  mirrors_in_flight[tenant] = (mirrors_in_flight[tenant] or 0) + 1
  request.tenant, request.dst, request.timeout = nil, MIRROR_SOCKET, MIRROR_TIMEOUT_MS
  core.register_task(function()
    -- A copy that fails is dropped.
    pcall(function()
      local client = core.httpclient()
      client[request.body and "post" or "get"](client, request)
    end)
    mirrors_in_flight[tenant] = mirrors_in_flight[tenant] > 1 and mirrors_in_flight[tenant] - 1 or nil
  end)
end

local function action(step)
  return function(txn)
    local wait, argument = step(txn, false)
    while wait do
      if wait == "close" then return txn:done() end
      wait, argument = step(txn, true, waits[wait](argument))
    end
  end
end

-- A 0.6.0 agent has no `admit_connection`. As in that release, access control closes the route, and a limit has no effect.
local function admit_unless_guarded(txn)
  if not txn:get_var("txn.filters"):find("guard=1") then txn:set_var("txn.is_admitted", 1) end
end

core.register_converters("try_decision", engine.convert)
core.register_action("find_route", { "tcp-req" }, action(engine.route_connection))
core.register_action("admit_connection", { "tcp-req" }, engine.admit_connection or admit_unless_guarded)
core.register_action("decide", { "http-req" }, action(engine.decide))
core.register_action("resume_upload", { "http-req" }, engine.resume_upload)
core.register_action("review_response", { "http-res" }, engine.review_response)
core.register_action("replace_error", { "http-res" }, action(engine.replace_error))
core.register_action("edit_response", { "http-after-res" }, engine.edit_response)

-- A rule cannot send a body that exceeds a buffer. The rules for responses set the status and the headers.
core.register_service("send_stored_reply", "http", function(applet)
  local body = engine.stored_body(applet:get_var("txn.stored_reply"))
  applet:add_header("content-length", tostring(#body))
  applet:start_response()
  applet:send(body)
end)

core.register_action("set_reply_status", { "http-after-res" }, function(txn)
  txn.http:res_set_status(tonumber(txn:get_var("txn.decision"):match("%d+")))
end)
