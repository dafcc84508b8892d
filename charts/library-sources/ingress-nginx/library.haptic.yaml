# Maps the annotations of ingress-nginx onto the options of the library `annotations`.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  name: ingress-nginx
spec:
  revision: "1"
  requires: {libraries: [annotations]}
  recommends: {plugins: [nginx]}
  extraContextSchema:
    nginx_defaults:
      description: Where the routes of ingress-nginx's Ingresses follow nginx instead of HAProxy.
      type: object
      properties:
        original_path: {description: "Sends the path to the backend as the client spelt it. Routes and access control still use the normalised one.", type: boolean}
        raw_urls: {description: "`false` turns the setting `raw_urls` off. Only that setting turns it on.", type: boolean}
        forwarded_host: {description: "Sends the `X-Forwarded-Host` of `trusted_proxies` to the backend, also as `Host`. Turn it on only if they never pass on a client's header.", type: boolean}
        underscores_in_headers: {description: Passes request headers with `_` in their name. Otherwise they are dropped., type: boolean}
        backend_server_header: {description: Passes the backend's `Server` header. Otherwise it is dropped., type: boolean}
  extraContext:
    connect_timeout: 5s
    server_timeout: 60s
    nginx_defaults:
      original_path: true
      forwarded_host: false
      underscores_in_headers: false
      backend_server_header: false
    annotation_forms:
      nginx-next-upstream: {expected: "`off`, or some of error, timeout, invalid_header, non_idempotent and http_STATUS"}
      nginx-replacement: {expected: "two words, the text to replace and its replacement, or `off`"}
      nginx-snippet: {expected: nginx directives}
    annotation_vocabularies:
      ingress-nginx:
        rank: 10
        prefixes: [nginx.ingress.kubernetes.io/]
        finish: ingress-nginx-options
        defaults:
          like-nginx: true
          path-type: begin
          https-redirect: tls
          hsts: max-age=31536000; includeSubDomains
          max-body-size: 1048576
          limit-status: 503
          affinity-cookie-rule-path: true
          cors-credentials: true
          cors-methods: [GET, PUT, POST, DELETE, PATCH, OPTIONS]
          cors-headers: [DNT, Keep-Alive, User-Agent, X-Requested-With, If-Modified-Since, Cache-Control, Content-Type, Range, Authorization]
          cors-max-age: 1728000000
        keys:
          # Paths and hosts
          use-regex: {form: boolean, text: Reads the paths of the host's Ingresses in this namespace as case-insensitive regular expressions.}
          rewrite-target: {option: nginx-rewrite, form: template, text: "Replaces the whole path, and implies `use-regex`. A URL redirects with 302."}
          x-forwarded-prefix: {option: nginx-forwarded-prefix, form: template, text: "Sets `X-Forwarded-Prefix`, together with `rewrite-target`."}
          server-alias: {option: host-aliases, form: hosts, text: "Serves the first host, with the paths of all its Ingresses in this namespace, under further names."}
          ssl-passthrough: {option: tls-passthrough, form: boolean, reload: true, access: true, text: Passes TLS connections to the backend undecrypted. Requires the setting `tls_passthrough`.}
          # Redirects
          app-root: {pattern: "/[!-#%-~]{1,1023}", expected: a path other than /, text: Redirects the path `/` to this path with 302.}
          ssl-redirect: {option: nginx-ssl-redirect, form: boolean, text: Redirects HTTP to HTTPS with 308 if an Ingress of the host in this namespace has a TLS entry. It is on by default.}
          force-ssl-redirect: {option: nginx-force-ssl-redirect, form: boolean, text: Redirects HTTP to HTTPS even without a TLS entry.}
          use-port-in-redirects: {class: unsupported, harmless: ["false"], text: Adds the pod's own port to redirects. Use the setting `public_https_port`.}
          preserve-trailing-slash: {class: no-effect, text: The HTTPS redirect always keeps a trailing slash.}
          permanent-redirect: {option: nginx-permanent, form: location, text: Redirects every request with 301.}
          permanent-redirect-code: {option: nginx-permanent-code, values: &codes {"301": 301, "302": 302, "303": 303, "307": 307, "308": 308}, text: The status of `permanent-redirect`.}
          temporal-redirect: {option: nginx-temporal, form: url, text: Redirects every request with 302. It wins over `permanent-redirect`.}
          temporal-redirect-code: {option: nginx-temporal-code, values: *codes, text: The status of `temporal-redirect`.}
          relative-redirects: {form: boolean, text: "Sends the `Location` of a redirect to a path without the scheme and the host."}
          from-to-www-redirect: {option: www-redirect, form: boolean, text: Redirects the host's counterpart with or without `www.` to the host with 308.}
          # Headers
          upstream-vhost: {option: upstream-host, form: template, text: Replaces the `Host` header for the backend.}
          proxy-redirect-from: {option: nginx-redirect-from, form: text, text: The start of a backend's `Location` or `Refresh` header that `proxy-redirect-to` replaces. After `~` it is a regular expression.}
          proxy-redirect-to: {option: nginx-redirect-to, form: template, text: The replacement for `proxy-redirect-from`.}
          proxy-cookie-path: {option: nginx-cookie-path, form: nginx-replacement, text: Rewrites the `Path` of the backend's cookies.}
          proxy-cookie-domain: {option: nginx-cookie-domain, form: nginx-replacement, text: Rewrites the `Domain` of the backend's cookies.}
          custom-headers: {class: unsupported, text: Sets response headers from a ConfigMap. Use `haptic.rs/response-headers`.}
          connection-proxy-header: {class: no-effect, text: HAProxy manages the `Connection` header.}
          proxy-http-version: {class: no-effect, text: HAProxy uses HTTP/1.1 for plain backends.}
          http2-push-preload: {class: no-effect, text: Browsers no longer support server push.}
          # CORS
          enable-cors: {option: cors, form: boolean, text: Answers OPTIONS requests with 204 and sets the CORS headers.}
          cors-allow-origin: {option: nginx-origins, form: lines, access: true, text: "The allowed origins. The default is `*`. An entry without a scheme is skipped with a warning."}
          cors-allow-methods: {option: cors-methods, form: names, text: "The allowed methods. The default is GET, PUT, POST, DELETE, PATCH and OPTIONS."}
          cors-allow-headers: {option: cors-headers, form: names, text: The allowed request headers. The default is nine common ones.}
          cors-expose-headers: {option: cors-expose, form: names, text: The response headers that scripts may read.}
          cors-allow-credentials: {option: cors-credentials, form: boolean, text: Allows requests with credentials. It is on by default.}
          cors-max-age: {form: seconds, text: "How long a browser may cache the preflight response. The default is 1,728,000."}
          # Limits
          proxy-body-size: {option: max-body-size, form: size, text: "Rejects larger request bodies with 413. The default is `1m`, and `0` is unlimited."}
          limit-rps: {option: nginx-rps, form: integer, max: 1000000, text: Limits the requests per second of each client address. Further ones get 503.}
          limit-rpm: {option: nginx-rpm, form: integer, max: 1000000, text: Limits the requests per minute of each client address.}
          limit-burst-multiplier: {option: nginx-burst, form: integer, max: 10000, text: "The burst, as a multiple of the limit. The default is 5."}
          limit-connections: {option: connection-limit, form: integer, max: 1000000, text: Limits the requests in progress of each client address.}
          limit-allowlist: {option: limit-exempt, form: networks, text: The clients to which the limits do not apply.}
          limit-whitelist: {option: nginx-limit-whitelist, form: networks, text: The older name of `limit-allowlist`.}
          limit-rate: {option: nginx-kibibytes, form: integer, max: 1048576, class: approximated, text: Limits each response to this many KiB per second., difference: It also applies without `proxy-buffering`.}
          limit-rate-after: {class: unsupported, harmless: ["0"], text: Delays `limit-rate`. HAProxy limits a response from its start.}
          # Access control
          allowlist-source-range: {option: allow-list, form: networks, access: true, text: Rejects all other clients with 403.}
          whitelist-source-range: {option: nginx-whitelist, form: networks, access: true, text: "The older name of `allowlist-source-range`, which wins if both are set."}
          denylist-source-range: {option: deny-list, form: networks, access: true, text: Rejects these clients with 403.}
          satisfy: {values: {all: all, any: any}, access: true, text: "With `any`, one of an allowed address, a password and `auth-url` is enough."}
          auth-type: {option: nginx-auth-type, values: {basic: basic}, access: true, text: Enables basic authentication. HAProxy has no `digest`.}
          auth-secret: {option: basic-auth-secret, form: secret, access: true, text: The Secret with the users and password hashes.}
          auth-secret-type: {option: basic-auth-format, values: {auth-file: htpasswd, auth-map: map}, access: true, text: "`auth-file` reads a password file from the key `auth`, and `auth-map` one key for each user."}
          auth-realm: {option: basic-auth-realm, form: text, text: The realm in the password prompt.}
          auth-url: {form: url, access: true, text: "Sends each request's headers to this URL. 2xx allows the request, 401 and 403 deny it, and any other result gives 500."}
          auth-method: {values: {get: GET, head: HEAD, post: POST, put: PUT, patch: PATCH, delete: DELETE, options: OPTIONS}, access: true, text: The method of the authentication request.}
          auth-signin: {form: location, text: Redirects to this URL after a 401 from the authentication service.}
          auth-signin-redirect-param: {option: auth-signin-parameter, pattern: "[A-Za-z0-9._~-]{1,64}", expected: a query parameter name, text: The query parameter that gets the original URL. The default is `rd`.}
          auth-response-headers: {form: names, access: true, text: Copies these headers from the authentication response to the request.}
          auth-request-redirect: {option: nginx-request-redirect, form: template, text: Sets `X-Auth-Request-Redirect` for the authentication service.}
          auth-always-set-cookie: {form: boolean, text: "Passes the authentication service's cookies to the client even if the backend responds with an error."}
          auth-proxy-set-headers: {class: unsupported, access: true, text: Sets headers of the authentication request from a ConfigMap. Use `haptic.rs/auth-request-headers`.}
          enable-global-auth: {option: default-auth, form: boolean, access: true, text: "`false` exempts the Ingress from the `auth-url` in `default_annotations`."}
          auth-cache-key: {form: template, text: "Reuses the authentication service's response for the requests of a path that have the same value, `Authorization` and `Cookie`. An empty value is never cached."}
          auth-cache-duration: {form: lifetimes, text: "The statuses that `auth-cache-key` reuses, and for how long. The default is `200 202 401 5m`."}
          auth-keepalive: &auth-pool {class: no-effect, text: HAProxy always reuses connections to the authentication service.}
          auth-keepalive-requests: *auth-pool
          auth-keepalive-share-vars: *auth-pool
          auth-keepalive-timeout: *auth-pool
          auth-tls-secret: {option: client-ca-secret, form: secret, reload: true, access: true, class: approximated, text: Verifies client certificates with the Secret's `ca.crt`., difference: "It covers the host only in the Ingress's namespace. An invalid certificate fails the handshake instead of getting 400."}
          auth-tls-verify-client: {option: client-certificate, values: {"on": required, "true": required, optional: optional, optional_no_ca: optional, "off": "off"}, access: true, class: approximated, text: Whether a client certificate is needed. The default is `on`., difference: "`optional_no_ca` verifies the certificate, like `optional`."}
          auth-tls-verify-depth: {class: no-effect, text: HAProxy accepts a chain of any length that leads to the CA.}
          auth-tls-error-page: {option: client-error-page, form: location, class: approximated, text: Redirects clients without a valid certificate., difference: Only clients without any certificate are redirected.}
          auth-tls-pass-certificate-to-upstream: {option: client-pass-certificate, form: boolean, text: Sends the certificate to the backend in `ssl-client-cert`.}
          auth-tls-match-cn: {option: client-subject-pattern, form: regex, access: true, text: Rejects clients with 403 unless their certificate's subject matches this expression.}
          enable-modsecurity: {option: nginx-modsecurity, form: boolean, access: true, harmless: ["false"], text: &firewall "Closes the routes, unless they have `haptic.rs/firewall` or the snippet sets `SecRuleEngine` to `DetectionOnly` or `Off`."}
          enable-owasp-core-rules: {option: nginx-core-rules, form: boolean, access: true, harmless: ["false"], text: *firewall}
          modsecurity-snippet: {option: nginx-modsecurity-snippet, form: lines, access: true, text: "Like `enable-modsecurity`. Its rules are not applied, so copy them to the firewall."}
          modsecurity-transaction-id: {class: no-effect, text: It only labels the log of the firewall.}
          ssl-ciphers: {class: unsupported, text: Ciphers apply to all hosts. Use the setting `tls_ciphers`.}
          ssl-prefer-server-ciphers: {class: no-effect, text: HAProxy always prefers its own order.}
          # Snippets
          configuration-snippet: {option: nginx-location-snippet, form: nginx-snippet, access: true, class: approximated, text: "Directives for the paths. [Common directives](../routing/annotations.md#nginx-snippets) are translated.", difference: A rewritten path stays on its route.}
          server-snippet: {option: nginx-server-snippet, form: nginx-snippet, access: true, class: approximated, text: "Directives for the host's Ingresses in this namespace. The oldest snippet applies. [Common directives](../routing/annotations.md#nginx-snippets) are translated.", difference: A rewritten path stays on its route.}
          auth-snippet: {option: nginx-auth-snippet, form: nginx-snippet, access: true, text: "Directives for the authentication request. [Common directives](../routing/annotations.md#nginx-snippets) are translated."}
          stream-snippet: {class: unsupported, text: Adds TCP and UDP servers. Use the setting `tcp_services`.}
          # Backends
          backend-protocol: {values: {http: http, auto_http: http, https: https, grpc: grpc, grpcs: grpcs}, text: Selects the protocol for the backends. `AUTO_HTTP` is HTTP/1.1. FastCGI is not supported.}
          fastcgi-index: &fastcgi {class: unsupported, text: FastCGI backends are not supported.}
          fastcgi-params-configmap: *fastcgi
          proxy-ssl-secret: {option: nginx-ssl-secret, form: secret, access: true, text: "The client certificate for the backend, and the `ca.crt` for `proxy-ssl-verify`."}
          proxy-ssl-verify: {option: nginx-ssl-verify, values: &switch {"on": true, "true": true, "off": false, "false": false}, access: true, reload: true, text: "Verifies the backend's certificate. It requires `proxy-ssl-secret`. An ExternalName is verified unless the value is `off`."}
          proxy-ssl-name: {option: nginx-ssl-name, pattern: "[A-Za-z0-9](?:[A-Za-z0-9.-]{0,251}[A-Za-z0-9])?", expected: a DNS name, text: The SNI name and the name to verify.}
          proxy-ssl-server-name: {class: no-effect, text: HAProxy always sends an SNI name.}
          proxy-ssl-verify-depth: {class: no-effect, text: HAProxy accepts a chain of any length that leads to the CA.}
          proxy-ssl-ciphers: {class: unsupported, text: Backends get OpenSSL's default ciphers.}
          proxy-ssl-protocols: {class: unsupported, text: The setting `minimum_tls_version` applies to all backends.}
          proxy-connect-timeout: {option: connect-timeout, form: seconds, min: 1, text: The timeout for connecting to the backend. The default is 5.}
          proxy-read-timeout: {option: nginx-read-timeout, form: seconds, min: 1, class: approximated, text: How long the backend may be silent. The default is 60., difference: &one-timeout "HAProxy has one timeout for reading and sending, and uses the larger value."}
          proxy-send-timeout: {option: nginx-send-timeout, form: seconds, min: 1, class: approximated, text: How long the backend may take no data. The default is 60., difference: *one-timeout}
          proxy-next-upstream: {option: retry-on, form: nginx-next-upstream, reload: true, class: approximated, text: The failures after which a request is repeated., difference: "A request is repeated only if it fits into one buffer. Without this key, a response timeout causes no retry."}
          proxy-next-upstream-tries: {option: nginx-tries, form: integer, max: 100, reload: true, class: approximated, text: "The number of attempts.", difference: "The default is 4, which `0` also selects."}
          proxy-next-upstream-timeout: {class: no-effect, text: Retries have no overall deadline.}
          service-upstream: {form: boolean, text: Sends requests to the Service's cluster IP instead of its endpoints.}
          load-balance: {option: nginx-balance, form: text, class: approximated, text: "`round_robin` or `ewma`. Any other value means `round_robin`.", difference: "`ewma` selects the server with the fewest connections."}
          upstream-hash-by: {option: hash-by, form: template, text: Selects the server by a consistent hash of this text.}
          upstream-hash-by-subset: &subset {class: unsupported, harmless: ["false"], text: "A hash selects one server, not a subset."}
          upstream-hash-by-subset-size: *subset
          affinity: {option: nginx-affinity, values: {cookie: true}, text: Keeps a client on one server with a cookie.}
          affinity-mode: {option: nginx-affinity-mode, values: {persistent: persistent, balanced: balanced}, class: approximated, text: Whether new pods take over sessions., difference: Sessions always stay on their server.}
          affinity-canary-behavior: {option: canary-affinity, values: {sticky: true, legacy: false}, text: "On a canary, `legacy` lets its clients return to the main backend despite their cookie."}
          session-cookie-name: {option: nginx-cookie-name, form: name, text: The cookie's name. The default is `INGRESSCOOKIE`.}
          session-cookie-path: {option: affinity-cookie-path, pattern: "/[!-:<-~]{0,255}", expected: a path, text: "The cookie's path. The default is the path of the rule, or `/` for a regular expression."}
          session-cookie-domain: {option: affinity-cookie-domain, pattern: "\\.?[A-Za-z0-9.-]{1,253}", expected: a DNS name, text: The cookie's domain.}
          session-cookie-samesite: {option: affinity-cookie-same-site, values: {none: None, lax: Lax, strict: Strict}, text: The cookie's `SameSite` attribute.}
          session-cookie-secure: {option: affinity-cookie-secure, form: boolean, text: "Sets the cookie's `Secure` attribute on HTTP too."}
          session-cookie-max-age: {option: affinity-cookie-max-age, form: seconds, max: 315360000000, text: The cookie's lifetime.}
          session-cookie-expires: {option: nginx-cookie-expires, form: seconds, max: 315360000000, class: approximated, text: "The cookie's lifetime, unless `session-cookie-max-age` is set.", difference: It sets `Max-Age` instead of `Expires`.}
          session-cookie-change-on-failure: {option: nginx-change-on-failure, form: boolean, class: approximated, text: Moves a session to another server if its own fails., difference: This always happens.}
          session-cookie-conditional-samesite-none: {class: no-effect, text: It concerns browsers from before 2020.}
          default-backend: {option: fallback-service, form: service, text: "Serves the requests while a backend has no ready endpoints, and the pages of `custom-http-errors`."}
          custom-http-errors: {option: error-statuses, form: statuses, class: approximated, text: Replaces responses that have these statuses with a page from the default backend., difference: "It needs `default-backend` or `haptic.rs/error-service`, on the Ingress or in `default_annotations`. A page must fit into one buffer. Errors of HAProxy itself get the pages of the setting `error_pages`."}
          disable-proxy-intercept-errors: {option: nginx-keep-errors, form: boolean, text: Turns `custom-http-errors` off for the backend's responses.}
          mirror-target: {option: mirror-url, form: url, class: approximated, text: Sends a copy of each request to this URL., difference: A request is copied only if its body has a `Content-Length` of at most `max_header_bytes`.}
          mirror-host: {form: template, text: The `Host` header of the copies.}
          mirror-request-body: {option: mirror-body, values: *switch, text: "`off` sends the copies without a body."}
          # Buffering
          proxy-buffer-size: {option: nginx-header-size, form: size, text: "Gets a warning if it exceeds the setting `max_header_bytes`, which limits the response headers of all routes."}
          proxy-buffering: &streams {class: no-effect, text: HAProxy streams bodies and does not spool them.}
          proxy-request-buffering: {option: request-buffering, values: *switch, text: "By default, a chunked request body that fits into one buffer gets a `Content-Length`. `off` streams it."}
          proxy-buffers-number: *streams
          proxy-busy-buffers-size: *streams
          proxy-max-temp-file-size: *streams
          client-body-buffer-size: *streams
          # Canaries
          canary: {form: boolean, text: Makes this Ingress a canary for the one with the same host and path in its namespace.}
          canary-by-header: {option: canary-header, form: name, text: "Selects the canary if this header is `always`, and the main backend if it is `never`."}
          canary-by-header-value: {option: canary-header-value, form: text, text: Selects the canary if the header has this value instead.}
          canary-by-header-pattern: {option: canary-header-pattern, form: regex, text: Selects the canary if the header matches this expression instead.}
          canary-by-cookie: {option: canary-cookie, form: name, text: "Selects the canary if this cookie is `always`, and the main backend if it is `never`."}
          canary-weight: {form: integer, max: 1000000000, text: The canary's share of the remaining requests.}
          canary-weight-total: {form: integer, max: 1000000000, text: "The weight of all requests. The default and the minimum is 100."}
          # Logs and traces
          enable-access-log: {option: access-log, form: boolean, text: "`false` excludes the requests from the access log. The traffic metrics still count them."}
          enable-rewrite-log: {class: no-effect, text: Rewrites are not logged.}
          enable-opentelemetry: &tracing {class: unsupported, harmless: ["false"], text: "Tracing applies to all routes. Use the setting `request_tracing`."}
          opentelemetry-trust-incoming-span: *tracing
          opentelemetry-operation-name: *tracing
