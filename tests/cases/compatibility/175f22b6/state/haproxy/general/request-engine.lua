-- Connects HAProxy to the request engine, which the agent provides. The engine cannot wait, so it returns each wait.
local MODULE = os.getenv("HAPTIC_REQUEST_ENGINE") or "./request-engine.so"
local SETTINGS = [[{"error_pages": [], "forwards_trailers": false, "has_credentials": true, "has_header_blocks": true, "has_trusted_proxies": false, "max_header_bytes": 32768, "relays_forwarded_host": false, "restores_nginx_paths": true}]]
local MIRROR_SOCKET = "abns@haptic-mirror-f8d5cdf26fd12172"
local SUBREQUEST_SOCKET = MIRROR_SOCKET:gsub("mirror", "subrequests")
local SUBREQUEST_TIMEOUT_MS = 60000
local MIRROR_TIMEOUT_MS = 10000
-- The limit for each namespace and thread.
local MAX_MIRRORS_IN_FLIGHT = 128
local AGENT_TIMEOUT_SECONDS = 10

local module = assert(package.loadlib(MODULE, "luaopen_haptic_engine"))()
assert(module.interface == 1, "the request engine belongs to another release of haptic")
-- The engine loads these maps. They are named here, because a scoped check has only the files that a text names.
--   maps/path-exact.map maps/path-prefix-exact.map maps/path-prefix.map
--   maps/host-default.map maps/path-regex.map maps/path-regex-targets.map
--   maps/decoded-hosts.map maps/closed-namespaces.map maps/closed-paths.map
--   maps/listeners.map maps/routes.map maps/shared-domains.map
--   maps/auth-endpoints.map and, with `has_credentials`, maps/credentials.map
local has_started, engine = pcall(module.start, SETTINGS)
-- HAProxy prints only errors that are strings.
if not has_started then error(tostring(engine)) end

local waits, mirrors_in_flight = { sleep = core.msleep }, {}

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

for _, name in ipairs({ "routing_path", "find_holder", "try_route", "try_decision" }) do
  core.register_converters(name, engine[name])
end
core.register_action("find_route", { "http-req", "tcp-req" }, action(engine.find_route))
core.register_action("decide", { "http-req" }, action(engine.decide))
core.register_action("resume_upload", { "http-req" }, engine.resume_upload)
core.register_action("review_response", { "http-res" }, engine.review_response)
core.register_action("replace_error", { "http-res" }, action(engine.replace_error))
core.register_action("edit_response", { "http-after-res" }, engine.edit_response)

core.register_action("set_reply_status", { "http-after-res" }, function(txn)
  txn.http:res_set_status(tonumber(txn:get_var("txn.decision"):match("%d+")))
end)

-- Sends a body on HAProxy 3.0, whose rules would percent-encode its line breaks.
core.register_service("reply", "http", function(applet)
  local body = applet.c:b64dec(applet:get_var("txn.reply"))
  applet:set_status(200)
  applet:add_header("content-length", tostring(body:len()))
  applet:add_header("content-type", "text/plain")
  applet:start_response()
  if applet.method ~= "HEAD" then applet:send(body) end
end)
