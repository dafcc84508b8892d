# The templates of this library for interface 1 of the request engine. They get only security fixes.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: route-policies
spec:
  revision: '1'
  files:
    route-body.lua:
      template: |
        -- Counts the bytes of a body whose size is not announced, on both sides of the hop of the backend `haptic-metered`.
        local BodyLimit = { id = "body limit", flags = filter.FLT_CFG_FL_HTX }
        BodyLimit.__index = BodyLimit

        function BodyLimit:new() return setmetatable({ action = self.action }, BodyLimit) end

        function BodyLimit:http_headers(txn, message)
          -- If only one direction is filtered, HAProxy stalls bidirectional streams. The bandwidth limit filters the response.
          if not message:is_resp() then
            self.remaining = tonumber(txn:get_var("txn.body_limit")) or txn:get_var("txn.bandwidth") and math.huge
          end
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
    route-pages.lua:
      template: |
        -- Sends an error page on HAProxy 3.0, whose rules cannot respond with arbitrary bytes.
        --
        -- `txn:done(reply)` evaluates the `http-after-response` rules before it returns, and a script that they start cannot run in
        -- the Lua context that is still busy. A stream has one context for the files of `lua-load` and another for those of
        -- `lua-load-per-thread`. This file therefore needs `lua-load`, and every script for responses `lua-load-per-thread`.
        core.register_action("send_error_page", { "http-res" }, function(txn)
          local body = txn.c:b64dec(txn:get_var("txn.error_page") or "")
          txn:done(txn:reply({ status = 500, headers = { ["content-type"] = { "text/plain" } }, body = body or "" }))
        end)

        -- If a user's script does start in the busy context, HAProxy skips it and loses the result of `txn:done`. It would then
        -- process the finished response again, and crash.
        core.register_action("end_response", { "http-res" }, function() return act.ABORT end)
  templateSnippets:
    _policy-waits:
      template: |
        {# The steps that the engine cannot do. The rules have no loop, so each object that may need a step has its own rules. #}
        {% set has_listeners = not _lacks_listeners or gateway_controller is defined and shared_gateways %}
        {% set outer = (["default_annotations"] if default_annotations else []) + (["the Gateway", "the ListenerSet"] if has_listeners else []) %}
        {% macro run_checks(object) %}
        # The checks of {{ object | split | words }} run in the request host.
        http-request wait-for-body time 10s if { var(txn.waits) -m str checks-with-body }
        http-request send-spoe-group haptic-checks check if { var(txn.waits) -m beg checks }
        http-request lua.decide if { var(txn.waits) -m beg checks }
        {% endmacro %}
        {% macro count_connection() %}
        # The limit of concurrent requests.
        http-request track-sc3 var(txn.connection_key) table haptic-connections
        {# By the time of the action, the count could include later requests of other threads. #}
        http-request set-var(txn.connection_count) sc_conn_cur(3) if { var(txn.waits) -m str connections }
        http-request lua.decide if { var(txn.waits) -m str connections }
        {% endmacro %}
        {{ count_connection() }}
        {% set has_checks = emitted_anywhere("_request-checks") %}
        {% if has_checks %}
        {% set messages %}{% include "_request-host-messages" %}{% endset %}
        filter spoe engine haptic-checks config {{ file("request-host.conf", messages) }}
        {% for object in outer %}{{ run_checks(object) }}{% endfor %}
        {% endif %}
        {% for name, agent in firewall_agents | default({}) | dictsort %}
        {% set messages %}{% include "_firewall-messages" %}{% endset %}
        filter spoe engine haptic-firewall-{{ name }} config {{ file("spoe-firewall-" ~ name ~ ".conf", messages) }}
        {% endfor %}
        {% if outer %}{% include "_firewall-rules" ignore missing %}{% endif %}
        {% if outer and (has_checks or firewall_agents is defined and firewall_agents) %}{{ count_connection() }}{% endif +%}
        {% if has_checks %}{{ run_checks("the route") }}{% endif %}
        {% include "_firewall-rules" ignore missing %}
        {% if has_checks and "responses" in request_plugin_features() %}
        {% set is_changed %}if { var(txn.response_checks) -m found } !{ var(txn.checks.result) -m str unchanged }{% endset %}
        # Plugins see the engine's reply, or else the response. Without a result, the response fails.
        http-request send-spoe-group haptic-checks reply if { var(txn.waits) -m str review }
        http-request lua.decide if { var(txn.waits) -m str review }
        http-response send-spoe-group haptic-checks response if { var(txn.response_checks) -m found }
        http-response lua.review_response {{ is_changed }}
        http-response deny deny_status 500 {{ is_changed }}
        {% with condition = "reviewed" %}{% include "_replaced-responses" ignore missing %}{% endwith %}
        {% endif %}
    _request-host-messages:
      template: |
        {# The host enforces each check's deadline. `timeout processing` covers a host that does not respond. #}
        {% set features = request_plugin_features() %}
        {% set reviews = ["reply", "response"] if "responses" in features else [] %}
        {% set record %}log=var(txn.checks.log) time_us=var(txn.checks.time_us){% if reviews %} contexts=var(txn.checks.contexts){% endif %}
        {% if features | select("startingwith", "log:") | list %} fields=var(txn.checks.fields){% endif %}{% endset %}
        [haptic-checks]
        spoe-agent haptic-checks
          groups {{ (["check"] + reviews) | words }}
          option var-prefix checks
          timeout processing 15s
        {# From 3.2 on, a connection stalls if several large results arrive together. 3.0 needs pipelining to get past slow checks. #}
        {% if haproxy.at_least(3, 2) %}
          no option pipelining
        {% else %}
          timeout hello 2s
          timeout idle 30s
        {% endif %}
          use-backend haptic-request-host
        {# The headers have the edits of the policy so far. Without `txn.check_body_bytes`, the body is omitted. #}
        spoe-message check
          args checks=var(txn.check_ids) method=method scheme=var(txn.scheme) target=pathq headers=var(txn.check_headers)
          args client=var(txn.check_client) route=var(txn.route) body=req.body,bytes(0,txn.check_body_bytes) complete=internal.htx.has_eom
          args more=var(txn.check_more) claims=var(txn.checks.claims) {{ record }}
        {% if "body" in features %}
          args upload=var(txn.check_upload)
        {% endif %}
        spoe-group check
          messages check
        {# The response phase, for a reply of the engine and for a response of the backend. #}
        {% for name in reviews %}
        spoe-message {{ name }}
          {% if name == "reply" %}
          args status=var(txn.check_status) headers=var(txn.check_headers)
          {% else %}
          args status=status headers=res.hdrs_bin
          {% endif %}
          args checks=var(txn.response_checks) {{ record }}
          args method=var(txn.check_method) scheme=var(txn.scheme) authority=var(txn.check_authority) target=var(txn.check_target)
          args client=var(txn.check_client) route=var(txn.route)
        spoe-group {{ name }}
          messages {{ name }}
        {% endfor %}
    backends/35-request-host:
      template: |
        {# Without `pool-low-conn`, HAProxy reconnects for most calls when several frontends share the backend. #}
        {% if emitted_anywhere("_request-checks") %}
        backend haptic-request-host from haptic-tcp
          mode {{ "spop" if haproxy.at_least(3, 2) else "tcp" }}
          server host "${HAPTIC_REQUEST_SOCKET-unix@/nonexistent}"{% if haproxy.at_least(3, 2) %} pool-low-conn 16{% endif +%}
        {% endif %}
    defaults/35-trailers:
      template: |
        {# Some backends merge trailers into the headers, where a client could forge an identity. 3.0 has `filters/00-deny-trailers`. #}
        {% if haproxy.at_least(3, 2) %}
        option http-drop-request-trailers
        {% endif %}
    filters/60-client-ca:
      template: |
        {% if emitted_anywhere("_client-cas") %}
        # A connection outlives its handshake. After a change of the CA or its revocation list, the client must connect again.
        {% set current = "map_str(" ~ map_file("client-ca-versions.map") ~ "),strcmp(sess.ca_version)" %}
        acl haptic_current_ca var(sess.client_ca),{{ current }} eq 0
        acl haptic_current_ca var(sess.wildcard_ca),{{ current }} eq 0
        http-request deny deny_status 421 hdr Connection close if { var(sess.ca_version) -m found } !haptic_current_ca
        {% endif %}
    filters/66-haptic-error-pages:
      template: |
        {% set is_replaced %}{ var(txn.replaces_errors) -m found } { var(txn.decision) -m beg reply= }{% endset %}
        # A Service may have the pages for the backend's errors.
        http-response lua.replace_error if { var(txn.replaces_errors) -m found }
        {% if haproxy.at_least(3, 2) %}
        http-response return status 500 content-type text/plain lf-string %{+bin}o%[var(txn.error_page),b64dec] if {{ is_replaced }}
        {% else %}
        http-response lua.send_error_page if {{ is_replaced }}
        http-response lua.end_response if {{ is_replaced }}
        {% endif %}
    filters/86-metered-tunnels:
      template: |
        {% if not haproxy.at_least(3, 2) %}
        # The backend haptic-metered has filters, so HAProxy 3.0 applies the client timeout to its tunnels.
        http-response set-timeout client var(txn.tunnel_timeout) if { var(txn.tunnel_timeout) -m found }
        {% endif %}
    frontend/00-accept-tls:
      template: |
        {# HAProxy shares its session cache between host names. A resumed session counts only if a full handshake has verified the
           same certificate with the same version of the same CA. A wildcard's CA is irrelevant if the host's own certificate was served. #}
        {% if emitted_anywhere("_client-cas") and not _lacks_ingresses %}
        {% set cas = map_file("client-cas.map") %}
        # Client certificates: the CA that has verified the connection.
        tcp-request session set-var(sess.client_ca) ssl_fc_sni,lower,map_str({{ cas }},-) if { ssl_c_used } { fe_name -m str https }
        tcp-request session set-var(sess.wildcard_ca) ssl_fc_sni,lower,regsub('^[^.]*','*'),map_str({{ cas }},-) if { ssl_c_used }
        tcp-request session set-var(sess.served) ssl_f_der,sha2(256),hex if { ssl_c_used }
        tcp-request session set-var(sess.wildcard_ca) str(-) if { ssl_c_used } { ssl_fc_sni,concat(|,sess.served),lower,map_str({{ cas }}) -m found }
        {% set versions = map_file("client-ca-versions.map") %}
        tcp-request session set-var(sess.ca_version) var(sess.wildcard_ca),map_str({{ versions }})
        tcp-request session set-var(sess.ca_version) var(sess.client_ca),map_str({{ versions }})
        tcp-request session track-sc4 ssl_c_sha1,hex,concat(|,sess.client_ca),concat(|,sess.wildcard_ca),concat(|,sess.ca_version),sha2 table haptic-client-certificates if { var(sess.client_ca) -m found }
        tcp-request session sc-set-gpt0(4) 1 if { var(sess.client_ca) -m found } !{ ssl_fc_is_resumed }
        tcp-request session set-var(sess.client_verified) int(1) if { var(sess.client_ca) -m found } { sc_get_gpt0(4) eq 1 } { ssl_c_verify 0 }
        {% endif %}
    frontend/09-address-headers:
      template: |
        {# The order is that of `Forwarding::NAMES` in the engine. #}
        # The next rules replace the forwarding headers, but some options read those of the client.
        http-request set-var-fmt(txn.sent_forwarding) "{% for name in ["forwarded-for", "forwarded-proto", "forwarded-port", "real-ip",
            "forwarded-host", "forwarded-method", "forwarded-uri", "forwarded-prefix"] -%}
          %[req.fhdr(x-{{ name }})]\r{% endfor %}
          {#- Each proxy may have added a line of its own. -#}
          {% for line in [-4, -3, -2] %},%[req.fhdr(x-forwarded-for,{{ line }})]{% endfor %}" if { req.hdr_names -m sub x-forwarded x-real-ip }
    frontends/96-route-policies:
      template: |
        {# Any local process can connect to these sockets, so each request carries the worker's token. #}
        {% from "_routing-hops" import describe_request, outlast_attempts, report_server, read_report %}
        {% from "_grpc" import is_grpc, set_grpc_status %}
        {% set socket %}{% include "_routing-mirror-socket" %}{% endset %}
        {% macro field(number) %}req.fhdr(x-haptic-internal),field({{ number }},|){% endmacro %}
        {# Lua would keep a whole response in memory, so it gets a copy that fits into one buffer. #}
        frontend haptic-subrequests from haptic
          {{ bind("haptic-subrequests", address=socket | string | replace("mirror", "subrequests")) }}
          {% include "_raw-urls" %}
          http-request deny unless { {{ field(1) }},strcmp(proc.mirror_token) eq 0 }
          http-request set-var(txn.backend) {{ field(2) }}
          http-request set-method %[{{ field(3) }}]
          http-request set-var(txn.filters) {{ field(4) }}
          http-request set-var(txn.tenant_limit) {{ field(6) }}
          http-request track-sc3 {{ field(5) }},sha1 table haptic-connections if { var(txn.tenant_limit) -m found }
          http-request deny deny_status 503 if { sc_conn_cur(3),sub(txn.tenant_limit) gt 0 }
          http-request del-header x-haptic-internal
          {# Lua cannot send `Content-Length: 0`. HAProxy does, and drops the body, if a request that has one loses these headers. #}
          http-request del-header Content-Length
          http-request del-header Transfer-Encoding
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
          {% include "_inherited-compression" ignore missing %}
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
          http-request set-uri %[pathq]
          {{ report_server() }}
          {% include "filters/85-timed" %}
          {% include "routed/99-more-hops" %}
          {% include "routed/99-nearby" ignore missing %}
          use_backend %[var(txn.backend)]
          default_backend haptic-default

        {% endfor %}
        backend haptic-metered from haptic
          .if !version_atleast(3.2)
          http-request add-header Connection close if { fc_http_major ge 2 } !{ internal.htx.has_eom } { req.fhdr(content-length) -m found }
          .endif
          filter lua.limit_body mark
          filter bwlim-out bandwidth default-limit 1m default-period 1s
          {% include "_inherited-compression" ignore missing %}
          {{ read_report() }}
          {# A filter cannot send a complete response. The one behind the hop aborts the request, and these rules respond. #}
          http-request set-var(txn.failure) 'str("the request body is too large, or the backend failed")' unless {{ is_grpc() }}
          http-error status 502 content-type text/plain lf-string %[var(txn.failure)]
          http-response return status 413 default-errorfiles if { var(txn.too_large) -m found } { var(txn.failure) -m found }
          http-response return status 413 if { var(txn.too_large) -m found }
          http-after-response set-status 413 if { var(txn.too_large) -m found }
          {{ set_grpc_status(8, "the request body is too large", "too_large", unless="failure") }}
          {{ describe_request() }}
          {# HAProxy keeps the framing of a request, except across a hop with HTTP/2. #}
          http-request set-header Content-Length %[req.body_len] if { var(txn.buffered) -m found }
          {# The backend behind the hop enforces its own timeout, unless HAProxy is too full to accept the hop. #}
          http-request set-timeout server 24d if { lua.can_hop -m str yes }
          {% include "routing-backend" %}
          {{ outlast_attempts() }}
          http-response set-bandwidth-limit bandwidth limit var(txn.bandwidth) if { var(txn.bandwidth) -m found } !{ status 101 }
          http-response set-var(txn.tunnel_timeout) be_tunnel_timeout if { status 101 }
          http-response set-var(txn.tunnel_timeout) var(txn.filters),param(tunnel) if { status 101 }
          http-response set-timeout tunnel var(txn.tunnel_timeout) if { status 101 }
          http-response set-timeout server var(txn.tunnel_timeout) if { status 101 }
          {# HTTP/2 cannot tell an accepted upgrade from an ordinary response. #}
          use-server upgrade if { req.fhdr(upgrade) -m found } !{ var(txn.body_limit) -m found }
          use-server internal-http1 if { req.fhdr(upgrade) -m found }
          {% if not haproxy.at_least(3, 2) %}
          {# After 100 Continue over HTTP/2, HAProxy 3.0 loses the end of a response that has no length. #}
          use-server internal-http1 if { req.fhdr(expect) -m found }
          {% endif %}
          server internal {{ socket | string | replace("mirror", "metered") }} proto h2
          server internal-http1 {{ socket | string | replace("mirror", "metered") }} weight 0
          server upgrade {{ socket | string | replace("mirror", "upgrade") }} weight 0

        {% set own = namespace(ports=[]) %}
        {% for gateway, port, mode in collected_keys("gateway-sockets") if mode in ["http", "https"] %}
          {% set own.ports = own.ports + [(collected("gateway-ports", gateway, port) | first).bind_port] %}
        {% endfor %}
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
          {% for port in [http_port, https_port | default(http_port)] + own.ports | select | unique | sort %}
          acl haptic_http_port dst_port {{ port }}
          {% endfor %}
          http-request set-var(txn.own_host) int(1) if { req.hdr(host),host_only,lower,strcmp(txn.remote) eq 0 } !{ var(txn.remote),ipmask(32,128) -m found } !{ dst 127.0.0.1 ::1 } haptic_http_port
          {% with port = "dst_port" %}{% include "_denied-destinations" ignore missing %}{% endwith %}
          http-request del-header x-haptic-remote
          server remote 0.0.0.0{% if name is endingwith("tls") %} ssl verify none sni var(txn.remote){% endif +%}

        {% endfor %}
        backend haptic-connections from haptic
          stick-table type binary len 20 size 1m expire 10s store conn_cur

        backend haptic-client-certificates from haptic
          stick-table type binary len 32 size 100k expire 1h store gpt0
    frontends/97-haptic-uploads:
      template: |
        {# The hop for a body that a plugin reads and that exceeds a buffer. docs/development/frontend.md describes it. #}
        {% if emitted_anywhere("_request-checks") and "body" in request_plugin_features() %}
        {% from "_routing-hops" import describe_request, report_server, read_report %}
        {% set socket %}{% include "_routing-mirror-socket" %}{% endset %}
        {% set socket = socket | string | replace("mirror", "uploads") %}
        {% macro field(number) %}req.fhdr(x-haptic-internal),field({{ number }},|){% endmacro %}
        backend haptic-uploads from haptic
          # The agent reads the body for the checks, and sends the request to the frontend haptic-uploaded-requests.
          option http-server-close
          http-reuse never
          retries 0
          {# The side behind the hop has the route's timeouts. #}
          timeout server 24d
          {# This rule answers `Expect: 100-continue`. #}
          http-request wait-for-body time 10s at-least 1
          {{ describe_request() }}
          http-request set-header x-haptic-upload %[var(txn.upload)]|{{ socket | replace("abns@", "") }}
          http-request set-header x-haptic-facts %[var(txn.upload_facts)]
          {{ read_report() }}
          {% for name in ["time_us", "log", "fields"] %}
          http-response set-var(txn.checks.{{ name }},ifnotempty) res.fhdr(x-haptic-checks),field({{ loop.index }},|)
          {% endfor %}
          http-response del-header x-haptic-checks
          server agent "${HAPTIC_UPLOAD_SOCKET-unix@/nonexistent}"

        frontend haptic-uploaded-requests from haptic
          {{ bind("haptic-uploaded-requests", address=socket) }}
          http-request deny unless { {{ field(1) }},strcmp(proc.mirror_token) eq 0 }
          {% include "frontend/00-haptic-reply-status" %}
          {{ report_server() }}
          http-request set-var(txn.backend) {{ field(2) }}
          {% for action in ["src", "src-port", "dst", "dst-port"] %}
          http-request set-{{ action }} {{ field(loop.index + 4) }}
          {% endfor %}
          http-request lua.resume_upload
          http-request deny deny_status 500 unless { var(txn.filtered) -m found }
          {% for name in ["internal", "upload", "facts"] %}
          http-request del-header x-haptic-{{ name }}
          {% endfor %}
          {% with _lacks_listeners = false, _has_uploads = false %}{% include "filters/65-haptic-engine" %}{% endwith %}
          {% include "filters/66-haptic-error-pages" %}
          {% include "filters/85-timed" %}
          http-after-response set-header Strict-Transport-Security %[var(txn.hsts)] if { var(txn.hsts) -i -m beg max-age }
          http-after-response set-header x-haptic-checks %[var(txn.checks.time_us)]|%[var(txn.checks.log)]|%[var(txn.checks.fields)]
          {% include "routed/99-metered" %}
          {% include "routed/99-more-hops" %}
          {% include "routed/99-nearby" ignore missing %}
          use_backend %[var(txn.backend)]
          default_backend haptic-default
        {% endif %}
    global/91-route-policies:
      template: |
        {% do map_file("credentials.map", sensitive=true) %}
        {# The stick counters 0 to 2 stay free for the configuration's own rules. #}
        tune.stick-counters 5
        lua-load-per-thread general/route-body.lua
        {% if not haproxy.at_least(3, 2) %}
        lua-load general/route-pages.lua
        {% endif %}
    route-policies-backend:
      template: |
        {# Include this in the body of a backend. Older versions of HAProxy need the other settings in the profile. #}
        {% include "routing-backend" %}
        {% for name in ["tunnel"] + (["connect", "queue"] if haproxy.at_least(3, 4) else []) %}
        http-request set-timeout {{ name }} var(txn.filters),param({{ name }}) if { var(txn.filters),param({{ name }}) -m found }
        {% endfor %}
    routed/31-hsts:
      template: |
        http-request set-var(txn.hsts) var(txn.filters),param(hsts),url_dec if { var(txn.scheme) -m str https }
    routed/99-metered:
      template: |
        {# A filter would slow down every request of its section, and a backend that has one cannot be added at run time. #}
        # Backend: a request whose bytes are counted, or that has a deadline, takes a second hop inside HAProxy.
        use_backend haptic-metered if { var(txn.metered) -m found }
    routing-path/50-decode-slashes:
      template: |
        {# A backend may decode `/public/..%2Fadmin`, so on hosts with access control that path gets the route of `/admin`. #}
        http-request set-var(txn.path) var(txn.path),concat(/,txn.host),lua.routing_path if { var(txn.path) -m reg '%2[Ff]|[\x80-\xff]' }
