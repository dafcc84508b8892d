# The keys of ingress-nginx's ConfigMap and its flags. The first row that has a key applies.
#
#   keys        Names, in which one `*` stands for any text.
#   settings    The paths in extraContext that get the value.
#   annotation  The entry of default_annotations that gets it. A name without a prefix is one of ingress-nginx, and `same` is
#               the key's own name without `global-`. If the library's table gives it a worse class, that one applies.
#   separator   The character between the entries of that annotation. An invalid entry is then skipped alone.
#   chart       The path in the chart values that gets it.
#   snippet     The `name` of an entry of config.templateSnippets, and its `template` unless that is the value.
#   affects     The Ingresses that are unsupported if the key is; see `AffectedObjects`. The default is all.
#   form        The conversion of the text; see form.rs.
#   class       As in the libraries' tables. Every class but `supported` needs a `note`.
#   same        The texts with which haptic already behaves like ingress-nginx.

# Defaults for Ingresses
- keys: [proxy-body-size, ssl-redirect, force-ssl-redirect, whitelist-source-range,
    denylist-source-range, custom-http-errors, load-balance, service-upstream, limit-rate, limit-rate-after,
    proxy-cookie-path, proxy-cookie-domain, proxy-redirect-from, proxy-redirect-to, proxy-next-upstream,
    proxy-next-upstream-tries, proxy-next-upstream-timeout, proxy-buffering, proxy-request-buffering, proxy-buffers-number,
    proxy-busy-buffers-size, proxy-max-temp-file-size, client-body-buffer-size, proxy-http-version, preserve-trailing-slash,
    disable-proxy-intercept-errors,
    relative-redirects, proxy-read-timeout, proxy-send-timeout,
    global-auth-url, global-auth-method, global-auth-signin, global-auth-signin-redirect-param, global-auth-response-headers,
    global-auth-request-redirect, global-auth-snippet, global-auth-cache-key, global-auth-cache-duration,
    global-auth-always-set-cookie]
  annotation: same
- {keys: [allowlist-source-range, app-root, upstream-hash-by*], class: no-effect, note: ingress-nginx ignores this key in its ConfigMap.}
- keys: [enable-modsecurity, enable-owasp-modsecurity-crs, modsecurity-snippet]
  same: ["false"]
  class: approximated
  note: haptic has no ModSecurity. With --firewall-agent, the agent's application `default` replaces it. Copy the rules there.
- {keys: [hsts, hsts-max-age, hsts-include-subdomains, hsts-preload], annotation: haptic.rs/hsts, form: hsts}
- {keys: [add-headers], annotation: haptic.rs/response-headers, form: headers, separator: "\n"}
- {keys: [proxy-set-headers], annotation: haptic.rs/request-headers, form: headers, separator: "\n"}
- {keys: [hide-headers], annotation: haptic.rs/remove-response-headers, separator: ","}
- {keys: [http-redirect-code], annotation: haptic.rs/https-redirect-code, same: ["308"]}
- {keys: [location-snippet], annotation: configuration-snippet}
- {keys: [server-snippet], annotation: server-snippet}
- {keys: [block-cidrs], annotation: denylist-source-range}
- keys: [limit-req-status-code]
  annotation: haptic.rs/limit-status
  same: ["503"]
  class: approximated
  note: The status also applies to connection limits.
- keys: [limit-conn-status-code]
  same: ["503"]
  class: approximated
  note: Connection limits use the status of limit-req-status-code.
- keys: [--default-backend-service]
  annotation: haptic.rs/error-service
  settings: [default_backend_service]
  snippet:
    name: units/50-default-backend-service
    template: |
      {% from "route-declarations" import declare_route, declare_backend %}
      {% set owner, name = default_backend_service | split("/") %}
      {% set service = resources.services.get_single(owner, name) %}
      {% set port = service.spec.ports[0].port if service else 80 %}
      {% set backend = [owner, "unknown-hosts", name, port] | join("_") %}
      {{ declare_backend(backend, {"namespace": owner, "name": name, "port": port}) }}
      {{ declare_route({"name": owner ~ "/unknown-hosts", "hosts": [""], "match": {"type": "default"}, "yields": true,
          "targets": [{"backend": backend}]}, default_auth=false) }}

# Clients and proxies
- {keys: [use-forwarded-headers], settings: [trusted_proxies], form: proxies, same: ["false"]}
- {keys: [enable-real-ip], settings: [trusted_proxies], form: real-ip, same: ["false"]}
- {keys: [use-proxy-protocol], settings: [proxy_protocol_sources], form: proxies, same: ["false"]}
- {keys: [forwarded-for-header], settings: [client_address_header]}
- keys: [proxy-real-ip-cidr]
- keys: [compute-full-forwarded-for]
  same: ["false"]
  class: approximated
  note: X-Forwarded-For holds only the client's address.
- {keys: [generate-request-id], same: ["true"], class: approximated, note: Every request gets an X-Request-ID.}
- {keys: [proxy-add-original-uri-header], annotation: haptic.rs/request-headers, form: original-uri, separator: "\n"}
- keys: [forwarded-host-header, forwarded-for-proxy-protocol-header]
  same: [X-Forwarded-Host, X-Forwarded-For-Proxy-Protocol]
  class: unsupported
  note: Set the header in a snippet of the hook `frontend`.
- {keys: [enable-underscores-in-headers], settings: [nginx_defaults.underscores_in_headers], form: boolean, same: ["false"]}
- {keys: [allow-backend-server-header], settings: [nginx_defaults.backend_server_header], form: boolean, same: ["false"]}
- {keys: [use-port-in-redirects], same: ["false"], class: approximated, note: Redirects use the setting public_https_port.}
- {keys: [bind-address], class: approximated, note: "HAProxy listens on all addresses, or on the one in bind_address."}
- {keys: [disable-ipv6, disable-ipv6-dns], same: ["false"], class: approximated, note: HAProxy listens on IPv6 if the kernel has it.}

# Timeouts and sizes
- {keys: [proxy-connect-timeout], settings: [connect_timeout], form: seconds}
- {keys: [keep-alive], settings: [keep_alive_timeout], form: seconds}
- {keys: [client-header-timeout], settings: [request_timeout], form: seconds}
- keys: [client-body-timeout]
  settings: [client_timeout]
  form: client-timeout
  class: approximated
  note: The timeout also applies to a client that reads a response, so it is at least 60 s.
- {keys: [keep-alive-requests], class: approximated, note: A client's connection serves any number of requests.}
- {keys: [upstream-keepalive-timeout], settings: [backend_idle_seconds], form: count}
- {keys: [upstream-keepalive-*], class: approximated, note: HAProxy reuses backend connections without these limits.}
- keys: [ignore-invalid-headers]
  same: ["true"]
  class: approximated
  note: Headers whose names have a dot or a similar character are dropped.
- keys: [client-header-buffer-size, grpc-buffer-size-kb]
  class: approximated
  note: The setting max_header_bytes limits headers, to 32 KiB by default.
# These two also determine the chart values for a pod's shutdown.
- {keys: [worker-shutdown-timeout], settings: [hard_stop_after], form: nginx-time}
- {keys: [--shutdown-grace-period], form: count}
- keys: [proxy-buffer-size, large-client-header-buffers]
  settings: [max_header_bytes]
  form: header-bytes
  class: approximated
  note: One limit applies to request and response headers. It is between 32 and 256 KiB.
- {keys: [worker-processes], settings: [threads], form: count}
- keys: [max-worker-connections, max-worker-open-files]
  class: no-effect
  note: The connection limit follows the pod's memory limit, unless max_connections is set.
- keys: [proxy-stream-*]
  class: approximated
  note: TCP services use tunnel_timeout, and retry a failed connection three times.

# TLS
- {keys: [--default-ssl-certificate], settings: [default_certificate], form: reference}
- {keys: [--enable-ssl-passthrough], settings: [tls_passthrough], form: boolean, same: ["false"]}
- keys: [ssl-protocols]
  settings: [minimum_tls_version]
  form: oldest-protocol
  same: [TLSv1.2 TLSv1.3]
  class: approximated
  note: All later versions are accepted too.
- {keys: [ssl-ciphers], settings: [tls_ciphers], form: ciphers}
- keys: [ssl-reject-handshake]
  settings: [fallback_certificate]
  form: negated
  same: ["false"]
  class: approximated
  note: Handshakes for unknown names succeed while default_certificate is set.
- {keys: [use-http2], settings: [alpn], form: alpn}
- keys: [enable-ocsp]
  same: ["false"]
  form: boolean
  snippet: {name: global/60-ocsp, template: "ocsp-update.mode on\n"}
  class: approximated
  note: HAProxy requests the URL in each certificate. A certificate that has one needs its issuer in tls.crt.
- keys: [--enable-ssl-chain-completion]
  same: ["false"]
  affects: tls
  class: unsupported
  note: haptic sends only the certificates in tls.crt. Add the intermediate ones, and remove the flag.
- {keys: [ssl-early-data], same: ["false"], class: no-effect, note: Early data is not accepted.}
- keys: [ssl-ecdh-curve, ssl-session-cache, ssl-session-tickets, ssl-session-timeout]
  same: [auto]
  class: approximated
  note: HAProxy accepts its default curves, and resumes sessions from its cache for 5 minutes, without tickets.
- keys: [ssl-dh-param, ssl-session-*, ssl-buffer-size, enable-dynamic-tls-records]
  class: no-effect
  note: HAProxy uses its own DH parameters, session cache and record sizes.
- {keys: [proxy-ssl-location-only], class: no-effect, note: Backend TLS settings always apply only to their own Ingress.}

# Compression and logs
- keys: [use-gzip]
  settings: [compression.enabled]
  form: boolean
  same: ["false"]
  class: approximated
  note: HAProxy compresses only responses with the statuses 200 to 203, of any length. Without gzip-types, the types are those of
    the setting compression.types.
- {keys: [gzip-types], settings: [compression.types], form: media-types}
- keys: [enable-brotli]
  settings: [compression.enabled]
  form: boolean
  same: ["false"]
  class: approximated
  note: HAProxy compresses with gzip.
- keys: [gzip-min-length, gzip-disable, brotli-min-length, brotli-types]
  class: approximated
  note: HAProxy compresses the types in compression.types at any length, for every client that accepts gzip.
- {keys: [gzip-*, brotli-*], class: no-effect, note: HAProxy's gzip compression has no such setting.}
- {keys: [disable-access-log], settings: [access_log.enabled], form: negated, same: ["false"]}
- keys: [disable-http-access-log]
  settings: [access_log.enabled]
  form: negated
  same: ["false"]
  class: approximated
  note: TCP connections are not logged either.
- keys: [log-format-upstream]
  settings: [access_log]
  form: nginx-log
  affects: no-ingress
  class: approximated
  note: Sizes include the headers, and $upstream_response_time ends with the response's headers.
- keys: [log-format-escape-*]
  class: no-effect
  note: Client text is always escaped as in JSON.
- keys: [log-format-stream, access-log-params, skip-access-log-urls, enable-access-log-for-default-backend, enable-auth-access-log,
    disable-stream-access-log]
  class: approximated
  note: The setting access_log applies to all requests and connections.
- keys: [access-log-path, http-access-log-path, stream-access-log-path, error-log-*, enable-syslog, syslog-*]
  same: ["false"]
  class: approximated
  note: All logs go to the pod's standard output.
- keys: [enable-opentelemetry]
  chart: haproxy.tracing
  form: tracing
  same: ["false"]
  affects: no-ingress
  class: approximated
  note: haptic exports OTLP over HTTP, so port 4317 becomes 4318. The spans have other attributes.
- keys: [otlp-collector-*, otel-sampler*, opentelemetry-trust-incoming-span]
- keys: [enable-opentracing]
  same: ["false"]
  affects: no-ingress
  class: unsupported
  note: haptic exports spans over OTLP. Set the chart's `haproxy.tracing`.
- keys: [opentelemetry-*, otlp-*, otel-*, opentracing-*, zipkin-*, jaeger-*, datadog-*]
  class: no-effect
  note: It only configures tracing. Set the chart's `haproxy.tracing` instead.

# Access control and custom code
- keys: [block-user-agents]
  settings: [blocked_user_agents]
  form: map-keys
  snippet:
    name: frontend/40-block-user-agents
    template: |
      {% set patterns = file("block-user-agents.list", blocked_user_agents | join("\n")) %}
      http-request deny if { req.fhdr(user-agent) -m reg -f {{ patterns }} }
      {# HAProxy 3.5 matches no pattern against empty text, so these match the nothing before a line feed. #}
      {% set of_nothing = blocked_user_agents | map("regex_replace", "^(.*)$", "(?:${1})^") | join("\n") %}
      http-request deny if !{ req.fhdr(user-agent) -m len gt 0 } { bin(0a) -m reg -f {{ file("block-user-agents-empty.list", of_nothing) }} }
- keys: [block-referers]
  settings: [blocked_referers]
  form: map-keys
  snippet:
    name: frontend/40-block-referers
    template: |
      {% set patterns = file("block-referers.list", blocked_referers | join("\n")) %}
      http-request deny if { req.fhdr(referer) -m reg -f {{ patterns }} }
      {# HAProxy 3.5 matches no pattern against empty text, so these match the nothing before a line feed. #}
      {% set of_nothing = blocked_referers | map("regex_replace", "^(.*)$", "(?:${1})^") | join("\n") %}
      http-request deny if !{ req.fhdr(referer) -m len gt 0 } { bin(0a) -m reg -f {{ file("block-referers-empty.list", of_nothing) }} }
- keys: [no-auth-locations, no-tls-redirect-locations]
  same: [/.well-known/acme-challenge]
  affects: listed-paths
  class: unsupported
  note: Give such paths an Ingress of their own, with enable-global-auth or ssl-redirect set to false.
- {keys: [main-snippet, http-snippet, plugins], class: unsupported, note: Rewrite it for HAProxy in config.templateSnippets.}
- {keys: [stream-snippet], affects: no-ingress, class: unsupported, note: Use haproxy.tcpServices or a Gateway.}
- {keys: [use-geoip, use-geoip2], same: ["false"], class: no-effect, note: There are no GeoIP variables. Each use of one is reported.}
- {keys: [limit-conn-zone-variable], same: [$binary_remote_addr], class: unsupported, note: Limits count by client address.}
- {keys: [global-rate-limit-*], class: unsupported, note: Each HAProxy pod counts its own requests.}
- {keys: [retry-non-idempotent], same: ["false"], class: approximated, note: Only idempotent requests are repeated.}
- keys: [allow-snippet-annotations]
  same: ["true"]
  class: approximated
  note: haptic always translates snippet annotations. They cannot add HAProxy configuration.
- keys: [allow-cross-namespace-resources]
  same: ["false"]
  class: approximated
  note: Other namespaces may use only the Secrets in shared_secrets.
- keys: [annotation-value-word-blocklist]
  affects: listed-words
  class: unsupported
  note: haptic would serve the Ingresses whose annotations have these words. Deny them with an admission policy.
- keys: [annotations-risk-level, strict-validate-path-type, global-allowed-response-headers,
    --enable-annotation-validation]
  class: no-effect
  note: haptic validates every value by its form.

# Internals of nginx
- {keys: [default-type], same: [text/html], class: approximated, note: haptic's own responses have their own content types.}
- keys: [server-tokens, http2-*, map-hash-*, server-name-hash-*, proxy-headers-hash-*, variables-hash-*, lua-shared-dicts, reuse-port,
    enable-multi-accept, enable-aio-write, enable-serial-reloads, worker-cpu-affinity, nginx-status-*, debug-connections,
    proxy-protocol-header-timeout, geoip2-*, enable-vts-status, metrics-per-undefined-host]
  class: no-effect
  note: It tunes nginx itself.

# Other flags
- keys: [--annotations-prefix]
  settings: [annotation_vocabularies.ingress-nginx.prefixes]
  form: prefix
  same: [nginx.ingress.kubernetes.io]
- {keys: [--tcp-services-configmap], settings: [tcp_services], form: tcp-services, affects: no-ingress}
- {keys: [--udp-services-configmap], form: udp-services, affects: no-ingress}
- keys: [--configmap, --controller-class, --ingress-class]
- keys: [--watch-ingress-without-class]
  same: ["false"]
  class: approximated
  note: Ingresses without a class are served if the IngressClass is the default one.
- keys: [--ingress-class-by-name]
  same: ["false"]
  class: approximated
  note: haptic serves the IngressClasses that have the controller name in ingressClass.controller.
- {keys: [--watch-namespace], chart: config.watchedResources.ingresses, form: watched-ingresses}
- keys: [--watch-namespace-selector]
  class: unsupported
  note: haptic would serve all namespaces. List the namespaces in config.watchedResources.
- keys: [--disable-svc-external-name]
  same: ["false"]
  affects: external-names
  class: unsupported
  note: &denied haptic would serve these Ingresses. Deny them with an admission policy.
- {keys: [--disable-catch-all], same: ["false"], affects: default-backends, class: unsupported, note: *denied}
- {keys: [--enable-topology-aware-routing], same: ["false"], class: approximated, note: The endpoints of all zones get requests.}
- keys: [--http-port, --https-port]
  same: ["80", "443"]
  class: approximated
  note: Set the ports in haproxy.ports and haproxy.service.ports.
- {keys: [--health-check-path], same: [/healthz], class: approximated, note: Load balancers must check the path in the setting health_path.}
- keys: [--publish-*, --update-status*, --report-node-internal-ip-address, --status-update-interval]
  class: no-effect
  note: The value ingressStatus configures the addresses of Ingresses.
- keys: [--election-*, --disable-leader-election, --validating-webhook*, --disable-full-test, --enable-metrics, --metrics-*,
    --report-status-classes, --monitor-*, --exclude-socket-metrics, --time-buckets, --length-buckets, --size-buckets,
    --bucket-factor, --max-buckets, --health*, --profil*, --status-port, --stream-port, --default-server-port, --sync-*,
    --disable-sync-events, --post-shutdown-grace-period, --ssl-passthrough-proxy-port,
    --dynamic-configuration-retries, --deep-inspect, --internal-logger-address, --maxmind-*, --apiserver-host,
    --certificate-authority, --kubeconfig, --v, --logtostderr]
  class: no-effect
  note: It configures the process of ingress-nginx.
