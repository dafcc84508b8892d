# The templates of this library for interface 1 of the request engine. They get only security fixes.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: routing
spec:
  revision: '1'
  files:
    request-engine.lua:
      template: |
        -- Connects HAProxy to the request engine, which the agent provides. The engine cannot wait, so it returns each wait.
        local MODULE = os.getenv("HAPTIC_REQUEST_ENGINE") or "./request-engine.so"
        local SETTINGS = [[{% include "_engine-settings" %}]]
        local MAX_HEADERS = tonumber("{% include '_max-headers' %}")
        local MIRROR_SOCKET = "{% set socket %}{% include '_routing-mirror-socket' %}{% endset %}{{ socket }}"
        local SUBREQUEST_SOCKET = MIRROR_SOCKET:gsub("mirror", "subrequests")
        local SUBREQUEST_TIMEOUT_MS = 60000
        local MIRROR_TIMEOUT_MS = 10000
        -- The limit for each namespace and thread.
        local MAX_MIRRORS_IN_FLIGHT = 128
        local AGENT_TIMEOUT_SECONDS = 10
        local LOST_BACKEND_MS = tonumber("{{ lost_backend_seconds | default(0) }}") * 1000
        local SCAN_INTERVAL_MS = 2000

        local module = assert(package.loadlib(MODULE, "luaopen_haptic_engine"))()
        assert(module.interface == 1, "the request engine belongs to another release of haptic")
        -- The engine loads these maps. They are named here, because a scoped check has only the files that a text names.
        --   {{ map_file("path-exact.map") }} {{ map_file("path-prefix-exact.map") }} {{ map_file("path-prefix.map") }}
        --   {{ map_file("host-default.map") }} {{ map_file("path-regex.map") }} {{ map_file("path-regex-targets.map") }}
        --   {{ map_file("decoded-hosts.map") }} {{ map_file("closed-namespaces.map") }} {{ map_file("closed-paths.map") }}
        --   {{ map_file("listeners.map") }} {{ map_file("routes.map") }} {{ map_file("shared-domains.map") }}
        --   {{ map_file("auth-endpoints.map") }} and, with `has_credentials`, maps/credentials.map
        local has_started, engine = pcall(module.start, SETTINGS, MAX_HEADERS)
        -- HAProxy prints only errors that are strings.
        if not has_started then error(tostring(engine)) end

        -- The engine of an earlier agent lacks this function.
        if core.thread == 1 and LOST_BACKEND_MS > 0 and engine.scan_sockets then
          core.register_task(function()
            while true do
              core.msleep(engine.scan_sockets(LOST_BACKEND_MS) and 1 or SCAN_INTERVAL_MS)
            end
          end)
        end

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
    route-deadlines.lua:
      template: |
        -- Deadlines and retries behind the hop of frontends/95-routing-timed. All times are in milliseconds.

        -- A timer cannot be cancelled, and one that expires unhandled stalls the worker, so it is moved this far ahead.
        local FAR_AHEAD = 20 * 24 * 3600 * 1000
        -- This long after a deadline, the first hop has responded with 504.
        local ABANDONED_AFTER = 100
        local RETRY_STATUS = 425
        local HOP_SHARE = 0.9

        local function parameter(txn, name)
          return ("&" .. (txn:get_var("txn.filters") or "")):match("&" .. name .. "=(%d+)")
        end

        local function number(txn, name) return tonumber(parameter(txn, name)) end

        local function now(txn) return txn.f:date(0, "ms") end

        -- Returns the time that is left until the request's deadline, or nil without one.
        local function time_left(txn, received)
          local deadline = number(txn, "deadline")
          return deadline and received + deadline - now(txn)
        end

        local max_connections

        -- The hop is a connection too. Near `maxconn` it would wait for the very clients that wait for it.
        core.register_fetches("can_hop", function(txn)
          max_connections = max_connections or core.get_info().Maxconn
          return txn.f:act_conn() < max_connections * HOP_SHARE and "yes" or "no"
        end)

        -- Waits before a retry, and shortens its timeout to the time that is left.
        core.register_action("back_off", { "http-req" }, function(txn)
          local received, backoff = tonumber(txn:get_var("txn.received")), number(txn, "backoff") or 0
          local pause = math.min(backoff, time_left(txn, received) or backoff, FAR_AHEAD)
          -- HAProxy's clock counts whole milliseconds, so a sleep can be up to one shorter.
          if pause > 0 then core.msleep(pause + 1) end
          local left = time_left(txn, received)
          if left and left <= 0 then
            txn:set_var("txn.expired", 1)
          elseif left then
            local timeout = math.min(left, number(txn, "timeout") or left)
            txn:set_var("txn.filters", "timeout=" .. timeout .. "&" .. txn:get_var("txn.filters"))
          end
        end)

        local function is_retriable(txn, status)
          if not txn:get_var("txn.responded") then
            return status == "502" or status == "503" or status == "504" and parameter(txn, "attempt")
          end
          for code in (parameter(txn, "codes") or ""):gmatch("%d%d%d") do
            if code == status then return true end
          end
        end

        core.register_action("request_retry", { "http-after-res" }, function(txn)
          if is_retriable(txn, txn.sf:res_fhdr("x-haptic-hop"):match("%d+$")) then txn.http:res_set_status(RETRY_STATUS) end
        end)

        -- Ends a response that is incomplete at its deadline. Until the headers arrive, HAProxy's server timeouts apply.
        local Deadlines = { id = "deadlines", flags = filter.FLT_CFG_FL_HTX }
        Deadlines.__index = Deadlines

        function Deadlines:new() return setmetatable({}, self) end

        -- HAProxy calls this for the response's channel whenever an attempt has its connection, which may be after the deadline.
        function Deadlines:start_analyze(txn, channel)
          if not channel:is_resp() then return filter.CONTINUE end
          self.sent = now(txn)
          local left = self.received and time_left(txn, self.received)
          return left and left < -ABANDONED_AFTER and filter.ERROR or filter.CONTINUE
        end

        function Deadlines:http_headers(txn, message)
          if not message:is_resp() then
            self.received = tonumber(txn:get_var("txn.received"))
            if not self.received then filter.register_data_filter(self, message.channel) end
          elseif not message:eom() then
            -- The clocks start when the request is complete, or with a response that comes earlier.
            local received, deadline, attempt = self.received or now(txn), number(txn, "deadline"), number(txn, "attempt")
            local of_attempt = attempt and math.max(received, self.sent or received) + attempt
            self.expiry = math.min(deadline and received + deadline or math.maxinteger, of_attempt or math.maxinteger)
            filter.register_data_filter(self, message.channel)
          end
        end

        function Deadlines:http_payload(txn, message)
          if not message:is_resp() then return end
          local left = self.expiry - now(txn)
          filter.wake_time(left > 0 and math.min(left, FAR_AHEAD) or FAR_AHEAD)
          if left > 0 or message:eom() then return end
          -- `done` drops the unsent data and leaves through an error. HAProxy would then forward that data unless this returns 0.
          pcall(txn.done, txn)
          return 0
        end

        function Deadlines:http_end(txn, message)
          if message:is_resp() then filter.wake_time(FAR_AHEAD) else self.received = now(txn) end
          return filter.CONTINUE
        end

        core.register_filter("deadlines", Deadlines, function(prototype) return prototype end)
  templateSnippets:
    _closed-by-engine:
      template: |
        {# The engine reads closed-paths.map. The backend's own response would not suffice, since a user's rule may select another. #}
        http-request deny deny_status 403 if { var(txn.backend) -m str haptic-closed-path }
    _engine-facts:
      template: |
        {# The input of the request engine, with one fact on each line. plugins/request-engine/module/src/facts.rs reads it. #}
        {% macro lines(samples) %}{% for sample in samples %}{% if sample %}%[{{ sample }}]{% endif %}\n{% endfor %}{% endmacro %}

        {# A text that may contain a line break follows its length. #}
        {% macro counted(samples) %}{% for sample in samples %}%[{{ sample }},length]:%[{{ sample }}]\n{% endfor %}{% endmacro %}

        {% macro route_facts(has_patterns) %}
          {%- set key = "map_beg_key(" ~ map_file("path-prefix.map") ~ "),length" %}
          {%- set keys = ["var(txn.host),concat(,txn.path)," ~ key, "var(txn.wildcard),concat(,txn.path)," ~ key, "var(txn.path)," ~ key] -%}
        "{{ lines(["rand", "var(txn.socket)", "var(txn.listener)", "ssl_fc", "var(req.holder)", "method"] + (keys if has_patterns else ["", "", ""])
            + ["var(txn.backend)", "pathq"]) }}{{ counted(["var(txn.host)", "var(txn.path)", "ssl_fc_sni,lower"]) }}%[req.hdrs]"
        {%- endmacro %}

        {% macro connection_facts() -%}
        "{{ lines(["rand", "var(txn.socket)", "var(txn.listener)"] + [""] * 7) }}/\n{{ counted(["var(txn.host)"]) }}:\n:\n\r\n"
        {%- endmacro %}

        {% macro request_facts() -%}
        "{{ lines(["rand", "src", "var(txn.scheme)", "method", "req.ver", "var(txn.request_id)", "var(txn.listener)", "var(req.hop)",
            "internal.htx.has_eom", "req.body_size", "req.body_len", "cur_client_timeout", "var(txn.backend)", "var(txn.route)",
            "var(txn.filters)", "pathq", "var(txn.sent_target)", "var(txn.sent_forwarding)"]) }}{{ counted(["var(txn.host)"]) }}%[req.hdrs]"
        {%- endmacro %}
    _engine-settings:
      template: |
        {{- {"max_header_bytes": max_header_bytes, "error_pages": error_pages | map("int") | sort,
            "has_trusted_proxies": trusted_proxies | length > 0, "has_credentials": annotation_vocabularies is defined,
            "relays_forwarded_host": nginx_defaults is defined and nginx_defaults.forwarded_host is true,
            "restores_nginx_paths": nginx_defaults is undefined or nginx_defaults.original_path is not false,
            "forwards_trailers": annotation_vocabularies is defined and not haproxy.at_least(3, 2),
            "has_header_blocks": haproxy.at_least(3, 4)} | tojson -}}
    _inherited-compression:
      template: |
        {# Beside another filter, HAProxy requires a declaration for the compression that a section inherits. #}
        {% if not compression.enabled and hook("defaults") | regex_match("(?m)^\\s*compression\\s") %}
        filter {{ "comp-res" if haproxy.at_least(3, 4) else "compression" }}
        {% endif %}
    _listener-lookup:
      template: |
        {% from "_routing-rules" import find_route, http_rule %}
        {{ find_route(http_rule(), "req.hdr(host),field(1,:),rtrim(.),lower", "path", "haptic-default") }}
    _max-headers:
      template: |
        {{ ([512] + hook("global") | regex_findall("(?m)^\\s*tune\\.http\\.maxhdr\\s+(\\d+)")) | last | int -}}
    _route-support:
      template: |
        {# What `declare_route` may use with this library. #}
        filters
    _routing-hops:
      template: |
        {# Rules for requests that take a second hop inside HAProxy. docs/timeouts.md describes the hop for deadlines. #}
        {% macro parameter(name) %}var(txn.filters),param({{ name }}){% endmacro %}

        {# HAProxy retries only a request that it has received completely. A body without a length may be a stream. #}
        {% macro wait_for_small_body(filter=none) %}
        http-request wait-for-body time {{ client_timeout }} if {% if filter %}{ {{ parameter(filter) }} -m found } {% endif %}{ req.hdr_val(content-length) 1:{{ max_header_bytes }} }
        {% endmacro %}

        {# Sets the server timeout before a hop. The side behind it knows the server, so its own timeout should expire first.
           Without a deadline, the limit covers eleven attempts and their connections. #}
        {% macro outlast_attempts() %}
        http-request set-var(req.limit) be_server_timeout
        http-request set-var(req.limit) {{ parameter("timeout") }}
        http-request set-var(req.backoff) int(0)
        http-request set-var(req.backoff) {{ parameter("backoff") }}
        http-request set-var(req.limit) var(req.limit),add(req.backoff),add(5000),mul(11)
        http-request set-var(req.limit) {{ parameter("deadline") }},add(20)
        http-request set-var(req.limit) int(2147483647) if { var(req.limit) -m int gt 2147483647 }
        http-request set-timeout server var(req.limit) if { var(txn.timed) -m found }
        {% endmacro %}

        {# For the backend before a hop. The rules behind it need only the filters that are numbers. #}
        {% macro describe_request() %}
        http-request set-var(req.numbers) "var(txn.filters),regsub('(^|&)[^&=]*=[0-9]*[^0-9&][^&]*','',g)"
        http-request set-header x-haptic-internal %[var(proc.mirror_token)]|%[var(txn.backend)]|%[var(req.numbers)]|%[var(txn.hash)]|%[src]|%[src_port]|%[dst]|%[dst_port]|%[var(req.received)]|%[var(req.id)]
        {% endmacro %}

        {# What the access log reads from `txn.hop_NAME` instead of the fetch. #}
        {% set reported = [["backend", "be_name"], ["server", "srv_name"], ["address", "bc_dst"], ["port", "bc_dst_port"],
            ["state", "txn.sess_term_state"], ["retries", "txn.conn_retries"]] %}

        {# For the frontend behind a hop. The first frontend enforces the client's timeout and writes the access log. #}
        {% macro report_server() %}
        http-request set-timeout client 24d
        {% include "_raw-urls" %}
        http-request set-var(txn.sent_target) req.fhdr(x-haptic-target)
        http-request set-var(txn.normal_target) pathq if { var(txn.sent_target) -m found }
        http-request del-header x-haptic-target
        {% if compression.enabled %}{% include "_compression" %}{% endif %}
        {% for name, fetch in reported %}
        http-after-response set-var(txn.hop_{{ name }},ifnotexists) {{ fetch }}
        {% endfor %}
        http-after-response set-header x-haptic-hop {% for name, _ in reported %}%[var(txn.hop_{{ name }},-)]|{% endfor %}%[status]
        {% endmacro %}

        {# For the backend before a hop. Its own termination state counts unless the other side has failed before responding. #}
        {% macro read_report() %}
        {# Variables do not cross a hop, so a header carries the path that the client has sent. #}
        http-request del-header x-haptic-target
        http-request add-header x-haptic-target %[var(txn.sent_target)] if { var(txn.normal_target) -m found } { pathq,strcmp(txn.normal_target) eq 0 } { var(txn.sent_target),length le 8192 }
        {% if compression.enabled %}
        # The other side compresses, because it knows the route's backend.
        filter {{ "comp-res" if haproxy.at_least(3, 4) else "compression" }}
        compression type none/none
        {% endif %}
        http-response set-var(txn.hop) res.fhdr(x-haptic-hop)
        http-response del-header x-haptic-hop
        {% for name, _ in reported %}
          {% set value = "var(txn.hop),field(" ~ loop.index ~ ",|)" %}
        http-response set-var(txn.hop_{{ name }}) {{ value }}{% if name in ["state", "retries"] %} unless { {{ value }} -m str 0 -- }{% endif +%}
        {% endfor %}
        {% endmacro %}
    _routing-mirror-socket:
      template: |
        {# Abstract sockets belong to the network namespace, so the name includes the address. #}
        abns@haptic-mirror-{{ ((bind_address or "") ~ ":" ~ http_port) | sha256 | regex_search("^.{16}") -}}
    _routing-rules:
      template: |
        {# Macros that print the lookups on a listener. `rule` is `http-request` or `tcp-request content`. #}
        {% from "_engine-facts" import connection_facts %}

        {# Looks up the host name, a wildcard for its first label, the marker of deeper wildcards, and any host. #}
        {% macro find_route(rule, host, path, otherwise) %}
        {% set listeners, routes = "map_str(" ~ map_file("listeners.map") ~ ")", "map_beg(" ~ map_file("routes.map") ~ ")" %}
        {% set on_listener %}if { var(txn.socket) -m found }{% endset %}
        # Listener: the first entry for the socket and the host name selects the listener, and the first for the path the route.
        {{ rule }} set-var(txn.socket) so_name if { so_name -m beg routes: }
        {{ rule }} set-var(txn.host) {{ host | literal }} {{ on_listener }}
        {{ rule }} set-var(req.parent) var(txn.host),field(2,.,0)
        {{ rule }} set-var-fmt(req.listeners) '{% for key in ["|,txn.host", "|*.,req.parent", "|/", "|"] -%}
          %[var(txn.socket),concat({{ key }}),{{ listeners }}]^{% endfor %}-' {{ on_listener }}
        {{ rule }} set-var(txn.listener) var(req.listeners),word(1,^)
        {{ rule }} set-var(req.route_path) {{ path | literal }},concat(/?) {{ on_listener }}
        {{ rule }} set-var-fmt(req.routes) '{% for key in ["concat(|,txn.host,|),concat(,req.route_path)",
            "concat(|*.,req.parent,|),concat(,req.route_path)", "concat(|/)", "concat(||,req.route_path)"] -%}
          %[var(txn.listener),{{ key }},{{ routes }}]^{% if loop.first %}%[var(txn.backend)]^{% endif %}{% endfor %}{{ otherwise }}' {{ on_listener }}
        {{ rule }} set-var(txn.backend) var(req.routes),word(1,^)
        {% endmacro %}

        {# Runs the engine if `req.lookup` is set, and splits the target. Without a result, the backend is `failed`. #}
        {% macro select_target(rule, failed) %}
        {{ rule }} set-var-fmt(txn.backend) %[var(req.lookup),lua.try_route]|{{ failed }} if { var(req.lookup) -m found }
        {{ rule }} lua.find_route if { var(txn.backend) -m beg | }
        # A target is BACKEND|ROUTE|FILTERS.
        {{ rule }} set-var(txn.route,ifnotempty) var(txn.backend),field(2,|)
        {{ rule }} set-var(txn.filters,ifnotempty) var(txn.backend),field(3,|)
        {{ rule }} set-var(txn.backend) var(txn.backend),word(1,|)
        {{ rule }} set-var(req.has_target) int(1)
        {% endmacro %}

        {% macro http_rule() %}http-request{% endmacro %}
        {% macro tcp_rule() %}tcp-request content{% endmacro %}

        {% macro route_connection(host) %}
        {{ find_route(tcp_rule(), host, "str(/)", "none") }}
        # Engine: weights and deep wildcards.
        tcp-request content set-var-fmt(req.lookup) {{ connection_facts() }} if { var(txn.backend) -m beg ? } || { var(txn.listener) -m str ? }
        {{ select_target(tcp_rule(), "none") }}
        {% endmacro %}
    backends/30-routing:
      template: |
        {% for name, code, text in [["haptic-invalid", 500, "invalid"], ["haptic-unavailable", 503, "unavailable"]] %}
        backend {{ name }} from haptic
          {% if code | string in error_pages %}
          http-request return status {{ code }} default-errorfiles
          {% else %}
          http-request return status {{ code }} content-type text/plain string "this route is {{ text }}\n"
          {% endif %}
        {% endfor %}
    backends/31-ambiguous:
      template: |
        backend haptic-ambiguous from haptic
          http-request deny deny_status 400
    default-backend/10-outdated:
      template: |
        {# An old worker gets the access control of new routes, but not their backends. The client must connect again. #}
        http-request reject if { stopping } { var(txn.filters),param(guard) -m found } !{ var(txn.backend) -m str haptic-default }
    defaults/00-small-buffers:
      template: |
        {# Otherwise HAProxy copies the whole buffer of each request that it may retry. This is not in `base`, whose text is the same
           for every version, so that a pod with an older HAProxy causes no reload in the others. #}
        {% if haproxy.at_least(3, 4) %}
        option use-small-buffers l7-retries
        {% endif %}
    filters/65-haptic-engine:
      template: |
        {% from "_engine-facts" import request_facts %}
        {% macro parameter(name) %}var(txn.decision),param({{ name }}," "){% endmacro %}
        # Decision: the converter decides if it can. Otherwise the action does, and names in txn.waits what it needs from the rules.
        http-request set-var-fmt(req.facts) {{ request_facts() }} if { var(txn.filtered) -m found }
        {% if _has_uploads is true %}
        http-request set-var(txn.may_upload) int(1) if { var(txn.filtered) -m found } !{ internal.htx.has_eom }
        {% endif %}
        http-request set-var(txn.decision,ifnotempty) var(req.facts),lua.try_decision
        http-request lua.decide if !{ var(txn.decision) -m found } { var(txn.filtered) -m found }
        {% include "_policy-waits" ignore missing %}
        # Replies and denials. A request without a decision is denied too.
        {% for status in ([400, 403, 413, 503] if firewall_agents is defined and firewall_agents else [400, 413, 503]) | chain(error_pages | map("int")) | reject("eq", 500) | unique | sort %}
        {% if status | string in error_pages and status not in [400, 413] %}
        http-request return status {{ status }} default-errorfiles if { var(txn.decision) -m beg page={{ status }} }
        {% else %}
        http-request deny deny_status {{ status }} if { var(txn.decision) -m beg page={{ status }} }
        {% endif %}
        {% endfor %}
        {% if not haproxy.at_least(3, 2) %}
        http-request use-service lua.reply if { var(txn.reply) -m found }
        # Moves the header to the end. Otherwise the order would show whether a reply has replaced another response.
        http-after-response set-header content-type %[res.fhdr(content-type)] if { var(txn.decision) -m beg reply= } { res.fhdr(content-type) -m found }
        {% endif %}
        http-request return status 500 content-type text/plain lf-string %{+bin}o%[var(txn.reply),b64dec] if { var(txn.decision) -m beg reply= }
        http-request deny deny_status 500 if !{ var(txn.decision) -m beg forward{% if _has_uploads is true %} upload{% endif %} } { var(txn.filtered) -m found }
        # Edits of an admitted request, and of the response.
        http-request set-pathq '%[{{ parameter("target") }}]' if { var(txn.decision) -m beg 'forward target=' }
        http-request set-var(txn.backend) '{{ parameter("backend") }}'
        http-request set-timeout client var(txn.client_timeout) if { var(txn.client_timeout) -m found }
        {% for rule, message in [["http-request", "request"], ["http-after-response", "response"]] if haproxy.at_least(3, 4) %}
        {% for action, block in [["del", parameter(message ~ "_remove")], ["add", parameter(message ~ "_add")]] %}
        {{ rule }} {{ action }}-headers-bin '{{ block }},b64dec' if { '{{ block }}' -m found }
        {% endfor %}
        {% endfor %}
        http-after-response lua.edit_response if { var(txn.edits_response) -m found }
        # If that action fails, so must the response. No rule can deny one, but HAProxy cannot store a name of 256 characters.
        http-after-response add-header {{ "x" * 256 }} 1 if { var(txn.edits_response) -m found } !{ status 500 }
        # A request whose body is buffered or mirrored may expect 100 Continue first.
        http-request wait-for-body time {{ tunnel_timeout }} at-least 1 if { var(txn.waits) -m str body }
        http-request lua.decide if { var(txn.waits) -m str body }
    filters/85-timed:
      template: |
        {% if not haproxy.at_least(3, 2) %}
        # HAProxy never accepts an offer of h2c, but 3.0 leaves its headers, which a hop would take for an upgrade.
        http-request del-header Upgrade if { req.fhdr(upgrade) -i h2c }
        http-request del-header Connection if { req.hdr(connection) -i upgrade } !{ req.fhdr(upgrade) -m found }
        {% endif %}
        # Deadlines and retries need a hop. A deadline must not end an upgraded connection.
        http-request set-var(txn.timed) int(1) if { var(txn.filters) -m reg '(^|&)(deadline|attempt|retries)=' } !{ req.fhdr(upgrade) -m found } { lua.can_hop -m str yes }
    frontend/00-haptic-reply-status:
      template: |
        {# This precedes all other rules for responses, so that they see the real status. #}
        # A rule needs a fixed status, so a reply of the engine gets its own afterwards.
        http-after-response lua.set_reply_status if { var(txn.decision) -m beg reply= }
    frontend/49-route-tables:
      template: |
        {# Looks up the requests of binds whose name starts with `routes:`. With shared Gateways, the next snippet does. #}
        {% if _before_lookup %}{{ _before_lookup }}{% endif %}
        {% if not _lacks_listeners and not (gateway_controller is defined and shared_gateways) %}{% include "_listener-lookup" %}{% endif %}
    frontends/95-routing-mirror:
      template: |
        {# Receives the copies that Lua sends. Any local process can connect to the socket, so a copy carries the worker's token. #}
        {% set socket %}{% include "_routing-mirror-socket" %}{% endset %}
        frontend routing-mirror from haptic
          {{ bind("routing-mirror", address=socket) }}
          {% include "_raw-urls" %}
          http-request deny unless { req.fhdr(x-haptic-mirror),field(1,|),strcmp(proc.mirror_token) eq 0 }
          http-request set-var(txn.backend) req.fhdr(x-haptic-mirror),field(2,|)
          http-request set-method %[req.fhdr(x-haptic-mirror),field(3,|)]
          http-request del-header x-haptic-mirror
          http-request set-uri %[pathq]
          {# Lua would keep the whole response in memory. #}
          http-response return status 204 unless { res.hdr_val(content-length) le 16384 }
          use_backend %[var(txn.backend)]
    frontends/95-routing-timed:
      template: |
        {# The hop for deadlines, and for the retries that a backend cannot do. For those, the backend `haptic-timed` sends the request
           again whenever the frontend responds with 425, and the frontend counts the attempts and waits between them. #}
        {% from "_routing-hops" import describe_request, parameter, wait_for_small_body, outlast_attempts, report_server, read_report %}
        {% set socket %}{% include "_routing-mirror-socket" %}{% endset %}
        {% set socket = socket | string | replace("mirror", "timed") %}
        {# Only the library route-policies adds stick counters, and only with it can a route's backend use the first three. #}
        {% set counter = 3 if annotation_vocabularies is defined else 2 %}
        {% macro field(number) %}var(req.sent),field({{ number }},|){% endmacro %}
        backend haptic-timed from haptic
          .if !version_atleast(3.2)
          http-request add-header Connection close if { fc_http_major ge 2 } !{ internal.htx.has_eom } { req.fhdr(content-length) -m found }
          .endif
          no option redispatch
          option abortonclose
          retries 10
          retry-on conn-failure empty-response 425
          {{ wait_for_small_body("retries") }}
          http-request set-var(req.received) date(0,ms) if { internal.htx.has_eom }
          http-request set-var(req.id) uuid if { var(req.received) -m found } { {{ parameter("retries") }} -m found }
          http-request disable-l7-retry unless { var(req.id) -m found }
          {{ outlast_attempts() }}
          {{ describe_request() }}
          {{ read_report() }}
          {# A server's own 425 crosses the hop as 500. #}
          http-response set-status 503 if { status 425 }
          http-response set-status 425 if { var(txn.hop),field(-1,|) -m str 425 }
          {# Only gRPC uses HTTP/2, because HAProxy lets a response that the client does not read block the others of a connection. #}
          use-server internal-h2 if { fc_http_major ge 2 } { req.fhdr(content-type) -m reg '^application/(grpc([+;]|$)|connect[+])' }
          server internal {{ socket }}
          server internal-h2 {{ socket }} proto h2 weight 0

        backend haptic-attempts from haptic
          stick-table type binary len 20 size 1m expire 5s store http_req_cnt,conn_cur

        frontend haptic-timed-requests from haptic
          {{ bind("haptic-timed-requests", address=socket) }}
          filter lua.deadlines
          {% include "_inherited-compression" %}
          {# Any local process can connect to the socket, so each request carries the worker's token. #}
          http-request set-var(req.sent) req.fhdr(x-haptic-internal)
          http-request deny unless { {{ field(1) }},strcmp(proc.mirror_token) eq 0 }
          http-request del-header x-haptic-internal
          {% for number, name in [[2, "backend"], [3, "filters"], [4, "hash"], [9, "received"], [10, "id"]] %}
          http-request set-var(txn.{{ name }},ifnotempty) {{ field(number) }}
          {% endfor %}
          {% for action in ["src", "src-port", "dst", "dst-port"] %}
          http-request set-{{ action }} {{ field(loop.index + 4) }}
          {% endfor %}
          {{ report_server() }}
          http-request set-var(txn.expiry) {{ parameter("deadline") }},add(txn.received)
          http-response deny deny_status 504 if { date(0,ms),sub(txn.expiry) ge 0 }

          http-request allow unless { var(txn.id) -m found }
          http-request disable-l7-retry
          http-request track-sc{{ counter }} var(txn.id),sha1 table haptic-attempts
          http-request set-var(txn.retries_left) {{ parameter("retries") }}
          http-request set-var(txn.attempts) sc_http_req_cnt({{ counter }})
          http-request set-var(txn.retries_left) var(txn.retries_left),sub(txn.attempts),add(1)
          {# A reused connection that fails has no response that could end the retries. #}
          http-request deny deny_status 502 if { var(txn.retries_left) -m int lt 0 }
          http-request lua.back_off if { var(txn.attempts) -m int gt 1 }
          http-request deny deny_status 504 if { var(txn.expired) -m found }
          http-response set-var(txn.responded) int(1)
          http-after-response set-status 500 if { status 425 }
          http-after-response lua.request_retry if { var(txn.retries_left) -m int gt 0 } { var(txn.attempts) -m found } { status ge 400 } !{ var(txn.expired) -m found }
          {% include "routed/99-nearby" ignore missing %}
          use_backend %[var(txn.backend)]
          default_backend haptic-invalid
    global/00-buffer-size:
      template: |
        {# With the default of 1 KiB, few requests of browsers would fit the buffers of `defaults/00-small-buffers`. #}
        {% if haproxy.at_least(3, 4) %}
        tune.bufsize.small 4096
        {% endif %}
    global/00-routing:
      template: |
        {# HAProxy warns unless this is set before a script loads. The value is its default, and later snippets may change it. #}
        .if version_atleast(3.1)
        tune.lua.bool-sample-conversion pre-3.1-bug
        .endif
    global/01-http-client:
      template: |
        {# After its timeout, the client would send a mirrored request again. #}
        httpclient.retries 0
    global/01-rule-yields:
      template: |
        {# By default, HAProxy pauses a request after 50 rules. If a script has slept before, the worker then loops until its watchdog
           aborts it. HAProxy 3.0 never pauses. #}
        {% if haproxy.at_least(3, 2) %}
        tune.max-rules-at-once 100000
        {% endif %}
    global/90-routing:
      template: |
        lua-load-per-thread general/request-engine.lua
        lua-load-per-thread general/route-deadlines.lua
        set-var proc.mirror_token uuid
        {# During a reload, either worker may accept a request that the other has sent to a local socket. #}
        .if defined(HAPTIC_LOCAL_TOKEN)
        set-var proc.mirror_token env(HAPTIC_LOCAL_TOKEN)
        .endif
    routed/00-select-target:
      template: |
        {% from "_routing-rules" import http_rule, select_target %}
        {% from "_engine-facts" import route_facts %}
        {% set has_listeners = not _lacks_listeners or gateway_controller is defined and shared_gateways %}
        {% set has_patterns = annotation_vocabularies is defined and not _lacks_ingresses %}
        {% set is_closed, has_pattern = "map_str(" ~ map_file("closed-namespaces.map") ~ ")", "lower,map_beg(" ~ map_file("path-regex.map") ~ ")" %}
        # Engine: it finds the route if that has tests or weights, the path has several readings, the namespace has closed paths, or
        # a pattern or a deep wildcard may match.
        acl haptic_needs_lookup var(txn.backend) -m beg ?
        acl haptic_needs_lookup path -m reg '[;\\\x80-\xff]|%(2[^0]|[3-7])|//|/\.\.?(/|$)'
        acl haptic_needs_lookup var(txn.backend),field(1,_),{{ is_closed }} -m found
        {% if has_patterns %}
        acl haptic_needs_lookup var(txn.host),concat(,txn.path),{{ has_pattern }} -m found
        acl haptic_needs_lookup var(txn.wildcard),concat(,txn.path),{{ has_pattern }} -m found
        {% endif %}
        {% if has_listeners %}
        acl haptic_needs_lookup var(txn.backend),field(2,|),field(2,/),{{ is_closed }} -m found
        acl haptic_needs_lookup var(txn.listener) -m str ?
        {% endif %}
        http-request set-var-fmt(req.lookup) {{ route_facts(has_patterns) }} if haptic_needs_lookup
          {%- if has_patterns %} || { var(req.of_any_host) -m found } { var(txn.path),{{ has_pattern }} -m found }{% endif %}
          {#- A connection must not reach another listener than that of its SNI name. #}
          {%- if has_listeners %} || { var(txn.listener) -m found } { ssl_fc } !{ ssl_fc_sni,lower,strcmp(txn.host) eq 0 } !{ var(req.holder) -m found }{% endif +%}
        {{ select_target(http_rule(), "haptic-invalid") }}
        {% if has_listeners %}
        http-request return status 421 content-type text/plain string "misdirected request\n" if { var(txn.backend) -m str haptic-misdirected }
        {% endif %}
    routed/60-filters:
      template: |
        {# The filter `plain` marks a route whose filters concern only requests with a body, and for `https` also those over HTTP.
           An earlier rule can set `txn.needs_filters` for a request that needs them anyway. #}
        # Plain routes skip the filters, unless the request has a body.
        acl haptic_plain var(txn.filters),param(plain),concat(:,txn.scheme) -m str any:http any:https https:https
        http-request set-var(txn.filtered) int(1) unless !{ var(txn.filters) -m found } || haptic_plain { internal.htx.has_eom } { req.body_len 0 } !{ req.fhdr(transfer-encoding) -m found } !{ var(txn.needs_filters) -m found }
        {% for kind in _skips or [] %}
        {{ kind }} allow unless { var(txn.filtered) -m found }
        {% endfor %}
        {# A request rule after the decision would see an upload before its checks. The frontend behind the hop repeats only `85-timed`. #}
        {% macro request_rules(text) %}{{ returns(text | regex_findall("(?m)^\\s*http-request\\s") | length) }}{% endmacro %}
        {% set features = request_plugin_features() if emitted_anywhere("_request-checks") else [] %}
        {% set timed %}{% if "body" in features %}{% include "filters/85-timed" %}{% endif %}{% endset %}
        {% set has_uploads = "body" in features and "http-request" in (_skips or [])
            and result_of(request_rules, hook("filters", after="65-haptic-engine")) == result_of(request_rules, timed) %}
        {% if "large-body" in features and not has_uploads %}
        {{ warn("plugins cannot read a body that exceeds a buffer, because a frontend has its own http-request rules after the hook `filters/65-`",
            hint="move these rules to an earlier snippet, such as `filters/50-own`; until then such requests get 413") }}
        {% endif %}
        {{ hook("filters", variables={"_lacks_listeners": _lacks_listeners, "_has_uploads": has_uploads}) }}
    routed/99-may-forward:
      template: |
        # A rule such as `http-request allow` may have skipped the engine. Such a request reaches no backend.
        use_backend haptic-invalid if { var(txn.filters) -m found } !{ var(txn.decision) -m beg forward } !haptic_plain || !{ var(req.has_target) -m found } { var(txn.backend) -m found } haptic_needs_lookup
        use_backend haptic-invalid if !{ var(req.has_target) -m found } { var(req.of_any_host) -m found } { var(txn.path),lower,map_beg({{ map_file("path-regex.map") }}) -m found }
    routed/99-more-hops:
      template: |
        {# Only a filter can end a response that keeps sending, and a backend that has one cannot be added at run time.
           This comes after `99-metered`, whose frontend includes it again, and before `99-nearby`. #}
        use_backend haptic-timed if { var(txn.timed) -m found }
    routing-backend:
      template: |
        {# Include this in the body of a backend, because a frontend cannot set the server timeout. #}
        http-request set-timeout server var(txn.filters),param(timeout) if { var(txn.filters),param(timeout) -m found }
    routing-wildcards:
      template: |
        {# Marks a socket or listener that has wildcard host names, so that the others never call Lua for them. #}
        {{ map_entry(item[0], key=[item[1], "|/"], value="?") }}
    units/90-routing-wildcards:
      template: |
        {{ render_each("routing-wildcards", collected_keys("routing-wildcards")) }}
