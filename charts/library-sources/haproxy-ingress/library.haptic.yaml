# Maps the annotations of HAProxy Ingress (0.17) onto the options of the library `annotations`.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: haproxy-ingress
spec:
  revision: "1"
  requires: {libraries: [annotations]}
  extraContext:
    connect_timeout: 5s
    annotation_forms:
      haproxy-ingress-headers: {expected: "lines of the form `Name: value`, which may have `%[namespace]`, `%[src]`, `%[path]`, `%[req.hdr(NAME)]` and, in an Ingress with one Service, `%[service]`"}
      haproxy-ingress-allowlist: {expected: "IP addresses or networks, separated by commas, with `!` before an exception"}
      haproxy-ingress-size: {expected: "`unlimited`, or a number of bytes with an optional k, m or g"}
      haproxy-ingress-origins: {expected: "regular expressions, separated by spaces"}
      haproxy-ingress-auth-url: {expected: "an http or https URL, or `svc://[NAMESPACE/]NAME:PORT[/PATH]`"}
      haproxy-ingress-location: {expected: "a URL or a path, which may have `%[path]`, `%[pathq]` and `%[req.hdr(NAME)]`"}
      haproxy-ingress-auth-headers: {expected: "`-`, or header names, separated by commas"}
      haproxy-ingress-oauth-headers: {expected: "header names, separated by commas"}
    annotation_vocabularies:
      haproxy-ingress:
        rank: 30
        prefixes: [haproxy-ingress.github.io/]
        fallback_prefixes: [ingress.kubernetes.io/]
        finish: haproxy-ingress-options
        defaults:
          path-type: begin
          ignore-case: begin
          https-redirect: tls
          default-backend-for-all: true
          basic-auth-forward: true
          affinity-private: true
          https-redirect-code: 302
          redirect-from-code: 302
          hsts: max-age=15768000
          basic-auth-realm: localhost
          cors-methods: [GET, PUT, POST, DELETE, PATCH, OPTIONS]
          cors-headers: [DNT, X-CustomHeader, Keep-Alive, User-Agent, X-Requested-With, If-Modified-Since, Cache-Control, Content-Type, Authorization]
          cors-max-age: 86400000
        keys:
          # Paths and hosts
          path-type: {values: {begin: begin, exact: exact, prefix: prefix, regex: regex}, text: "Selects how `ImplementationSpecific` paths match. The default, `begin`, is a string prefix and the only type that ignores case."}
          rewrite-target: {option: ingress-rewrite, pattern: "/(?:[A-Za-z0-9._~!()*+,=:@/%-]|\\\\[1-9]){0,512}", expected: "a path, with `\\1` for a group of a regex path", service: true, text: "Replaces the part of the path that the rule matched. With `path-type: regex`, it replaces the whole path."}
          server-alias: {option: host-aliases, form: hosts, text: Serves this Ingress's paths of the first host under another name.}
          server-alias-regex: {class: unsupported, text: Hosts cannot be regular expressions. Use `server-alias` or a wildcard host.}
          http-header-match: &header-match {class: unsupported, access: true, text: Routes only the requests that have a header. Use an HTTPRoute or `haptic.rs/canary-header`.}
          http-header-match-regex: *header-match
          http-frontend: {class: unsupported, access: true, text: Serves the Ingress only on other ports. Use a Gateway.}
          ssl-passthrough: {option: tls-passthrough, form: boolean, access: true, reload: true, text: Passes TLS connections to the backend undecrypted. Requires the setting `tls_passthrough`. The only path must be `/`.}
          ssl-passthrough-http-port: {class: unsupported, text: HTTP requests for a passthrough host are always redirected to HTTPS.}
          tcp-service-port: {class: unsupported, access: true, text: Serves the Ingress only as TCP on this port. Use the setting `tcp_services`.}
          tcp-service-proxy-protocol: &tcp {class: no-effect, text: It belongs to `tcp-service-port`.}
          tcp-service-log-format: *tcp
          config-tcp-service: *tcp
          # Redirects
          app-root: {pattern: "/[!-#%-~]{1,1023}", expected: a path other than /, text: Redirects the path `/` to this path with 302.}
          ssl-redirect: {option: ingress-ssl-redirect, form: boolean, service: true, text: Redirects HTTP to HTTPS if the host is in a TLS entry. It is on by default.}
          ssl-redirect-code: {option: https-redirect-code, values: &codes {"301": 301, "302": 302, "303": 303, "307": 307, "308": 308}, text: The status of the HTTPS redirect. The default is 302.}
          redirect-to: {option: redirect, form: haproxy-ingress-location, text: Redirects every request to this URL.}
          redirect-to-code: {option: redirect-code, values: *codes, text: The status of `redirect-to`. The default is 302.}
          redirect-from: {form: hosts, text: "Redirects this host to the first host of the Ingress, with the same path and query."}
          redirect-from-code: {values: *codes, text: The status of `redirect-from`. The default is 302.}
          redirect-from-regex: {class: unsupported, text: Hosts cannot be regular expressions. Use `redirect-from`.}
          # Headers
          request-set-headers: {option: ingress-request-set, form: haproxy-ingress-headers, service: true, text: Sets request headers. Common sample fetches are translated.}
          headers: {option: ingress-headers, form: haproxy-ingress-headers, service: true, text: "The older name of `request-set-headers`, which wins if both are set."}
          request-add-headers: {option: ingress-request-add, form: haproxy-ingress-headers, service: true, class: approximated, text: Adds request headers., difference: &replaces It replaces a header of the same name.}
          request-del-headers: {option: remove-request-headers, form: names, service: true, text: Removes request headers.}
          response-set-headers: {option: ingress-response-set, form: haproxy-ingress-headers, service: true, text: Sets response headers. Common sample fetches are translated.}
          response-add-headers: {option: ingress-response-add, form: haproxy-ingress-headers, service: true, class: approximated, text: Adds response headers., difference: *replaces}
          response-del-headers: {option: remove-response-headers, form: names, service: true, text: Removes response headers.}
          forwardfor: {class: no-effect, text: "It is a global key of the original controller. HAProxy replaces `X-Forwarded-For`, unless the client is in the setting `trusted_proxies`."}
          hsts: {option: ingress-hsts, form: boolean, service: true, text: Sets `Strict-Transport-Security` on HTTPS responses. It is on by default.}
          hsts-max-age: {option: ingress-hsts-age, form: integer, max: 9999999999, service: true, text: "The header's `max-age` in seconds. The default is 15,768,000."}
          hsts-include-subdomains: {option: ingress-hsts-subdomains, form: boolean, service: true, text: Adds `includeSubDomains` to the header.}
          hsts-preload: {option: ingress-hsts-preload, form: boolean, service: true, text: Adds `preload` to the header.}
          # CORS
          cors-enable: {option: cors, form: boolean, service: true, text: Answers OPTIONS requests with 204 and sets the CORS headers.}
          cors-allow-origin: {option: cors-origins, form: origins, access: true, service: true, class: approximated, text: The allowed origins. The default is `*`., difference: "`*` is sent as it is, so browsers accept it only for requests without credentials."}
          cors-allow-origin-regex: {option: cors-origin-pattern, form: haproxy-ingress-origins, access: true, service: true, text: Allows the origins that contain a match of one of these expressions.}
          cors-allow-methods: {option: cors-methods, form: names, service: true, text: "The allowed methods. The default is GET, PUT, POST, DELETE, PATCH and OPTIONS."}
          cors-allow-headers: {option: cors-headers, form: names, service: true, text: The allowed request headers. The default is nine common ones.}
          cors-expose-headers: {option: cors-expose, form: names, service: true, text: The response headers that scripts may read.}
          cors-allow-credentials: {option: cors-credentials, form: boolean, service: true, text: Allows requests with credentials.}
          cors-max-age: {form: seconds, service: true, text: "How long a browser may cache the preflight response. The default is 86,400."}
          # Limits
          proxy-body-size: {option: max-body-size, form: haproxy-ingress-size, service: true, text: Rejects larger request bodies with 413. The default is `unlimited`.}
          limit-rps: {option: ingress-rps, form: integer, max: 1000000, service: true, class: approximated, text: Limits the rate per second of each client address. Further requests get 429., difference: &requests "It counts requests, not connections, for the whole Ingress."}
          limit-connections: {option: connection-limit, form: integer, max: 1000000, service: true, class: approximated, text: Limits the concurrency of each client address., difference: *requests}
          limit-whitelist: {option: limit-exempt, form: networks, service: true, text: The clients to which the limits do not apply.}
          # Access control
          allowlist-source-range: {option: ingress-allowlist, form: haproxy-ingress-allowlist, access: true, service: true, text: "Rejects all other clients, and the exceptions, with 403."}
          whitelist-source-range: {option: ingress-whitelist, form: haproxy-ingress-allowlist, access: true, service: true, text: "The older name of `allowlist-source-range`, which wins if both are set."}
          denylist-source-range: {option: deny-list, form: networks, access: true, service: true, text: Rejects these clients with 403. Exceptions with `!` are not supported.}
          allowlist-source-header: {option: client-address-header, form: name, access: true, service: true, class: approximated, text: "Takes the client's address from this header. Every client can set it, so prefer the setting `trusted_proxies`.", difference: The limits and the backend also get this address.}
          auth-secret: {option: basic-auth-secret, form: secret, access: true, service: true, text: "Requires a user name and password from the Secret's key `auth`. `file://` is not supported."}
          auth-type: {option: basic-auth-format, values: {basic: htpasswd}, access: true, service: true, text: "It is optional, because `auth-secret` enables basic authentication."}
          auth-realm: {option: basic-auth-realm, form: text, service: true, text: The realm in the password prompt. The default is `localhost`.}
          auth-url: {option: ingress-auth, form: haproxy-ingress-auth-url, access: true, service: true, class: approximated, text: "Sends each request's headers to this URL or Service. 2xx allows the request. The client gets the status, the headers and the body of a denial.", difference: A Service is reached without TLS.}
          auth-method: {values: {get: GET, head: HEAD, post: POST, put: PUT, patch: PATCH, delete: DELETE, options: OPTIONS}, access: true, service: true, text: "The method of the authentication request. The default is GET. `*` is not supported, but the service gets the client's method in `X-Original-Method`."}
          auth-signin: {form: haproxy-ingress-location, service: true, text: Redirects to this URL if the authentication service denies the request.}
          auth-headers-succeed: {option: auth-response-headers, form: haproxy-ingress-auth-headers, access: true, service: true, text: Copies these headers from the authentication response to the request. The default is `*`.}
          auth-headers-request: {class: unsupported, harmless: ["*"], service: true, text: The authentication service gets all headers of the request.}
          auth-headers-fail: {class: unsupported, harmless: ["*"], service: true, text: The headers that a denied client gets cannot be selected.}
          auth-external-placement: {class: no-effect, service: true, text: Authentication always runs after routing.}
          oauth: {option: ingress-oauth, values: {oauth2_proxy: true, oauth2-proxy: true}, access: true, service: true, text: "Requires a login through oauth2-proxy, which an Ingress of the namespace must serve under `oauth-uri-prefix`. `auth-url` wins if both are set."}
          oauth-uri-prefix: {option: ingress-oauth-prefix, pattern: "(?:/[A-Za-z0-9._~-]{1,64}){1,8}/?", expected: a path other than /, access: true, service: true, text: The path of oauth2-proxy. The default is `/oauth2`.}
          oauth-headers: {option: ingress-oauth-headers, form: haproxy-ingress-oauth-headers, access: true, service: true, text: "Copies these headers from oauth2-proxy's response to the request. The default is `X-Auth-Request-Email`. In `NAME:SOURCE`, the source must be the header of the same name."}
          auth-tls-secret: {option: client-ca-secret, form: secret, access: true, reload: true, class: approximated, text: "Verifies client certificates with the Secret's `ca.crt`, and sets the `X-SSL-Client-*` headers.", difference: "It covers the host only in the Ingress's namespace. A request without one gets 400. `X-SSL-Client-DN` has the form `CN=a,O=b`, and the fingerprint is in lower case."}
          auth-tls-verify-client: {option: client-certificate, values: {"on": required, "true": required, optional: optional, optional_no_ca: optional, "off": "off"}, access: true, class: approximated, text: Whether a client certificate is needed. The default is `on`., difference: "`optional_no_ca` verifies the certificate, like `optional`."}
          auth-tls-error-page: {option: client-error-page, form: haproxy-ingress-location, class: approximated, text: Redirects clients without a valid certificate., difference: Only clients without any certificate are redirected.}
          auth-tls-cert-header: {option: ingress-cert-header, form: boolean, service: true, text: Sends the certificate to the backend in `X-SSL-Client-Cert`.}
          auth-tls-strict: {class: no-effect, text: A missing CA always closes the routes.}
          ssl-fingerprint-lower: {class: no-effect, service: true, text: "`X-SSL-Client-SHA1` is always in lower case."}
          ssl-fingerprint-sha2-bits: {class: unsupported, harmless: ["0"], service: true, text: The backend gets no `X-SSL-Client-SHA2`.}
          waf: {class: unsupported, access: true, service: true, text: "Select a firewall with `haptic.rs/firewall`, and remove this key."}
          waf-mode: {class: no-effect, service: true, text: It belongs to `waf`.}
          # TLS
          cert-signer: &acme {class: unsupported, text: haptic issues no certificates. Use cert-manager.}
          acme-preferred-chain: *acme
          ssl-always-add-https: &always-https {class: no-effect, text: "Every host is served on HTTPS too. To redirect a host without a TLS entry, use `haptic.rs/https-redirect`."}
          ssl-always-follow-redirect: *always-https
          ssl-ciphers: {class: unsupported, text: Ciphers apply to all hosts. Use the setting `tls_ciphers`.}
          ssl-cipher-suites: {class: unsupported, text: Ciphers apply to all hosts. Use the setting `tls_ciphersuites`.}
          ssl-options-host: {class: unsupported, text: TLS versions apply to all hosts. Use the setting `minimum_tls_version`.}
          tls-alpn: {class: unsupported, text: ALPN applies to all hosts. Use the setting `alpn`.}
          # Backends
          backend-protocol: {option: ingress-protocol, values: {h1: http, http: http, h1-ssl: https, https: https, h2: h2c, grpc: h2c, h2-ssl: h2, grpcs: h2}, service: true, text: Selects the protocol for the backend. FastCGI is not supported.}
          fcgi-app: {class: unsupported, service: true, text: FastCGI backends are not supported.}
          secure-backends: {option: ingress-secure, form: boolean, service: true, text: Connects to the backend with TLS.}
          secure-crt-secret: {option: ingress-client-secret, form: secret, service: true, text: Presents the Secret's certificate to a TLS backend.}
          secure-verify-ca-secret: {option: ingress-ca-secret, form: secret, access: true, reload: true, service: true, class: approximated, text: Verifies a TLS backend's certificate with the Secret's `ca.crt`., difference: "The name is always verified. The default is `SERVICE.NAMESPACE.svc`."}
          secure-sni: {option: ingress-sni, pattern: &name "[A-Za-z0-9](?:[A-Za-z0-9.-]{0,251}[A-Za-z0-9])?", expected: "`host`, `sni` or a DNS name", service: true, class: approximated, text: "The SNI name for a TLS backend, which is also the name to verify.", difference: "`host` and `sni` mean the first host of the Ingress that is not a wildcard."}
          secure-verify-hostname: {option: ingress-verify-name, pattern: *name, expected: a DNS name, access: true, service: true, class: approximated, text: The name to verify in a TLS backend's certificate., difference: "It is also sent as the SNI name, instead of `secure-sni`."}
          ssl-ciphers-backend: &backend-ciphers {class: unsupported, service: true, text: Backends get OpenSSL's default ciphers.}
          ssl-cipher-suites-backend: *backend-ciphers
          ssl-options-backend: {class: unsupported, service: true, text: The setting `minimum_tls_version` applies to all backends.}
          proxy-protocol: {values: {"no": "off", v1: v1, v2: v2, v2-ssl: v2-ssl, v2-ssl-cn: v2-ssl-cn}, service: true, text: Sends a PROXY protocol header to the backend.}
          service-upstream: {form: boolean, service: true, text: Sends requests to the Service's cluster IP instead of its endpoints.}
          use-resolver: {class: no-effect, service: true, text: Servers come from the Service's EndpointSlices.}
          source-address-intf: {class: unsupported, service: true, text: The kernel selects the source address.}
          balance-algorithm: {option: ingress-balance, form: haproxy-balance, service: true, class: approximated, text: Selects the balancing algorithm., difference: "The default is `roundrobin`, as before version 0.16. Hashes are consistent, `static-rr` is `roundrobin`, and `whole` is the only modifier with an effect."}
          maxconn-server: {option: server-max-connections, form: integer, max: 1000000, service: true, text: "Limits the requests in progress on each server, per HAProxy pod. Further requests wait."}
          maxqueue-server: {option: server-max-queue, form: integer, max: 1000000, service: true, text: Limits the requests that wait for one particular server.}
          initial-weight: {class: no-effect, service: true, text: "All servers have the same weight, which is the setting `server_weight`."}
          blue-green-balance: &blue-green {class: unsupported, service: true, text: Pods are not selected by their labels. Use one Service for each group and `haptic.rs/canary`.}
          blue-green-deploy: *blue-green
          blue-green-mode: *blue-green
          blue-green-cookie: *blue-green
          blue-green-header: *blue-green
          dynamic-scaling: &slots {class: no-effect, service: true, text: "haptic adds servers at run time, without spare slots."}
          slots-min-free: *slots
          backend-server-slots-increment: *slots
          backend-server-naming: &naming {class: no-effect, service: true, text: "A server's name and its place in a hash do not depend on the other servers."}
          assign-backend-server-id: *naming
          config-backend: {option: ingress-config, form: lines, service: true, reload: true, text: "Adds HAProxy directives to the backend. It requires `templating.rawText: Allowed`. Otherwise, directives that could restrict access close the routes."}
          config-backend-late: {option: ingress-config-late, form: lines, service: true, reload: true, text: The same as `config-backend`.}
          config-backend-early: {option: ingress-config-early, form: lines, service: true, reload: true, class: approximated, text: Adds HAProxy directives before those of `config-backend`., difference: "They run after the rules of other annotations, and require `templating.rawText: Allowed`."}
          peers-table: {class: unsupported, service: true, text: HAProxy pods share no stick tables.}
          var-namespace: {class: no-effect, text: The variable `txn.namespace` is not set.}
          # Cookie affinity
          affinity: {option: ingress-affinity, values: {cookie: true, "false": false}, service: true, class: approximated, text: Keeps a client on one server with a cookie., difference: "The cookie has other values, so sessions are balanced once more after the migration. It is `Secure` on HTTPS."}
          session-cookie-name: {option: ingress-cookie-name, form: name, service: true, text: The cookie's name. The default is `INGRESSCOOKIE`.}
          session-cookie-domain: {option: affinity-cookie-domain, pattern: "\\.?[A-Za-z0-9.-]{1,253}", expected: a DNS name, service: true, text: The cookie's domain.}
          session-cookie-same-site: {option: ingress-cross-site, form: boolean, service: true, text: Adds `SameSite=None` and `Secure` to the cookie.}
          session-cookie-strategy: {class: unsupported, harmless: [insert], service: true, text: "HAProxy always inserts a cookie of its own, so its name must differ from those of the application."}
          session-cookie-preserve: {class: unsupported, harmless: ["false"], service: true, text: Backends cannot set the cookie themselves.}
          session-cookie-shared: {class: unsupported, harmless: ["false"], service: true, text: Browsers accept only one domain. Use `session-cookie-domain`.}
          session-cookie-keywords: {class: unsupported, harmless: [indirect nocache httponly], service: true, text: "The cookie is always `HttpOnly`. Use the keys `haptic.rs/affinity-cookie-*` for other attributes."}
          session-cookie-dynamic: &cookie-value {class: no-effect, service: true, text: The cookie's value is always the same on all HAProxy pods.}
          session-cookie-value-strategy: *cookie-value
          # Health checks
          health-check-uri: {option: check-path, pattern: "/[A-Za-z0-9._~/?=&+,:@-]{0,255}", expected: a path, service: true, reload: true, class: approximated, text: Checks the endpoints with requests for this path., difference: "The method is GET, not OPTIONS."}
          health-check-interval: {option: check-interval, form: haproxy-time, min: 100, service: true, text: The interval of the health checks. The default is `2s`. Checks are off unless a `health-check-*` key is set. Endpoints that are not ready never get traffic.}
          backend-check-interval: {option: ingress-check-interval, form: haproxy-time, min: 100, service: true, text: "The older name of `health-check-interval`, which wins if both are set."}
          health-check-port: {option: check-port, form: integer, min: 1, max: 65535, service: true, text: The port of the health checks.}
          health-check-rise-count: {option: check-rise, form: integer, min: 1, max: 1000, service: true, text: The passed checks after which a server is up. The default is 2.}
          health-check-fall-count: {option: check-fall, form: integer, min: 1, max: 1000, service: true, text: The failed checks after which a server is down. The default is 3.}
          health-check-addr: {class: unsupported, service: true, text: Checks always go to the endpoint's own address.}
          agent-check-port: &agent {class: unsupported, service: true, text: Agent checks are not supported.}
          agent-check-addr: *agent
          agent-check-interval: *agent
          agent-check-send: *agent
          # Timeouts
          timeout-server: {option: response-timeout, form: haproxy-time, min: 1, service: true, text: How long the backend may be silent. The default is `50s`.}
          timeout-connect: {option: connect-timeout, form: haproxy-time, min: 1, service: true, text: The timeout for connecting to the backend. The default is `5s`.}
          timeout-queue: {option: queue-timeout, form: haproxy-time, min: 1, service: true, text: How long a request may wait for a server that is at `maxconn-server`.}
          timeout-tunnel: {option: tunnel-timeout, form: haproxy-time, min: 1, service: true, text: How long a WebSocket may be idle. The default is `1h`.}
          timeout-http-request: {class: no-effect, service: true, text: It applies to all routes. Use the setting `request_timeout`.}
          timeout-keep-alive: {class: no-effect, service: true, text: It applies to all routes. Use the setting `keep_alive_timeout`.}
          timeout-client: {class: no-effect, text: It applies to all routes. Use the setting `client_timeout`.}
          timeout-server-fin: {class: no-effect, service: true, text: "`timeout-server` also applies to half-closed connections."}
          # Error pages
          http-response-400: &pages {class: unsupported, text: Error pages apply to all routes. Use the setting `error_pages`.}
          http-response-401: *pages
          http-response-403: *pages
          http-response-404: *pages
          http-response-405: *pages
          http-response-407: *pages
          http-response-408: *pages
          http-response-410: *pages
          http-response-413: *pages
          http-response-421: *pages
          http-response-425: *pages
          http-response-429: *pages
          http-response-495: *pages
          http-response-496: *pages
          http-response-500: *pages
          http-response-501: *pages
          http-response-502: *pages
          http-response-503: *pages
          http-response-504: *pages
