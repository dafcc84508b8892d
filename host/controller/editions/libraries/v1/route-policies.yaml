# Enforces the policies of routes, which are data in their map values. docs/development/annotations.md has the formats.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: route-policies
spec:
  revision: "1"
  templateSnippets:
    annotation-parts/route-policies: {template: route-policies}
    # The stick counters 0 to 2 stay free for the configuration's own rules.
    global/91-route-policies:
      template: |
        {% set maps = [map_file("credentials.map", sensitive=true), map_file("path-regex-targets.map"), map_file("decoded-hosts.map")] %}
        tune.stick-counters 5
        {% for name in ["request", "patterns", "rules", "passwords", "access", "policy"] %}
        lua-load-per-thread general/route-{{ name }}.lua
        {% endfor %}
        lua-load general/route-rates.lua
    # HAProxy shares its session cache between host names. A resumed session counts only if a full handshake has verified the
    # same certificate with the same version of the same CA. A wildcard's CA is irrelevant if the host's own certificate was served.
    frontend/00-accept-tls:
      template: |
        {% set cas = map_file("client-cas.map") %}
        acl haptic_client_certificate ssl_c_used
        tcp-request session set-var(sess.client_ca) ssl_fc_sni,lower,map_str({{ cas }},-) if haptic_client_certificate { fe_name -m str https }
        tcp-request session set-var(sess.wildcard_ca) ssl_fc_sni,lower,regsub('^[^.]*','*'),map_str({{ cas }},-) if haptic_client_certificate
        tcp-request session set-var(sess.served) ssl_f_der,sha2(256),hex if haptic_client_certificate
        tcp-request session set-var(sess.wildcard_ca) str(-) if haptic_client_certificate { ssl_fc_sni,concat(|,sess.served),lower,map_str({{ cas }}) -m found }
        {% set versions = map_file("client-ca-versions.map") %}
        tcp-request session set-var(sess.ca_version) var(sess.wildcard_ca),map_str({{ versions }})
        tcp-request session set-var(sess.ca_version) var(sess.client_ca),map_str({{ versions }})
        tcp-request session track-sc4 ssl_c_sha1,hex,concat(|,sess.client_ca),concat(|,sess.wildcard_ca),concat(|,sess.ca_version),sha2 table haptic-client-certificates if { var(sess.client_ca) -m found }
        tcp-request session sc-set-gpt0(4) 1 if { var(sess.client_ca) -m found } !{ ssl_fc_is_resumed }
        tcp-request session set-var(sess.client_verified) int(1) if { var(sess.client_ca) -m found } { sc_get_gpt0(4) eq 1 } { ssl_c_verify 0 }
    # The next snippets replace these headers, but the option `client-address-header` may name one of them.
    frontend/09-address-headers:
      template: |
        {% if not trusted_proxies %}
        http-request set-var(txn.sent_x_forwarded_for) req.hdr(x-forwarded-for,-1)
        http-request set-var(txn.sent_x_real_ip) req.hdr(x-real-ip,-1)
        {% endif %}
    # Without the hook `routed`, an override of `frontend/50-routing` selects the backend before `routed/99-metered` could.
    frontend/49-metered:
      template: |
        {% if not find_templates("hook\\(\\s*.routed.\\s*\\)") %}
        {% include "routed/99-metered" %}
        {% endif %}
    # A backend may decode `/public/..%2Fadmin`, so on hosts with access control that path gets the route of `/admin`.
    routing-path/50-decode-slashes:
      template: |
        http-request lua.decode_slashes if { var(txn.path) -m sub %2F %2f }
    # Regex paths are filed under their literal prefix, so other requests never call Lua. `txn.key` is the last key that
    # frontend/50-routing looked up, and `txn.wildcard` is set if the exact host had no route.
    routed/00-match-patterns:
      template: |
        {% set found = "lower,map_beg(" ~ map_file("path-regex.map") ~ ")" %}
        acl haptic_patterns var(txn.key),{{ found }} -m found
        acl haptic_patterns var(txn.wildcard),concat(,txn.path),{{ found }} -m found
        acl haptic_patterns var(txn.wildcard),regsub(.*,),concat(,txn.host),concat(,txn.path),{{ found }} -m found
        http-request set-var-fmt(txn.plain_keys) '%[var(txn.key),map_str_key(maps/path-exact.map)]?%[var(txn.key),map_str_key(maps/path-prefix-exact.map)]?%[var(txn.key),map_beg_key(maps/path-prefix.map)]' if haptic_patterns !{ var(txn.listener) -m found }
        http-request lua.match_patterns if { var(txn.plain_keys) -m found }
    routed/31-hsts:
      template: |
        http-request set-var(txn.hsts) var(txn.filters),param(hsts),url_dec if { var(txn.scheme) -m str https }
    # A connection outlives its handshake. After a change of the CA or its revocation list, the client must connect again.
    filters/60-client-ca:
      template: |
        {% set current = "map_str(" ~ map_file("client-ca-versions.map") ~ "),strcmp(sess.ca_version)" %}
        acl haptic_current_ca var(sess.client_ca),{{ current }} eq 0
        acl haptic_current_ca var(sess.wildcard_ca),{{ current }} eq 0
        http-request deny deny_status 421 hdr Connection close if { var(sess.ca_version) -m found } !haptic_current_ca
    filters/61-body-size:
      template: |
        http-request set-var(txn.body_limit) var(txn.filters),param(body) if !{ internal.htx.has_eom } || { req.body_len gt 0 }
        acl haptic_too_large req.body_size,sub(txn.body_limit) gt 0
        acl haptic_too_large req.body_len,sub(txn.body_limit) gt 0
        acl haptic_too_large req.hdr_val(content-length),sub(txn.body_limit) gt 0
        http-request deny deny_status 413 if { var(txn.body_limit) -m found } haptic_too_large
        http-request unset-var(txn.body_limit) if { var(txn.body_limit) -m found } { req.hdr(content-length) -m found } || { var(txn.body_limit) -m found } { internal.htx.has_eom }
    # HAProxy continues after an error in Lua, so the last rule rejects every request that the script did not admit.
    filters/65-policy:
      template: |
        acl haptic_policy var(txn.filters),param(policy) -m found
        http-request lua.start_policy if haptic_policy
        http-request lua.redirect_to_https if { var(txn.scheme) -m str http } { var(txn.filters),param(https) -m int gt 0 }
        http-request track-sc3 var(txn.connection_key) table haptic-connections
        http-request lua.limit_rate if { var(txn.rates) -m found }
        http-request lua.finish_policy if haptic_policy
        {% for status in error_pages | sort %}
        http-request return status {{ status }} default-errorfiles if { var(txn.error_page) -m int {{ status }} }
        {% endfor %}
        {# A rule needs a fixed status, so `edit_response` sets the real one. 3.0 percent-encodes an lf-string's line breaks. #}
        {% if haproxy.at_least(3, 2) %}
        http-request return status 500 content-type text/plain lf-string %[var(txn.reply)] if { var(txn.reply) -m found }
        {% else %}
        http-request use-service lua.reply if { var(txn.reply) -m found }
        {% endif %}
        http-request deny deny_status 500 if haptic_policy !{ var(txn.admitted) -m found }
        http-response lua.replace_error if { var(txn.replaces_errors) -m found }
        {% if haproxy.at_least(3, 2) %}
        http-response return status 500 content-type text/plain lf-string %[var(txn.reply)] if { var(txn.reply) -m found }
        {% endif %}
        http-after-response lua.edit_response if { var(txn.edits_response) -m found }
    # Lua's `req_set_uri` would make the target of an HTTP/2 request an absolute URL.
    filters/66-target:
      template: |
        http-request set-pathq %[var(txn.new_target)] if { var(txn.new_target) -m found }
    # A filter would slow down every request of its section, and a backend that has one cannot be added at run time. Requests
    # whose bytes must be counted therefore take a second hop inside HAProxy.
    routed/99-metered:
      template: |
        use_backend haptic-metered if { var(txn.body_limit) -m found } || { var(txn.bandwidth) -m found }
    # Include this in the body of a backend. Older versions of HAProxy need the other settings in the profile.
    route-policies-backend:
      template: |
        {% include "routing-backend" %}
        {% for name in ["tunnel"] + (["connect", "queue"] if haproxy.at_least(3, 4) else []) %}
        http-request set-timeout {{ name }} var(txn.filters),param({{ name }}) if { var(txn.filters),param({{ name }}) -m found }
        {% endfor %}
    global/93-older-haproxy:
      template: |
        {% if not haproxy.at_least(3, 2) %}
        lua-load general/route-pages.lua
        lua-load-per-thread general/route-trailers.lua
        {% endif %}
    filters/65-policy-pages:
      template: |
        {# From 3.2 on, `65-policy` sends an error page itself. In both cases, `edit_response` sets its status and headers. #}
        {% if not haproxy.at_least(3, 2) %}
        http-response lua.send_error_page if { var(txn.reply) -m found }
        http-response lua.end_response if { var(txn.reply) -m found }
        {% endif %}
    defaults/35-trailers:
      template: |
        {# Some backends merge trailers into the headers, where a client could forge an identity. 3.0 has `filters/00-deny-trailers`. #}
        {% if haproxy.at_least(3, 2) %}
        option http-drop-request-trailers
        {% endif %}
    filters/86-metered-tunnels:
      template: |
        {# The backend `haptic-metered` has filters, so HAProxy 3.0 applies the client and server timeouts to its tunnels. #}
        http-response set-timeout client var(txn.tunnel_timeout) if { var(txn.tunnel_timeout) -m found }
    filters/00-deny-trailers:
      template: |
        {# HAProxy 3.0 cannot remove trailers, and a rule sees only those that have arrived. Watching for later ones would need a
           hop, in which streams hold each other up. A route does not say which headers its checks set, so every check counts. #}
        {% if not haproxy.at_least(3, 2) %}
        acl haptic_sets_identity var(txn.filters),param(policy) -m sub '"consumer":' '"copy":' '"auth_set":' '"certificate":' remote_user
        acl haptic_sets_identity var(txn.filters),param(checks) -m found
        http-request lua.await_trailers if { internal.htx.has_eom -m int 0 } { fc_http_major ge 2 } haptic_sets_identity
        http-request deny deny_status 400 if { req.fhdr(trailer) -m found } haptic_sets_identity
        http-request deny deny_status 400 if { internal.htx_blk.type(tail) -m str HTX_BLK_EOT } haptic_sets_identity !{ lua.has_trailers -m int 0 }
        {% endif %}
    # Any local process can connect to these sockets, so each request carries the worker's token.
    frontends/96-route-policies:
      template: |
        {% set socket %}{% include "routing-mirror-socket" %}{% endset %}
        {% macro field(number) %}req.fhdr(x-haptic-internal),field({{ number }},|){% endmacro %}
        {# Lua would keep a whole response in memory, so it gets a copy that fits into one buffer. #}
        frontend haptic-subrequests from haptic
          {{ bind("haptic-subrequests", address=socket | string | replace("mirror", "subrequests")) }}
          http-request deny unless { {{ field(1) }},strcmp(proc.mirror_token) eq 0 }
          http-request set-var(txn.backend) {{ field(2) }}
          http-request set-method %[{{ field(3) }}]
          http-request set-var(txn.filters) {{ field(4) }}
          http-request set-var(txn.tenant_limit) {{ field(6) }}
          http-request track-sc3 {{ field(5) }},sha1 table haptic-connections if { var(txn.tenant_limit) -m found }
          http-request deny deny_status 503 if { sc_conn_cur(3),sub(txn.tenant_limit) gt 0 }
          http-request del-header x-haptic-internal
          http-request set-header Content-Length 0 if { method POST PUT PATCH }
          http-request set-uri %[pathq]
          http-response wait-for-body time 5s if { var(txn.filters),param(page) -m found }
          http-response set-var(txn.page) res.body if { var(txn.filters),param(page) -m found } { internal.htx.has_eom }
          http-response set-var-fmt(txn.head) '%[status] %[var(txn.address)] %[internal.htx.has_eom]'
          {# HAProxy 3.0 percent-encodes the line breaks of an lf-string. #}
          http-response set-var(txn.headers) res.hdrs,regsub(%,%25,g)
          http-response return status 200 content-type text/plain lf-string '%[var(txn.headers)]%[var(txn.page),base64]' hdr x-haptic-result '%[var(txn.head)]'
          use_backend %[var(txn.backend)]

        {# HAProxy 3.0 ignores the tunnel timeout of a stream that has a filter, so upgrades have a frontend without one. #}
        {% for name in ["metered", "upgrade"] %}
        frontend haptic-{{ name }}-requests from haptic
          {{ bind("haptic-" ~ name ~ "-requests", address=socket | string | replace("mirror", name)) }}
          {% if name == "metered" %}
          filter lua.limit_body abort
          {% endif %}
          http-request deny unless { {{ field(1) }},strcmp(proc.mirror_token) eq 0 }
          http-request set-var(txn.backend) {{ field(2) }}
          http-request set-var(txn.filters) {{ field(3) }}
          http-request set-var(txn.body_limit) var(txn.filters),param(body)
          http-request set-var(txn.hash,ifnotempty) {{ field(4) }}
          {% for action in ["src", "src-port", "dst", "dst-port"] %}
          http-request set-{{ action }} {{ field(loop.index + 4) }}
          {% endfor %}
          http-request del-header x-haptic-internal
          .if !version_atleast(3.2)
          http-request add-header Connection close if { fc_http_major ge 2 } !{ internal.htx.has_eom } { req.fhdr(content-length) -m found }
          .endif
          http-request set-uri %[pathq]
          use_backend %[var(txn.backend)]
          default_backend haptic-default

        {% endfor %}
        backend haptic-metered from haptic
          .if !version_atleast(3.2)
          http-request add-header Connection close if { fc_http_major ge 2 } !{ internal.htx.has_eom } { req.fhdr(content-length) -m found }
          .endif
          filter lua.limit_body mark
          filter bwlim-out bandwidth default-limit 1m default-period 1s
          {# A filter cannot send a complete response. The one behind the hop aborts the request, and these rules respond. #}
          http-error status 502 content-type text/plain string "the request body is too large, or the backend failed\n"
          http-response return status 413 default-errorfiles if { var(txn.too_large) -m found }
          http-after-response set-status 413 if { var(txn.too_large) -m found }
          http-request lua.describe_metered
          {% include "routing-backend" %}
          http-response set-bandwidth-limit bandwidth limit var(txn.bandwidth) if { var(txn.bandwidth) -m found } !{ status 101 }
          http-response set-var(txn.tunnel_timeout) be_tunnel_timeout if { status 101 }
          http-response set-var(txn.tunnel_timeout) var(txn.filters),param(tunnel) if { status 101 }
          http-response set-timeout tunnel var(txn.tunnel_timeout) if { status 101 }
          http-response set-timeout server var(txn.tunnel_timeout) if { status 101 }
          {# HTTP/2 cannot tell an accepted upgrade from an ordinary response. #}
          use-server upgrade if { req.fhdr(upgrade) -m found } !{ var(txn.body_limit) -m found }
          use-server internal-http1 if { req.fhdr(upgrade) -m found }
          server internal {{ socket | string | replace("mirror", "metered") }} proto h2
          server internal-http1 {{ socket | string | replace("mirror", "metered") }} weight 0
          server upgrade {{ socket | string | replace("mirror", "upgrade") }} weight 0

        {# Connects to the host in the header `x-haptic-remote: NAME|PORT|ADDRESS`. The address is empty unless it is known. #}
        {% for name in ["haptic-remote", "haptic-remote-tls"] %}
        backend {{ name }} from haptic
          http-reuse always
          retry-on conn-failure empty-response
          http-request disable-l7-retry unless { method GET HEAD OPTIONS }
          http-request set-var(txn.remote) req.fhdr(x-haptic-remote),field(1,|)
          http-request set-var(txn.address) req.fhdr(x-haptic-remote),field(3,|),ipmask(32,128)
          http-request do-resolve(txn.address,haptic,{{ external_names.prefer }}) var(txn.remote) unless { var(txn.address) -m found }
          http-request deny deny_status 503 unless { var(txn.address) -m found }
          {% if external_names.denied_networks %}
          http-request deny deny_status 503 if { var(txn.address) -m ip -f {{ file("external-name-denied.list", external_names.denied_networks | join("\n") ~ "\n") }} }
          {% endif %}
          http-request set-dst var(txn.address)
          http-request set-dst-port req.fhdr(x-haptic-remote),field(2,|)
          {# A name that is also the request's host, such as `$host`, may lead back to the HTTP and HTTPS ports. #}
          http-request set-var(txn.own_host) int(1) if { req.hdr(host),host_only,lower,strcmp(txn.remote) eq 0 } !{ var(txn.remote),ipmask(32,128) -m found } !{ dst 127.0.0.1 ::1 } { dst_port {{ http_port }} {{ https_port | default(http_port) }} }
          {% with port = "dst_port" %}{% include "_denied-destinations" ignore missing %}{% endwith %}
          http-request del-header x-haptic-remote
          server remote 0.0.0.0{% if name is endingwith("tls") %} ssl verify none sni var(txn.remote){% endif +%}

        {% endfor %}
        backend haptic-connections from haptic
          stick-table type binary len 20 size 1m expire 10s store conn_cur

        backend haptic-client-certificates from haptic
          stick-table type binary len 32 size 100k expire 1h store gpt0
  files:
    route-trailers.lua:
      template: |
        -- Lets trailers that have arrived reach the rules. HAProxy 3.0 decodes those of HTTP/2 only after passing on the body.
        core.register_action("await_trailers", { "http-req" }, function(txn)
          for _ = 1, 3 do
            if txn.sf:internal_htx_has_eom() == "1" then return end
            core.msleep(1)
          end
        end)

        -- Called for a request that ends with the marker of trailers, which a chunked body has even without any.
        core.register_fetches("has_trailers", function(txn)
          local last = txn.f:internal_htx_nbblks() - 1
          local function block(position) return txn.sf:internal_htx_blk_type(tostring(position)) end
          return block(last) ~= "HTX_BLK_EOT" or block(last - 1) == "HTX_BLK_TLR"
        end)
    route-pages.lua:
      template: |
        -- Sends an error page on HAProxy 3.0, whose rules cannot respond with arbitrary bytes.
        --
        -- `txn:done(reply)` evaluates the `http-after-response` rules before it returns, and a script that they start cannot run in
        -- the Lua context that is still busy. A stream has one context for the files of `lua-load` and another for those of
        -- `lua-load-per-thread`. This file therefore needs `lua-load`, and every script for responses `lua-load-per-thread`.
        core.register_action("send_error_page", { "http-res" }, function(txn)
          txn:done(txn:reply({ status = 500, headers = { ["content-type"] = { "text/plain" } }, body = txn:get_var("txn.reply") }))
        end)

        -- If a user's script does start in the busy context, HAProxy skips it and loses the result of `txn:done`. It would then
        -- process the finished response again, and crash.
        core.register_action("end_response", { "http-res" }, function() return act.ABORT end)
    route-request.lua:
      template: |
        -- A request with its policy, and what all parts of a policy need: variables, patterns, replies and subrequests.
        local checks = require("haptic.checks")

        local SOCKET = "{% set socket %}{% include 'routing-mirror-socket' %}{% endset %}{{ socket }}"
        local ERROR_PAGES = "{{ error_pages | join(' ') }}"
        local MAX_CACHED_BYTES = 1024 * 1024
        local MAX_EXPANDED_BYTES = 512 * 1024
        local SUBREQUEST_TIMEOUT_MS = 60000
        local ADDRESS_CACHE_SECONDS = 10
        -- A loop of subrequests can pass through a server that drops the loop guards, so a namespace gets only this part of
        -- the connections.
        local SUBREQUEST_SHARE = 8

        local Request = {}
        Request.__index = Request
        Request.HOP_HEADERS = {
          connection = true, ["content-length"] = true, expect = true, host = true, ["keep-alive"] = true, te = true,
          ["transfer-encoding"] = true, upgrade = true,
        }
        package.loaded["haptic.request"] = Request

        function Request.decode(text)
          return (text:gsub("%%(%x%x)", function(hex) return string.char(tonumber(hex, 16)) end))
        end

        function Request.encode(text, characters)
          return (text:gsub(characters, function(character) return ("%%%02X"):format(character:byte()) end))
        end

        -- Returns a function that remembers the results of `compute` by their text.
        function Request.cached(compute)
          local results, bytes = {}, 0
          return function(text)
            local result = results[text]
            if result == nil then
              result = compute(text)
              if bytes > MAX_CACHED_BYTES then results, bytes = {}, 0 end
              results[text], bytes = result, bytes + text:len() + 256
            end
            return result
          end
        end

        local ESCAPES = { n = "\n", r = "\r", t = "\t", b = "\b", f = "\f" }

        local function unescape(kind, digits)
          return kind == "u" and utf8.char(tonumber(digits, 16)) or (ESCAPES[kind] or kind) .. digits
        end

        -- Parses the output of `tojson`, and returns the value and the position after it. HAProxy's Lua has no JSON parser.
        local function parse_json(text, position)
          local start, first = text:match("^[ ,:]*()(.)", position)
          if first == "]" or first == "}" then return nil, start + 1, true end
          if first == '"' then
            local stop = text:find('["\\]', start + 1)
            while text:sub(stop, stop) == "\\" do stop = text:find('["\\]', stop + 2) end
            return (text:sub(start + 1, stop - 1):gsub("\\(.)(%x?%x?%x?%x?)", unescape)), stop + 1
          end
          if first ~= "[" and first ~= "{" then
            local word, after = text:match("^([%w.+-]+)()", start)
            if word == "null" then return nil, after end
            return tonumber(word) or word == "true", after
          end
          local items, after = {}, start + 1
          while true do
            local item, closed
            item, after, closed = parse_json(text, after)
            if closed then return items, after end
            if first == "[" then table.insert(items, item) else items[item], after = parse_json(text, after) end
          end
        end

        local parse_policy = Request.cached(function(text) return (parse_json(Request.decode(text), 1)) end)

        -- Returns a pattern for each of the first groups, in which only that group captures.
        local single_groups = Request.cached(function(pattern)
          local function blank(text) return ("x"):rep(text:len()) end
          local plain, openings, patterns = pattern:gsub("\\.", blank):gsub("%[%^?.[^%]]*%]", blank), {}, {}
          for start in plain:gmatch("()%(") do
            local opening = plain:match("^%(%?P?<[%a_][%w_]*>", start) or not plain:find("^%(%?", start) and "("
            if opening then table.insert(openings, { start, start + opening:len() }) end
          end
          for kept = 1, pattern:find("\\[1-9gk]") and 0 or math.min(rawlen(openings), 9) do
            local text = pattern
            for index = rawlen(openings), 1, -1 do
              if index ~= kept then text = text:sub(1, openings[index][1]) .. "?:" .. text:sub(openings[index][2]) end
            end
            patterns[kept] = text
          end
          return patterns
        end)

        -- Returns the match and its groups, or nil. Raises an error at the limit, which must not count as a mismatch.
        function Request.match(pattern, subject, budget)
          budget = budget or checks.budget()
          local groups = checks.match(budget, pattern, subject)
          if not groups then return nil end
          -- HAProxy returns no group after one that took no part in the match.
          local patterns = single_groups(pattern)
          for index = rawlen(groups) + 1, rawlen(patterns) do
            local single = checks.match(budget, patterns[index], subject)
            groups[index + 1] = single and single[2]
          end
          return groups
        end

        -- Merges slashes and resolves dot segments.
        function Request.normalize(path)
          local segments, last = {}, nil
          for segment in path:gmatch("/([^/]*)") do
            last = segment
            if segment == ".." then table.remove(segments) end
            if segment ~= "" and segment ~= "." and segment ~= ".." then table.insert(segments, segment) end
          end
          if last == "" or last == "." or last == ".." then table.insert(segments, "") end
          return "/" .. table.concat(segments, "/")
        end

        function Request.new(txn)
          local request = setmetatable({ txn = txn, variables = {}, groups = {}, blocks = {}, cookies = {} }, Request)
          local policy = request:filter("policy")
          request.policy = policy and parse_policy(policy) or {}
          request.target, request.query = txn.sf:pathq(), txn.sf:query()
          request.path = Request.normalize(Request.decode(txn.sf:path()))
          request.client = txn.sf:src():gsub("^::ffff:(%d+%.)", "%1")
          request.budget = checks.budget(checks.tenant(txn:get_var("txn.route")))
          txn:set_priv(request)
          return request
        end

        function Request.resume(txn)
          local request = txn:get_priv()
          request.txn = txn
          return request
        end

        function Request:filter(name)
          return ("&" .. self.txn:get_var("txn.filters")):match("&" .. name .. "=([^&]*)")
        end

        local function fetch(name, ...)
          local arguments = table.pack(...)
          return function(request) return request.txn.sf[name](request.txn.sf, table.unpack(arguments)) end
        end

        local function variable(name)
          return function(request) return request.txn:get_var(name) end
        end

        local function of_certificate(read)
          return function(request) return request.verified and read(request) end
        end

        local VARIABLES = {
          host = variable("txn.host"), scheme = variable("txn.scheme"), request_id = variable("txn.request_id"),
          http_host = fetch("req_fhdr", "host"), server_port = fetch("req_fhdr", "x-forwarded-port"),
          content_type = fetch("req_fhdr", "content-type"), content_length = fetch("req_fhdr", "content-length"),
          request_method = fetch("method"), ssl_protocol = fetch("ssl_fc_protocol"), ssl_cipher = fetch("ssl_fc_cipher"),
          ssl_client_s_dn = of_certificate(fetch("ssl_c_s_dn", "", 0, "rfc2253")),
          ssl_client_i_dn = of_certificate(fetch("ssl_c_i_dn", "", 0, "rfc2253")),
          ssl_client_s_dn_cn = of_certificate(fetch("ssl_c_s_dn", "cn")),
          ssl_client_der = of_certificate(function(request) return request.txn.c:base64(request.txn.f:ssl_c_der()) end),
          ssl_client_serial = of_certificate(function(request) return request.txn.c:hex(request.txn.f:ssl_c_serial()) end),
          ssl_client_fingerprint = of_certificate(function(request) return request.txn.c:hex(request.txn.f:ssl_c_sha1()):lower() end),
          ssl_client_escaped_cert = of_certificate(function(request)
            local lines = request.txn.c:base64(request.txn.f:ssl_c_der()):gsub(".?" .. (".?"):rep(63), "%0\n")
            return Request.encode("-----BEGIN CERTIFICATE-----\n" .. lines .. "-----END CERTIFICATE-----\n", "[^%w._~-]")
          end),
        }
        function VARIABLES.ssl_client_verify(request) return request.verified and "SUCCESS" or "NONE" end
        function VARIABLES.https(request) return request.txn:get_var("txn.scheme") == "https" and "on" end
        function VARIABLES.server_protocol(request) return "HTTP/" .. request.txn.sf:req_ver() end
        function VARIABLES.request_uri(request) return request.target end
        function VARIABLES.escaped_request_uri(request) return Request.encode(request.target, "[^%w._~!*'()-]") end
        function VARIABLES.uri(request) return request.path end
        function VARIABLES.args(request) return request.query end
        function VARIABLES.is_args(request) return request.query ~= "" and "?" end
        function VARIABLES.remote_addr(request) return request.client end
        function VARIABLES.remote_user(request) return request.user end
        function VARIABLES.namespace(request) return request.txn:get_var("txn.route"):match("^[^/]*") end
        function VARIABLES.ingress_name(request) return request.txn:get_var("txn.route"):match("[^/]*$") end
        for alias, name in pairs({
          best_http_host = "http_host", server_name = "host", pass_access_scheme = "scheme", document_uri = "uri",
          query_string = "args", binary_remote_addr = "remote_addr", proxy_add_x_forwarded_for = "remote_addr", req_id = "request_id",
        }) do
          VARIABLES[alias] = VARIABLES[name]
        end

        -- The pattern must also match an item without `=`, or its search would take quadratic time.
        local function find_pair(text, pattern, name)
          for key, equals, value in text:gmatch(pattern) do
            if equals ~= "" and key:lower() == name then return value end
          end
        end

        -- Returns a header that is spelt with `_`, which CGI-style servers read as `-`.
        local function find_spelling(request, name)
          for other, values in pairs(request.txn.http:req_get_headers()) do
            if other:gsub("-", "_") == name then return table.concat(values, ", ", 0) end
          end
        end

        function Request:header(name)
          local values = self.txn.http:req_get_headers()[name:lower()]
          return values and table.concat(values, name:lower() == "cookie" and "; " or ", ", 0)
        end

        function Request:cookie(name)
          return find_pair(self:header("cookie") or "", "([^=;%s]+)%s*(=?)%s*([^;]*)", name:lower())
        end

        function Request:variable(name)
          if VARIABLES[name] then return VARIABLES[name](self) or "" end
          if self.variables[name] then return self.variables[name] end
          local family, item = name:match("^(upstream_%l+)_(.*)$")
          if not family then family, item = name:match("^(%l+)_(.*)$") end
          local upstream = self.auth_headers or {}
          return family == "http" and (self:header((item:gsub("_", "-"))) or find_spelling(self, item))
            or family == "cookie" and self:cookie(item)
            or family == "arg" and find_pair(self.query, "([^&=]+)(=?)([^&]*)", item)
            or family == "upstream_http" and table.concat(upstream[item:gsub("_", "-")] or {}, ", ")
            or family == "upstream_cookie"
              and find_pair(table.concat(upstream["set-cookie"] or {}, "\n"), "([^=\n]+)(=?)([^;\n]*)[^\n]*", item)
            or ""
        end

        -- Expands the variables of a text. In groups, it percent-encodes the `encoded` characters.
        function Request:expand(text, encoded, groups)
          local parts, position = {}, 1
          while true do
            local dollar = text:find("$", position, true)
            table.insert(parts, text:sub(position, dollar and dollar - 1))
            if not dollar then return table.concat(parts) end
            local name, value
            for _, pattern in ipairs({ "^([$%d])()", "^([%w_]+)()", "^[{]([%w_]+)}()", "^(.?)()" }) do
              name, position = text:match(pattern, dollar + 1)
              if name then break end
            end
            if tonumber(name) then
              value = (groups or self.groups)[tonumber(name) + 1] or ""
              if encoded then value = Request.encode(value, encoded) end
            end
            value = value or name == "$" and "$" or self:variable(name:lower())
            self.expanded = (self.expanded or 0) + value:len()
            assert(self.expanded < MAX_EXPANDED_BYTES, "a route's variables expand to too much text")
            table.insert(parts, value)
          end
        end

        -- Decoded paths and arguments may contain line breaks, which must not end a header.
        function Request.header_value(text)
          return Request.encode(text, "[\0-\8\10-\31\127]")
        end

        -- Replaces a request header, or removes it if the value is empty. CGI-style servers treat `_` as `-`.
        function Request:set_header(name, value)
          local http, wanted = self.txn.http, name:lower():gsub("_", "-")
          for other in pairs(http:req_get_headers()) do
            if other ~= "host" and other:gsub("_", "-") == wanted then http:req_del_header(other) end
          end
          if not value or value == "" then return end
          value = Request.header_value(value)
          if wanted ~= "host" then return checks.add_header(self.txn, "req", name, value) end
          http:req_set_header(name, value)
          assert(self.txn.sf:req_fhdr("host") == value, "a route's Host header does not fit into the buffer")
        end

        -- Expands the response headers while the request is still there. As in nginx, `add` and `hide` lines replace those of
        -- outer blocks.
        function Request:prepare_response()
          local edits, inherited = {}, {}
          for _, block in ipairs(self.blocks) do
            local own = {}
            for _, edit in ipairs(block.response or {}) do
              local kind = edit[1] == "always" and "add" or edit[1]
              own[kind] = own[kind] or (kind == "set" and inherited.set or {})
              inherited[kind] = own[kind]
              table.insert(own[kind], { edit[1], edit[2], Request.header_value(self:expand(edit[3])) })
            end
          end
          for _, kind in ipairs({ "hide", "add", "set" }) do
            for _, edit in ipairs(inherited[kind] or {}) do table.insert(edits, edit) end
          end
          for _, cookie in ipairs(self.cookies) do table.insert(edits, { self.cookie_edit or "add", "set-cookie", cookie }) end
          self.response_edits = edits
          if edits[1] or self.policy.affinity or self.policy.replace then self.txn:set_var("txn.edits_response", 1) end
        end

        local REASONS = {
          [400] = "bad request", [401] = "authentication required", [403] = "forbidden", [404] = "not found",
          [421] = "misdirected request", [429] = "too many requests", [500] = "internal error", [503] = "service unavailable",
        }

        -- Stops the script, and lets the next rule respond. `txn:done` would run the response's scripts inside of this one.
        function Request:reply(status, headers, body)
          if not self.response_edits then self:prepare_response() end
          self.replied = { status = status, headers = headers or {} }
          self.txn:set_var("txn.edits_response", 1)
          if not body and ERROR_PAGES:find(tostring(status), 1, true) then
            self.txn:set_var("txn.error_page", status)
          else
            self.txn:set_var("txn.reply", body or REASONS[status] and REASONS[status] .. "\n" or "")
          end
          core.done()
        end

        function Request:redirect(status, location)
          if location:sub(1, 1) == "/" then location = self:expand("$scheme://$host") .. location end
          self:reply(status, { location = { Request.encode(location, "[\0- \127-\255]") } })
        end

        -- Returns the request's headers for a subrequest.
        function Request:forwardable_headers()
          local headers = {}
          for name, values in pairs(self.txn.http:req_get_headers()) do
            headers[name] = not Request.HOP_HEADERS[name] and table.move(values, 0, rawlen(values), 1, {}) or nil
          end
          return headers
        end

        local addresses = Request.cached(function() return { expires = 0 } end)

        -- Returns the Host header, the path and the header `x-haptic-remote` for a destination.
        function Request:locate(destination)
          local host, path = self:expand(destination.host), Request.encode(self:expand(destination.path), "[\0- #\127-\255]")
          if path:sub(1, 1) ~= "/" then path = "/" .. path end
          if not destination.name then return host, path end
          local name = self:expand(destination.name)
          assert(name:find("^[%w._:-]+$"), "the request's host is not a DNS name")
          local known = addresses(name)
          local address = destination.address or known.expires > core.now().sec and known.address or ""
          return host, path, name .. "|" .. destination.port .. "|" .. address, address == "" and known
        end

        local max_subrequests

        -- Sends a request without a body. Returns the status, the headers and, if `page` is set, the body; or nil after a failure.
        function Request:subrequest(destination, method, headers, page)
          local host, path, remote, unresolved = self:locate(destination)
          local token = self.txn:get_var("proc.mirror_token")
          headers.host, headers["x-haptic-remote"] = headers.host or { host }, remote and { remote }
          max_subrequests = max_subrequests or math.max(1, core.get_info().Maxconn // SUBREQUEST_SHARE)
          headers["x-haptic-internal"] = { table.concat({
            token, destination.backend, method, page and "page=1" or "-", self.txn:get_var("txn.route"):match("^.*/"), max_subrequests,
          }, "|") }
          local marks = self.txn:get_var("txn.copy_marks") or ""
          headers["x-haptic-copy"] = marks ~= "" and { marks } or nil
          -- HAProxy 3.0 copies the headers into an array of this size without a check.
          local room = {{ ([101] + hook("global") | regex_findall("(?m)^\\s*tune\\.http\\.maxhdr\\s+(\\d+)")) | last | int }}
          for _, values in pairs(headers) do
            for _ in pairs(values) do room = room - 1 end
          end
          if room <= 0 then return nil end
          local response = core.httpclient():get({
            url = "http://127.0.0.1" .. path, dst = SOCKET:gsub("mirror", "subrequests"), headers = headers,
            timeout = SUBREQUEST_TIMEOUT_MS,
          })
          local result = response and response.status == 200 and response.headers["x-haptic-result"]
          if not result then return nil end
          local status, address, complete = result[0]:match("^(%d+) (%S*) ?(%d)$")
          if unresolved then unresolved.address, unresolved.expires = address, core.now().sec + ADDRESS_CACHE_SECONDS end
          if page and complete ~= "1" then return nil end
          local fields, text = {}, Request.decode(response.body)
          for name, value in ("\n" .. text):gmatch("\n([^:\r\n]+): ([^\r\n]*)\r") do
            fields[name] = fields[name] or {}
            table.insert(fields[name], value)
          end
          return tonumber(status), fields, page and self.txn.sc:b64dec(text:match("\n([^\n]*)$"))
        end
    route-policy.lua:
      template: |
        -- The actions that apply a route's policy to a request and to its response.
        local Request = require("haptic.request")
        local access = require("haptic.access")
        local checks = require("haptic.checks")
        local rules = require("haptic.rules")

        local AFFINITY_COOKIE = "haptic-affinity"
        local UNSAFE_IN_PATH = '[\0- "#%%<>?\\^`{|}\127-\255]'
        local MAX_TARGET_BYTES = tonumber("{{ max_header_bytes }}")
        local ADD_HEADER_STATUSES = "200 201 204 206 301 302 303 304 307 308"

        local function redirect_to_https(request)
          local status = tonumber(request:filter("https")) or 0
          local is_challenge = request.target:find("^/%.well%-known/acme%-challenge/")
          if request.replied or status == 0 or is_challenge or request:variable("scheme") == "https" then return end
          local host = request:variable("http_host"):gsub(":%d*$", "")
          request:redirect(status, "https://" .. host .. (request:filter("https_port") or "") .. request.target)
        end

        local function take_client_address(request, header)
          local sent = request.txn:get_var("txn.sent_" .. header:lower():gsub("%W", "_")) or request:header(header) or ""
          local last = sent:sub(-256):match("([^, ]*) *$")
          local address = last:match("^%[(.*)%]") or last:match("^([%d.]+):%d+$") or last
          if not access.address_bytes(address) then return end
          request.client = address:gsub("^::ffff:(%d+%.)", "%1")
          request:set_header("x-forwarded-for", request.client)
          request:set_header("x-real-ip", request.client)
        end

        local function start_limits(request, limits)
          if limits.exempt and access.includes(limits.exempt, request.client) then return end
          local txn = request.txn
          local key = txn:get_var("txn.route") .. "|" .. request.client
          if limits.connections then txn:set_var("txn.connection_key", txn.c:sha1(key)) end
          if limits.rates then txn:set_var("txn.rates", key .. "|" .. limits.rates) end
        end

        core.register_action("start_policy", { "http-req" }, function(txn)
          local request = Request.new(txn)
          local policy = request.policy
          txn:set_var("txn.depth", txn.sf:req_fhdr("x-haptic-depth"))
          txn:set_var("txn.copy_marks", txn.sf:req_fhdr("x-haptic-copy"))
          if policy.silent then txn:set_loglevel(-1) end
          if policy.address_header then take_client_address(request, policy.address_header) end
          if policy.certificate then
            redirect_to_https(request)
            access.check_certificate(request, policy.certificate)
          end
          if policy.pattern then
            -- An encoded slash can make the decoded path leave the route.
            request.groups = Request.match(policy.pattern, request.path, request.budget) or request:reply(400)
          end
          if request.path:find("\0", 1, true) and (policy.rules or policy.server or policy.location) then request:reply(400) end
          rules.apply(request)
          if request.result then rules.respond(request) end
          if policy.limits then start_limits(request, policy.limits) end
          request.started = true
        end)

        core.register_action("redirect_to_https", { "http-req" }, function(txn)
          redirect_to_https(getmetatable(txn:get_priv()) == Request and Request.resume(txn) or Request.new(txn))
        end)

        local function selects_canary(request, canary)
          local header = canary.header and request:header(canary.header)
          if header then
            if canary.value or canary.pattern then
              if header == canary.value then return true end
              if not canary.value and Request.match(canary.pattern, header, request.budget) then return true end
            elseif header == "always" or header == "never" then
              return header == "always"
            end
          end
          local cookie = canary.cookie and request:cookie(canary.cookie)
          if cookie == "always" or cookie == "never" then return cookie == "always" end
          return math.random(canary.total) <= canary.weight
        end

        -- Backends share one cookie name, so that the route's own needs no reload. A canary's cookie has a suffix.
        local function select_backend(request)
          local txn, policy = request.txn, request.policy
          local server, suffix = (policy.affinity and request:cookie(policy.affinity.name) or ""):match("^(%x+)(%.?c?)$")
          local canary = policy.canary
          request.to_canary = canary and suffix ~= "" and (suffix and canary.sticky or selects_canary(request, canary))
          if request.to_canary then txn:set_var("txn.backend", canary.backend) end
          if server then
            request:set_header("cookie", AFFINITY_COOKIE .. "=" .. server .. "; " .. request:header("cookie"))
          end
          local hash = policy.hash and request:expand(policy.hash) or ""
          if hash ~= "" then txn:set_var("txn.hash", txn.c:hex(txn.c:sha1(hash))) end
        end

        local function edit_request(request)
          local txn, policy, headers = request.txn, request.policy, {}
          for _, block in ipairs(request.blocks) do
            for _, header in ipairs(block.request or {}) do table.insert(headers, { header[1], request:expand(header[2]) }) end
          end
          if policy.mirror then
            local host, path, remote = request:locate(policy.mirror)
            txn:set_var("txn.mirror_to", table.concat({ Request.header_value(host), path, remote or "", policy.mirror.body }, "\n"))
          end
          if policy.basic then request:set_header("authorization") end
          for _, header in ipairs(headers) do request:set_header(header[1], header[2]) end
          local path = request.rewritten and Request.encode(request.path, UNSAFE_IN_PATH) or txn.sf:path()
          for _, replacement in ipairs(policy.replace_path or {}) do
            local groups = Request.match(replacement[1], path, request.budget)
            path = groups and Request.encode(request:expand(replacement[2], nil, groups), "[\0- #\127-\255]") or path
            if groups and policy.replace_once then break end
          end
          if request.rewritten or policy.replace_path then
            local query = Request.encode(request.query, "[\0- #\127-\255]")
            if query ~= "" then path = path .. (path:find("?", 1, true) and "&" or "?") .. query end
            if path:len() > MAX_TARGET_BYTES then request:reply(414) end
            txn:set_var("txn.new_target", (path:sub(1, 1) == "/" and "" or "/") .. path)
          end
        end

        -- The request's headers are gone by the time of the response.
        local function remember_request(request)
          local policy = request.policy
          request.variables_of_request = {}
          for _, name in ipairs(policy.replace and policy.replace.variables or {}) do
            request.variables_of_request[name] = request:variable(name)
          end
          if not policy.errors then return end
          request.txn:set_var("txn.replaces_errors", 1)
          request.error_headers = request:forwardable_headers()
          request.error_headers["accept-encoding"] = nil
          for name, text in pairs({
            host = "$http_host", ["x-format"] = "$http_accept", ["x-original-uri"] = "$request_uri", ["x-namespace"] = "$namespace",
            ["x-ingress-name"] = "$ingress_name", ["x-request-id"] = "$request_id", ["x-forwarded-for"] = "$remote_addr",
            ["x-service-name"] = policy.errors.service, ["x-service-port"] = policy.errors.port,
          }) do
            local value = request:expand(text)
            request.error_headers[name] = value ~= "" and { value } or nil
          end
        end

        core.register_action("finish_policy", { "http-req" }, function(txn)
          local request = Request.resume(txn)
          local policy = request.policy
          if request.replied or not request.started then return end
          local limits = policy.limits
          if txn:get_var("txn.limited") or txn:get_var("txn.connection_key") and txn.f:sc_conn_cur(3) > limits.connections then
            request:reply(limits.status)
          end
          access.enforce(request)
          -- Conditions see only the resolved path, but the backend may not resolve it.
          if (policy.server or policy.location) and Request.decode(txn.sf:path() .. "/"):find("[/\\]%.%.[/\\;]") then
            request:reply(400)
          end
          if request.not_found then request:reply(404) end
          request:prepare_response()
          remember_request(request)
          select_backend(request)
          if policy.bandwidth then txn:set_var("txn.bandwidth", policy.bandwidth) end
          edit_request(request)
          txn:set_var("txn.admitted", 1)
        end)

        core.register_action("replace_error", { "http-res" }, function(txn)
          local request, original = Request.resume(txn), tostring(txn.f:status())
          if not request.policy.errors.statuses:find(original, 1, true) then return end
          request.error_headers["x-code"] = { original }
          local status, headers, body = request:subrequest(request.policy.errors.destination, "GET", request.error_headers, true)
          if not status then return end
          for name in pairs(Request.HOP_HEADERS) do headers[name] = nil end
          request:reply(status, headers, body)
        end)

        -- Applies the first replacement that matches.
        local function replace(request, replacements, value)
          local view = setmetatable({ variable = function(_, name) return request.variables_of_request[name] end }, Request)
          for _, replacement in ipairs(replacements or {}) do
            local groups = Request.match(replacement[1], value, request.budget)
            if groups then return Request.header_value(view:expand(replacement[2], nil, groups)) end
          end
          return value
        end

        local function edit_cookie(request, cookie)
          local affinity, replacements = request.policy.affinity, request.policy.replace or {}
          if affinity and cookie:sub(1, AFFINITY_COOKIE:len() + 1) == AFFINITY_COOKIE .. "=" then
            local secure = (affinity.secure or request.txn:get_var("txn.scheme") == "https") and "; Secure" or ""
            local value = cookie:match("=(%x*)") .. (request.to_canary and ".c" or "")
            return affinity.name .. "=" .. value .. affinity.attributes .. secure .. "; HttpOnly"
          end
          return (cookie:gsub("(;%s*(%a+)=)([^;]*)", function(start, name, value)
            name = name:lower()
            if name == "path" or name == "domain" then return start .. replace(request, replacements[name], value) end
          end))
        end

        local function edit_backend_headers(request)
          local http, locations = request.txn.http, request.policy.replace and request.policy.replace.location
          request.budget = checks.budget()
          local headers = http:res_get_headers()
          for name, edit in pairs({
            ["set-cookie"] = function(value) return edit_cookie(request, value) end,
            location = function(value) return replace(request, locations, value) end,
            refresh = function(value)
              return (value:gsub("([Uu][Rr][Ll]=)(.*)", function(start, url) return start .. replace(request, locations, url) end))
            end,
          }) do
            if headers[name] then
              http:res_del_header(name)
              for index = 0, rawlen(headers[name]) do
                checks.add_header(request.txn, "res", name, edit(headers[name][index]))
              end
            end
          end
        end

        core.register_action("edit_response", { "http-after-res" }, checks.editing(function(txn)
          local request = Request.resume(txn)
          if not request.replied and (request.policy.affinity or request.policy.replace) then edit_backend_headers(request) end
          local reply = request.replied
          if reply then
            txn.http:res_set_status(reply.status)
            for name, values in pairs(reply.headers) do
              txn.http:res_del_header(name)
              for _, value in ipairs(values) do checks.add_header(txn, "res", name, value) end
            end
          end
          local is_success = ADD_HEADER_STATUSES:find(tostring(reply and reply.status or txn.f:status()), 1, true)
          for _, edit in ipairs(request.response_edits) do
            local operation, name, value = table.unpack(edit)
            if operation == "set" or operation == "hide" and not request.replied then txn.http:res_del_header(name) end
            if value ~= "" and (operation ~= "add" or is_success) then checks.add_header(txn, "res", name, value) end
          end
        end))

        core.register_service("reply", "http", function(applet)
          local body = applet:get_var("txn.reply")
          applet:unset_var("txn.reply")
          applet:unset_var("txn.replaces_errors")
          applet:set_status(200)
          applet:add_header("content-length", tostring(body:len()))
          if body ~= "" then applet:add_header("content-type", "text/plain") end
          applet:start_response()
          if applet.method ~= "HEAD" then applet:send(body) end
        end)

        -- An override of `filters/65-policy` may name this action. `filters/65-policy-pages` sends the page.
        core.register_action("send_page", { "http-res" }, function() end)

        -- Passes on what the backend's rules need after the second hop.
        core.register_action("describe_metered", { "http-req" }, function(txn)
          local filters = {}
          for item in (txn:get_var("txn.filters") .. "&"):gmatch("([^&]*)&") do
            if item:find("^%l+=%d+$") then table.insert(filters, item) end
          end
          txn.http:req_del_header("x-haptic-internal")
          checks.add_header(txn, "req", "x-haptic-internal", table.concat({
            txn:get_var("proc.mirror_token"), txn:get_var("txn.backend"), table.concat(filters, "&"), txn:get_var("txn.hash") or "",
            txn.sf:src(), txn.sf:src_port(), txn.sf:dst(), txn.sf:dst_port(),
          }, "|"))
        end)

        local BodyLimit = { id = "body limit", flags = filter.FLT_CFG_FL_HTX }
        BodyLimit.__index = BodyLimit

        function BodyLimit:new() return setmetatable({ action = self.action }, BodyLimit) end

        function BodyLimit:http_headers(txn, message)
          -- If only the request is filtered, HAProxy stalls large responses of bidirectional streams.
          if not message:is_resp() then self.remaining = tonumber(txn:get_var("txn.body_limit")) end
          if self.remaining then filter.register_data_filter(self, message.channel) end
        end

        function BodyLimit:http_payload(txn, message)
          if message:is_resp() then return end
          self.remaining = self.remaining - (message:body() or ""):len()
          if self.remaining >= 0 then return end
          if self.action == "abort" then txn:done(txn:reply({ status = 413 })) else txn:set_var("txn.too_large", 1) end
        end

        core.register_filter("limit_body", BodyLimit, function(prototype, arguments)
          prototype.action = arguments[1]
          return prototype
        end)
