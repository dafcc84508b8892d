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
    global/89-route-checks:
      template: |
        {% for name in ["checks", "readings", "spellings"] %}
        lua-load-per-thread general/route-{{ name }}.lua
        {% endfor %}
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
          {% set guard = targets[0][1] | regex_match("^haptic-closed|[|&]guard=1") %}
          {% if guard %}
            {{ map_entry("decoded-hosts.map", key=[listener, "|"], value="true", guard=true) }}
          {% endif %}
          {% set path = match.path ~ "/?" if match.exact else match.path | regex_replace("/+$", "") ~ "/" %}
          {% set out = namespace() %}
          {{ route_value(out, targets, match.tests, path | length) }}
          {% for host in hosts %}
            {{ map_entry("routes.map", key=[listener, "|", host, "|", path], value=out.value, join="^", order=match.order,
                backends=backends, guard=guard) }}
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
    # A backend may read `/public/..%2Fadmin` or `/admin;x` as `/admin`, so the access control of that path applies too.
    routed/01-readings:
      template: |
        {% set found = "map_str(" ~ map_file("decoded-hosts.map") ~ ")" %}
        {% for key in ["var(txn.host)", "var(txn.host),field(2,.,0),regsub(^,*.)", "str(*)", "var(txn.listener),concat(|)"] %}
        acl haptic_guarded_host {{ key | literal }},{{ found }} -m found
        {% endfor %}
        http-request lua.check_readings if { path -m reg '[%;\\\x80-\xff]|/[/.]' } haptic_guarded_host
    # An old worker gets the access control of new routes, but not their backends. The client must connect again.
    default-backend/10-outdated:
      template: |
        http-request reject if { stopping } { var(txn.filters),param(guard) -m found } !{ var(txn.backend) -m str haptic-default }
    # Some frameworks read `delete` as `DELETE`, which a route's conditions would not.
    filters/59-method:
      template: |
        http-request deny deny_status 400 if { var(txn.filters) -m found } { capture.req.method -m reg [a-z] }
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
    # A rewrite can turn `/files../admin` into `/public/../admin`.
    filters/72-dot-segments:
      template: |
        acl haptic_rewritten var(txn.new_path) -m found
        acl haptic_rewritten var(txn.new_target) -m found
        http-request deny deny_status 400 if haptic_rewritten { path -m reg -i '(/|%2f|\\|%5c)(\.|%2e){2}(/|%2f|\\|%5c|;|%3b|$)' }
    filters/74-header-spellings:
      template: |
        http-request lua.remove_spellings if { var(txn.filters),param(request_remove) -m found } { req.hdr_names -m sub _ }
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
    # A script that edits headers sets `txn.editing` until it has finished. No rule can deny a finished response, but HAProxy
    # replaces it with 500 if an edit fails, and it cannot store a header name of 256 characters.
    filters/79-failed-edits:
      template: |
        http-request deny deny_status 500 if { var(txn.editing) -m found }
        http-after-response add-header {{ "x" * 256 }} 1 if { var(txn.editing) -m found } !{ status 500 }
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
    backends/31-ambiguous:
      template: |
        backend haptic-ambiguous from haptic
          http-request deny deny_status 400
  files:
    route-checks.lua:
      template: |
        -- The calls into HAProxy that could otherwise block a thread or fail unnoticed: matching patterns and adding headers.
        local checks = {}
        package.loaded["haptic.checks"] = checks

        -- PCRE counts backtracking steps, and each of them may scan the whole subject. This limits their product.
        local MAX_SCANNED_BYTES = 1 << 26
        local MAX_STEPS = 100000
        local MAX_CACHED_PATTERNS = 8192
        -- A request that has matched for a slice, or has a long subject, waits for its namespace's share of the thread.
        local SLICE_MS = 5
        local SHORT_SUBJECT_BYTES = 128
        local CPU_SHARE = 0.25
        local MAX_WAIT_MS = 2000
        local MAX_MS_WITHOUT_WAITING = 200

        local busy_until, compiled, compiled_count = {}, {}, 0

        local function milliseconds()
          local now = core.now()
          return now.sec * 1000 + now.usec // 1000
        end

        -- Returns the namespace in `NAMESPACE/NAME` or `KIND/NAMESPACE/NAME`.
        function checks.tenant(route)
          return (route or ""):match("([^/]*)/[^/]*$") or ""
        end

        -- Returns the time budget of one request. Without a tenant, it never waits, as scripts on a finished response must not.
        function checks.budget(tenant)
          return { tenant = tenant, spent = 0 }
        end

        local function wait_for_turn(budget)
          budget.deadline = budget.deadline or milliseconds() + MAX_WAIT_MS
          while (busy_until[budget.tenant] or 0) > milliseconds() do
            assert(busy_until[budget.tenant] < budget.deadline, "the regular expressions of a namespace take too much time")
            core.msleep(busy_until[budget.tenant] - milliseconds())
          end
        end

        local function charge(budget, seconds)
          budget.spent = budget.spent + seconds * 1000
          if not budget.tenant then
            assert(budget.spent < MAX_MS_WITHOUT_WAITING, "a route's regular expressions take too much time")
          elseif budget.spent > SLICE_MS then
            local start = math.max(milliseconds(), busy_until[budget.tenant] or 0)
            busy_until[budget.tenant], budget.spent, budget.is_slow = start + math.ceil(budget.spent / CPU_SHARE), 0, true
          end
        end

        local function is_anchored(pattern)
          local outer = pattern:gsub("^%(%?i%)", ""):gsub("\\.", "x"):gsub("%[%^?.[^%]]*%]", "x")
          return outer:find("^%^[^?*{]") and not outer:gsub("%b()", ""):find("|", 1, true) and not pattern:find("\\Q", 1, true)
        end

        -- PCRE applies its limit to each start position, so the pattern itself does the search.
        local function compile(pattern, steps, suffix)
          local key = steps .. suffix .. " " .. pattern
          if not compiled[key] then
            -- A Unicode property costs several times as much for each byte.
            local limit = math.min(MAX_STEPS, pattern:find("\\[pPX]") and steps // 16 or steps)
            local start = is_anchored(pattern) and "" or "(?s:.*?)\\K"
            local valid, regex = Regex.new(("(*LIMIT_MATCH=%d)\\A(?:%s(?:%s)%s)"):format(limit, start, pattern, suffix), true)
            assert(valid, "a route has an invalid regular expression")
            if compiled_count >= MAX_CACHED_PATTERNS then compiled, compiled_count = {}, 0 end
            compiled[key], compiled_count = regex, compiled_count + 1
          end
          return compiled[key]
        end

        local function run(budget, pattern, suffix, subject)
          if budget.tenant and (budget.is_slow or subject:len() > SHORT_SUBJECT_BYTES) then wait_for_turn(budget) end
          local length, before = 512, os.clock()
          while length < subject:len() do length = length * 2 end
          local matched, groups = compile(pattern, MAX_SCANNED_BYTES // length, suffix):match(subject)
          charge(budget, os.clock() - before)
          return matched and groups or nil
        end

        -- Returns the first match and its groups, or nil. Raises an error at a limit, which must not count as a mismatch.
        function checks.match(budget, pattern, subject)
          local groups = run(budget, pattern, "", subject)
          -- HAProxy reports a limit as a mismatch. With an empty alternative, a pattern can fail in no other way.
          assert(groups or run(budget, pattern, "|", subject), "a route's regular expression backtracks too much")
          return groups
        end

        -- Adds a header to the message `req` or `res`. HAProxy does not report that the buffer is full.
        function checks.add_header(txn, message, name, value)
          local count = txn.f[message .. "_fhdr_cnt"]
          local before = count(txn.f, name)
          txn.http[message .. "_add_header"](txn.http, name, value)
          assert(count(txn.f, name) > before, "a route's headers do not fit into the buffer")
        end

        -- Runs `edit`, and makes the rules fail the request unless it returns. A response with status 500 is left as it is.
        function checks.editing(edit)
          return function(txn)
            if txn:get_var("txn.editing") then return end
            txn:set_var("txn.editing", 1)
            edit(txn)
            txn:unset_var("txn.editing")
          end
        end
    route-readings.lua:
      template: |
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
          -- The maps have bytes above 127 as escapes.
          path = path:gsub("[\128-\255]", function(byte) return ("%%%02X"):format(byte:byte()) end)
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
    route-spellings.lua:
      template: |
        -- CGI-style servers treat `_` as `-`, so a route that removes or replaces a header removes all its spellings.
        local checks = require("haptic.checks")

        core.register_action("remove_spellings", { "http-req" }, checks.editing(function(txn)
          local block = txn.c:b64dec(("&" .. txn:get_var("txn.filters")):match("&request_remove=([^&]*)"))
          local names = {}
          -- The block has each name after its length, which takes one byte below 240 and two above.
          local position = 1
          while block:byte(position) ~= 0 do
            local length = block:byte(position)
            if length >= 240 then length, position = length + (block:byte(position + 1) << 4), position + 1 end
            names[block:sub(position + 1, position + length):lower():gsub("_", "-")] = true
            position = position + length + 1
          end
          for name in pairs(txn.http:req_get_headers()) do
            if names[name:gsub("_", "-")] then txn.http:req_del_header(name) end
          end
        end))
    routing.lua:
      template: |
        -- Finds the listener and the target where map lookups alone cannot: deep wildcards, tests and weights.
        local checks = require("haptic.checks")
        local listeners = Map.new("maps/listeners.map", Map._str)
        local routes = Map.new("maps/routes.map", Map._beg)

        local MAX_HOST = 253
        local MAX_KEY_PATH = 4096
        local MAX_CACHED_BYTES = 1024 * 1024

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
            test.pattern = "^(?:" .. decode(value) .. ")\\z"
          end
          return test
        end

        local function parse_candidate(text)
          local length, tests, targets = text:match("^%?(%d+)([^>]*)>(.*)$")
          if not length then return { tests = {}, total = 1, { limit = 1, target = text } } end
          local candidate = { key_length = tonumber(length), tests = {}, total = 0 }
          candidate.tenant = checks.tenant(targets:match("|([^|!]*)"))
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

        function subjects.method(txn) return txn.sf:method():upper() end
        function subjects.path(txn, _, request) return request.path or txn.f:path() end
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

        local function matches(request, tenant, pattern, value)
          request.budgets = request.budgets or {}
          request.budgets[tenant] = request.budgets[tenant] or checks.budget(tenant)
          return checks.match(request.budgets[tenant], pattern, value)
        end

        local function passes(txn, candidate, request)
          for _, test in ipairs(candidate.tests) do
            local value = subjects[test.subject](txn, test.name, request)
            if not value then return false end
            if value ~= test.value and not (test.pattern and matches(request, candidate.tenant, test.pattern, value)) then
              return false
            end
          end
          return true
        end

        -- Returns a target of the first candidate that passes its tests, or nil and the length of the entry's path.
        local function choose(txn, value, request)
          local candidates = parse_candidates(value)
          for _, candidate in ipairs(candidates) do
            if passes(txn, candidate, request) then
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
          local full_path = (request.path and request.path .. "/?" or txn:get_var("txn.route_path") or ""):sub(1, MAX_KEY_PATH)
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

        require("haptic.readings").listener = function(txn, path)
          return search(txn, txn:get_var("txn.listener"), { path = path }, {})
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

        -- After an error, the request must not reach another route.
        core.register_action("select_target", { "http-req", "tcp-req" }, function(txn, otherwise)
          local request, value, listener = {}, txn:get_var("txn.backend"), txn:get_var("txn.listener")
          txn:set_var("txn.backend", "haptic-invalid")
          local target, length = choose(txn, value, request)
          if not target and listener then target = search(txn, listener, request, { value = value, length = length }) end
          txn:set_var("txn.backend", target or otherwise)
        end, 1)
    route-filters.lua:
      template: |
        -- The route filters that HAProxy's rules cannot express: CORS, mirroring, and header edits before HAProxy 3.4.
        local checks = require("haptic.checks")

        local MIRROR_SOCKET = "{% set socket %}{% include 'routing-mirror-socket' %}{% endset %}{{ socket }}"
        -- The limit for each namespace and thread.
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
          core.register_action("remove_" .. side .. "_headers", phase, checks.editing(function(txn)
            for name in block_strings(txn, side .. "_remove") do
              if name == "" then break end
              txn.http[prefix .. "_del_header"](txn.http, name)
            end
          end))
          core.register_action("add_" .. side .. "_headers", phase, checks.editing(function(txn)
            local next_string = block_strings(txn, side .. "_add")
            for name in next_string do
              if name == "" then break end
              checks.add_header(txn, prefix, name, next_string())
            end
          end))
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

        local function matches_origin(txn, pattern, origin)
          return checks.match(checks.budget(checks.tenant(txn:get_var("txn.route"))), decode(pattern), origin)
        end

        -- Without a mode, this follows Gateway API. With one, `*` is sent as it is, a wildcard stands for one label, and every
        -- response has all headers. In the mode `options`, any OPTIONS request counts as a preflight, and in `pass` none does.
        core.register_action("cors_request", { "http-req" }, checks.editing(function(txn)
          local origin, mode, allowed, lines = txn.f:req_fhdr("origin"), parameter(txn, "cors_mode"), parameter(txn, "cors"), {}
          local function add(name, value)
            if value and value ~= "" then table.insert(lines, "access-control-" .. name .. ":" .. value) end
          end
          local pattern = parameter(txn, "cors_pattern")
          local granted = mode and ("," .. allowed .. ","):find(",%2A,", 1, true) and "*"
            or origin and allows_origin(allowed, origin:lower(), mode and "^[%w_-]+$" or "^[%w._-]+$") and origin
            or origin and pattern and matches_origin(txn, pattern, origin) and origin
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
        end))

        -- The route's policy replaces that of the backend.
        core.register_action("cors_response", { "http-after-res" }, checks.editing(function(txn)
          for _, name in ipairs({ "allow-origin", "allow-credentials", "expose-headers" }) do
            txn.http:res_del_header("access-control-" .. name)
          end
          for name, value in txn:get_var("txn.cors_headers"):gmatch("([^:\n]+):([^\n]*)") do
            if name ~= "vary" then txn.http:res_del_header(name) end
            checks.add_header(txn, "res", name, value)
          end
        end))

        local BODILESS_METHODS = { GET = true, HEAD = true, DELETE = true, OPTIONS = true }
        local HOP_HEADERS = { "connection", "content-length", "expect", "te", "upgrade" }
        local mirrors_in_flight = {}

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

        -- A policy may set another destination in `txn.mirror_to`, which may lead back to this route. `txn.depth` and
        -- `txn.copy_marks` hold the loop guards from before the route's header edits.
        local function send_copy(txn, tenant, backend, body, host, path, remote)
          local headers = {}
          for name, values in pairs(txn.http:req_get_headers()) do
            headers[name] = table.move(values, 0, rawlen(values), 1, {})
          end
          for _, name in ipairs(HOP_HEADERS) do headers[name] = nil end
          local depth = txn:get_var("txn.depth")
          if depth then headers["x-haptic-depth"] = depth ~= "" and { tostring(depth) } or nil end
          if host then
            -- Only the route's own mark prevents a copy. Neither a client nor another route's mirror can compute it.
            local marks = txn:get_var("txn.copy_marks") or txn.sf:req_fhdr("x-haptic-copy")
            local mark = txn.sc:hex(txn.sc:sha2(txn:get_var("proc.mirror_token") .. "|copy|" .. txn:get_var("txn.route"))):sub(1, 16)
            if marks:find(mark, 1, true) then return end
            headers.host, headers["x-haptic-remote"], headers["x-haptic-copy"] = { host }, { remote }, { marks .. mark }
          end
          -- The client has few methods, so the receiving frontend restores the real one.
          headers["x-haptic-mirror"] = { txn:get_var("proc.mirror_token") .. "|" .. backend .. "|" .. txn.f:method() }
          -- HAProxy 3.0 copies the headers into an array of this size without a check.
          local room = {{ ([101] + hook("global") | regex_findall("(?m)^\\s*tune\\.http\\.maxhdr\\s+(\\d+)")) | last | int }}
          for _, values in pairs(headers) do
            for _ in pairs(values) do room = room - 1 end
          end
          if room <= 0 then return nil end
          local request = {
            url = "http://127.0.0.1" .. (path or txn.sf:pathq()), dst = MIRROR_SOCKET, timeout = MIRROR_TIMEOUT_MS,
            headers = headers, body = body ~= "" and body or nil,
          }
          mirrors_in_flight[tenant] = (mirrors_in_flight[tenant] or 0) + 1
          core.register_task(function()
            pcall(function()
              local client = core.httpclient()
              client[request.body and "post" or "get"](client, request)
            end)
            mirrors_in_flight[tenant] = mirrors_in_flight[tenant] > 1 and mirrors_in_flight[tenant] - 1 or nil
          end)
        end

        core.register_action("mirror", { "http-req" }, function(txn)
          local host, path, remote, with_body = (txn:get_var("txn.mirror_to") or ""):match("^(.*)\n(.*)\n(.*)\n(.*)$")
          local body = with_body == "" and "" or whole_body(txn)
          if not body then return end
          local tenant = checks.tenant(txn:get_var("txn.route"))
          for per_million, backend in decode(parameter(txn, "mirror")):gmatch("(%d+):([^,]+)") do
            if (mirrors_in_flight[tenant] or 0) < MAX_MIRRORS_IN_FLIGHT and math.random(1000000) <= tonumber(per_million) then
              send_copy(txn, tenant, backend, body, host, path, remote)
            end
          end
        end)
