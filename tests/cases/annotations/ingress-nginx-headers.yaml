# Header rewrites, CORS, and the keys that have no effect.
prefix: nginx.ingress.kubernetes.io/
cases:
  - name: upstream-vhost
    ingresses:
      - {paths: [/fixed], annotations: {upstream-vhost: "inner.test:8000"}}
      - {paths: [/variable], annotations: {upstream-vhost: $ingress_name.$namespace.svc}}
      - {paths: [/]}
    requests:
      - {path: /fixed, scheme: both, expect: {saw: {headers: {host: "inner.test:8000", x-forwarded-host: <host>}}}}
      - {path: /fixed, scheme: https, http2: true, expect: {saw: {headers: {host: "inner.test:8000"}}}}
      - {path: /variable, expect: {saw: {headers: {host: ingress-2.<namespace>.svc}}}}
      - {expect: {saw: {headers: {host: <host>}}}}

  - name: proxy-redirect
    ingresses:
      - {paths: [/plain], annotations: {proxy-redirect-from: "http://inner.test/", proxy-redirect-to: https://$host/app/}}
      - {paths: [/regex], annotations: {proxy-redirect-from: "~^http://[^/]+/(.*)$", proxy-redirect-to: https://outer.test/$1}}
      - {paths: [/off], annotations: {proxy-redirect-from: "off"}}
      - {paths: [/]}
    nginx: |
      location /plain { proxy_pass http://app; proxy_redirect http://inner.test/ https://$host/app/; }
      location /regex { proxy_pass http://app; proxy_redirect ~^http://[^/]+/(.*)$ https://outer.test/$1; }
      location / { proxy_pass http://app; }
    compare: {response: [refresh]}
    requests:
      - path: /plain
        headers: &moved {Mock-Status: 302, Mock-Header: "Location: http://inner.test/a?b=c"}
        expect: {status: 302, headers: {location: https://<host>/app/a?b=c}}
      - {path: [/plain, /regex, /off, /], scheme: both, headers: *moved}
      - {path: /plain, headers: {Mock-Status: 302, Mock-Header: "Location: http://innerxtest/a"}}
      - {path: [/plain, /regex], headers: {Mock-Header: "Refresh: 5; url=http://inner.test/a"}}

  - name: proxy-cookies
    annotations: {proxy-cookie-path: /inner/ /outer/, proxy-cookie-domain: inner.test outer.test}
    paths: [/both]
    ingresses:
      - {paths: [/root], annotations: {proxy-cookie-path: / /app/, proxy-cookie-domain: "off"}}
      - {paths: [/], annotations: {proxy-cookie-path: /only-one}}
    findings: [InvalidValue proxy-cookie-path]
    nginx: |
      location /both { proxy_pass http://app; proxy_cookie_path /inner/ /outer/; proxy_cookie_domain inner.test outer.test; }
      location /root { proxy_pass http://app; proxy_cookie_path / /app/; }
      location / { proxy_pass http://app; }
    compare: {response: [set-cookie]}
    requests:
      - path: /both
        headers: &cookie {Mock-Header: "Set-Cookie: a=/inner/; Path=/inner/x; Domain=inner.test; HttpOnly"}
        expect: {headers: {set-cookie: a=/inner/; Path=/outer/x; Domain=outer.test; HttpOnly}}
      - {path: [/root, /], scheme: both, headers: *cookie}
      - {path: /both, headers: {Mock-Header: ["Set-Cookie: a=1; path=/inner/", "Set-Cookie: b=2; Path=/x/inner/; Domain=sub.inner.test"]}}
      - {path: /both, headers: {Mock-Header: "Set-Cookie: a=1; Domain=.INNER.test"}}

  - name: cors-defaults
    annotations: {enable-cors: true}
    paths: [/api]
    ingresses: [{paths: [/], annotations: {cors-allow-origin: "*"}}]
    requests:
      - path: /api
        scheme: both
        method: OPTIONS
        headers: &preflight {Origin: https://app.test, Access-Control-Request-Method: PUT}
        expect:
          status: 204
          backend: none
          headers:
            access-control-allow-origin: "*"
            access-control-allow-credentials: true
            access-control-allow-methods: "~^GET, ?PUT, ?POST, ?DELETE, ?PATCH, ?OPTIONS$"
            access-control-allow-headers: [~^DNT, ~Content-Type, ~Authorization$]
            access-control-max-age: 1728000
      - path: /api
        headers: {Origin: https://app.test, Mock-Status: 500, Mock-Header: "Access-Control-Allow-Origin: https://backend.test"}
        expect: {status: 500, headers: {access-control-allow-origin: "*", access-control-allow-credentials: true}}
      - {path: /, method: OPTIONS, headers: *preflight, expect: {backend: app, headers: {access-control-allow-origin: null}}}

  - name: cors-origins
    tls: true
    annotations:
      enable-cors: true
      cors-allow-origin: "https://app.test, https://*.wild.test, http://port.test:8080"
      cors-allow-methods: GET, POST
      cors-allow-headers: X-One,X-Two
      cors-expose-headers: X-Total
      cors-allow-credentials: false
      cors-max-age: 600
      allowlist-source-range: <client>
    requests:
      - scheme: both
        method: OPTIONS
        source: 7
        headers: *preflight
        expect:
          status: 204
          headers:
            access-control-allow-origin: https://app.test
            access-control-allow-credentials: null
            access-control-allow-methods: "~^GET, ?POST$"
            access-control-allow-headers: "~^X-One, ?X-Two$"
            access-control-max-age: 600
      - scheme: https
        headers: {Origin: https://a.wild.test}
        expect: {headers: {access-control-allow-origin: https://a.wild.test, access-control-expose-headers: X-Total}}
      - {scheme: https, headers: {Origin: "http://port.test:8080"}, expect: {headers: {access-control-allow-origin: "http://port.test:8080"}}}
      - {scheme: https, source: 7, headers: {Origin: https://app.test}, expect: {status: 403, headers: {access-control-allow-origin: https://app.test}}}
      - {scheme: https, expect: &no-cors {backend: app, headers: {access-control-allow-origin: null}}}
      - {scheme: https, headers: {Origin: https://a.b.wild.test}, expect: *no-cors}
      - {scheme: https, headers: {Origin: https://wild.test}, expect: *no-cors}
      - {scheme: https, headers: {Origin: https://app.test.evil.test}, expect: *no-cors}
      - {scheme: https, headers: {Origin: https://appxtest}, expect: *no-cors}
      - {scheme: https, headers: {Origin: http://app.test}, expect: *no-cors}
      - {scheme: https, method: OPTIONS, headers: {<<: *preflight, Origin: https://evil.test}, expect: *no-cors}

  - name: bad-cors-origin
    annotations: {enable-cors: true, cors-allow-origin: app.test/path}
    findings: [IgnoredAnnotation cors-allow-origin]
    requests: [{headers: {Origin: https://evil.test}, expect: {backend: app, headers: {access-control-allow-origin: null}}}]

  - name: access-log
    annotations: {enable-access-log: false}
    paths: [/silent]
    ingresses: [{paths: [/logged]}]
    requests: [{path: /silent, scheme: both}, {path: /logged}]
    access_log: [~/logged, "!~/silent"]

  - name: header-size
    ingresses:
      - {paths: [/fits], annotations: {proxy-buffer-size: 16k}}
      - {paths: [/warns], annotations: {proxy-buffer-size: 256k}}
    findings: [LimitExceeded ingress-2 ... proxy-buffer-size ... max_header_bytes]
    forbidden_findings: [LimitExceeded ingress-1]
    requests: [{path: [/fits, /warns]}]

  - name: no-effect
    annotations:
      auth-keepalive: 10
      auth-keepalive-requests: 100
      auth-keepalive-share-vars: true
      auth-keepalive-timeout: 60
      auth-tls-verify-depth: 2
      client-body-buffer-size: 1m
      connection-proxy-header: keep-alive
      enable-rewrite-log: true
      http2-push-preload: true
      modsecurity-transaction-id: $request_id
      proxy-buffering: "on"
      proxy-buffers-number: 8
      proxy-busy-buffers-size: 16k
      proxy-http-version: "1.1"
      proxy-max-temp-file-size: 1024m
      proxy-next-upstream-timeout: 10
      proxy-ssl-verify-depth: 2
      session-cookie-conditional-samesite-none: true
      ssl-prefer-server-ciphers: true
      set-real-ip-from: 10.0.0.0/8
    findings: [IgnoredAnnotation proxy-buffering, IgnoredAnnotation set-real-ip-from]
    requests: [{scheme: both, body: 100000, expect: {saw: {body: 100000}}}]

  - name: unsupported
    annotations:
      custom-headers: <namespace>/headers
      enable-opentelemetry: true
      fastcgi-index: index.php
      fastcgi-params-configmap: params
      limit-rate-after: 100
      opentelemetry-operation-name: request
      opentelemetry-trust-incoming-span: true
      proxy-ssl-ciphers: HIGH
      proxy-ssl-protocols: TLSv1.3
      ssl-ciphers: HIGH
      stream-snippet: "server { listen 8000; }"
      upstream-hash-by-subset: true
      upstream-hash-by-subset-size: 3
      use-port-in-redirects: true
    findings: [UnsupportedAnnotation]
    forbidden_findings: [RouteClosed]
    requests: [{scheme: both, expect: {backend: app}}]

  - name: unsupported-protection
    ingresses:
      - {paths: [/firewall], annotations: {enable-modsecurity: true}}
      - {paths: [/core-rules], annotations: {enable-owasp-core-rules: true}}
      - {paths: [/rules], annotations: {modsecurity-snippet: SecRuleEngine On}}
      - {paths: [/auth], annotations: {auth-url: http://<auth>/, auth-proxy-set-headers: headers}}
      - {paths: [/harmless], annotations: {enable-modsecurity: false, enable-owasp-core-rules: false, modsecurity-snippet: "SecRuleEngine Off\n"}}
    findings: [UnsupportedAnnotation, RouteClosed]
    forbidden_findings: [UnsupportedAnnotation ingress-5, RouteClosed ingress-5]
    requests:
      - {path: [/firewall, /core-rules, /rules, /auth], scheme: both, headers: {Cookie: session=alice}, expect: 403}
      - {path: /harmless}
