apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: base
spec:
  revision: "1"
  # Each key is a variable in every template. Override it in spec.extraContext of the HAProxyTemplateConfig.
  extraContext:
    bind_address: ""
    http_port: 8080
    max_connections: 0
    threads: 0
    max_header_bytes: 32768
    hard_stop_after: 1h
    connect_timeout: 1s
    client_timeout: 50s
    server_timeout: 50s
    request_timeout: 10s
    keep_alive_timeout: 75s
    tunnel_timeout: 1h
    dns_servers: []
    normalize_paths: true
    trusted_proxies: []
    client_address_header: X-Forwarded-For
    proxy_protocol_sources: []
    health_path: /haptic/healthz
    access_log:
      enabled: true
      format: json
      fields: [time, client, method, scheme, host, path, protocol, status, bytes_sent, bytes_received, duration_ms, request_ms,
        queue_ms, connect_ms, response_ms, termination_state, retries, namespace, ingress, service, server, request_id]
      request_headers: [User-Agent]
      log_format: ""
    https_redirect: false
    public_https_port: 443
    hsts: ""
    server_header: ""
    compression:
      enabled: false
      types: [text/html, text/plain, text/css, text/xml, text/javascript, application/javascript, application/json,
        application/xml, image/svg+xml]
    error_pages: {}
  extraContextSchema:
    bind_address:
      description: The listen address. Empty means all IPv4 and IPv6 addresses.
      type: string
      nullable: true
    http_port: {description: The HTTP port., type: integer, minimum: 1, maximum: 65535}
    max_connections:
      description: The connection limit of one HAProxy pod. With 0, the agent derives it from the memory limit.
      x-kubernetes-int-or-string: true
      nullable: true
      minimum: 0
      pattern: "^[0-9]*$"
    threads:
      description: The number of HAProxy threads. With 0, the agent derives it from the CPU limit.
      type: integer
      minimum: 0
      maximum: 64
    max_header_bytes:
      description: The size of request or response headers that always passes. Each active request uses two buffers 22 KiB larger.
      type: integer
      minimum: 8192
      maximum: 262144
    hard_stop_after:
      description: How long an old worker may keep its connections after a reload.
      x-kubernetes-int-or-string: true
      format: haproxy-duration
    connect_timeout:
      description: The timeout for connecting to a backend.
      x-kubernetes-int-or-string: true
      format: haproxy-duration
    client_timeout:
      description: How long a client may be silent during a request.
      x-kubernetes-int-or-string: true
      format: haproxy-duration
    server_timeout:
      description: How long a backend may be silent during a request.
      x-kubernetes-int-or-string: true
      format: haproxy-duration
    request_timeout:
      description: The timeout for receiving the headers of a request.
      x-kubernetes-int-or-string: true
      format: haproxy-duration
    keep_alive_timeout:
      description: How long an idle client connection stays open. Keep it above the load balancer's idle timeout.
      type: string
      format: haproxy-duration
    tunnel_timeout:
      description: How long a WebSocket or TCP connection may be idle.
      x-kubernetes-int-or-string: true
      format: haproxy-duration
    dns_servers:
      description: The name servers for ExternalName Services, as `address:port`. Empty means those of the pod.
      type: array
      nullable: true
      items: {type: string}
    normalize_paths:
      description: Resolves dot segments, repeated slashes and unneeded percent-escapes before routing.
      type: boolean
    trusted_proxies:
      description: The networks of proxies whose forwarding headers name the client's address and scheme.
      type: array
      items: {type: string, format: network}
    client_address_header:
      description: The header in which trusted proxies send the client's address.
      type: string
      pattern: "^[A-Za-z][A-Za-z0-9-]{0,63}$"
    proxy_protocol_sources:
      description: The networks whose connections must start with a PROXY protocol header.
      type: array
      items: {type: string, format: network}
    health_path:
      description: The path that returns 200 on every host, and 503 while the pod shuts down. Empty disables it.
      type: string
      pattern: "^(?:/[A-Za-z0-9._~/-]*)?$"
    access_log:
      description: The access log.
      type: object
      properties:
        enabled: {description: Writes a line for each request. The traffic metrics work without it., type: boolean}
        format: {description: "`json`, or `text` for `key=value` pairs.", type: string, enum: [json, text]}
        fields:
          description: The fields of a line, in order.
          type: array
          minItems: 1
          items:
            type: string
            enum: [time, client, method, scheme, host, path, query, protocol, tls_version, status, bytes_sent, bytes_received,
              duration_ms, request_ms, queue_ms, connect_ms, response_ms, termination_state, retries, namespace, ingress, service,
              backend, server, server_address, request_id, route]
        request_headers:
          description: Up to four request headers to add as fields.
          type: array
          maxItems: 4
          items: {type: string, pattern: "^[A-Za-z][A-Za-z0-9-]{0,63}$"}
        log_format:
          description: An HAProxy log format that replaces `format` and `fields`.
          type: string
          maxLength: 4096
          pattern: "^[^\\x00-\\x1f]*$"
    https_redirect: {description: Redirects HTTP requests to HTTPS with 308., type: boolean}
    public_https_port:
      description: The port on which clients reach HTTPS, for redirects and `Alt-Svc`.
      type: integer
      minimum: 1
      maximum: 65535
    hsts:
      description: The `Strict-Transport-Security` header of HTTPS responses, such as `max-age=31536000; includeSubDomains`.
      type: string
      pattern: "^(?:max-age=[0-9]{1,10}(?:; ?includeSubDomains)?(?:; ?preload)?)?$"
    server_header:
      description: The `Server` header of every response. Empty leaves the backend's header unchanged.
      type: string
      pattern: "^(?:[A-Za-z0-9][ -~]{0,199})?$"
    compression:
      description: Response compression.
      type: object
      properties:
        enabled: {description: Compresses responses with gzip for clients that accept it., type: boolean}
        types:
          description: The media types to compress.
          type: array
          minItems: 1
          maxItems: 60
          items: {type: string, pattern: "^[a-z]+/[a-z0-9.+-]+$"}
    error_pages:
      description: Custom error pages by status code, each with `body`, `content_type` and `replace_backend_responses`.
      type: object
      propertyNames: {enum: ["400", "401", "403", "404", "405", "408", "410", "413", "422", "425", "429", "500", "501", "502", "503", "504"]}
      additionalProperties:
        type: object
        required: [body]
        properties:
          body: {type: string, minLength: 1}
          content_type: {type: string, pattern: "^[a-z]+/[ -~]{1,100}$"}
          replace_backend_responses: {type: boolean}
  haproxyConfig:
    # `hook("NAME")` renders all snippets named NAME/…, sorted by name. Libraries and configurations can add snippets.
    template: |
      global
        default-path config
        {% if max_connections %}
        maxconn {{ max_connections }}
        {% endif %}
        {% if threads %}
        nbthread {{ threads }}
        {% endif %}
        hard-stop-after {{ hard_stop_after }}
        {# A buffer holds the headers, 6 KiB for HAProxy's index of them, and the reserve for the edits of a route. #}
        {% set global = hook("global") %}
        tune.bufsize {{ max_header_bytes + 6144 + 16384 }}
        {# In a buffer that a snippet has sized, the full reserve would take room from the headers. #}
        tune.maxrewrite {{ 2048 if global | regex_match("(?m)^\\s*tune\\.bufsize\\s") else 16384 }}
        {{ global }}

      defaults haptic-tcp
        mode tcp
        option redispatch
        retries 3
        timeout connect {{ connect_timeout }}
        timeout client {{ tunnel_timeout }}
        timeout server {{ tunnel_timeout }}

      defaults haptic
        mode http
        # Clients that keep their connection see no reset when a worker is replaced.
        option idle-close-on-response
        option redispatch
        retries 3
        timeout connect {{ connect_timeout }}
        timeout client {{ client_timeout }}
        timeout server {{ server_timeout }}
        timeout http-request {{ request_timeout }}
        timeout http-keep-alive {{ keep_alive_timeout }}
        timeout tunnel {{ tunnel_timeout }}
        {{ hook("defaults") }}

      {% set sections = hook("sections") %}
      {# A configuration may define these resolvers itself. #}
      {% if dns_servers or not sections | regex_match("(?m)^\\s*resolvers\\s+haptic\\s") %}
      resolvers haptic
        {% if not dns_servers %}
        .if defined(HAPTIC_NO_RESOLV_CONF)
        nameserver local 127.0.0.1:53
        .else
        parse-resolv-conf
        .endif
        {% endif %}
        {% for server in dns_servers or [] %}
        nameserver dns{{ loop.index }} {{ server }}
        {% endfor %}
        accepted_payload_size 8192
      {% endif %}

      {{ sections }}

      {% from "frontend-macros" import with_shortcuts %}
      frontend http from haptic
        {{ bind("http", http_port, address=bind_address, dual_stack=true) }}
        {{ with_shortcuts(hook("frontend") ~ hook("frontend-http")) }}
        default_backend haptic-default

      {{ hook("frontends") }}

      backend haptic-default from haptic
        {{ hook("default-backend") }}
        {% if "404" in error_pages %}
        http-request return status 404 default-errorfiles
        {% else %}
        http-request return status 404 content-type text/plain string "no route\n"
        {% endif %}

      {{ hook("backends") }}
      {{ hook("units") }}
  templateSnippets:
    # HAProxy can skip rules only up to the end of a section. A snippet may therefore offer `#shortcut:RULE` lines that skip the
    # rules before `#end-of-shortcuts`. They are enabled unless another rule of their kind follows that line.
    frontend-macros:
      template: |
        {% macro with_shortcuts(rules) %}
          {% set text = namespace(rules=rules, rest=rules.rpartition("#end-of-shortcuts")[2]) %}
          {% for kind in ["http-request", "http-response", "http-after-response"] if not text.rest | regex_match("(?m)^\\s*" ~ kind ~ "\\s") %}
            {% set text.rules = text.rules | replace("#shortcut:" ~ kind, kind) %}
          {% endfor %}
          {{- text.rules }}
        {% endmacro %}
    # An override of the main template may be older than these sections, which other libraries refer to.
    sections/99-older-main-template:
      template: |
        {% set own = ["haproxy.cfg", "sections/99-older-main-template"] %}
        {% if "haproxy.cfg" in find_templates("(?m)^defaults haptic$") and find_templates("(?m)^\\s*defaults\\s+haptic-tcp\\s") == own[1:] %}
        defaults haptic-tcp
          mode tcp
          option redispatch
          retries 3
          timeout connect {{ connect_timeout }}
          timeout client {{ tunnel_timeout }}
          timeout server {{ tunnel_timeout }}

        {# A section without `from` takes the last defaults. #}
        defaults haptic-http from haptic
        {% endif %}
        {% if not dns_servers and "haproxy.cfg" in find_templates("if dns_servers %.\\s+resolvers haptic\\s")
            and not find_templates("(?m)^\\s*resolvers\\s+haptic\\s") | reject("in", own) | list %}
        resolvers haptic
          .if defined(HAPTIC_NO_RESOLV_CONF)
          nameserver local 127.0.0.1:53
          .else
          parse-resolv-conf
          .endif
          accepted_payload_size 8192
        {% endif %}
    # HAProxy marks `normalize-uri` as experimental.
    global/10-normalize-path:
      template: |
        {% if normalize_paths %}
        expose-experimental-directives
        {% endif %}
    # The file has a fixed name, so that changing the networks needs no reload.
    frontend/00-accept-proxy:
      template: |
        {% if proxy_protocol_sources %}
        {% set sources = file("proxy-protocol-sources.list", proxy_protocol_sources | join("\n") ~ "\n") %}
        tcp-request connection expect-proxy layer4 if { src -f {{ sources }} } !{ so_name quic }
        {% endif %}
    # Macros for logging. The agent reads records of the form `\x1eSTATUS MILLISECONDS LABELS LINE`. It counts those with a
    # status in the traffic metrics, and prints LINE. Without an agent, HAPTIC_ACCESS_LOG is not set and nothing is logged.
    log-macros:
      template: |
        {% set time = ["time", "%[accept_date(ms),ms_utime(%Y-%m-%dT%H:%M:%S.%3NZ)]", "word"] %}

        {% macro log_target() %}
        log "${HAPTIC_ACCESS_LOG-/dev/null}" len 16384 format raw local0
        option dontlognull
        {% endmacro %}

        {# Each field is [name, format, kind]. The kind `text` takes a sample expression that a client may control. #}
        {% macro log_line(fields) %}
          {%- set json = access_log.format == "json" %}
          {%- set line = namespace(parts=[]) %}
          {%- for name, format, kind in fields %}
            {#- The json converter also escapes every `/`, which is hard to read. #}
            {%- set value = '"%[' ~ format ~ ',json(utf8s),regsub(./,/,g)]"' if kind == "text"
                else '"' ~ format ~ '"' if kind == "word" and json else format %}
            {%- set line.parts = line.parts + ['"' ~ name ~ '":' ~ value if json else name ~ "=" ~ value] %}
          {%- endfor %}
          {{- ("{" ~ line.parts | join(",") ~ "}" if json else line.parts | join(" ")) | literal }}
        {%- endmacro %}

        {# Logs connections that fail before a request is complete, such as failed TLS handshakes. #}
        {% macro log_errors() %}
        error-log-format \x1e-\ 0\ -{% if access_log.enabled %}\ {{ log_line([time, ["client", "%ci", "word"],
            ["frontend", "%f", "word"], ["termination_state", "%ts", "word"], ["error", "fc_err_str", "text"]]) }}{% endif +%}
        {% endmacro %}

        {# Logs the connections of a TCP frontend, with these additional fields. #}
        {% macro log_connections(fields) %}
        {% if access_log.enabled %}
        {{ log_target() }}
        log-format \x1e-\ 0\ -\ {{ log_line([time, ["client", "%ci", "word"], ["frontend", "%f", "word"],
            ["bytes_sent", "%B", "number"], ["bytes_received", "%U", "number"], ["duration_ms", "%Tt", "number"],
            ["connect_ms", "%Tc", "number"], ["termination_state", "%ts", "word"], ["server", "%s", "word"]] + fields) }}
        {{ log_errors() }}
        {% endif %}
        {% endmacro %}
    # A frontend has one format for all its log targets, so the built-in log would replace that of the configuration's own.
    frontend/00-access-log:
      template: |
        {% if not (hook("global") ~ hook("defaults")) | regex_match("(?m)^\\s*(?:log|log-format|option\\s+httplog)\\s") %}
        {% include "access-log" %}
        {% elif access_log.enabled %}
        {{ warn("the access log and the traffic metrics are off, because a snippet of the hook global or defaults configures logging",
            hint="remove that snippet, or set extraContext.access_log.enabled to false") }}
        {% endif %}
    # A backend's name is NAMESPACE_INGRESS_SERVICE_PORT. Client text is truncated, so that an escaped line always fits.
    access-log:
      template: |
        {% from "log-macros" import log_target, log_line, log_errors %}
        {% set owner = {"namespace": "%[var(txn.backend),field(-4,_),url_enc]",
            "ingress": "%[var(txn.backend),field(-3,_),url_enc]", "service": "%[var(txn.backend),field(-2,_),url_enc]"} %}
        {% set formats = {
            "time": ["%[request_date(ms),ms_utime(%Y-%m-%dT%H:%M:%S.%3NZ)]", "word"],
            "client": ["%ci", "word"],
            "method": ["capture.req.method,bytes(0,32)", "text"],
            "scheme": ["%[var(txn.scheme)]", "word"],
            "host": ["var(txn.log_host)", "text"],
            "path": ["var(txn.log_path)", "text"],
            "query": ["var(txn.log_query)", "text"],
            "protocol": ["HTTP/%[var(txn.log_protocol)]", "word"],
            "tls_version": ["%sslv", "word"],
            "status": ["%ST", "number"],
            "bytes_sent": ["%B", "number"],
            "bytes_received": ["%U", "number"],
            "duration_ms": ["%Ta", "number"],
            "request_ms": ["%TR", "number"],
            "queue_ms": ["%Tw", "number"],
            "connect_ms": ["%Tc", "number"],
            "response_ms": ["%Tr", "number"],
            "termination_state": ["%ts", "word"],
            "retries": ["%rc", "word"],
            "namespace": [owner.namespace, "word"],
            "ingress": [owner.ingress, "word"],
            "service": [owner.service, "word"],
            "backend": ["%b", "word"],
            "server": ["%s", "word"],
            "server_address": ["%si:%sp", "word"],
            "route": ["%[var(txn.route)]", "word"],
            "request_id": ["%[var(txn.request_id)]", "word"]} %}
        {# The request is gone by the time that it is logged. #}
        {% set saved = {"host": "req.fhdr(host),bytes(0,256)", "path": "path,bytes(0,768)", "query": "query,bytes(0,384)",
            "protocol": "req.ver,url_enc"} %}
        {% set line = namespace(fields=[]) %}
        {% if access_log.enabled and not access_log.log_format %}
          {% for name in access_log.fields | unique %}
            {% set line.fields = line.fields + [[name] + formats[name]] %}
            {% if name in saved %}
        http-request set-var(txn.log_{{ name }}) {{ saved[name] }}
            {% endif %}
          {% endfor %}
          {% for header in access_log.request_headers | unique %}
            {% set name = header | lower | replace("-", "_") %}
            {% set line.fields = line.fields + [["header_" ~ name if name in formats else name, "var(txn.log_header_" ~ name ~ ")", "text"]] %}
        http-request set-var(txn.log_header_{{ name }}) req.fhdr({{ header }}),bytes(0,256)
          {% endfor %}
        {% endif %}
        {{ log_target() }}
        log-format \x1e{{ ("%ST %Ta namespace=" ~ owner.namespace ~ ",ingress=" ~ owner.ingress ~ ",service=" ~ owner.service) | literal }}
          {%- if access_log.enabled %}\ {{ access_log.log_format | literal if access_log.log_format else log_line(line.fields) }}{% endif +%}
        {{ log_errors() }}
    # Sets `src` and `txn.scheme` to those of the client. Each trusted proxy appends its peer to the header, so the client is
    # the last entry that is not trusted. The walk stops at an entry that is not an address.
    frontend/00-client:
      template: |
        http-request set-var(txn.scheme) ssl_fc,iif(https,http)
        {% if trusted_proxies %}
        {% set trusted = file("trusted-proxies.list", trusted_proxies | join("\n") ~ "\n") %}
        http-request set-var(req.hop) int(1) if { src -f {{ trusted }} }
        http-request set-var(txn.scheme) req.hdr(x-forwarded-proto,-1),lower if { var(req.hop) -m found } { req.hdr(x-forwarded-proto,-1) -i http https }
        {# HAProxy does not split at commas after a quote, so a client could hide the entries that proxies append. #}
        http-request replace-header {{ client_address_header }} '^.*"(.*)$' 'invalid\1' if { var(req.hop) -m found }
        {% for hop in range(1, 9) %}
        {% set entry = "req.hdr_ip(" ~ client_address_header ~ ",-" ~ hop ~ ")" %}
        http-request set-src {{ entry }} if { var(req.hop) -m int {{ hop }} }
        http-request set-var(req.hop) int({{ hop + 1 }}) if { var(req.hop) -m int {{ hop }} } { {{ entry }} -f {{ trusted }} }
        {% endfor %}
        {% endif %}
    frontend/00-health:
      template: |
        {% if health_path %}
        acl haptic_health path {{ health_path }}
        http-request set-log-level silent if haptic_health
        http-request return status 503 content-type text/plain string "draining\n" if haptic_health { var(proc.haptic_draining) -m found }
        http-request return status 200 content-type text/plain string "ok\n" if haptic_health
        {% endif %}
    # An incoming ID is kept, so that a request can be traced across proxies, unless it could not be logged as it is.
    frontend/00-identify:
      template: |
        http-request set-var(txn.request_id) req.fhdr(x-request-id) if { req.fhdr(x-request-id) -m reg ^[A-Za-z0-9._:+/=@-]{1,128}$ }
        http-request set-var(txn.request_id) uuid unless { var(txn.request_id) -m found }
        http-request set-header X-Request-ID %[var(txn.request_id)]
    # `normalize-uri` would also rewrite the query string, so it is saved and restored. Most paths skip these rules.
    frontend/00-normalize-path:
      template: |
        {% if normalize_paths %}
        http-request set-var(txn.raw_query) pathq,regsub('^[^?]*','') if { path -m sub % // /. }
        http-request set-pathq %[path] if { var(txn.raw_query) -m found }
        http-request normalize-uri percent-decode-unreserved strict if { var(txn.raw_query) -m found }
        http-request normalize-uri percent-to-uppercase strict if { var(txn.raw_query) -m found }
        http-request normalize-uri path-merge-slashes if { var(txn.raw_query) -m found }
        http-request normalize-uri path-strip-dot if { var(txn.raw_query) -m found }
        http-request normalize-uri path-strip-dotdot full if { var(txn.raw_query) -m found }
        http-request set-pathq %[path]%[var(txn.raw_query)] if { var(txn.raw_query) -m found }
        {% endif %}
    # Forwarding headers from clients are untrusted, so they are replaced. CGI-style servers treat `_` as `-`.
    frontend/10-forwarded:
      template: |
        http-request del-header x-forwarded -m beg
        http-request del-header x_forwarded -m beg
        http-request add-header X-Forwarded-For %[src]
        http-request add-header X-Forwarded-Proto %[var(txn.scheme)]
        http-request add-header X-Forwarded-Host %[req.hdr(host)]
        {# The pod's own port is not the one that the client used. #}
        http-request set-var(req.port) req.hdr(host),port_only
        http-request set-var(req.port) int(443) if !{ var(req.port) -m int 1:65535 } { var(txn.scheme) -m str https }
        http-request set-var(req.port) int(80) if !{ var(req.port) -m int 1:65535 }
        http-request add-header X-Forwarded-Port %[var(req.port)]
        http-request set-header X-Real-IP %[src]
        {% for name in ["X_Real_IP", "X_Real-IP", "X-Real_IP", "X_Original-Forwarded-For", "X_Scheme"] %}
        http-request del-header {{ name }}
        {% endfor %}
        http-request del-header forwarded_for -m end
        http-request del-header _forwarded-for -m end
        http-request del-header Forwarded
        http-request del-header X-Original-Forwarded-For
        http-request del-header X-Scheme
        http-request del-header Proxy
    frontend/20-responses:
      template: |
        {% if server_header %}
        http-after-response set-header Server {{ server_header | log_format }}
        {% endif %}
        {% for status, page in error_pages | dictsort if page | dig("replace_backend_responses") %}
        http-response return status {{ status }} default-errorfiles if { status {{ status }} }
        {% endfor %}
        {% if compression.enabled %}
        {# Declared explicitly, as HAProxy requires when the frontend has other filters. #}
        filter {{ "comp-res" if haproxy.at_least(3, 4) else "compression" }}
        compression algo gzip
        compression type{% for type in compression.types %} {{ type }}{% endfor +%}
        {% endif %}
    defaults/20-error-pages:
      template: |
        {% for status, page in error_pages | dictsort %}
        {% if (page.body | b64encode | length) * 3 // 4 > max_header_bytes %}
        {{ fail("spec.extraContext.error_pages." ~ status ~ ".body is larger than max_header_bytes", hint="shorten it, or raise the limit") }}
        {% endif %}
        http-error status {{ status }} content-type {{ (page | dig("content_type") or "text/html; charset=utf-8") | literal }} file {{ file("error-" ~ status ~ ".body", page.body) }} hdr Cache-Control no-store
        {% endfor %}
    # All frontends share one routing table, stored in maps, so the cost per request does not grow with the routes.
    # The key is the host followed by the path. Hosts that contain `/` are rejected, so keys are unambiguous.
    frontend/50-routing:
      template: |
        {% macro lookup(host) %}
        http-request set-var(txn.backend) var(txn.key),map_str({{ map_file("path-exact.map") }}) if !{ var(txn.backend) -m found }
        http-request set-var(txn.backend) var(txn.key),map_str({{ map_file("path-prefix-exact.map") }}) if !{ var(txn.backend) -m found }
        http-request set-var(txn.backend) var(txn.key),map_beg({{ map_file("path-prefix.map") }}) if !{ var(txn.backend) -m found }
        http-request set-var(txn.backend) {{ host | literal }},map_str({{ map_file("host-default.map") }}) if !{ var(txn.backend) -m found }
        {% endmacro %}
        http-request set-var(txn.host) req.hdr(host),field(1,:),rtrim(.),lower
        http-request deny deny_status 400 if { var(txn.host) -m sub / }
        http-request set-var(txn.path) path
        {{ hook("routing-path") }}
        http-request set-var(txn.key) var(txn.host),concat(,txn.path)
        {{ lookup("var(txn.host)") }}
        http-request set-var(txn.parent) var(txn.host),field(2,.,0) if !{ var(txn.backend) -m found }
        http-request set-var(txn.wildcard) str(*.),concat(,txn.parent) if !{ var(txn.backend) -m found }
        http-request set-var(txn.key) var(txn.wildcard),concat(,txn.path) if !{ var(txn.backend) -m found }
        {{ lookup("var(txn.wildcard)") }}
        http-request set-var(txn.key) var(txn.path) if !{ var(txn.backend) -m found }
        {{ lookup("str(*)") }}
        {{ hook("routed") }}
        use_backend %[var(txn.backend)] if { var(txn.backend) -m found }
    # An override of `frontend/50-routing` may be older than the hook `routed`, which enforces the access control of routes.
    frontend/51-routed:
      template: |
        {% set name = "routed" %}
        {% if not find_templates("hook\\(\\s*.routed.\\s*\\)") %}
        http-request deny deny_status 400 if { var(txn.host) -m sub / }
        {{ hook(name) }}
        {% endif %}
    # The hook `routed` runs once `txn.backend` is known. These maps hold the backends that differ from the global setting.
    routed/20-https-redirect:
      template: |
        {% set wanted = "var(txn.backend,-),map_str(" ~ map_file("https-redirect.map") ~ "," ~ ("true" if https_redirect else "false") ~ ")" %}
        {% set port = "" if public_https_port == 443 else ":" ~ public_https_port %}
        http-request redirect location {{ ("https://%[req.hdr(host),host_only]" ~ port ~ "%[pathq]") | literal }} code 308 if { var(txn.scheme) -m str http } { {{ wanted }} -m str true } !{ path_beg /.well-known/acme-challenge/ }
          {#- A listener of the route tables has its own ports, and its routes declare their redirects, as the filter `https` does. #}
          {%- if https_redirect %} !{ var(txn.listener) -m found } !{ var(txn.filters),param(https) -m found }{% endif +%}
    routed/30-hsts:
      template: |
        {% if hsts %}
        http-request set-var-fmt(txn.hsts) {{ hsts | log_format }} if { var(txn.scheme) -m str https }
        {% endif %}
        http-request set-var(txn.hsts) var(txn.backend),map_str({{ map_file("hsts.map") }}) if { var(txn.scheme) -m str https }
        http-after-response set-header Strict-Transport-Security %[var(txn.hsts)] if { var(txn.hsts) -m beg max-age }
