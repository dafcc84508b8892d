# Routes and their filters as map data, so that changing them needs no reload. docs/development/routing.md has the formats.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: routing
spec:
  revision: "1"
  templateSnippets:
    annotation-parts/routing: {template: routing}
    # HAProxy warns unless this is set before a script loads. The value is its default, and later snippets may change it.
    global/00-routing:
      template: |
        .if version_atleast(3.1)
        tune.lua.bool-sample-conversion pre-3.1-bug
        .endif
    global/90-routing:
      template: |
        {% set maps = [map_file("listeners.map"), map_file("routes.map")] %}
        lua-load-per-thread general/routing.lua
        lua-load-per-thread general/route-filters.lua
        set-var proc.mirror_token uuid
    # Macros that write the route tables. Those with a parameter `out` return their result in that namespace.
    routing-macros:
      template: |
        {# Sets `out.target` to a backend with its filters. `route` names the route in logs. #}
        {% macro route_target(out, backend, route, filters={}, policy={}) %}
          {% set out.parameters = [] %}
          {% for name, value in filters | items if value is not none %}
            {% if name in ["request_headers", "response_headers"] %}
              {% for edit in ["remove", "add"] if value[edit] %}
                {% set out.parameters = out.parameters + [name[:-7] ~ edit ~ "=" ~ value[edit] | header_block] %}
              {% endfor %}
            {% elif value is iterable and value is not string %}
              {% set out.parameters = out.parameters + [name ~ "=" ~ value | map("url_encode") | join(",")] %}
            {% else %}
              {% set out.parameters = out.parameters + [name ~ "=" ~ value | string | url_encode(safe="/:")] %}
            {% endif %}
          {% endfor %}
          {% set out.parts = {} %}
          {% for name, value in policy | items if value %}
            {% set out.parts = dict(out.parts, **{name: value}) %}
          {% endfor %}
          {% if out.parts %}
            {% set out.parameters = out.parameters + ["policy=" ~ out.parts | tojson | string | url_encode(safe='{}[]:,"/$()=?')] %}
          {% endif %}
          {% set out.target = backend | url_encode(safe=":") ~ "|" ~ route | url_encode(safe="/")
              ~ ("|" ~ out.parameters | join("&") if out.parameters else "") %}
        {% endmacro %}

        {# Sets `out.value` to a map value. A test is [subject, name, operator, text], and a target is [weight, target]. #}
        {% macro route_value(out, targets, tests=[], key_length=0) %}
          {% if not tests and targets | length == 1 %}
            {% set out.value = targets[0][1] %}
          {% else %}
            {% set out.value = "?" ~ key_length %}
            {% for test in tests %}
              {% set out.value = out.value ~ "&" ~ test | map("url_encode") | join(":") %}
            {% endfor %}
            {% set out.value = out.value ~ ">" ~ targets | map("join", "*") | join("!") %}
          {% endif %}
        {% endmacro %}

        {# Adds a route to a listener. `match` has `path`, `exact`, `tests`, and `order`, which ranks it among those of its path. #}
        {% macro add_route(listener, hosts, match, targets, backends) %}
          {% set path = match.path ~ "/?" if match.exact else match.path | regex_replace("/+$", "") ~ "/" %}
          {% set out = namespace() %}
          {{ route_value(out, targets, match.tests, path | length) }}
          {% for host in hosts %}
            {{ map_entry("routes.map", key=[listener, "|", host, "|", path], value=out.value, join="^", order=match.order, backends=backends) }}
            {% if host is startingwith("*.") %}
              {{ emit("routing-wildcards", key=["routes.map", listener]) }}
            {% endif %}
          {% endfor %}
        {% endmacro %}

        {# Sends the requests for a host name to a listener. `socket` is the name of a bind and starts with `routes:`. #}
        {% macro add_listener(socket, host, listener) %}
          {{ map_entry("listeners.map", key=[socket, "|", host], value=listener) }}
          {% if host is startingwith("*.") %}
            {{ emit("routing-wildcards", key=["listeners.map", socket]) }}
          {% endif %}
        {% endmacro %}
    # Macros that print the rules. `rule` is `http-request` or `tcp-request content`.
    routing-rules:
      template: |
        {# Looks up the exact host name and a wildcard for its first label. Deeper wildcards are left to Lua. #}
        {% macro find_route(rule, host, path, otherwise) %}
        {% set listeners = map_file("listeners.map") %}
        {% set routes = map_file("routes.map") %}
        {{ rule }} set-var(txn.socket) so_name if { so_name -m beg routes: }
        {{ rule }} set-var(txn.host) {{ host | literal }} if { var(txn.socket) -m found }
        {{ rule }} set-var(txn.parent) var(txn.host),field(2,.,0)
        {{ rule }} set-var(txn.listener) var(txn.socket),concat(|,txn.host),map_str({{ listeners }})
        {{ rule }} set-var(txn.listener) var(txn.socket),concat(|*.,txn.parent),map_str({{ listeners }}) unless { var(txn.listener) -m found }
        {{ rule }} set-var(txn.listener) var(txn.socket),concat(|/),map_str({{ listeners }}) unless { var(txn.listener) -m found }
        {{ rule }} set-var(txn.listener) var(txn.socket),concat(|),map_str({{ listeners }},-) unless { var(txn.listener) -m found }
        {{ rule }} lua.find_listener if { var(txn.listener) -m str ? }
        {{ rule }} set-var(txn.route_path) {{ path | literal }},concat(/?) if { var(txn.listener) -m found }
        {{ rule }} set-var(txn.backend) var(txn.listener),concat(|,txn.host,|),concat(,txn.route_path),map_beg({{ routes }})
        {{ rule }} set-var(txn.backend) var(txn.listener),concat(|*.,txn.parent,|),concat(,txn.route_path),map_beg({{ routes }}) unless { var(txn.backend) -m found }
        {{ rule }} set-var(txn.backend) var(txn.listener),concat(|/),map_beg({{ routes }}) unless { var(txn.backend) -m found }
        {{ rule }} set-var(txn.backend) var(txn.listener),concat(||,txn.route_path),map_beg({{ routes }},{{ otherwise }}) unless { var(txn.backend) -m found }
        {% endmacro %}

        {# Splits a map value into `txn.backend`, `txn.route` and `txn.filters`. A plain backend name stays as it is. #}
        {% macro select_target(rule, otherwise) %}
        {{ rule }} lua.select_target {{ otherwise }} if { var(txn.backend) -m beg ? }
        {{ rule }} set-var(txn.target) var(txn.backend),field(1,^) if { var(txn.backend) -m sub | } !{ var(txn.backend) -m beg ? }
        {{ rule }} set-var(txn.backend) var(txn.target),field(1,|)
        {{ rule }} set-var(txn.route) var(txn.target),field(2,|)
        {{ rule }} set-var(txn.filters,ifnotempty) var(txn.target),field(3,|)
        {% endmacro %}

        {% macro http_rule() %}http-request{% endmacro %}
        {% macro tcp_rule() %}tcp-request content{% endmacro %}
    units/90-routing-wildcards:
      template: |
        {{ render_each("routing-wildcards", collected_keys("routing-wildcards")) }}
    # Marks a socket or listener that has wildcard host names, so that the others never call Lua for them.
    routing-wildcards:
      template: |
        {{ map_entry(item[0], key=[item[1], "|/"], value="?") }}
    frontend/49-route-tables:
      template: |
        #listener-lookup
    # `with_listeners(rules)` adds the lookup in the route tables to a frontend's rules. Other frontends do not pay for it.
    routing-listeners:
      template: |
        {% from "routing-rules" import find_route, http_rule %}
        {% set lookup %}
        {{ find_route(http_rule(), "req.hdr(host),field(1,:),rtrim(.),lower", "path", "haptic-default") }}
        http-request lua.detect_misdirected if { var(txn.listener) -m found } { ssl_fc } !{ ssl_fc_sni,lower,strcmp(txn.host) eq 0 }
        http-request return status 421 content-type text/plain string "misdirected request\n" if { var(txn.misdirected) -m found }
        {% endset %}
        {% macro with_listeners(rules) %}{{ rules | replace("#listener-lookup", lookup) }}{% endmacro %}
    routed/00-select-target:
      template: |
        {% from "routing-rules" import select_target, http_rule %}
        {{ select_target(http_rule(), "haptic-default") }}
    # The filter `plain` marks a route whose filters concern only requests with a body, and for `https` also those over HTTP.
    routed/60-filters:
      template: |
        acl haptic_filters var(txn.filters) -m found
        acl haptic_plain var(txn.filters),param(plain) -m str any
        acl haptic_plain var(txn.filters),param(plain),strcmp(txn.scheme) eq 0
        #shortcut:http-request allow if !haptic_filters || haptic_plain { internal.htx.has_eom } { req.body_len 0 }
        http-request set-var(txn.filtered) int(1)
        #shortcut:http-response allow unless { var(txn.filtered) -m found }
        #shortcut:http-after-response allow unless { var(txn.filtered) -m found }
        {{ hook("filters") }}
        #end-of-shortcuts
    filters/60-cors:
      template: |
        http-request lua.cors_request if { var(txn.filters),param(cors) -m found }
        http-request return status 204 if { var(txn.cors_preflight) -m found }
        http-after-response lua.cors_response if { var(txn.cors_headers) -m found }
    # `path` replaces the whole path, and `prefix` its first `cut` bytes.
    filters/70-rewrite:
      template: |
        http-request set-header Host %[var(txn.filters),param(host)] if { var(txn.filters),param(host) -m found }
        http-request set-path %[var(txn.filters),param(path),url_dec] if { var(txn.filters),param(path) -m found }
        http-request set-var(txn.cut) var(txn.filters),param(cut)
        http-request set-var-fmt(txn.new_path) %[var(txn.filters),param(prefix),url_dec]%[path,bytes(txn.cut)] if { var(txn.cut) -m found }
        http-request set-path /%[var(txn.new_path),bytes(1)] if { var(txn.cut) -m found }
    # Redirects to the rewritten host and path.
    filters/71-redirect:
      template: |
        http-request set-var(txn.redirect) var(txn.filters),param(redirect)
        http-request set-var(txn.redirect_scheme) var(txn.scheme) if { var(txn.redirect) -m found }
        http-request set-var(txn.redirect_scheme) var(txn.filters),param(scheme)
        http-request set-var-fmt(txn.location) %[var(txn.redirect_scheme)]://%[req.hdr(host),host_only]%[var(txn.filters),param(port)]%[pathq] if { var(txn.redirect) -m found }
        {% for code in [301, 302, 303, 307, 308] %}
        http-request redirect location %[var(txn.location)] code {{ code }} if { var(txn.redirect) -m str {{ code }} }
        {% endfor %}
    filters/75-headers:
      template: |
        {% for rule, side in [["http-request", "request"], ["http-after-response", "response"]] %}
        {% for edit, action in [["remove", "del"], ["add", "add"]] %}
        {% set block = "var(txn.filters),param(" ~ side ~ "_" ~ edit ~ ")" %}
        {% if haproxy.at_least(3, 4) %}
        {{ rule }} {{ action }}-headers-bin {{ block }},b64dec if { {{ block }} -m found }
        {% else %}
        {{ rule }} lua.{{ edit }}_{{ side }}_headers if { {{ block }} -m found }
        {% endif %}
        {% endfor %}
        {% endfor %}
    filters/80-mirror:
      template: |
        http-request wait-for-body time 1s if { var(txn.filters),param(mirror) -m found } { req.hdr_val(content-length) 1:{{ max_header_bytes }} }
        http-request lua.mirror if { var(txn.filters),param(mirror) -m found }
    # Include this in the body of a backend, because a frontend cannot set the server timeout.
    routing-backend:
      template: |
        http-request set-timeout server var(txn.filters),param(timeout) if { var(txn.filters),param(timeout) -m found }
    # Abstract sockets belong to the network namespace, so the name includes the address.
    routing-mirror-socket:
      template: |-
        abns@haptic-mirror-{{ ((bind_address or "") ~ ":" ~ http_port) | sha256 | regex_search("^.{16}") }}
    # Receives the copies that Lua sends. Any local process can connect to the socket, so a copy carries the worker's token.
    frontends/95-routing-mirror:
      template: |
        {% set socket %}{% include "routing-mirror-socket" %}{% endset %}
        frontend routing-mirror from haptic
          {{ bind("routing-mirror", address=socket) }}
          http-request deny unless { req.fhdr(x-haptic-mirror),field(1,|),strcmp(proc.mirror_token) eq 0 }
          http-request set-var(txn.backend) req.fhdr(x-haptic-mirror),field(2,|)
          http-request set-method %[req.fhdr(x-haptic-mirror),field(3,|)]
          http-request del-header x-haptic-mirror
          http-request set-uri %[pathq]
          {# Lua would keep the whole response in memory. #}
          http-response return status 204 unless { res.hdr_val(content-length) le 16384 }
          use_backend %[var(txn.backend)]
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
  files:
    routing.lua:
      template: |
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
    route-filters.lua:
      template: |
        -- The route filters that HAProxy's rules cannot express: CORS, mirroring, and header edits before HAProxy 3.4.
        local MIRROR_SOCKET = "{% set socket %}{% include 'routing-mirror-socket' %}{% endset %}{{ socket }}"
        local MAX_MIRRORS_IN_FLIGHT = 128
        local MIRROR_TIMEOUT_MS = 10000

        local function decode(text)
          return (text:gsub("%%(%x%x)", function(hex) return string.char(tonumber(hex, 16)) end))
        end

        local function parameter(txn, name)
          return ("&" .. txn:get_var("txn.filters")):match("&" .. name .. "=([^&]*)")
        end

        -- Iterates over the strings of a header block. Each has its length in HAProxy's variable-length encoding.
        local function block_strings(txn, name)
          local block, position = txn.c:b64dec(parameter(txn, name)), 1
          return function()
            local length, shift = block:byte(position), 4
            position = position + 1
            local more = length >= 240
            while more do
              local byte = block:byte(position)
              length, shift, position, more = length + (byte << shift), shift + 7, position + 1, byte >= 128
            end
            position = position + length
            return block:sub(position - length, position - 1)
          end
        end

        for side, prefix in pairs({ request = "req", response = "res" }) do
          local phase = { side == "request" and "http-req" or "http-after-res" }
          core.register_action("remove_" .. side .. "_headers", phase, function(txn)
            for name in block_strings(txn, side .. "_remove") do
              if name == "" then break end
              txn.http[prefix .. "_del_header"](txn.http, name)
            end
          end)
          core.register_action("add_" .. side .. "_headers", phase, function(txn)
            local next_string = block_strings(txn, side .. "_add")
            for name in next_string do
              if name == "" then break end
              txn.http[prefix .. "_add_header"](txn.http, name, next_string())
            end
          end)
        end

        local function allows_origin(allowed, origin, wildcard)
          for item in allowed:gmatch("[^,]+") do
            local pattern = decode(item)
            local before, after = pattern:match("^(.*)%*(.*)$")
            if pattern == "*" or pattern == origin then return true end
            if before and origin:sub(1, before:len()) == before and origin:sub(origin:len() - after:len() + 1) == after
                and origin:sub(before:len() + 1, -after:len() - 1):match(wildcard) then
              return true
            end
          end
          return false
        end

        -- Browsers take `*` literally in requests with credentials, so the response repeats what was requested.
        local function allowed_list(txn, name, requested)
          local list = decode(parameter(txn, name) or "")
          if ("," .. list .. ","):find(",*,", 1, true) then return txn.sf:req_fhdr(requested) end
          return (list:gsub(",", ", "))
        end

        local function matches_origin(pattern, origin)
          local compiled, regex = Regex.new("(*LIMIT_MATCH=20000)\\A.*?(?:" .. decode(pattern) .. ")", true)
          return compiled and regex:exec(origin)
        end

        -- Without a mode, this follows Gateway API. With one, `*` is sent as it is, a wildcard stands for one label, and every
        -- response has all headers. In the mode `options`, any OPTIONS request counts as a preflight, and in `pass` none does.
        core.register_action("cors_request", { "http-req" }, function(txn)
          local origin, mode, allowed, lines = txn.f:req_fhdr("origin"), parameter(txn, "cors_mode"), parameter(txn, "cors"), {}
          local function add(name, value)
            if value and value ~= "" then table.insert(lines, "access-control-" .. name .. ":" .. value) end
          end
          local pattern = parameter(txn, "cors_pattern")
          local granted = mode and ("," .. allowed .. ","):find(",%2A,", 1, true) and "*"
            or origin and allows_origin(allowed, origin:lower(), mode and "^[%w_-]+$" or "^[%w._-]+$") and origin
            or origin and pattern and matches_origin(pattern, origin) and origin
          local preflight = txn.f:method() == "OPTIONS"
            and (mode == "options" and granted or not mode and origin and txn.f:req_fhdr("access-control-request-method"))
          if granted then
            add("allow-origin", granted)
            add("allow-credentials", parameter(txn, "cors_credentials"))
            add("expose-headers", (decode(parameter(txn, "cors_expose") or ""):gsub(",", ", ")))
            if preflight or mode then
              add("allow-methods", allowed_list(txn, "cors_methods", "access-control-request-method"))
              add("allow-headers", allowed_list(txn, "cors_headers", "access-control-request-headers"))
              add("max-age", parameter(txn, "cors_max_age"))
            end
          end
          table.insert(lines, "vary:Origin")
          txn:set_var("txn.cors_headers", table.concat(lines, "\n"))
          if preflight then txn:set_var("txn.cors_preflight", 1) end
        end)

        -- The route's policy replaces that of the backend.
        core.register_action("cors_response", { "http-after-res" }, function(txn)
          for _, name in ipairs({ "allow-origin", "allow-credentials", "expose-headers" }) do
            txn.http:res_del_header("access-control-" .. name)
          end
          for name, value in txn:get_var("txn.cors_headers"):gmatch("([^:\n]+):([^\n]*)") do
            if name ~= "vary" then txn.http:res_del_header(name) end
            txn.http:res_add_header(name, value)
          end
        end)

        local BODILESS_METHODS = { GET = true, HEAD = true, DELETE = true, OPTIONS = true }
        local HOP_HEADERS = { "connection", "content-length", "expect", "te", "upgrade" }
        local mirrors_in_flight = 0

        -- Returns nil unless the whole body is in the buffer, because a truncated copy would be another request.
        local function whole_body(txn)
          local length = tonumber(txn.sf:req_fhdr("content-length"))
          if length then
            local body = txn.sf:req_body()
            return body:len() == length and body or nil
          end
          if txn.f:req_fhdr("transfer-encoding") then return nil end
          return (txn.sf:req_ver():sub(1, 1) == "1" or BODILESS_METHODS[txn.f:method()]) and "" or nil
        end

        -- A policy may set another destination in `txn.mirror_to`, which may lead back to this route.
        local function send_copy(txn, backend, body, host, path, remote)
          local headers = {}
          for name, values in pairs(txn.http:req_get_headers()) do
            headers[name] = table.move(values, 0, rawlen(values), 1, {})
          end
          for _, name in ipairs(HOP_HEADERS) do headers[name] = nil end
          if host and headers["x-haptic-copy"] then return end
          if host then headers.host, headers["x-haptic-remote"], headers["x-haptic-copy"] = { host }, { remote }, { "1" } end
          -- The client has few methods, so the receiving frontend restores the real one.
          headers["x-haptic-mirror"] = { txn:get_var("proc.mirror_token") .. "|" .. backend .. "|" .. txn.f:method() }
          local request = {
            url = "http://127.0.0.1" .. (path or txn.sf:pathq()), dst = MIRROR_SOCKET, timeout = MIRROR_TIMEOUT_MS,
            headers = headers, body = body ~= "" and body or nil,
          }
          mirrors_in_flight = mirrors_in_flight + 1
          core.register_task(function()
            pcall(function()
              local client = core.httpclient()
              client[request.body and "post" or "get"](client, request)
            end)
            mirrors_in_flight = mirrors_in_flight - 1
          end)
        end

        core.register_action("mirror", { "http-req" }, function(txn)
          local host, path, remote, with_body = (txn:get_var("txn.mirror_to") or ""):match("^(.*)\n(.*)\n(.*)\n(.*)$")
          local body = with_body == "" and "" or whole_body(txn)
          if not body then return end
          for per_million, backend in decode(parameter(txn, "mirror")):gmatch("(%d+):([^,]+)") do
            if mirrors_in_flight < MAX_MIRRORS_IN_FLIGHT and math.random(1000000) <= tonumber(per_million) then
              send_copy(txn, backend, body, host, path, remote)
            end
          end
        end)
