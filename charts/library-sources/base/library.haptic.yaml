apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: base
spec:
  revision: "1"
  # On HAProxy 3.0, a late trailer passes access control, and gRPC channels hang.
  minHAProxyVersion: "3.2"
  # Each key is a variable in every template. Override it in spec.extraContext of the HAProxyTemplateConfig.
  extraContext:
    bind_address: ""
    bind_options: {tcp: "", tls: "", quic: ""}
    http_port: 8080
    max_connections: 0
    threads: 0
    max_header_bytes: 32768
    hard_stop_after: 1h
    connect_timeout: 1s
    lost_backend_seconds: 5
    backend_idle_seconds: 4
    half_closed_seconds: 15
    http2_check_milliseconds: 700
    client_timeout: 50s
    server_timeout: 50s
    request_timeout: 10s
    keep_alive_timeout: 75s
    tunnel_timeout: 1h
    dns_servers: []
    normalize_paths: true
    raw_urls: false
    trusted_proxies: []
    client_address_header: X-Forwarded-For
    trusted_proxy_headers: []
    proxy_protocol_sources: []
    health_path: /haptic/healthz
    access_log:
      enabled: true
      format: json
      fields: [time, client, method, scheme, host, path, protocol, status, reason, bytes_sent, bytes_received, duration_ms, request_ms,
        queue_ms, connect_ms, response_ms, termination_state, retries, namespace, ingress, service, route, server, request_id]
      request_headers: [User-Agent]
      own_fields: {}
      log_format: ""
    request_tracing:
      enabled: false
      sample_percent: 100
      trusted_sources: []
    https_redirect: false
    public_https_port: 443
    hsts: ""
    server_header: ""
    header_case: []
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
    bind_options:
      description: Further keywords for the `bind` lines that take traffic, in HAProxy's syntax. Those that haptic sets come later and win.
      type: object
      properties:
        tcp: {description: "For every TCP socket, such as `defer-accept backlog 8192`.", type: string, pattern: &options "^[ -\"%-~]*$"}
        tls: {description: "For every socket that terminates TLS, also with QUIC, such as `curves X25519`.", type: string, pattern: *options}
        quic: {description: "For every QUIC socket, such as `quic-cc-algo bbr`.", type: string, pattern: *options}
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
      description: The timeout for each attempt to connect to a backend, including its TLS handshake. With the default, the bundled routing allows a TLS backend 5 s.
      x-kubernetes-int-or-string: true
      format: haproxy-duration
    backend_idle_seconds:
      description: About how long an idle connection to a backend stays open at most. Keep it below the backends' idle timeout. 0 turns reuse off.
      type: integer
      minimum: 0
      maximum: 86400
    http2_check_milliseconds:
      description: The interval and timeout of the connection check for HTTP/2 and gRPC endpoints without health checks. 0 turns it off.
      type: integer
      minimum: 0
      maximum: 3600000
    lost_backend_seconds:
      description: How long a backend's host may leave packets unacknowledged before its connections fail. 0 leaves that to the other timeouts.
      type: integer
      minimum: 0
      maximum: 120
    half_closed_seconds:
      description: The agent closes a WebSocket that one side has closed, after at least this and at most twice this time without data. 0 leaves that to `tunnel_timeout`.
      type: integer
      minimum: 0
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
    raw_urls:
      description: Accepts bytes above 127 in the URL of an HTTP/1 request, as HTTP/2 does. HAProxy then drops a header with an invalid name instead of rejecting the request.
      type: boolean
    trusted_proxies:
      description: The networks of proxies whose forwarding headers name the client's address and scheme.
      type: array
      items: {type: string, format: network}
    client_address_header:
      description: The header in which trusted proxies send the client's address.
      type: string
      pattern: "^[A-Za-z][A-Za-z0-9-]{0,63}$"
    trusted_proxy_headers:
      description: Further `X-Forwarded-` headers that backends get from trusted proxies. List only those that the proxies never copy from a client.
      type: array
      items: {type: string, pattern: "^[Xx]-[Ff]orwarded-[A-Za-z0-9-]{1,64}$"}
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
            enum: [time, client, method, scheme, host, path, query, uri, protocol, tls_version, status, reason, bytes_sent, bytes_received,
              duration_ms, request_ms, queue_ms, connect_ms, response_ms, termination_state, retries, namespace, ingress, service,
              backend, server, server_address, request_id, route, trace_id, span_id]
        request_headers:
          description: Up to four request headers to add as fields.
          type: array
          maxItems: 4
          items: {type: string, pattern: "^[A-Za-z][A-Za-z0-9-]{0,63}$"}
        own_fields:
          description: Up to eight further fields, each with a sample expression that is evaluated at the response.
          type: object
          maxProperties: 8
          propertyNames: {pattern: "^[a-z][a-z0-9_]{0,63}$"}
          additionalProperties: {type: string, pattern: "^[^\\x00-\\x1f]{1,256}$"}
        log_format:
          description: An HAProxy log format that replaces `format` and `fields`. `${NAME}` inserts a field.
          type: string
          maxLength: 4096
          pattern: "^[^\\x00-\\x1f]*$"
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
          items: {type: string, format: network}
    https_redirect: {description: Redirects HTTP requests to HTTPS with 308., type: boolean}
    public_https_port:
      description: The port on which clients reach HTTPS, for redirects and `Alt-Svc`.
      type: integer
      minimum: 1
      maximum: 65535
    hsts:
      description: The `Strict-Transport-Security` header of HTTPS responses, such as `max-age=31536000; includeSubDomains`.
      type: string
      pattern: "^(?i:max-age=[0-9]{1,10}(?: ?; ?(?:includeSubDomains(?: ?; ?preload)?|preload(?: ?; ?includeSubDomains)?))?;?)?$"
    server_header:
      description: The `Server` header of every response. Empty leaves the backend's header unchanged.
      type: string
      pattern: "^(?:[A-Za-z0-9][ -~]{0,199})?$"
    header_case:
      description: Header names that keep this spelling in HTTP/1 requests and responses, such as `SOAPAction`. All others are in lower case.
      type: array
      items: {type: string, pattern: "^[A-Za-z0-9_.-]{1,128}$"}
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
