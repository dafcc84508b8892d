# The templates of this library for interface 2 of the request engine. They get only security fixes.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: base
  annotations:
    haptic.rs/library-edition: v3
    haptic.rs/engine-interface: '2'
spec:
  revision: '1'
  extraContext:
    bind_address: ''
    http_port: 8080
    max_connections: 0
    threads: 0
    max_header_bytes: 32768
    hard_stop_after: 1h
    connect_timeout: 1s
    lost_backend_seconds: 5
    client_timeout: 50s
    server_timeout: 50s
    request_timeout: 10s
    keep_alive_timeout: 75s
    tunnel_timeout: 1h
    dns_servers: []
    normalize_paths: true
    raw_urls: true
    trusted_proxies: []
    client_address_header: X-Forwarded-For
    trusted_proxy_headers: []
    proxy_protocol_sources: []
    health_path: /haptic/healthz
    access_log:
      enabled: true
      format: json
      fields:
      - time
      - client
      - method
      - scheme
      - host
      - path
      - protocol
      - status
      - bytes_sent
      - bytes_received
      - duration_ms
      - request_ms
      - queue_ms
      - connect_ms
      - response_ms
      - termination_state
      - retries
      - namespace
      - ingress
      - service
      - server
      - request_id
      request_headers:
      - User-Agent
      log_format: ''
    request_tracing:
      enabled: false
      sample_percent: 100
      trusted_sources: []
    https_redirect: false
    public_https_port: 443
    hsts: ''
    server_header: ''
    header_case: []
    compression:
      enabled: false
      types:
      - text/html
      - text/plain
      - text/css
      - text/xml
      - text/javascript
      - application/javascript
      - application/json
      - application/xml
      - image/svg+xml
    error_pages: {}
  extraContextSchema:
    bind_address:
      description: The listen address. Empty means all IPv4 and IPv6 addresses.
      type: string
      nullable: true
    http_port:
      description: The HTTP port.
      type: integer
      minimum: 1
      maximum: 65535
    max_connections:
      description: The connection limit of one HAProxy pod. With 0, the agent derives it from the memory limit.
      x-kubernetes-int-or-string: true
      nullable: true
      minimum: 0
      pattern: ^[0-9]*$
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
    lost_backend_seconds:
      description: How long a backend's host may leave packets unacknowledged before its connections fail. 0 leaves that to the other timeouts.
      type: integer
      minimum: 0
      maximum: 120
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
      items:
        type: string
    normalize_paths:
      description: Resolves dot segments, repeated slashes and unneeded percent-escapes before routing.
      type: boolean
    raw_urls:
      description: Accepts bytes above 127 in the URL of an HTTP/1 request, as HTTP/2 does.
      type: boolean
    trusted_proxies:
      description: The networks of proxies whose forwarding headers name the client's address and scheme.
      type: array
      items:
        type: string
        format: network
    client_address_header:
      description: The header in which trusted proxies send the client's address.
      type: string
      pattern: ^[A-Za-z][A-Za-z0-9-]{0,63}$
    trusted_proxy_headers:
      description: Further `X-Forwarded-` headers that backends get from trusted proxies. List only those that the proxies never copy from a client.
      type: array
      items:
        type: string
        pattern: ^[Xx]-[Ff]orwarded-[A-Za-z0-9-]{1,64}$
    proxy_protocol_sources:
      description: The networks whose connections must start with a PROXY protocol header.
      type: array
      items:
        type: string
        format: network
    health_path:
      description: The path that returns 200 on every host, and 503 while the pod shuts down. Empty disables it.
      type: string
      pattern: ^(?:/[A-Za-z0-9._~/-]*)?$
    access_log:
      description: The access log.
      type: object
      properties:
        enabled:
          description: Writes a line for each request. The traffic metrics work without it.
          type: boolean
        format:
          description: '`json`, or `text` for `key=value` pairs.'
          type: string
          enum:
          - json
          - text
        fields:
          description: The fields of a line, in order.
          type: array
          minItems: 1
          items:
            type: string
            enum:
            - time
            - client
            - method
            - scheme
            - host
            - path
            - query
            - protocol
            - tls_version
            - status
            - bytes_sent
            - bytes_received
            - duration_ms
            - request_ms
            - queue_ms
            - connect_ms
            - response_ms
            - termination_state
            - retries
            - namespace
            - ingress
            - service
            - backend
            - server
            - server_address
            - request_id
            - route
            - trace_id
            - span_id
        request_headers:
          description: Up to four request headers to add as fields.
          type: array
          maxItems: 4
          items:
            type: string
            pattern: ^[A-Za-z][A-Za-z0-9-]{0,63}$
        log_format:
          description: An HAProxy log format that replaces `format` and `fields`.
          type: string
          maxLength: 4096
          pattern: ^[^\x00-\x1f]*$
    request_tracing:
      description: Request tracing with W3C Trace Context.
      type: object
      properties:
        enabled:
          description: Sends `traceparent` to backends. The agent exports the spans to its `OTEL_EXPORTER_OTLP_ENDPOINT`.
          type: boolean
        sample_percent:
          description: The percentage of requests that get a span, such as `0.5`, unless a trusted source has decided.
          type: number
          minimum: 0
          maximum: 100
        trusted_sources:
          description: The networks of clients whose `traceparent` decides whether a request gets a span.
          type: array
          items:
            type: string
            format: network
    https_redirect:
      description: Redirects HTTP requests to HTTPS with 308.
      type: boolean
    public_https_port:
      description: The port on which clients reach HTTPS, for redirects and `Alt-Svc`.
      type: integer
      minimum: 1
      maximum: 65535
    hsts:
      description: The `Strict-Transport-Security` header of HTTPS responses, such as `max-age=31536000; includeSubDomains`.
      type: string
      pattern: '^(?i:max-age=[0-9]{1,10}(?: ?; ?(?:includeSubDomains(?: ?; ?preload)?|preload(?: ?; ?includeSubDomains)?))?;?)?$'
    server_header:
      description: The `Server` header of every response. Empty leaves the backend's header unchanged.
      type: string
      pattern: ^(?:[A-Za-z0-9][ -~]{0,199})?$
    header_case:
      description: Header names that keep this spelling in HTTP/1 requests and responses, such as `SOAPAction`. All others are in lower case.
      type: array
      items:
        type: string
        pattern: ^[A-Za-z0-9_.-]{1,128}$
    compression:
      description: Response compression.
      type: object
      properties:
        enabled:
          description: Compresses responses with gzip for clients that accept it.
          type: boolean
        types:
          description: The media types to compress.
          type: array
          minItems: 1
          maxItems: 60
          items:
            type: string
            pattern: ^[a-z]+/[a-z0-9.+-]+$
    error_pages:
      description: Custom error pages by status code, each with `body`, `content_type` and `replace_backend_responses`.
      type: object
      propertyNames:
        enum:
        - '400'
        - '401'
        - '403'
        - '404'
        - '405'
        - '408'
        - '410'
        - '413'
        - '422'
        - '425'
        - '429'
        - '500'
        - '501'
        - '502'
        - '503'
        - '504'
      additionalProperties:
        type: object
        required:
        - body
        properties:
          body:
            type: string
            minLength: 1
          content_type:
            type: string
            pattern: ^[a-z]+/[ -~]{1,100}$
          replace_backend_responses:
            type: boolean
  haproxyConfig:
    template: |
      {# The hook NAME renders all snippets named NAME/…, sorted by name. Libraries and configurations can add snippets. #}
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
        {# The default cache of a thread holds fewer than ten such buffers, so most would be allocated again for each request. #}
        tune.memory.hot-size 2097152
        # Each stream to a backend has its own HTTP/2 connection, so that an unread response holds up no other.
        tune.h2.be.max-concurrent-streams 1
        {# Later versions size the window for uploads themselves. #}
        .if !version_atleast(3.1)
        tune.h2.fe.initial-window-size 262144
        .endif
        {{ global }}
        {% include "_spoe-path" ignore missing %}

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
        # Each part of a stream leaves at once, and a backend learns that its client has left.
        option http-no-delay
        option abortonclose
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
        {# HAProxy does not start if the file is missing. The C library then uses the local name server. #}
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

      {# The result of a hook is memoized, and this template is not. #}
      {{ hook("_http") }}

      {{ hook("frontends") }}

      backend haptic-default from haptic
        {% set rules = hook("default-backend") %}
        {# HAProxy warns about a rule that follows a final one. #}
        {% set is_final = rules | regex_findall("(?m)^\\s*http-request\\s+(?:return|deny|reject|tarpit|silent-drop)\\b.*") | map("regex_match", "\\s(?:if|unless)\\s") | reject | list %}
        {{ rules }}
        {% if not is_final and "404" in error_pages %}
        http-request return status 404 default-errorfiles
        {% elif not is_final %}
        http-request return status 404 content-type text/plain string "no route\n"
        {% endif %}

      {{ hook("backends") }}
      {{ hook("units") }}
  templateSnippets:
    _compression:
      template: |
        {# Declared explicitly, as HAProxy requires when the frontend has other filters. #}
        filter {{ "comp-res" if haproxy.at_least(3, 4) else "compression" }}
        compression algo gzip
        compression type{% for type in compression.types %} {{ type }}{% endfor +%}
    _frontend:
      template: |
        {# Prints the rules of an HTTP frontend: the hook `frontend` with these `variables`, and then `own`. HAProxy can skip rules only up
           to the end of a section, so `_skips` lists the kinds of rule of which none follows the hook `filters`. #}
        {% macro frontend_rules(own, variables={"_lacks_listeners": true}) %}
          {% set later = (hook("routed", after="60-filters") ~ hook("frontend", after="50-routing") ~ own) | regex_findall("(?m)^\\s*(\\S+)") %}
          {% set skips = ["http-request", "http-response", "http-after-response"] | reject("in", later) | list %}
          {% set rules = hook("frontend", variables=dict(variables, _skips=skips)) ~ own %}
          {# The access log has one target and one format. It takes another form if a snippet adds more. #}
          {% set log = {"_has_log_target": rules | regex_findall("(?m)^\\s*log\\s") | length > 1,
              "_has_log_format": rules | regex_findall("(?m)^\\s*(?:log-format|option\\s+(?:https?|tcp)log)\\s") | length > 1} %}
          {% if log._has_log_target or log._has_log_format %}
            {% set rules = hook("frontend", variables=dict(variables, _skips=skips, **log)) ~ own %}
          {% endif %}
          {# Beside an SPOE filter, HAProxy requires a declaration for a cache and for compression. #}
          {% set filters = rules | regex_findall("(?m)^\\s*filter\\s+(spoe|cache|comp)") %}
          {% for name in rules | regex_findall("(?m)^\\s*http-\\S+\\s+cache-(?:use|store)\\s+(\\S+)") | unique if "spoe" in filters and "cache" not in filters %}
        filter cache {{ name }}
          {% endfor %}
          {% if rules | regex_match("-m beg forward upload") %}
            {# The checks of an upload have not run yet, so no other rule may select a backend for it. #}
        {{ rules | replace(rules | regex_search("(?ms)^([ \\t]*use_backend\\s.*)"), "") }}
        # The agent first reads a body that a plugin needs and that exceeds a buffer.
        use_backend haptic-uploads if { var(txn.decision) -m str upload }
        {{ rules | replace(rules | regex_search("(?ms)\\A(.*?)^[ \\t]*use_backend\\s"), "") }}
          {% else %}
        {{ rules }}
          {% endif %}
          {% if "spoe" in filters and "comp" not in filters and (hook("defaults") ~ rules) | regex_match("(?m)^\\s*compression\\s+algo") %}
        filter {{ "comp-res" if haproxy.at_least(3, 4) else "compression" }}
          {% endif %}
        {% endmacro %}

        {# Returns `port` and the other numbers that HAProxy pods declare under this `name`. A Service connects to the number that each pod
           declares, so all of them must be open while a rollout changes it. The Helm chart watches the pods. #}
        {% macro ports_of(name, port, protocol="TCP") %}
          {% set fleet = namespace(ports=[], lowest=1) %}
          {% for pod in (resources.haptic_pods.list() if resources.haptic_pods is defined else []) %}
            {% for container in pod.spec.containers if container.name == "haproxy" %}
              {% for declared in container.ports or [] if (declared.protocol or "TCP") == protocol %}{% set fleet.ports = fleet.ports + [declared] %}{% endfor %}
              {% if "NET_BIND_SERVICE" not in (container | dig("securityContext", "capabilities", "add") or []) %}{% set fleet.lowest = 1024 %}{% endif %}
            {% endfor %}
          {% endfor %}
          {% set taken = fleet.ports and [http_port, https_port | default(none), metrics_port | default(none)]
              + tcp_services | default({}) | items | map("last") | map(attribute="port") | list
              + fleet.ports | rejectattr("name", "eq", name) | map(attribute="containerPort") | list %}
          {{ returns([port] + fleet.ports | map(attribute="containerPort") | unique | select("ge", fleet.lowest) | reject("in", taken) | sort) }}
        {% endmacro %}
    _grpc:
      template: |
        {# gRPC errors from backends that respond themselves. The request engine makes its own. #}
        {# The request of an `auth-url` has the client's Content-Type, and would take the status 200 for an approval. #}
        {% macro is_grpc() %}{ method POST } !{ req.fhdr(x-haptic-depth) -m found } { req.fhdr(content-type) -m reg '^application/grpc([+;]|$)' }{% endmacro %}

        {# Turns a response without a body into a gRPC error, if the first variable is set and the second is not. #}
        {% macro set_grpc_status(code, message, variable, unless=none) %}
        {% set condition %}if { var(txn.{{ variable }}) -m found }{% if unless %} !{ var(txn.{{ unless }}) -m found }{% endif %}{% endset %}
        http-after-response set-status 200 {{ condition }}
        http-after-response set-header content-type application/grpc {{ condition }}
        http-after-response set-header grpc-status {{ code }} {{ condition }}
        http-after-response set-header grpc-message {{ message | log_format }} {{ condition }}
        {% endmacro %}
    _http/frontend:
      template: |
        {% from "_frontend" import frontend_rules, ports_of %}
        frontend http from haptic
          {% for port in result_of(ports_of, "http", http_port) %}
          {{ bind("http", port, address=bind_address, dual_stack=true) }}
          {% endfor %}
          {{ frontend_rules(hook("frontend-http")) }}
          default_backend haptic-default
    _inspect-by-rules:
      template: |
        {# For a configuration without the request engine. #}
        {% if raw_urls and (nginx_defaults is undefined or nginx_defaults.raw_urls is not false) %}
        {% set is_absolute %}{ fc_http_major 1 } !{ url_beg / } !{ url '*' }{% endset %}
        # An absolute URL must name the same host as the header.
        http-request set-var(req.authority) 'url,field(3,/),field(1,?),lower,regsub(:80$|:443$,)' if {{ is_absolute }}
        http-request deny deny_status 400 if {{ is_absolute }} !{ 'req.hdr(host),lower,regsub(:80$|:443$,),strcmp(req.authority)' eq 0 }
        {% endif %}
        {% if normalize_paths %}
        {% set if_needed %}if { var(txn.sent_target) -m found }{% endset %}
        # The path is normalized if it needs it. These actions would also rewrite the query, so that is saved and restored.
        http-request set-var(txn.sent_target) pathq if { path -m sub % // /. }
        http-request set-pathq %[path] {{ if_needed }}
        {% for step in ["percent-decode-unreserved strict", "percent-to-uppercase strict", "path-merge-slashes", "path-strip-dot", "path-strip-dotdot full"] %}
        http-request normalize-uri {{ step | split | words }} {{ if_needed }}
        {% endfor %}
        http-request set-pathq %[path]%[var(txn.sent_target),regsub('^[^?]*','')] {{ if_needed }}
        {% endif %}
    _raw-urls:
      template: |
        {# Only for a frontend that repeats HAProxy's checks, or whose requests come from one that does. #}
        .if version_atleast(3.1)
        option accept-unsafe-violations-in-http-request
        .else
        option accept-invalid-http-request
        .endif
    _replaced-responses:
      template: |
        {% for status, page in error_pages | dictsort if page | dig("replace_backend_responses") %}
        http-response return status {{ status }} default-errorfiles if { status {{ status }} }
          {%- if condition == "unreviewed" %} !{ var(txn.response_checks) -m found }{% elif condition %} !{ var(txn.decision) -m beg reply= }{% endif +%}
        {% endfor %}
    _span-record:
      template: |
        {# The record from which the agent builds a request's span: `\x1e- span KEY=VALUE,…`, with percent-encoded values. A frontend
           has one log format, so every request has this record. Only that of a sampled request starts with `trace=`. #}
        {% macro save_request() %}
          {%- set fields = ["trace=%[var(txn.trace_id)]", "span=%[var(txn.span_id)]", "parent=%[var(req.traceparent),field(3,-)]",
              "state=%[var(req.tracestate),url_enc]", "received_us=%[date(0,us)]", "method=%[method,bytes(0,32),url_enc]",
              "scheme=%[var(txn.scheme)]", "host=%[req.fhdr(host),bytes(0,256),url_enc]", "path=%[path,bytes(0,512),url_enc]",
              "protocol=%[req.ver,url_enc]", "client=%[src]", "user_agent=%[req.fhdr(user-agent),bytes(0,256),url_enc]",
              "request_id=%[var(txn.request_id),bytes(0,128),url_enc]"] -%}
        http-request set-var-fmt(txn.span) {{ fields | join(",") | literal }}
        {%- endmacro %}

        {# The start of a log format. `labels` are those of the traffic metrics. A hop inside HAProxy reports its values in
           `txn.hop_*`. The agent adds up the numbers of a repeated key, and takes the first text that is not missing. #}
        {% macro span_record(labels) %}
          {%- set fields = ["%[var(txn.span)]", "end_us=%[date(0,us)]", "status=%ST", "bytes_received=%U", "bytes_sent=%B",
              "request_ms=%TR", "queue_ms=%Tw", "connect_ms=%Tc", "response_ms=%Tr", "retries=%rc", "retries=%[var(txn.hop_retries)]",
              "termination_state=%[var(txn.hop_state)]", "termination_state=%ts", "backend=%[var(txn.hop_backend)]", "backend=%b",
              "server_address=%[var(txn.hop_address)]", "server_address=%si", "route=%[var(txn.route),url_enc]", labels] -%}
        \x1e-\ span\ {{ fields | join(",") | literal }}\n
        {%- endmacro %}
    access-log:
      template: |
        {# A backend's name is NAMESPACE_INGRESS_SERVICE_PORT. Client text is truncated, so that an escaped line always fits. #}
        {% from "log-macros" import log_target, log_line, log_errors %}
        {% from "_span-record" import span_record %}
        {% set owner = {"namespace": "%[var(txn.backend),field(-4,_),url_enc]",
            "ingress": "%[var(txn.backend),field(-3,_),url_enc]", "service": "%[var(txn.backend),field(-2,_),url_enc]"} %}
        {# Behind a hop inside HAProxy, `txn.hop_NAME` has the value. For other requests, the first expression sets it and prints nothing. #}
        {% macro final(name, fetch, otherwise="") %}
          {{- returns("%{-M}[" ~ fetch ~ ",set-var(txn.hop_" ~ name ~ ",ifnotexists),field(9,|)]%[var(txn.hop_" ~ name ~ otherwise ~ ")]") }}
        {%- endmacro %}
        {% set formats = {
            "time": ["%[request_date(ms),ms_utime(%Y-%m-%dT%H:%M:%S.%3NZ)]", "word"],
            "client": ["%ci", "word"],
            "method": ["capture.req.method,bytes(0,32)", "text"],
            "scheme": ["%[var(txn.scheme)]", "word"],
            "host": ["var(txn.haptic_log),param(host,LINE_FEED)", "text"],
            "path": ["var(txn.haptic_log),param(path,LINE_FEED)", "text"],
            "query": ["var(txn.haptic_log),param(query,LINE_FEED)", "text"],
            "protocol": ["HTTP/%[var(txn.haptic_log),param(protocol,LINE_FEED)]", "word"],
            "tls_version": ["%sslv", "word"],
            "status": ["%ST", "number"],
            "bytes_sent": ["%B", "number"],
            "bytes_received": ["%U", "number"],
            "duration_ms": ["%Ta", "number"],
            "request_ms": ["%TR", "number"],
            "queue_ms": [result_of(final, "queue_ms", "req.timer.queue", ",-1"), "number"],
            "connect_ms": [result_of(final, "connect_ms", "bc.timer.connect", ",-1"), "number"],
            "response_ms": ["%Tr", "number"],
            "termination_state": [result_of(final, "state", "txn.sess_term_state"), "word"],
            "retries": ["%rc%{-M}[var(txn.hop_retries),regsub(^,+)]", "word"],
            "namespace": [owner.namespace, "word"],
            "ingress": [owner.ingress, "word"],
            "service": [owner.service, "word"],
            "backend": [result_of(final, "backend", "be_name"), "word"],
            "server": [result_of(final, "server", "srv_name", ",<NOSRV>"), "word"],
            "server_address": [result_of(final, "address", "bc_dst") ~ ":" ~ result_of(final, "port", "bc_dst_port"), "word"],
            "route": ["%[var(txn.route)]", "word"],
            "request_id": ["%[var(txn.request_id)]", "word"],
            "trace_id": ["%[var(txn.trace_id)]", "word"],
            "span_id": ["%[var(txn.span_id)]", "word"],
            "checks": ["%[var(txn.checks.log)]", "word"],
            "checks_us": ["%[var(txn.checks.time_us,0)]", "number"]} %}
        {# The request is gone by the time that it is logged. #}
        {% set saved = {"host": "req.fhdr(host),bytes(0,256)", "path": "path,bytes(0,768)", "query": "query,bytes(0,384)",
            "protocol": "req.ver,url_enc"} %}
        {% set line = namespace(fields=[], saved=[]) %}
        {% if access_log.enabled and not access_log.log_format %}
          {% for name in (access_log.fields + (["checks", "checks_us"] if emitted_anywhere("_request-checks") else [])) | unique %}
            {% set line.fields = line.fields + [[name] + formats[name]] %}
            {% if name in saved %}{% set line.saved = line.saved + [name ~ "=%[" ~ saved[name] ~ "]"] %}{% endif %}
          {% endfor %}
          {% for feature in request_plugin_features() if feature is startingwith("log:") %}
            {% set line.fields = line.fields + [["plugin_" ~ feature[4:], "var(txn.checks.fields),param(" ~ feature[4:] ~ "),url_dec", "text"]] %}
          {% endfor %}
          {% for header in access_log.request_headers | unique %}
            {% set name = header | lower | replace("-", "_") %}
            {% set line.fields = line.fields + [["header_" ~ name if name in formats else name, "var(txn.haptic_log),param(header_" ~ name ~ ",LINE_FEED)", "text"]] %}
            {% set line.saved = line.saved + ["header_" ~ name ~ "=%[req.fhdr(" ~ header ~ "),bytes(0,256)]"] %}
          {% endfor %}
          {% if line.saved %}
        http-request set-var-fmt(txn.haptic_log) {% for field in line.saved %}{{ field | literal }}\n{% endfor +%}
          {% endif %}
        {% endif %}
        {# No saved value contains a line feed, but `literal` rejects one. #}
        {% set line_feed %}\n{% endset %}
        {% set own_format = log_line(line.fields) | replace("LINE_FEED", line_feed) %}
        {% set labels = "namespace=" ~ owner.namespace ~ ",ingress=" ~ owner.ingress ~ ",service=" ~ owner.service %}
        {# A span is a second line of the message, so tracing keeps the plain form unless the configuration replaces that. #}
        {% if _own_log.is_inherited or _own_log.has_format or _own_log.has_target and not request_tracing.enabled %}
          {% if request_tracing.enabled %}
        {{ warn("the spans of requests are off, because a snippet configures logging",
            hint="remove that snippet, or set extraContext.request_tracing.enabled to false") }}
          {% endif %}
          {% set prints = "yes" if access_log.enabled and not _own_log.is_inherited else "no" %}
        {{ log_target() | replace("raw", "rfc5424") }}
        log-format-sd {{ ('[haptic@32473 record="%ST %Ta ' ~ labels ~ '" print="' ~ prints ~ '"]') | literal }}
          {% if not _own_log.has_format and access_log.enabled %}
        log-format {{ access_log.log_format | literal if access_log.log_format else own_format }}
          {% elif not _own_log.has_format %}
        option httplog
          {% endif %}
        {% else %}
        {# The limit covers both records. #}
        {{ log_target() | replace("16384", "24576") if request_tracing.enabled else log_target() }}
        log-format {% if request_tracing.enabled %}{{ span_record(labels) }}{% endif %}\x1e{{ ("%ST %Ta " ~ labels) | literal }}
          {%- if access_log.enabled %}\ {{ access_log.log_format | literal if access_log.log_format else own_format }}{% endif +%}
        {{ log_errors() }}
        {% endif %}
    defaults/20-error-pages:
      template: |
        {% for status, page in error_pages | dictsort %}
        {% if (page.body | b64encode | length) * 3 // 4 > max_header_bytes %}
        {{ fail("spec.extraContext.error_pages." ~ status ~ ".body is larger than max_header_bytes", hint="shorten it, or raise the limit") }}
        {% endif %}
        http-error status {{ status }} content-type {{ (page | dig("content_type") or "text/html; charset=utf-8") | literal }} file {{ file("error-" ~ status ~ ".body", page.body) }} hdr Cache-Control no-store
        {% endfor %}
    defaults/25-header-case:
      template: |
        {% if header_case %}
        option h1-case-adjust-bogus-client
        option h1-case-adjust-bogus-server
        {% endif %}
    frontend/00-accept-proxy:
      template: |
        {# The file has a fixed name, so that changing the networks needs no reload. #}
        {% if proxy_protocol_sources and not _has_proxy_rule %}
        {% set sources = file("proxy-protocol-sources.list", proxy_protocol_sources | join("\n") ~ "\n") %}
        tcp-request connection expect-proxy layer4 if { src -f {{ sources }} } !{ so_name -m beg quic }
        {% endif %}
    frontend/00-access-log:
      template: |
        {# A frontend has one format for all its log targets. Beside those of the configuration, the agent's record moves out of it. #}
        {% set defaults = hook("defaults") %}
        {% set _own_log = {"is_inherited": defaults | regex_match("(?m)^\\s*log\\s"), "has_target": _has_log_target | default(false),
            "has_format": _has_log_format | default(false) or defaults | regex_match("(?m)^\\s*(?:log-format|option\\s+(?:https?|tcp)log)\\s")} %}
        {% if defaults | regex_match("(?m)^\\s*log-format-sd\\s") and _own_log.is_inherited %}
        {{ warn("the access log, the traffic metrics and the spans of requests are off, because the hook defaults sets log-format-sd",
            hint="remove that line") }}
        {% else %}
        # The access log and the traffic metrics.
        {% include "access-log" %}
        {% endif %}
    frontend/00-allow-raw-urls:
      template: |
        {% if raw_urls and (nginx_defaults is undefined or nginx_defaults.raw_urls is not false) %}
        {% set header_or_end %}[\x21\x23-\x27*+.^_`|~0-9A-Za-z-]++: |\r\n\z{% endset %}
        # This option admits bytes above 127 in a URL. It also turns off the checks of the URL, the version and the headers.
        {% include "_raw-urls" %}
        http-request deny deny_status 400 if { url -m reg '[\x00-\x20\x23\x7f]' } || { fc_http_major 1 } !{ req.ver 1.0 1.1 }
          {#- #} || { fc_http_major 1 } { req.hdrs -m reg '\x00' '^(?!{{ header_or_end }})' '\n(?!{{ header_or_end }}|\z)' }
        .if !version_atleast(3.4)
        http-request set-var-fmt(req.protocol) %HV if { fc_http_major 1 }
        http-request deny deny_status 400 if { fc_http_major 1 } !{ var(req.protocol) -m beg HTTP/ }
        .endif
        {% endif %}
    frontend/00-client:
      template: |
        {# Sets `src` and `txn.scheme` to those of the client. Each trusted proxy appends its peer to the header, so the client is
           the last entry that is not trusted. The walk stops at an entry that is not an address. #}
        # The client's scheme{% if trusted_proxies %} and address, which trusted proxies name{% endif %}.
        http-request set-var(txn.scheme) ssl_fc,iif(https,http)
        {% if trusted_proxies %}
        {% set trusted = file("trusted-proxies.list", trusted_proxies | join("\n") ~ "\n") %}
        http-request set-var(req.hop) int(1) if { src -f {{ trusted }} }
        http-request set-var(txn.scheme) req.hdr(x-forwarded-proto,-1),lower if { var(req.hop) -m found } { req.hdr(x-forwarded-proto,-1) -i http https }
        {# HAProxy does not split at commas after a quote, so a client could hide the entries that proxies append. #}
        http-request replace-header {{ client_address_header }} '^.*"(.*)$' 'invalid\1' if { var(req.hop) -m found }
        {% for hop in range(1, 9) %}
        http-request set-src req.hdr_ip({{ client_address_header }},-{{ hop }}) if { src -f {{ trusted }} }
          {%- for later in range(1, hop) %} { req.hdr_ip({{ client_address_header }},-{{ later }}) -m found }{% endfor +%}
        {% endfor %}
        {% endif %}
    frontend/00-health:
      template: |
        {% if health_path %}
        # The health check of load balancers.
        http-request set-log-level silent if { path {{ health_path }} }
        http-request return status 503 content-type text/plain string "draining\n" if { var(proc.haptic_draining) -m found } { path {{ health_path }} }
        http-request return status 200 content-type text/plain string "ok\n" if { path {{ health_path }} }
        {% endif %}
    frontend/00-identify-trace:
      template: |
        {# W3C Trace Context. A valid `traceparent` keeps its trace ID and gets a new span ID. Any other request starts a trace. #}
        {% if request_tracing.enabled %}
        # Request tracing.
        acl haptic_traceparent req.fhdr(traceparent) -m reg '^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}(-|$)'
        {# The reserved version, more text in version 00, or an ID of zeros. #}
        acl haptic_bad_traceparent req.fhdr(traceparent) -m reg '^(ff|00.{54}|..-0{32}|.{36}0{16})'
        http-request set-var(req.traceparent) req.fhdr(traceparent) if { req.fhdr_cnt(traceparent) eq 1 } haptic_traceparent !haptic_bad_traceparent
        http-request del-header tracestate unless { var(req.traceparent) -m found }
        http-request set-var(txn.trace_id) var(req.traceparent),field(2,-)
        http-request set-var(txn.trace_id) uuid,regsub(-,,g) unless { var(req.traceparent) -m found }
        {# The fourth group of a UUID is never zero. #}
        http-request set-var(txn.span_id) uuid,field(4,-,0),regsub(-,)
        {# Flag 1 is `sampled`. It is not derived from the trace ID, which the client chooses. Flag 2 belongs to the trace ID. #}
        http-request set-var(req.trace_flags) int(0)
        http-request set-var(req.trace_flags) int(1) if { rand(1000000) lt {{ (request_tracing.sample_percent * 10000) | round | int }} }
        http-request set-var(req.trace_flags) var(req.traceparent),field(4,-),hex2i,and(2),or(req.trace_flags)
        {% if request_tracing.trusted_sources %}
        {% set trusted = file("trace-sources.list", request_tracing.trusted_sources | join("\n") ~ "\n") %}
        http-request set-var(req.trace_flags) var(req.traceparent),field(4,-),hex2i,and(3) if { src -f {{ trusted }} }
        http-request set-var(req.tracestate) req.fhdr(tracestate) if { src -f {{ trusted }} } { req.fhdr_cnt(tracestate) eq 1 } { req.fhdr(tracestate) -m len le 512 }
        {% endif %}
        http-request set-header traceparent 00-%[var(txn.trace_id)]-%[var(txn.span_id)]-0%[var(req.trace_flags)]
        {% from "_span-record" import save_request %}
        {{ save_request() }} if { var(req.trace_flags),and(1) eq 1 }
        {% endif %}
    frontend/00-identify:
      template: |
        # Request ID: an incoming one is kept, so that a request can be traced across proxies, unless it could not be logged as it is.
        http-request set-header X-Request-ID %[uuid] unless { req.fhdr_cnt(x-request-id) eq 1 } { req.fhdr(x-request-id) -m reg ^[A-Za-z0-9._:+/=@-]{1,128}$ }
        http-request set-var(txn.request_id) req.fhdr(x-request-id)
    frontend/00-normalize-path:
      template: |
        {% include ["_inspect-by-engine", "_inspect-by-rules"] %}
    frontend/10-forwarded:
      template: |
        # Forwarding headers from clients are untrusted, so they are replaced. CGI-style servers treat _ as -.
        {% set kept = trusted_proxy_headers if trusted_proxies else [] %}
        {% for name in kept %}
        http-request set-var(req.kept_header_{{ loop.index }}) req.fhdr({{ name }}) if { var(req.hop) -m found }
        {% endfor %}
        http-request del-header x-forwarded -m beg
        http-request del-header '^(?:x_forwarded|(?:x[-_](?:real[-_]ip|original-forwarded-for|scheme)|forwarded|proxy)$)|(?:forwarded_for|_forwarded-for)$' -m reg if { req.hdr_names -m reg _|forwarded|proxy|x-scheme }
        http-request add-header X-Forwarded-For %[src]
        http-request add-header X-Forwarded-Proto %[var(txn.scheme)]
        http-request add-header X-Forwarded-Host %[req.hdr(host,1)]
        {# The pod's own port is not the one that the client used. #}
        http-request add-header X-Forwarded-Port %[str(https),strcmp(txn.scheme),iif(80,443)]
        http-request set-header X-Forwarded-Port %[req.hdr(host,1),port_only] if { req.hdr(host,1),port_only -m int 1:65535 }
        http-request set-header X-Real-IP %[src]
        {% for name in kept %}
        http-request set-header {{ name }} %[var(req.kept_header_{{ loop.index }})] if { var(req.kept_header_{{ loop.index }}) -m found }
        {% endfor %}
    frontend/20-responses:
      template: |
        {% if server_header %}
        http-after-response set-header Server {{ server_header | log_format }}
        {% endif %}
        {# A plugin's response phase comes first, so `_policy-waits` repeats these rules. #}
        {% with condition = "unreviewed" if "responses" in request_plugin_features() else none %}{% include "_replaced-responses" %}{% endwith %}
        {% if compression.enabled %}
        {% include "_compression" %}
        {% endif %}
    frontend/50-routing:
      template: |
        {# All frontends share one routing table, stored in maps, so the cost per request does not grow with the routes.
           The key is the host followed by the path. Hosts that contain `/` are rejected, so keys are unambiguous. #}
        {% macro entries(key, host) -%}
          %[{{ key }},map_str({{ map_file("path-exact.map") }})]^%[{{ key }},map_str({{ map_file("path-prefix-exact.map") }})]^
          {#- #}%[{{ key }},map_beg({{ map_file("path-prefix.map") }})]^%[{{ host }},map_str({{ map_file("host-default.map") }})]^
        {%- endmacro %}
        # Route: the host and the path for the lookup.
        {% if not _lacks_ingresses %}
        http-request set-var(txn.host) req.hdr(host,1),field(1,:),rtrim(.),lower
        {% endif %}
        http-request deny deny_status 400 if { var(txn.host) -m sub / }
        http-request set-var(txn.path) path
        {{ hook("routing-path") }}
        {% if not _lacks_ingresses %}
        # The entries for the exact path, a prefix and the default, of the host, else of its wildcard, else of any host. The first wins.
        http-request set-var-fmt(req.of_host) '%[var(txn.backend)]^{{ entries("var(txn.host),concat(,txn.path)", "var(txn.host)") }}'
        http-request set-var-fmt(txn.wildcard) '*.%[var(txn.host),field(2,.,0)]' if { var(req.of_host) -m str ^^^^^ }
        http-request set-var-fmt(req.of_wildcard) '{{ entries("var(txn.wildcard),concat(,txn.path)", "var(txn.wildcard)") }}' if { var(txn.wildcard) -m found }
        http-request set-var-fmt(req.of_any_host) '{{ entries("var(txn.path)", "str(*)") }}' if { var(req.of_wildcard) -m str ^^^^ }
        http-request set-var(txn.backend,ifnotempty) var(req.of_host),concat(,req.of_wildcard),concat(,req.of_any_host),word(1,^)
        {% endif %}
        {% include "_needs-lookup" ignore missing %}
        {{ hook("routed", variables={"_skips": _skips, "_lacks_listeners": _lacks_listeners, "_lacks_ingresses": _lacks_ingresses}) }}
        use_backend %[var(txn.backend)] if { var(txn.backend) -m found }
    global/00-header-count:
      template: |
        {# Only the size of headers should limit them, but HAProxy also needs a number. #}
        tune.http.maxhdr 512
    global/10-normalize-path:
      template: |
        {# HAProxy marks `normalize-uri` as experimental. #}
        {% if normalize_paths %}
        expose-experimental-directives
        {% endif %}
    global/20-header-case:
      template: |
        {% for name in header_case | unique %}
        h1-case-adjust {{ name | lower }} {{ name }}
        {% endfor %}
    log-macros:
      template: |
        {# Macros for logging. The agent reads records of the form `\x1eSTATUS MILLISECONDS LABELS LINE`. It counts those with a
           status in the traffic metrics, and prints LINE. Without an agent, HAPTIC_ACCESS_LOG is not set and nothing is logged. #}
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
    routed/20-https-redirect:
      template: |
        {# The hook `routed` runs once `txn.backend` is known. These maps hold the backends that differ from the global setting. #}
        {% set wanted = "var(txn.backend,-),map_str(" ~ map_file("https-redirect.map") ~ "," ~ ("true" if https_redirect else "false") ~ ")" %}
        {% set port = "" if public_https_port == 443 else ":" ~ public_https_port %}
        # The redirect to HTTPS and HSTS, as the settings and the maps of backends have them.
        http-request redirect location {{ ("https://%[req.hdr(host),host_only]" ~ port ~ "%[pathq]") | literal }} code 308 if { var(txn.scheme) -m str http } { {{ wanted }} -m str true } !{ path_beg /.well-known/acme-challenge/ }
          {#- A listener of the route tables has its own ports, and its routes declare their redirects, as the filter `https` does. #}
          {%- if https_redirect %} !{ var(txn.listener) -m found } !{ var(txn.filters),param(https) -m found }{% endif +%}
    routed/30-hsts:
      template: |
        {% if hsts %}
        http-request set-var-fmt(txn.hsts) {{ hsts | log_format }} if { var(txn.scheme) -m str https }
        {% endif %}
        http-request set-var(txn.hsts) var(txn.backend),map_str({{ map_file("hsts.map") }}) if { var(txn.scheme) -m str https }
        http-after-response set-header Strict-Transport-Security %[var(txn.hsts)] if { var(txn.hsts) -i -m beg max-age }
