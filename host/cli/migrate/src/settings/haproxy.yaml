# The global keys and the flags of the two HAProxy controllers, in the format of table.yaml. A key that has no row becomes a
# default annotation if its library supports it.

# Timeouts and sizes
- {keys: [timeout-connect], settings: [connect_timeout], form: haproxy-time}
- {keys: [timeout-client], settings: [client_timeout], form: haproxy-time}
- {keys: [timeout-server], settings: [server_timeout], form: haproxy-time}
- {keys: [timeout-tunnel], settings: [tunnel_timeout], form: haproxy-time}
- {keys: [timeout-http-request], settings: [request_timeout], form: haproxy-time}
- {keys: [timeout-http-keep-alive, timeout-keep-alive], settings: [keep_alive_timeout], form: haproxy-time}
- {keys: [hard-stop-after, timeout-stop], settings: [hard_stop_after], form: haproxy-time}
- {keys: [maxconn, max-connections], settings: [max_connections], form: count}
- {keys: [nbthread], settings: [threads], form: count}

# Clients and proxies
# The key proxy-protocol of the HAProxy Technologies controller.
- {keys: [proxy-protocol-sources], settings: [proxy_protocol_sources], form: list}
- {keys: [use-proxy-protocol], settings: [proxy_protocol_sources], form: proxies, same: ["false"]}
- keys: [forwardfor]
  same: [add]
  class: unsupported
  note: HAProxy replaces X-Forwarded-For. List the load balancers in trusted_proxies.
- keys: [fronting-proxy-port, https-to-http-port, http-passthrough*]
  same: ["false"]
  class: unsupported
  note: List the load balancers that terminate TLS in trusted_proxies, and send their requests to the HTTP port.
- {keys: [use-forwarded-proto], class: no-effect, note: It belongs to fronting-proxy-port.}
- {keys: [real-ip-hdr], same: [X-Real-IP], class: unsupported, note: Set the header in haptic.rs/request-headers.}
- keys: [original-forwarded-for-hdr]
  same: [X-Original-Forwarded-For]
  class: unsupported
  note: The client's own X-Forwarded-For is dropped.

# TLS
- {keys: [--default-ssl-certificate, ssl-certificate], settings: [default_certificate], form: reference}
- {keys: [tls-alpn], settings: [alpn]}
- {keys: [ssl-ciphers], settings: [tls_ciphers], form: ciphers}
- {keys: [ssl-cipher-suites], settings: [tls_ciphersuites], form: list}
- keys: [client-strict-sni]
  settings: [fallback_certificate]
  form: negated
  same: ["false"]
  class: approximated
  note: Handshakes for unknown names succeed while default_certificate is set.
- {keys: [ssl-options], class: unsupported, note: Use the setting minimum_tls_version.}
- {keys: [acme-*, generate-certificates-signer], class: unsupported, note: haptic issues no certificates. Use cert-manager.}
- {keys: [client-crt-optional], class: no-effect, note: It belongs to client-ca.}

# Routing
- {keys: [strict-host], same: ["false"], class: unsupported, note: Give each host a rule for the path /.}
- {keys: [path-type-order], same: ["exact,prefix,begin,regex"], class: unsupported, note: The longer path wins.}
- keys: [default-backend-redirect*]
  class: unsupported
  note: Create an Ingress that has only a defaultBackend and haptic.rs/redirect.
- keys: [no-redirect-locations, no-tls-redirect-locations]
  same: [/.well-known/acme-challenge]
  class: unsupported
  note: Give such paths an Ingress of their own, without redirects.
- {keys: [drain-support], same: ["false"], class: unsupported, note: Sessions do not stay on a pod that is not ready.}
- {keys: [cross-namespace-*], class: no-effect, note: Other namespaces may use the objects in shared_secrets and shared_services.}
- keys: [global-config-snippet, config-global]
  form: directives
  snippet: {name: global/60-migrated}
  class: approximated
  note: &copied The directives are copied, and run beside haptic's own. `haptic preflight` checks them with HAProxy.
- {keys: [config-defaults], form: directives, snippet: {name: defaults/60-migrated}, class: approximated, note: *copied}
- {keys: [config-sections], form: directives, snippet: {name: sections/60-migrated}, class: approximated, note: *copied}
- {keys: [config-frontend-early], form: directives, snippet: {name: frontend/39-migrated}, class: approximated, note: *copied}
- {keys: [frontend-config-snippet, config-frontend], form: directives, snippet: {name: frontend/40-migrated}, class: approximated, note: *copied}
- {keys: [config-frontend-late], form: directives, snippet: {name: frontend/41-migrated}, class: approximated, note: *copied}
- {keys: [backend-config-snippet, config-backend], form: directives, snippet: {name: route-backend/60-migrated}, class: approximated, note: *copied}
- keys: [config-*, "*-config-snippet", cr-*]
  class: unsupported
  note: Rewrite it in config.templateSnippets.

# Logs and internals
- {keys: [log-format, http-log-format], settings: [access_log.log_format], form: haproxy-log, same: [default], affects: no-ingress}
- keys: [syslog-*, log-format*, "*-log-format", logasap, dontlognull, request-capture*]
  class: approximated
  note: The access log is JSON on the pod's standard output. The setting access_log selects its fields or another format.
- keys: [stats-*, prometheus-port, healthz-port, bind-ip-addr-*, dns-*, peers-*, cpu-map, use-cpu-map, use-chroot,
    use-haproxy-user, username, groupname, worker-max-reloads, master-exit-on-failure, load-server-state, external-has-lua,
    auth-proxy, cookie-key, close-sessions-duration, drain-support-redispatch, ssl-dh-*, ssl-engine, ssl-mode-async,
    ssl-headers-prefix, modsecurity-*, clean-certs, http-connection-mode, http-keep-alive, http-server-close, quic-*,
    timeout-client-fin]
  class: no-effect
  note: It tunes the controller's own HAProxy.
- keys: [http-port, https-port, bind-http*]
  same: ["80", "443"]
  class: approximated
  note: Set the ports in haproxy.ports and haproxy.service.ports.

# Other flags
- keys: [--configmap, --ingress.class, --ingress-class, --controller-class]
- keys: [--empty-ingress-class, --watch-ingress-without-class]
  same: ["false"]
  class: approximated
  note: Ingresses without a class are served if the IngressClass is the default one.
- keys: [--default-backend-service]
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
          "targets": [{"backend": backend}]}) }}
- {keys: [--configmap-tcp-services, --tcp-services-configmap], settings: [tcp_services], form: tcp-services, affects: no-ingress}
- {keys: [--configmap-errorfiles], class: unsupported, note: Copy the pages into the setting error_pages.}
- {keys: [--watch-namespace], chart: config.watchedResources.ingresses, form: watched-ingresses}
- keys: [--namespace-whitelist, --namespace-blacklist]
  class: unsupported
  note: haptic would serve all namespaces. List the namespaces in config.watchedResources.
- keys: [--disable-service-external-name, --disable-external-name, --disable-config-keywords, --disable-config-snippets,
    --disable-http, --disable-https]
  same: ["false"]
  class: unsupported
  note: haptic would serve what this flag turns off.
- keys: [--annotations-prefix]
  same: ["haproxy-ingress.github.io,ingress.kubernetes.io", haproxy-ingress.github.io, ingress.kubernetes.io]
  class: unsupported
  note: Set the prefixes in annotation_vocabularies.haproxy-ingress.prefixes.
- keys: ["--*"]
  class: no-effect
  note: It configures the process of the controller.
