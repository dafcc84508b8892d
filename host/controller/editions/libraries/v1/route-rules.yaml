# The part of the library `annotations` for regex paths, rewrites, redirects and locations.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: route-rules
spec:
  revision: "1"
  templateSnippets:
    annotation-parts/route-rules: {template: route-rules}
    global/92-route-rules:
      template: |
        {% set maps = ["path-exact.map", "path-prefix-exact.map", "path-prefix.map", "host-default.map", "closed-paths.map"] %}
        {% for name in maps %}{% set path = map_file(name) %}{% endfor %}
    annotated-paths:
      template: |
        {# Sets `match.kind` and `match.text` for the plain maps, and for a regex also `match.pattern` and its literal `match.prefix`. #}
        {% macro classify(match, path, options) %}
          {% set text, type = path | dig("path") or "/", path.pathType %}
          {% set kind = "default" if type == "Default" else "regex" if options.get("use-regex") else options.get("path-type", "prefix")
              if type == "ImplementationSpecific" else type | lower %}
          {% set text = (text.removesuffix("/") or "/") if kind == "begin" and options.get("trim-path-slash") else text %}
          {% set match.pattern, match.prefix, match.length = none, text | regex_search("^[A-Za-z0-9/_~-]*"), text | length %}
          {% if kind == "regex" %}
            {% set out = namespace(value=none) %}
            {% with visible = [text, out] %}{% include "annotation-form/regex" %}{% endwith %}
            {% if out.value is none or text is not startingwith("/") %}
              {{ fail("path `" ~ text ~ "` is not a regular expression of at most 512 characters that starts with /", reason="InvalidValue",
                  hint="fix spec.rules[].http.paths[].path") }}
            {% endif %}
            {% set rest, outer = text[match.prefix | length:], namespace(text=text | regex_replace("\\\\.|\\[\\^?\\]?(?:\\\\.|[^\\]])*\\]", "")) %}
            {% for _ in range(text.count("(")) %}
              {% set outer.text = outer.text | regex_replace("\\([^()]*\\)", "") %}
            {% endfor %}
            {% set match.prefix = "/" if "|" in outer.text else (match.prefix[:-1] or "/") if rest | regex_match("^[?*{]") else match.prefix %}
            {% set match.pattern = ("" if options.get("regex-case") and not options.get("use-regex") else "(?i)") ~ "^(?:" ~ text ~ ")" %}
            {# A pattern that takes all of its prefix also claims the plain path, so that the older Ingress keeps it. #}
            {% set match.text, match.kind = match.prefix, "begin" if rest | regex_match("^(?:\\??(?:\\.\\*|\\(\\.\\*\\))\\$?)?$")
                else "prefix" if rest | regex_match("^\\((?:/\\|\\$|\\$\\|/)\\)(?:\\.\\*|\\(\\.\\*\\))?$") else "regex" %}
          {% else %}
            {% set encoded = encode_url_path(text) %}
            {% if not encoded | regex_match("^/(?:[A-Za-z0-9._~!$&()*+,;=:@/^|\\[\\]\\\\-]|%[0-9A-Fa-f]{2})*$") %}
              {{ fail("a path must start with / and contain only URL path characters", reason="InvalidValue",
                  hint="fix spec.rules[].http.paths[].path, or set haptic.rs/use-regex; write other characters as %XX") }}
            {% elif encoded | regex_match("[\\\\^$*()\\[\\]|]") %}
              {{ warn("path " ~ encoded ~ " looks like a pattern; it is taken literally", reason="InvalidValue", hint="set haptic.rs/use-regex if it is one") }}
            {% endif %}
            {% set match.kind, match.text = kind, normalize_url_path(encoded) if normalize_paths else encoded %}
            {% if options.get("ignore-case") in [true, kind] and kind in ["begin", "exact"] and text | lower != text | upper and "%" not in encoded %}
              {% set match.pattern = "(?i)^" ~ text | regex_replace("[^A-Za-z0-9/]", "\\$0") ~ ("$" if kind == "exact" else "") %}
            {% endif %}
          {% endif %}
        {% endmacro %}

        {% macro claim(hosts, match, target, backends) %}
          {% set stem = match.text | regex_replace("/+$", "") %}
          {% set keys = {"exact": [["path-exact.map", match.text]], "regex": [], "default": [["host-default.map", ""]],
              "prefix": [["path-prefix.map", stem ~ "/"]] + ([["path-prefix-exact.map", stem]] if stem else []),
              "begin": [["path-prefix.map", match.text]] + ([["path-prefix-exact.map", stem]] if stem == match.text else [])}[match.kind] %}
          {% set guard = target | regex_match("^haptic-closed|[|&]guard=1") %}
          {# A backend reads `/%40admin` and `/@admin` as the same path. #}
          {% set decoded = keys | map("last") | map("url_decode_only", "@:!$&()*+,=") | list %}
          {% set keys = (keys + (keys | map("first") | zip(decoded) | map("list") | list if guard else [])) | unique | list %}
          {% for host in hosts %}
            {% for map, key in keys if not match.pattern or map ~ host ~ key not in ingress.claimed %}
              {{ map_entry(map, key=host ~ key or "*", value=target, backends=backends, guard=guard) }}
              {% set ingress.claimed = ingress.claimed + ([map ~ host ~ key] if match.pattern else []) %}
            {% endfor %}
            {% if match.pattern %}
              {% set key = match.pattern | url_encode(safe="/()?$*.") %}
              {{ map_entry("path-regex-targets.map", key=[host, "~", key], value=target, backends=backends, guard=guard) }}
              {% set start, owner = host ~ match.prefix | lower, namespace_name ~ ":" ~ (item.metadata.name | sha256)[:12] %}
              {{ map_entry("path-regex-targets.map", key=[start, "~", owner], join="^", value=[match.length, "" if match.kind == "regex" else "+", key] | join(":"),
                  guard=guard) }}
              {% if start not in ingress.claimed %}
                {{ map_entry("path-regex.map", key=start, join="^", value=match.prefix | length ~ ":" ~ owner, guard=guard) }}
                {% set ingress.claimed = ingress.claimed + [start] %}
              {% endif %}
            {% endif %}
          {% endfor %}
        {% endmacro %}
    # Redirects for requests that no path takes. Any rule of their host wins over them.
    annotated-hosts:
      template: |
        {% set out, redirects = namespace(), namespace(all=[]) %}
        {% for host in hosts if options.get("www-redirect") and host | regex_match(host_pattern) and host is not startingwith("*") %}
          {% set redirects.all = redirects.all + [[host[4:] if host is startingwith("www.") else "www." ~ host, host]] %}
        {% endfor %}
        {% for source in options.get("redirect-from") or [] if first_host and first_host is not startingwith("*") %}
          {% set redirects.all = redirects.all + [[source, first_host]] %}
        {% endfor %}
        {% for source, host in redirects.all if source not in hosts and not collected_keys("ingress-host-names", namespace_name, source, "rule")
            and collected("ingress-host-owners", source) | first | default(namespace_name) == namespace_name %}
          {{ route_target(out, "haptic-default", namespace_name ~ "/", policy={"rules": [["return", options.get("redirect-from-code", 308), "$scheme://" ~ host ~ "$request_uri"]]}) }}
          {{ map_entry("host-default.map", key=source, value=out.target) }}
          {% set state.extra_hosts = dict(state.extra_hosts, **{source: host}) %}
        {% endfor %}
        {% for alias in ingress.aliases %}
          {% set state.extra_hosts = dict(state.extra_hosts, **{alias: first_host}) %}
        {% endfor %}
        {% from "annotated-paths" import claim %}
        {% for host in hosts if "app-root" in options and host | regex_match(host_pattern) and not shared.closed and host not in ingress.roots %}
          {{ route_target(out, "haptic-default", namespace_name ~ "/",
              policy={"rules": [["if", ["$uri", "=", "/"], {"rules": [["return", 302, "$scheme://$http_host" ~ options["app-root"]]]}]]}) }}
          {{ claim([host], {"kind": "regex", "text": "/", "pattern": "^/$", "prefix": "/", "length": 0}, out.target, []) }}
        {% endfor %}
        {% if shared.policy.get("certificate") and not shared.closed %}
          {% include "annotated-borrowed-certificates" %}
        {% endif %}
  files:
    route-patterns.lua:
      template: |
        -- Matches regex paths, and decides whether one of them wins over the plain path that the map lookups found.
        local Request = require("haptic.request")
        local checks, readings = require("haptic.checks"), require("haptic.readings")
        local patterns = Map.new("maps/path-regex.map", Map._beg)
        local targets = Map.new("maps/path-regex-targets.map", Map._str)
        local decoded_hosts = Map.new("maps/decoded-hosts.map", Map._str)
        local exact_paths = Map.new("maps/path-exact.map", Map._str)
        local whole_prefixes = Map.new("maps/path-prefix-exact.map", Map._str)
        local prefixes = Map.new("maps/path-prefix.map", Map._beg)
        local host_defaults = Map.new("maps/host-default.map", Map._str)
        local closed_paths = Map.new("maps/closed-paths.map", Map._beg)

        local parse_patterns = Request.cached(function(line)
          local parsed = {}
          for length, claims, key in line:gmatch("(%d+):(%+?):([^^]+)") do
            table.insert(parsed, { length = tonumber(length), claims_prefix = claims ~= "", key = key, pattern = Request.decode(key) })
          end
          return parsed
        end)

        -- Returns the length of a line's literal prefix, its namespaces from the oldest, and the Ingresses of each.
        local parse_owners = Request.cached(function(line)
          local owners = { namespaces = {}, ingresses = {} }
          for length, namespace, ingress in line:gmatch("(%d+):([^:]*):(%x+)") do
            if not owners.ingresses[namespace] then
              table.insert(owners.namespaces, namespace)
              owners.length, owners.ingresses[namespace] = tonumber(length), {}
            end
            table.insert(owners.ingresses[namespace], ingress)
          end
          return owners
        end)

        local function stem_length(path)
          return path:len() - (path:sub(-1) == "/" and 1 or 0)
        end

        local function is_guarded(target)
          return target:find("^haptic%-closed") or target:find("[|&]guard=1")
        end

        local function namespace_of(target)
          return target:match("^[^|]*|([^/|]*)/") or target:match("^[^_]*")
        end

        -- Returns the lines for a path, and the namespaces whose patterns can win: by longer literal prefix, and then by age.
        -- A long pattern therefore cannot take over another tenant's paths, and is not even read for them.
        local function find_lines(host, path, taken, owner)
          local lines, namespaces, seen = {}, {}, {}
          while path ~= "" do
            local line = patterns:lookup(host .. path)
            if not line then break end
            local owners = parse_owners(line)
            local prefix = path:sub(1, owners.length)
            table.insert(lines, { prefix = prefix, ingresses = owners.ingresses })
            local contenders = stem_length(prefix) > taken and owners.namespaces or owners.ingresses[owner] and { owner } or {}
            for _, namespace in ipairs(contenders) do
              if not seen[namespace] then table.insert(namespaces, namespace) end
              seen[namespace] = true
            end
            path = prefix:sub(1, -2)
          end
          return lines, namespaces
        end

        -- Returns a namespace's patterns, the longest first.
        local function find_candidates(host, lines, namespace)
          local found = {}
          for _, line in ipairs(lines) do
            for _, ingress in ipairs(line.ingresses[namespace] or {}) do
              local key = host .. line.prefix .. "~" .. namespace .. ":" .. ingress
              for _, parsed in ipairs(parse_patterns(targets:lookup(key) or "")) do
                table.insert(found, { parsed = parsed, stem = stem_length(line.prefix), order = rawlen(found) })
              end
            end
          end
          table.sort(found, function(a, b)
            if a.parsed.length ~= b.parsed.length then return a.parsed.length > b.parsed.length end
            return a.order < b.order
          end)
          return found
        end

        -- Returns the target of the pattern of `host` that wins over `plain`, whose path has `taken` characters, or nil.
        local function match_host(host, path, subject, plain, taken)
          local owner = plain and namespace_of(plain) or ""
          local lines, namespaces = find_lines(host, path:lower(), taken, owner)
          for _, namespace in ipairs(namespaces) do
            local budget = checks.budget(namespace)
            for _, candidate in ipairs(find_candidates(host, lines, namespace)) do
              local parsed = candidate.parsed
              local target = targets:lookup(host .. "~" .. parsed.key)
              -- Within a namespace the longer text wins, but a wider open pattern never takes a protected path.
              local by_text = target and namespace == owner and not parsed.claims_prefix
                and (candidate.stem >= taken or is_guarded(target) or not is_guarded(plain))
              local wins = target == plain or (by_text and parsed.length or candidate.stem) > taken
              if target and wins and Request.match(parsed.pattern, subject, budget) then return target end
            end
          end
        end

        -- Returns the target for the path that the rules have looked up.
        local function find_target(txn, plain)
          local exact, whole, prefix = txn:get_var("txn.plain_keys"):match("^([^?]*)%?([^?]*)%?(.*)$")
          local path, own_host = txn:get_var("txn.path") or "", txn:get_var("txn.host") or ""
          local subject = Request.normalize(Request.decode(path))
          for _, host in ipairs({ own_host, txn:get_var("txn.wildcard") or "", "" }) do
            local is_last = txn:get_var("txn.key") == host .. path
            if is_last and exact ~= "" then return plain end
            local key = is_last and (whole ~= "" and whole or prefix) or ""
            local target = match_host(host, path, subject, plain, key == "" and -1 or stem_length(key) - host:len())
            if target or is_last then return target or plain end
          end
        end

        -- Returns the plain target of a path and the length of its key's path. Lua gets no key from a lookup, so this
        -- bisects for it.
        local function find_prefix(host, path)
          local target, low, high = whole_prefixes:lookup(host .. path), 1, path:len()
          if target then return target, stem_length(path) end
          target = prefixes:lookup(host .. path)
          if not target then return host_defaults:lookup(host == "" and "*" or host), -1 end
          while low < high do
            local middle = (low + high) // 2
            if prefixes:lookup(host .. path:sub(1, middle)) == target then high = middle else low = middle + 1 end
          end
          return target, stem_length(path:sub(1, low))
        end

        -- Returns the target that the rules and `find_target` would select for another reading of the path.
        function readings.ingress(txn, path)
          local own_host = txn:get_var("txn.host") or ""
          local hosts = { own_host, "*." .. (own_host:match("%.(.*)") or ""), "" }
          for index, host in ipairs(hosts) do
            local target = exact_paths:lookup(host .. path)
            if not target then
              local plain, taken = find_prefix(host, path)
              target = match_host(host, path, Request.decode(path), plain, taken) or plain
            end
            for passed = 1, target and index or 0 do
              if closed_paths:lookup((namespace_of(target) .. "|" .. hosts[passed] .. path):lower()) then return "haptic-closed" end
            end
            if target then return target end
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
    route-rules.lua:
      template: |
        -- Runs the rules of a policy: rewrites, redirects, conditions and locations, with the semantics that nginx has for them.
        local Request = require("haptic.request")
        local rules = {}
        package.loaded["haptic.rules"] = rules

        local REDIRECTS = { [301] = true, [302] = true, [303] = true, [307] = true, [308] = true }
        local MAX_REWRITE_ROUNDS = 11
        local UNSAFE_IN_URL = '[\0- "#%%?\127-\255]'
        local UNSAFE_IN_QUERY = '[\0- "#%%&+;<>?\\^`{|}\127-\255]'

        local function matches(request, pattern, subject)
          local groups = Request.match(pattern, subject, request.budget)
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
          if policy.pattern then return Request.match(policy.pattern, request.path, request.budget) end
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
