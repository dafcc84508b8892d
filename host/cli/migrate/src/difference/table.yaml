# The requests that haptic answers differently from the three controllers.
#
#   libraries  The controllers that the row concerns. The default is all.
#   when       A regular expression for each key, which ignores case. All must match, and an absent key is empty. The value
#              is that of the Service, the Ingress, or else the controller's ConfigMap or flags.
#                a|b            The first of these keys that is set.
#                own:a          Not the global value.
#                global:a       Only the global value.
#                @send-timeout  `longer` if haptic waits for a response longer than proxy-read-timeout.
#                @external-name Set if a backend of the Ingress is an ExternalName Service.
#                @paths         Set if the Ingress has a path other than /.
#              A row applies to an Ingress that sets one of the keys itself. It is listed once if the global values match.
#              Rust code selects the rows without `when`.
#   unless     The same, but none may match.
#   harm       See difference.rs.
#   request    The method, the URL and the circumstances. <url>, <host> and <path> come from the Ingress.
#   old, new   The results.
#   reason     Also reports the row as a finding with this reason.
#   at_most    A global value makes its Ingresses `differs` if the harm is `change`, and `unsupported` if it is worse. This limits
#              that verdict: to `differs` if the harm depends on something that the command cannot read, and to `works` if
#              it needs a proxy that the settings do not describe.

# Every controller
- id: health-path
  when: {}
  harm: detail
  request: GET http://<host>/haptic/healthz
  old: the request is routed like any other
  new: 200 from HAProxy
  hint: change the setting health_path if an application has this path
- id: error-pages
  libraries: &all [ingress-nginx, haproxytech, haproxy-ingress]
  when: {}
  harm: detail
  request: GET <url>, if the proxy itself responds with an error
  old: the controller's error page
  new: the same status with haptic's page
  hint: set error_pages
- id: auth-certificate
  at_most: differs
  libraries: [ingress-nginx, haproxy-ingress]
  when: {"auth-url|global-auth-url": ^https://}
  unless: {"auth-url|global-auth-url": &service-url '^https://[\w-]+(\.[\w-]+\.svc(\.[\w.-]*)?)?([:/?]|$)'}
  harm: failure
  request: GET <url>, if no public CA has issued a certificate for the host of auth-url
  old: the service checks the request
  new: "500"
  hint: for a private CA, set haptic.rs/auth-ca-secret
- id: mirror-certificate
  libraries: [ingress-nginx]
  when: {own:mirror-target: ^https://}
  unless: {own:mirror-target: *service-url}
  harm: change
  request: GET <url>, if no public CA has issued a certificate for the host of mirror-target
  old: the mirror gets a copy
  new: it gets none
  hint: for a private CA, set haptic.rs/mirror-ca-secret
- id: external-name-certificate
  at_most: differs
  libraries: *all
  when: {"@external-name": ., "server-crt|secure-backends|server-ssl|backend-protocol": .}
  unless:
    "server-crt|secure-backends|server-ssl|backend-protocol": ^(false|http|auto_http|grpc|h1|h2|fcgi)$
    "proxy-ssl-verify|secure-verify-ca-secret|server-ca": .
  harm: failure
  request: GET <url>, if no public CA has issued a certificate for the name of the ExternalName Service
  old: the request is served
  new: "503"
  hint: for a private CA, set haptic.rs/backend-ca-secret
- id: fallback-certificate
  libraries: *all
  when: {"global:--default-ssl-certificate|global:ssl-certificate": ^$}
  harm: detail
  request: GET https://<host><path>, if the host has no certificate
  old: the controller's self-signed certificate, or no TLS
  new: haptic's self-signed certificate
- id: forwarded-headers
  libraries: *all
  when: {}
  harm: change
  request: GET <url> with Forwarded, or with a header such as X-Forwarded-Ssl
  old: the backend gets the header
  new: the header is dropped, unless a trusted proxy sends it and trusted_proxy_headers lists it
- id: default-port-in-host
  libraries: &nginx [ingress-nginx]
  when: {}
  harm: detail
  request: GET https://<host>:443<path> over HTTP/2, with that port in the authority
  old: "the backend gets Host: <host>:443"
  new: "it gets Host: <host>, so a signature over that header does not match"
  hint: configure the client's endpoint without the port

# The defaults of ingress-nginx
- id: header-case
  libraries: *nginx
  when: {}
  harm: change
  request: GET <url> over HTTP/1.1 with the header SOAPAction
  old: the names of request and response headers keep their case
  new: the names are in lower case
  hint: if a client or a backend compares names with their case, list them in the setting header_case
- id: large-chunked-body
  libraries: *nginx
  when: {global:proxy-request-buffering: '^(on)?$'}
  harm: change
  request: POST <url> with a chunked body that is larger than max_header_bytes
  old: the backend gets the complete body with a Content-Length
  new: the backend gets it in chunks, and may get its start before a 413
  hint: check that the backends of large uploads read chunked bodies
- id: slow-upload
  libraries: *nginx
  when: {global:proxy-request-buffering: '^(on)?$'}
  harm: change
  request: POST <url> with a Content-Length, from a client that sends the body slowly
  old: the backend gets the request once it is complete
  new: it gets the request at once, and waits for the client
  hint: give backends with few workers enough of them, or a buffering server in front
- id: connect-error-status
  libraries: *nginx
  when: {}
  harm: change
  request: GET <url> while the pods refuse connections or do not accept them in time
  old: 502 or 504
  new: "503"
- id: https-redirect-slash
  libraries: *nginx
  when: {global:preserve-trailing-slash: '^(false)?$'}
  harm: detail
  request: GET http://<host>/docs/, if it is redirected to HTTPS
  old: "Location: https://<host>/docs"
  new: "Location: https://<host>/docs/"
- id: dot-segments
  libraries: *nginx
  when: {}
  harm: detail
  request: GET http://<host>/a/../b, or a path that starts like //a/b
  old: the backend gets the path as it was sent
  new: it gets /b or /a/b, and an authentication service always gets the normalised path
- id: raw-urls
  libraries: *nginx
  when: {}
  harm: detail
  request: GET http://<host>/café over HTTP/1, from a client that does not escape bytes above 127 as browsers do
  old: the request is served
  new: "400"
  hint: set raw_urls, unless a proxy in front forwards headers with invalid names
- id: retry-after-timeout
  libraries: *nginx
  when: {global:proxy-next-upstream: ^$}
  harm: change
  request: GET <url>, if the pod does not respond within the read timeout
  old: the request is repeated on another pod
  new: "504"
  hint: "set proxy-next-upstream to `error timeout`"
- id: stalled-upload
  libraries: *nginx
  when: {}
  harm: detail
  request: POST <url>, if the backend stops reading the body
  old: 504 after proxy-send-timeout
  new: 504 after the read timeout, if that is longer
- id: idle-websocket
  libraries: *nginx
  when: {"global:proxy-read-timeout|global:proxy-send-timeout": ^$}
  harm: detail
  request: GET <url> for a WebSocket that stays idle
  old: the connection is closed after 60 s
  new: it is closed after 1 h, unless the Ingress sets a timeout
- id: slow-client
  libraries: *nginx
  when: {global:client-header-timeout: ^$}
  harm: detail
  request: GET <url> from a client that needs 10 to 60 s for its headers
  old: the request is served
  new: "408"
  hint: set request_timeout
- id: silent-client
  libraries: *nginx
  when: {global:client-body-timeout: ^$}
  harm: detail
  request: POST <url> from a client that pauses for 50 to 60 s
  old: the request is served
  new: "408"
  hint: set client_timeout
- id: header-size
  libraries: *nginx
  when: {}
  harm: detail
  request: GET <url> with a header line above large-client-header-buffers (8 KiB), or with response headers above
    proxy-buffer-size (4 KiB)
  old: 400, 414 or 502
  new: the request is served, up to max_header_bytes
- id: backend-sni
  libraries: *nginx
  when: {}
  harm: detail
  request: GET <url>, if its backend has TLS and proxy-ssl-server-name is not on
  old: the backend gets no SNI name
  new: it gets proxy-ssl-name, or SERVICE.NAMESPACE.svc
- id: unusual-request-id
  libraries: *nginx
  when: {}
  harm: detail
  request: GET <url> with an X-Request-ID that has a space, a double quote, a backslash or more than 128 characters
  old: the backend gets it
  new: it gets a generated one
- id: default-server-health
  libraries: *nginx
  when: {}
  harm: change
  request: GET http://ADDRESS/healthz without a known host such as <host>, as load balancers send it
  old: "200"
  new: 404, or the rule without a host
  hint: point the load balancer's health check at /haptic/healthz
- id: forwarded-port
  libraries: *nginx
  when: {}
  harm: detail
  request: GET <url> with a port in Host, or through a port other than 80 and 443
  old: X-Forwarded-Port is the port of the listener or of the PROXY header
  new: it is the port in Host, or else 80 or 443
- id: access-log-format
  libraries: *nginx
  when: {global:log-format-upstream: ^$}
  harm: detail
  request: GET <url>
  old: the access log has a line in nginx's format
  new: it has a line of JSON
  hint: set access_log.log_format if a program parses the lines

# The ConfigMap and the flags of ingress-nginx
- id: full-forwarded-for
  libraries: *nginx
  when: {global:compute-full-forwarded-for: &on "^(true|t|1|on|enabled)$", global:use-forwarded-headers: *on}
  harm: change
  request: GET <url> through a proxy that sends X-Forwarded-For
  old: the backend's X-Forwarded-For lists every hop
  new: it has only the client's address
- id: certificate-of-other-name
  libraries: *nginx
  when: {global:--default-ssl-certificate: .}
  harm: detail
  request: GET https://<host><path>, if neither the Ingress's certificate nor the default one names the host
  old: the client gets the default certificate
  new: it gets that of the Ingress
- id: alias-certificate
  libraries: *nginx
  when: {own:server-alias: .}
  harm: detail
  request: GET https://ALIAS<path>, if the certificate of <host> does not name the alias
  old: the client gets the certificate of <host>
  new: it gets the default certificate
  hint: add the alias to the certificate
- id: real-ip-only
  at_most: works
  libraries: *nginx
  when: {global:enable-real-ip: *on}
  unless: {global:use-forwarded-headers: *on, global:use-proxy-protocol: *on}
  harm: change
  request: "GET http://<host><path> from a trusted proxy, with X-Forwarded-Proto: https"
  old: the header is ignored
  new: it sets the scheme
- id: untrusted-proxy
  at_most: works
  libraries: *nginx
  when: {global:use-forwarded-headers: *on, global:proxy-real-ip-cidr: .}
  unless: {global:proxy-real-ip-cidr: 0\.0\.0\.0/0}
  harm: change
  request: "GET http://<host><path> from outside proxy-real-ip-cidr, with X-Forwarded-Proto: https"
  old: the request counts as HTTPS
  new: it counts as HTTP, and may be redirected
  hint: add every load balancer to trusted_proxies
- id: unlisted-balancer
  at_most: works
  libraries: *nginx
  when: {global:use-proxy-protocol: *on, global:proxy-real-ip-cidr: .}
  unless: {global:proxy-real-ip-cidr: '0\.0\.0\.0/0'}
  harm: failure
  request: GET <url> with a PROXY header, from a load balancer outside proxy-real-ip-cidr
  old: the request is served, with the load balancer's address as the client's
  new: 400, or a failed TLS handshake
  hint: add every load balancer to proxy_protocol_sources
- id: request-id
  libraries: *nginx
  when: {global:generate-request-id: &off "^(false|f|0|off|disabled)$"}
  harm: detail
  request: GET <url> without X-Request-ID
  old: the backend gets none
  new: it gets a generated one
- id: port-in-redirects
  libraries: *nginx
  when: {global:use-port-in-redirects: *on}
  harm: change
  request: GET http://<host><path>, if it is redirected to HTTPS
  old: the Location has the port of the controller's pod
  new: it has public_https_port, unless that is 443
- id: invalid-header-names
  libraries: *nginx
  when: {global:ignore-invalid-headers: *off}
  harm: change
  request: GET <url> with a header whose name has a dot or a similar character
  old: the backend gets it
  new: it is dropped
- id: topology-hints
  libraries: *nginx
  when: {global:--enable-topology-aware-routing: *on}
  harm: change
  request: GET <url>, if its Service has topology hints
  old: a pod in the controller's zone responds
  new: any pod may respond, unless the Service has a trafficDistribution
- id: rejected-handshake
  libraries: *nginx
  when: {global:ssl-reject-handshake: *on, global:--default-ssl-certificate: .}
  harm: change
  request: GET https://ADDRESS/ without a known host such as <host>
  old: the handshake fails
  new: the client gets the default certificate
- id: limit-status
  libraries: *nginx
  when: {"global:limit-req-status-code|global:limit-conn-status-code": .}
  harm: detail
  request: GET <url> over a connection limit
  old: the status in limit-conn-status-code
  new: the status in limit-req-status-code
- id: later-tls-versions
  libraries: *nginx
  when: {global:ssl-protocols: .}
  unless: {global:ssl-protocols: TLSv1\.3}
  harm: detail
  request: GET https://<host><path> over TLS 1.3
  old: the handshake fails or uses an older version
  new: it succeeds
- id: unknown-name-handshake
  libraries: *all
  when:
    "global:ssl-reject-handshake|global:client-strict-sni": *on
    "global:--default-ssl-certificate|global:ssl-certificate": .
  harm: change
  request: GET https://ADDRESS/ without a known name such as <host>
  old: the handshake fails
  new: it succeeds with the default certificate
- id: brotli
  libraries: *nginx
  when: {global:enable-brotli: *on}
  harm: detail
  request: "GET <url> with Accept-Encoding: br, gzip"
  old: the response is compressed with Brotli
  new: it is compressed with gzip
- id: retry-non-idempotent
  libraries: *nginx
  when: {global:retry-non-idempotent: *on}
  harm: change
  request: POST <url>, if the pod fails after it got the request
  old: the request is repeated on another pod
  new: "502"
- id: port-in-redirects
  libraries: *nginx
  when: {use-port-in-redirects: *on}
  harm: change
  request: GET http://<host><path>, if it is redirected to HTTPS
  old: Location has the HTTPS port of ingress-nginx's pod
  new: it has the port in public_https_port, unless that is 443
- id: server-tokens
  libraries: *nginx
  when: {global:server-tokens: *on}
  harm: detail
  request: GET <url>
  old: "Server: nginx/VERSION"
  new: no such header
- id: block-cidrs-and-allow-list
  at_most: differs
  libraries: *nginx
  when: {global:block-cidrs: ., "allowlist-source-range|whitelist-source-range": .}
  unless: {own:denylist-source-range: .}
  harm: failure
  request: GET <url> from an address that is in both block-cidrs and the allow list
  old: the request is served, because an allow list replaces block-cidrs
  new: "403"
- id: block-cidrs-and-deny-list
  at_most: differs
  libraries: *nginx
  when: {global:block-cidrs: ., global:denylist-source-range: .}
  harm: failure
  request: GET <url> from an address in block-cidrs
  old: the request is served, because denylist-source-range replaces block-cidrs
  new: "403"
- id: block-cidrs-without-route
  libraries: *nginx
  when: {global:block-cidrs: .}
  harm: detail
  request: GET http://ADDRESS/ without a known host such as <host>, from an address in block-cidrs
  old: "403"
  new: "404"
- id: ipv6-proxy
  at_most: works
  libraries: *nginx
  when: {global:use-forwarded-headers: *on}
  unless: {global:proxy-real-ip-cidr: ":"}
  harm: change
  request: "GET http://<host><path> from a proxy with an IPv6 address, with X-Forwarded-Proto: https"
  old: the request counts as HTTPS
  new: it counts as HTTP, and may be redirected
  hint: add the proxy's IPv6 network to trusted_proxies
- id: several-forwarded-schemes
  libraries: *nginx
  when: {global:use-forwarded-headers: *on}
  harm: detail
  request: "GET http://<host><path> with X-Forwarded-Proto: https,http, or with an unknown scheme"
  old: the backend gets that text, and the request is not redirected
  new: the last scheme applies, or else the connection's
- id: original-forwarded-for
  libraries: *nginx
  when: {global:forwarded-for-header: .}
  unless: {global:forwarded-for-header: ^x-forwarded-for$}
  harm: detail
  request: GET <url> with the header in forwarded-for-header
  old: the backend's X-Original-Forwarded-For is a copy of it
  new: it is a copy of X-Forwarded-For
- id: cipher-exclusions
  libraries: *nginx
  when: {global:ssl-ciphers: '!([ak]?RSA|SHA|CBC|AES|[ak]?(EC)?DH|ECDSA|SSLv3|TLSv1|CAMELLIA|CHACHA|MEDIUM)'}
  harm: exposure
  request: GET https://<host><path> with a cipher that ssl-ciphers lists, and then excludes with `!`
  old: the handshake fails
  new: it succeeds
  hint: remove that cipher from tls_ciphers
- id: hidden-own-header
  libraries: *nginx
  when: {global:hide-headers: access-control-|strict-transport-security|set-cookie|location|cache-control|content-security-policy|x-frame-options}
  harm: failure
  request: GET <url>, if the proxy or a snippet sets a header that hide-headers lists
  old: only the backend's copy is removed
  new: the response lacks the header
  hint: remove it from haptic.rs/remove-response-headers
- id: added-headers-without-route
  libraries: *nginx
  when: {global:add-headers: .}
  harm: detail
  request: GET http://ADDRESS/ without a known host such as <host>
  old: the 404 has the headers of add-headers
  new: it lacks them
- id: backend-server-header
  libraries: *nginx
  when: {global:allow-backend-server-header: *on}
  unless: {global:server-tokens: *on}
  harm: detail
  request: GET <url>
  old: the response has no Server header, because server-tokens is off
  new: it has the backend's
- id: unknown-redirect-code
  libraries: *nginx
  when: {global:http-redirect-code: .}
  unless: {global:http-redirect-code: "^30[1278]$"}
  harm: detail
  request: GET http://<host><path>, if it is redirected to HTTPS
  old: 308, because ingress-nginx ignores this http-redirect-code
  new: the status in http-redirect-code
- id: unknown-size-unit
  libraries: *nginx
  when: {global:proxy-body-size: '[^0-9kmg]'}
  harm: change
  request: POST <url> with a body of more than 1 MiB
  old: 413, because ingress-nginx ignores this proxy-body-size
  new: that limit applies

# The annotations of ingress-nginx
- id: keys-too-risky
  libraries: *nginx
  when:
    global:annotations-risk-level: ^(low|medium)$
    ? "own:auth-url|own:auth-signin|own:auth-tls-match-cn|own:auth-tls-error-page|own:server-alias|own:upstream-hash-by\
      |own:proxy-ssl-name|own:mirror-target|own:mirror-host|own:modsecurity-transaction-id"
    : .
  harm: exposure
  request: GET <url>
  old: the Ingress is not served, because a key is above annotations-risk-level
  new: the Ingress is served
- id: snippet-edits-added-header
  libraries: *nginx
  when: {global:add-headers: ., own:configuration-snippet: 'more_(set|clear)_headers'}
  harm: change
  request: GET <url>, if the snippet sets or clears a header of add-headers
  old: the snippet's edit applies
  new: the header has the value of add-headers
  hint: set haptic.rs/response-headers on the Ingress instead
- id: backend-scheme-of-client
  libraries: *nginx
  when: {backend-protocol: ^auto_http$}
  harm: failure
  request: GET https://<host><path>
  old: the backend gets the request over TLS
  new: it gets plain HTTP, so a backend that expects TLS causes 502
  hint: set backend-protocol to HTTPS or HTTP
- id: www-redirect-location
  libraries: *nginx
  when: {own:from-to-www-redirect: *on}
  harm: detail
  request: GET /docs/ for the counterpart of <host> with or without www.
  old: Location has the port, and lacks the final slash
  new: it lacks a default port, and has the slash
- id: cors-any-header
  libraries: *nginx
  when: {enable-cors: *on, cors-allow-headers: '\*'}
  harm: change
  request: "OPTIONS <url> with Access-Control-Request-Headers: X-Own"
  old: only the default headers are allowed
  new: every requested header is allowed
- id: cors-of-backend
  libraries: *nginx
  when: {enable-cors: *on, cors-allow-origin: '^[^*]|.{2}'}
  harm: detail
  request: GET <url> from an origin that only the backend allows
  old: the response has the backend's CORS headers
  new: it has none, so a browser blocks it
  hint: add the origin to cors-allow-origin
- id: mirror-host-port
  libraries: *nginx
  when: {own:mirror-target: '^\w+://[^/$]*:\d'}
  unless: {own:mirror-host: .}
  harm: detail
  request: GET <url>
  old: the copy's Host lacks the port
  new: it has the port
  hint: set mirror-host
- id: auth-host-with-empty-label
  libraries: *nginx
  when: {own:auth-url: '^\w+://[^/]*\.\.'}
  harm: detail
  request: GET <url>
  old: "503"
  new: "500"
  hint: correct the host in auth-url
- id: legacy-canary-cookie
  libraries: *nginx
  when: {own:canary: *on, own:affinity-canary-behavior: ^legacy$}
  harm: detail
  request: GET <url>, if it selects the canary and the main Ingress has affinity
  old: the response has no affinity cookie
  new: it has one, which selects the same pod of the canary again
- id: cookie-path-of-pattern
  libraries: *nginx
  when: {affinity: ^cookie$, use-regex: *on, session-cookie-path: ^$, "@paths": .}
  harm: change
  request: GET <url> without an affinity cookie
  old: the cookie's Path is the pattern, so browsers may never return it
  new: its Path is /, so it applies to the whole host
  hint: set session-cookie-path
- id: snippets-disabled
  libraries: *nginx
  when: {global:allow-snippet-annotations: *off, "own:configuration-snippet|own:server-snippet|own:auth-snippet": .}
  harm: change
  request: GET <url>
  old: the snippet is ignored, because allow-snippet-annotations is off
  new: the snippet applies
  hint: remove the snippet
- id: snippets-too-risky
  libraries: *nginx
  when: {global:annotations-risk-level: ^(low|medium|high)$, "own:configuration-snippet|own:server-snippet|own:auth-snippet": .}
  harm: exposure
  request: GET <url>
  old: the Ingress is not served, because a snippet needs the annotations-risk-level Critical
  new: the Ingress is served
- id: passthrough-disabled
  libraries: *nginx
  when: {global:--enable-ssl-passthrough: *off, own:ssl-passthrough: *on}
  harm: failure
  request: GET https://<host><path>
  old: the proxy terminates TLS, because it runs without --enable-ssl-passthrough
  new: the backend gets the TLS connection
  hint: remove ssl-passthrough
- id: rewrite-stays-on-route
  at_most: differs
  libraries: *nginx
  when:
    "@paths": .
    own:configuration-snippet: '(?m)^[^#\n]*\brewrite\s+\S+\s+"?/[^\s;]*(\s+last)?\s*;'
  harm: failure
  request: GET <url>, if the snippet rewrites the path to that of another rule
  old: the other rule applies, or 404
  new: the request stays on its route
- id: server-rewrite-stays-on-route
  libraries: *nginx
  when: {"@paths": ., own:server-snippet: '(?m)^[^#\n]*\brewrite\s+\S+\s+"?/[^\s;]*(\s+(last|break))?\s*;'}
  harm: failure
  request: GET <url>, if the server snippet rewrites the path to that of another rule
  old: the other rule applies, or 404
  new: the request stays on its route, or gets 403 if the other rule has other access control
- id: password-without-type
  libraries: [ingress-nginx, haproxytech]
  when: {own:auth-secret: ., auth-type: ^$}
  harm: failure
  request: GET <url> without a password
  old: the request is served, because auth-secret has no effect without auth-type
  new: "401"
  hint: remove auth-secret, or add auth-type
  reason: MoreProtected
- id: auth-cache
  libraries: *nginx
  when: {"auth-cache-key|global-auth-cache-key": ., "auth-url|global-auth-url": .}
  harm: change
  request: GET <url> again with the same cache key but another Cookie or Authorization, or with an empty key
  old: the cached result decides
  new: the authentication service decides, so that no client gets the result of another
- id: invalid-client-certificate
  libraries: *nginx
  when: {auth-tls-secret: .}
  unless: {auth-tls-verify-client: ^(off|optional_no_ca)$, auth-tls-error-page: .}
  harm: detail
  request: GET https://<host><path> with an expired client certificate, or one of another CA
  old: "400"
  new: the handshake fails
- id: client-chain-depth
  libraries: *nginx
  when: {auth-tls-secret: ., auth-tls-verify-depth: "^[0-2]?$"}
  unless: {auth-tls-verify-client: ^(off|optional_no_ca)$}
  harm: change
  request: GET https://<host><path> with a certificate of the CA whose chain is longer than auth-tls-verify-depth
  old: the certificate is rejected
  new: it is accepted
- id: client-error-page
  libraries: [ingress-nginx, haproxy-ingress]
  when: {auth-tls-secret: ., auth-tls-error-page: .}
  unless: {auth-tls-verify-client: ^(off|optional_no_ca)$}
  harm: change
  request: GET https://<host><path> with an expired client certificate, or one of another CA
  old: a redirect to auth-tls-error-page
  new: the handshake fails
- id: client-certificate-of-any-ca
  libraries: [ingress-nginx, haproxy-ingress]
  when: {auth-tls-secret: ., auth-tls-verify-client: ^optional_no_ca$}
  harm: failure
  request: GET https://<host><path> with a client certificate of another CA
  old: the backend gets the request
  new: the handshake fails
- id: bandwidth-without-buffering
  libraries: *nginx
  when: {limit-rate: "^0*[1-9]"}
  unless: {proxy-buffering: ^on$}
  harm: change
  request: GET <url> for a large response
  old: it is sent at full speed, because limit-rate needs proxy-buffering
  new: it is limited to limit-rate
- id: read-timeout
  libraries: *nginx
  when: {"@send-timeout": longer, "proxy-read-timeout|proxy-send-timeout": .}
  harm: change
  request: GET <url>, if the backend responds after the read timeout but within proxy-send-timeout
  old: "504"
  new: the backend's response
- id: retry-of-large-request
  libraries: *nginx
  when: {proxy-next-upstream: timeout|error|http_|invalid_header}
  harm: detail
  request: GET <url> with a body larger than max_header_bytes, if the pod fails after it got the request
  old: the request is repeated on another pod
  new: the client gets the error
- id: unlimited-tries
  libraries: *nginx
  when: {proxy-next-upstream-tries: ^0$}
  harm: detail
  request: GET <url> while four pods in a row fail
  old: further pods are tried
  new: "503"
- id: retry-deadline
  libraries: *nginx
  when: {proxy-next-upstream-timeout: "^0*[1-9]"}
  harm: detail
  request: GET <url>, if a pod fails after proxy-next-upstream-timeout
  old: the client gets the error
  new: the request may be repeated
- id: ewma
  libraries: *nginx
  when: {load-balance: ^ewma$}
  harm: detail
  request: GET <url> while one pod responds slowly
  old: the pod with the lowest response time gets it
  new: the pod with the fewest connections gets it
- id: hash
  libraries: *nginx
  when: {upstream-hash-by: .}
  harm: change
  request: GET <url> with a value of upstream-hash-by that was used before the migration
  old: the same pod as before
  new: another pod, once
- id: affinity-cookie
  libraries: *nginx
  when: {affinity: ^cookie$}
  harm: change
  request: &old-cookie GET <url> with an affinity cookie from before the migration
  old: the pod of the session
  new: any pod, and a new cookie
- id: balanced-affinity
  libraries: *nginx
  when: {affinity: ^cookie$, affinity-mode: '^(balanced)?$'}
  harm: detail
  request: GET <url> with an affinity cookie, after pods were added
  old: some sessions move to the new pods
  new: the session stays on its pod
- id: affinity-on-failure
  libraries: *nginx
  when: {affinity: ^cookie$, session-cookie-change-on-failure: *off}
  harm: detail
  request: GET <url> with the affinity cookie of a pod that refuses connections
  old: "502"
  new: another pod responds
- id: cookie-expires
  libraries: *nginx
  when: {affinity: ^cookie$, session-cookie-expires: .}
  harm: detail
  request: GET <url> without an affinity cookie
  old: Set-Cookie has Expires
  new: it has only Max-Age
- id: firewall
  libraries: *nginx
  when: {enable-modsecurity: *on}
  unless: {modsecurity-snippet: 'SecRuleEngine\s+(DetectionOnly|Off)'}
  harm: change
  request: POST <url> with more than about 38 KB
  old: the rules of ModSecurity decide
  new: the firewall gives 413, and its own rules decide on smaller requests
  hint: copy the rules to the firewall, and set partial_body if there are uploads
- id: large-error-page
  libraries: *nginx
  when: {custom-http-errors: ., "default-backend|--default-backend-service": .}
  unless: &errors-kept {disable-proxy-intercept-errors: *on}
  harm: change
  request: GET <url>, if the backend's status is in custom-http-errors and the page is larger than max_header_bytes
  old: the page of the default backend
  new: the backend's own response
  hint: keep the pages small, or raise max_header_bytes
  reason: ErrorPage
- id: error-page-of-proxy
  libraries: *nginx
  when: {custom-http-errors: "40[013]|41[34]|429|50[0234]", "default-backend|--default-backend-service": .}
  harm: change
  request: GET <url>, if the proxy itself responds with a status in custom-http-errors, as for a pod that refuses connections
  old: the page of the default backend
  new: HAProxy's page
  hint: put the page into the setting error_pages
  reason: ErrorPage
- id: error-page-without-service
  libraries: *nginx
  when: {custom-http-errors: ., "default-backend|--default-backend-service": ^$}
  unless: *errors-kept
  harm: change
  request: GET <url>, if the backend's status is in custom-http-errors
  old: the page of ingress-nginx's built-in default backend
  new: the backend's own response
  hint: set default-backend
- id: large-mirrored-body
  libraries: *nginx
  when: {mirror-target: .}
  unless: {mirror-request-body: *off}
  harm: change
  request: POST <url> with a chunked body, or one larger than max_header_bytes
  old: mirror-target gets a copy
  new: it gets none
- id: backend-http-version
  libraries: *nginx
  when: {proxy-http-version: ^1\.0$}
  harm: detail
  request: GET <url>
  old: the backend gets HTTP/1.0
  new: it gets HTTP/1.1
- id: connection-header
  libraries: *nginx
  when: {connection-proxy-header: .}
  unless: {connection-proxy-header: ^(keep-alive|upgrade)$}
  harm: detail
  request: GET <url>
  old: the backend gets connection-proxy-header as Connection
  new: it gets no Connection header

# Both HAProxy controllers
- id: normalised-path
  libraries: &haproxy [haproxytech, haproxy-ingress]
  when: {}
  harm: change
  request: GET http://<host>/a//b/../%7Ec
  old: the path is routed and forwarded as it is
  new: it is routed and forwarded as /a/~c
  hint: "`normalize_paths: false` turns this off"
- id: forwarded-for
  libraries: *haproxy
  when: {}
  harm: change
  request: GET <url> with X-Forwarded-For, from a client that is not in trusted_proxies
  old: the backend gets that header too, with HAProxy Ingress in X-Original-Forwarded-For
  new: it gets only the address of the connection
  hint: list the load balancers in trusted_proxies
- id: health-checks
  libraries: *haproxy
  when: {"global:check|global:check-http|global:check-interval|global:health-check-interval|global:health-check-uri": ^$}
  harm: detail
  request: GET <url> while a ready pod refuses connections, unless the Ingress has a key for health checks
  old: a health check has removed the pod
  new: the connection fails first, and is repeated on another pod
- id: affinity-cookie
  libraries: [haproxytech]
  when: {"cookie-persistence|cookie-persistence-no-dynamic": .}
  harm: change
  request: *old-cookie
  old: the pod of the session
  new: any pod, and a new cookie that is HttpOnly, and Secure on HTTPS
- id: hash
  libraries: *haproxy
  when: {"load-balance|balance-algorithm": ^(source|uri|url_param|hdr)}
  harm: change
  request: GET <url> with an address, URL or header that was hashed before the migration
  old: the same pod as before
  new: another pod, once
- id: raw-directives
  libraries: [haproxy-ingress]
  when: {config-backend-early: .}
  harm: change
  request: GET <url>, if both config-backend-early and another annotation act on it
  old: the directives run first
  new: they run last

# HAProxy Technologies
- id: https-redirect-port
  libraries: &haproxytech [haproxytech]
  when: {global:ssl-redirect-port: ^$}
  harm: change
  request: GET http://<host><path>, if it is redirected to HTTPS and the Ingress has no ssl-redirect-port
  old: "Location: https://<host>:8443<path>"
  new: "Location: https://<host><path>"
  hint: set public_https_port if clients use port 8443
- id: global-https-redirect
  libraries: *haproxytech
  when: {global:ssl-redirect: *on, own:ssl-redirect: *off}
  harm: exposure
  request: GET http://<host><path>
  old: a redirect to HTTPS, because the ConfigMap's ssl-redirect applies too
  new: the request is served
- id: host-header-routes
  libraries: *haproxytech
  when: {request-set-header: '(?m)^\s*host\s'}
  harm: failure
  request: GET <url>
  old: the new Host may select another route
  new: the request stays on its route
- id: no-forwarded-for
  libraries: *haproxytech
  when: {forwarded-for: *off}
  harm: change
  request: GET <url> with X-Forwarded-For
  old: the backend gets the client's header
  new: it gets none
- id: rate-window
  libraries: *haproxytech
  when: {rate-limit-requests: .}
  harm: change
  request: GET <url> from a client that keeps sending above the limit
  old: all its requests are rejected, and those for other Ingresses with the same period count too
  new: the allowed rate passes
- id: negotiated-protocol
  libraries: *haproxytech
  when: {"server-crt|server-ssl": .}
  unless: {server-proto: ., "server-crt|server-ssl": *off}
  harm: change
  request: GET <url>, if the backend offers HTTP/2
  old: the backend gets HTTP/2
  new: it gets HTTP/1.1
  hint: "for gRPC, set server-proto to h2"
- id: backend-name
  at_most: differs
  libraries: *haproxytech
  when: {server-ca: .}
  harm: failure
  request: &other-name GET <url>, if the backend's certificate is not valid for SERVICE.NAMESPACE.svc
  old: the request is served
  new: "503"
  hint: set haptic.rs/backend-server-name
- id: connections-per-pod
  libraries: *haproxytech
  when: {pod-maxconn: "^0*[1-9]"}
  harm: change
  request: GET <url> while a pod has pod-maxconn requests from several HAProxy pods
  old: the request waits
  new: the pod gets it, because each HAProxy pod has the whole limit
  hint: divide pod-maxconn by the number of HAProxy pods
- id: check-headers
  at_most: differs
  libraries: *haproxytech
  when: {check-http: \s\S+\s+\S}
  harm: failure
  request: GET <url>, if the pods' health check needs the version or the headers in check-http
  old: the request is served
  new: "503"
- id: timeout-of-ingress
  libraries: *haproxytech
  when: {"own:timeout-connect|own:timeout-queue|own:timeout-tunnel": .}
  harm: change
  request: GET <url>, if connecting, waiting for a pod or an idle WebSocket takes long
  old: the ConfigMap's timeout applies
  new: the annotation applies

# HAProxy Ingress
- id: balance-default
  libraries: &haproxy-ingress [haproxy-ingress]
  when: {global:balance-algorithm: ^$}
  harm: detail
  request: GET <url>, unless the Ingress has balance-algorithm
  old: since version 0.16, the less busy of two random pods gets it
  new: the pods take turns
- id: acme-redirect
  libraries: *haproxy-ingress
  when: {}
  harm: change
  request: GET http://<host>/.well-known/acme-challenge/x, if a shorter path takes it and redirects to HTTPS
  old: the request is served
  new: it is redirected
- id: affinity-cookie
  libraries: *haproxy-ingress
  when: {affinity: ^cookie$}
  harm: change
  request: *old-cookie
  old: the pod of the session
  new: any pod, and a new cookie that is Secure on HTTPS
- id: added-header
  libraries: *haproxy-ingress
  when: {"request-add-headers|response-add-headers": .}
  harm: change
  request: GET <url>, if the request or the response already has a header that the annotation adds
  old: both values are sent
  new: only the annotation's value is sent
- id: any-origin-with-credentials
  libraries: *haproxy-ingress
  when: {cors-enable: *on, cors-allow-credentials: *on, cors-allow-origin: '^$|(^|,)\s*\*\s*(,|$)'}
  unless: {cors-allow-origin-regex: .}
  harm: failure
  request: GET <url> from a script of another origin, with credentials
  old: Access-Control-Allow-Origin names the origin
  new: it is `*`, so the browser rejects the response
  hint: list the origins
- id: limits-count-requests
  at_most: differs
  libraries: *haproxy-ingress
  when: {"limit-rps|limit-connections": "^0*[1-9]"}
  harm: failure
  request: GET <url> more often than the limit, on one connection
  old: the requests are served, because the limit counts connections
  new: "429"
- id: source-header
  libraries: *haproxy-ingress
  when: {allowlist-source-header: .}
  harm: change
  request: GET <url> with an address in the header of allowlist-source-header
  old: only the allow list uses that address
  new: the limits and the backend's X-Forwarded-For use it too
- id: auth-service-tls
  at_most: differs
  libraries: *haproxy-ingress
  when: {auth-url: "^(svc|service)://", "secure-backends|backend-protocol": ^(true|.*ssl|https|grpcs)$}
  harm: failure
  request: GET <url>, if the Service in auth-url expects TLS
  old: the Service checks the request
  new: "500"
- id: global-auth-with-own-key
  libraries: *haproxy-ingress
  when: {global:auth-url: ., "own:auth-signin|own:auth-method|own:auth-headers-succeed": .}
  unless: {own:auth-url: .}
  harm: change
  request: GET <url>
  old: the Ingress's key applies to the ConfigMap's auth-url
  new: the key may be ignored
  hint: copy auth-url to the Ingress
- id: client-certificate-format
  libraries: *haproxy-ingress
  when: {auth-tls-secret: .}
  unless: {auth-tls-verify-client: ^off$}
  harm: change
  request: GET https://<host><path> with a client certificate
  old: X-SSL-Client-DN has the form /O=b/CN=a, and X-SSL-Client-SHA1 is in upper case
  new: it has the form CN=a,O=b, and the fingerprint is in lower case
- id: backend-name
  at_most: differs
  libraries: *haproxy-ingress
  when: {secure-verify-ca-secret: .}
  unless: {"secure-verify-hostname|secure-sni": .}
  harm: failure
  request: *other-name
  old: the request is served
  new: "503"
  hint: set secure-verify-hostname
- id: sni-of-request
  libraries: *haproxy-ingress
  when: {secure-sni: ^(host|sni)$}
  harm: change
  request: GET <url> under another host name of the Ingress
  old: the backend gets that name as SNI
  new: it gets the first host that is not a wildcard
- id: sni-is-verified-name
  libraries: *haproxy-ingress
  when: {secure-verify-hostname: .}
  harm: change
  request: GET <url>
  old: the backend gets secure-sni as SNI, or no name
  new: it gets secure-verify-hostname
- id: check-method
  libraries: *haproxy-ingress
  when: {health-check-uri: .}
  harm: detail
  request: GET <url>, if the pods respond to OPTIONS but not to GET at health-check-uri
  old: the request is served
  new: "503"

# Ingresses that share a host or a Service
- id: client-certificate-of-host
  harm: exposure
  request: GET https://<host><path> without a valid client certificate
  old: <key> of Ingress <other> verifies the clients of the whole host
  new: this Ingress does not, because it is in another namespace or has its own keys
  hint: &copy if this Ingress relies on <key>, copy the annotation here
  reason: LessProtected
- id: client-ca-of-host
  harm: exposure
  request: GET https://<host><path> with a client certificate that only one of the two Ingresses accepts
  old: <key> of Ingress <other> may decide for the whole host
  new: it does not protect this Ingress
  hint: *copy
  reason: LessProtected
- id: restricting-snippet-of-host
  harm: exposure
  request: GET <url>, or a path below it that the snippet denies
  old: the <key> of Ingress <other> applies to the whole host
  new: it does not protect this Ingress of another namespace
  hint: *copy
  reason: LessProtected
- id: snippet-of-host
  harm: change
  request: GET <url>, or a path below it that the snippet acts on
  old: the <key> of Ingress <other> applies to the whole host
  new: it does not apply to this Ingress of another namespace
  hint: *copy
  reason: SharedHost
- id: passthrough-of-host
  harm: failure
  request: GET https://<host><path>
  old: <key> of Ingress <other> passes every TLS connection of the host to its backend
  new: the older Ingress decides whether TLS is terminated
  reason: SharedHost
- id: app-root-of-host
  harm: change
  request: GET <url>
  old: a redirect to the <key> of Ingress <other>
  new: the Ingress that has the path / responds
  hint: copy <key> to that Ingress
  reason: SharedHost
- id: default-backend-of-host
  harm: change
  request: GET <url>, unless a rule has that path
  old: 404, because the older Ingress <other> has the host and no spec.defaultBackend
  new: this Ingress's spec.defaultBackend responds
  hint: remove spec.defaultBackend if it should stay unused
- id: alias-of-host
  harm: failure
  request: GET <url>
  old: this Ingress responds, because the <key> of Ingress <other> covers the whole host
  new: the alias does not have this Ingress's paths
  hint: *copy
  reason: SharedHost
- id: alias-is-host
  harm: failure
  request: GET <url>
  old: the alias is ignored, because it is also the host of a rule
  new: the alias may get this Ingress's paths
  hint: remove that name from <key>
  reason: SharedHost
- id: https-redirect-of-host
  harm: exposure
  request: GET http://<host><path>
  old: a redirect to HTTPS, because Ingress <other> has TLS for the host
  new: the request is served without TLS, because that Ingress is in another namespace
  hint: add the host to this Ingress's spec.tls
  reason: SharedHost
- id: backend-tls-of-host
  harm: failure
  request: GET <url>
  old: the <key> of Ingress <other> also applies to this backend
  new: the backend gets no client certificate, and is not verified
  hint: *copy
  reason: SharedHost
- id: regex-mode-of-host
  harm: failure
  request: GET <url>
  old: &regex-mode this Ingress responds, because <key> of Ingress <other> makes all paths of the host patterns that ignore case
  new: another route or 404, because that Ingress is in another namespace
  hint: &use-regex set use-regex on this Ingress
  reason: SharedHost
- id: regex-mode-of-guard
  harm: exposure
  request: GET <url>
  old: *regex-mode
  new: another route without this Ingress's access control, or 404
  hint: *use-regex
  reason: SharedHost
- id: pattern-order
  harm: failure
  request: GET <url>, or another path that both rules match
  old: the rule of Ingress <old> wins
  new: the rule of Ingress <new> wins
  hint: change the paths so that they do not overlap, or start the pattern with a longer literal text
  reason: SharedHost
- id: canary-of-other-namespace
  harm: failure
  request: GET <url>, if it selects the canary
  old: the Service of Ingress <other> responds
  new: the main Service responds, because the canary is in another namespace
  hint: move the canary into the namespace of the main Ingress
  reason: SharedHost
- id: canary-of-service
  harm: failure
  request: GET <url>, if it selects the canary
  old: the Service of Ingress <other> responds, because a canary covers every rule with the main Service port
  new: the main Service responds
  hint: add this host and path to the canary
  reason: SharedBackend
- id: same-age
  harm: failure
  request: GET <url>, which two Ingresses of the same age have
  old: Ingress <old> responds
  new: Ingress <new> responds
  hint: remove the path from one of them
  reason: SharedHost
- id: backend-protocol
  harm: failure
  request: GET <url>
  old: <key> of Ingress <other> applies, because both use the same Service port
  new: it does not, so the backend may reject the connection
  hint: *copy
  reason: SharedBackend
- id: shared-backend
  harm: change
  request: GET <url>
  old: both Ingresses have one <key>, because this one and <other> use the same Service port
  new: each has its own <key>
  hint: give both Ingresses the same <key>
  reason: SharedBackend

# Findings and settings
- id: closed
  harm: failure
  request: GET <url>
  old: the controller's own access control decides
  new: "403: <message>"
- id: global-protection
  harm: exposure
  request: GET <url> from a client that the global access control denies
  old: the request is denied
  new: "it may be served: <message>"
- id: newly-served
  harm: exposure
  request: GET <url>
  old: the controller ignores the Ingress
  new: it is served, because <message>
- id: not-served
  harm: failure
  request: GET <url>
  old: the Ingress is served
  new: 404, because <message>
- id: settings-of-class
  harm: change
  request: GET <url>
  old: the global keys of the Ingress's class apply
  new: <message>
- id: large-response-headers
  harm: failure
  request: GET <url>, if the response headers are larger than max_header_bytes
  old: the response is sent
  new: "502: <message>"
- id: contested
  harm: failure
  request: GET <url>, or another URL that two Ingresses claim
  old: either Ingress may respond
  new: <message>
- id: not-applied
  harm: failure
  request: GET <url>
  old: the controller applies the Ingress as it is written
  new: <message>
- id: unsupported-setting
  harm: failure
  request: GET <url>, or any other request on which <key> acts
  old: <key> applies
  new: it does not. <detail>
