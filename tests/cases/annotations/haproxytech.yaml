prefix: haproxy.org/
cases:
  # Prefixes and defaults
  - name: defaults
    annotations: {set-host: inner.test}
    tls: true
    path_type: ImplementationSpecific
    paths: [/app]
    requests:
      - {path: "/app?a=1", expect: {status: 302, headers: {Location: "~^https://<host>(:[0-9]+)?/app\\?a=1$"}}}
      - {scheme: https, path: /apple, expect: {backend: app, headers: {Strict-Transport-Security: null}}}
      - {scheme: https, path: /app, body: 2000000, expect: {saw: {body: 2000000}}}
      - {scheme: https, path: /APP, expect: 404}
  - name: prefixes
    ingresses:
      - {paths: [/com], annotations: {haproxy.com/set-host: com.test}}
      - {paths: [/old], annotations: {ingress.kubernetes.io/set-host: old.test}}
      - {paths: [/both], annotations: {set-host: org.test, ingress.kubernetes.io/set-host: old.test}}
    requests:
      - {path: /com, expect: {saw: {headers: {Host: com.test}}}}
      - {path: /old, expect: {saw: {headers: {Host: old.test}}}}
      - {path: /both, expect: {saw: {headers: {Host: org.test}}}}
  - name: keys-without-a-prefix
    secrets: {users: {alice: <apr1>}}
    ingresses:
      - {paths: [/password], annotations: {/auth-type: basic-auth, /auth-secret: users}}
      - {paths: [/list], annotations: {/allow-list: <net>.7, /owner: unrelated}}
      - {paths: [/both], annotations: {/whitelist: <client>, whitelist: <net>.7}}
      # The other HAProxy library reads the keys under the old prefix here.
      - {paths: [/mixed], annotations: {/allow-list: <net>.7, ingress.kubernetes.io/hsts-preload: true, ingress.kubernetes.io/hsts: true}}
      - {paths: [/invalid], annotations: {/deny-list: office}}
      - {paths: [/service], service: other}
    service_annotations: {other: {/route-acl: "src 192.0.2.1"}}
    findings: [InvalidValue deny-list, UnsupportedAnnotation route-acl, RouteClosed, IgnoredAnnotation whitelist]
    forbidden_findings: [IgnoredAnnotation owner]
    requests:
      - {path: /password, expect: 401}
      - {path: /password, user: "alice:secret"}
      - {path: [/list, /both, /mixed, /invalid, /service], expect: 403}
      - {path: [/list, /both, /mixed], source: 7}
  - name: alone
    without: [ingress-nginx, haproxy-ingress]
    annotations: {request-set-header: "X-From %[src]", load-balance: source}
    requests:
      - {expect: {saw: {headers: {X-From: <client>}}}}
  - name: default-annotations-combine-with-own-keys
    settings:
      default_annotations: {haproxy.org/rate-limit-period: 10m, haproxy.org/auth-type: basic-auth, haproxy-ingress.github.io/hsts-max-age: "600"}
    secrets: {users: {alice: <apr1>}}
    ingresses:
      - {paths: [/limit], annotations: {rate-limit-requests: 1}}
      - {paths: [/auth], annotations: {auth-secret: users}}
      - {paths: [/hsts], annotations: {haproxy-ingress.github.io/hsts-preload: true}}
    requests:
      - {path: /limit, headers: {Mock-Delay: 1100}}
      - {path: /limit, expect: 403}
      - {path: /auth, expect: 401}
      - {path: /auth, user: "alice:secret"}
      - {path: /hsts, scheme: https, expect: {headers: {Strict-Transport-Security: max-age=600; preload}}}
  # Paths
  - name: trailing-slash-is-ignored
    annotations: {allow-list: <net>.7}
    path_type: ImplementationSpecific
    paths: [/admin/]
    ingresses:
      - {paths: [/], service: other}
    requests:
      - {path: [/admin/, /admin, /admin.php], expect: 403}
      - {path: [/admin/, /admin, /admin.php], source: 7, expect: {backend: app}}
      - {path: /admi, expect: {backend: other}}
  - name: path-rewrite
    ingresses:
      - {paths: [/fixed], annotations: {path-rewrite: /}}
      - {paths: [/added], annotations: {path-rewrite: '(.*) /v2\1'}}
      - {paths: [/shop], annotations: {path-rewrite: "/shop/(.*) /\\1\n/cart/(.*) /basket/\\1\n"}}
      - {paths: [/suffix], annotations: {path-rewrite: '([^?]*)(\?(.*))? \1/end\2'}}
    requests:
      - {path: "/fixed/a?b=1", expect: {saw: {path: "/?b=1"}}}
      - {path: /added/a, expect: {saw: {path: /v2/added/a}}}
      - {path: /shop, expect: {saw: {path: /shop}}}
      - {path: /shop/list, expect: {saw: {path: /list}}}
      - {path: "/shop/cart/7?b=1", scheme: both, expect: {saw: {path: "/basket/7?b=1"}}}
      - {path: "/suffix?b=1", expect: {saw: {path: "/suffix/end?b=1"}}}
  - name: bad-path-rewrite
    annotations: {path-rewrite: "/a /b /c"}
    findings: [InvalidValue haproxy.org/path-rewrite]
    requests:
      - {path: /a, expect: {saw: {path: /a}}}
  - name: ssl-passthrough
    settings: {tls_passthrough: true}
    annotations: {ssl-passthrough: true}
    service: secure
    requests:
      - {scheme: https, expect: {backend: secure, saw: {headers: {Mock-Sni: <host>, X-Forwarded-For: null}}}}
  - name: ssl-passthrough-on-a-service-closes
    service_annotations: {app: {ssl-passthrough: true}}
    findings: [UnsupportedAnnotation haproxy.org/ssl-passthrough]
    requests: [{scheme: both, expect: 403}]
  # Redirects
  - name: ssl-redirect
    ingresses:
      - {paths: [/on], annotations: {ssl-redirect: true, ssl-redirect-code: 301, ssl-redirect-port: 8443}}
      - {host: off.<host>, tls: true, annotations: {ssl-redirect: false}}
    requests:
      - {path: /on, expect: {status: 301, headers: {Location: "https://<host>:8443/on"}}}
      - {path: /on, scheme: https}
      - {host: off.<host>}
  - name: request-redirect
    ingresses:
      - {paths: [/a], annotations: {request-redirect: "new.test:8888"}}
      - {paths: [/b], annotations: {request-redirect: "https://new.test", request-redirect-code: 303}}
    requests:
      - {path: "/a?x=1", expect: {status: 302, headers: {Location: "http://new.test:8888/a?x=1"}}}
      - {path: /a, scheme: https, expect: {status: 302, headers: {Location: "https://new.test:8888/a"}}}
      - {path: /b, expect: {status: 303, headers: {Location: "https://new.test/b"}}}
  # Headers
  - name: headers
    annotations:
      set-host: inner.test
      request-set-header: |
        X-Plain abc
        X-Quoted "two \"words\" for $5 at 100%%"
        X-Fetched %[src] %[req.hdr(User-Agent)]
      response-set-header: |
        Cache-Control "no-store, private"
        X-Path %[path]
    requests:
      - path: /a
        scheme: both
        headers: {X-Plain: forged, User-Agent: probe}
        expect:
          headers: {Cache-Control: "no-store, private", X-Path: /a}
          saw: {headers: {Host: inner.test, X-Plain: abc, X-Quoted: 'two "words" for $5 at 100%', X-Fetched: <client> probe}}
  - name: unknown-fetch
    annotations: {request-set-header: "X-Home %[env(HOME)]"}
    findings: [InvalidValue haproxy.org/request-set-header, RouteClosed]
    requests:
      - {expect: 403}
  - name: forwarded-for
    ingresses:
      - {paths: [/on], annotations: {forwarded-for: true}}
      - {paths: [/off], annotations: {forwarded-for: false}}
    requests:
      - {path: /on, headers: {X-Forwarded-For: 192.0.2.1}, expect: {saw: {headers: {X-Forwarded-For: <client>}}}}
      - {path: /off, headers: {X-Forwarded-For: 192.0.2.1}, expect: {saw: {headers: {X-Forwarded-For: null}}}}
  - name: src-ip-header
    annotations: {src-ip-header: True-Client-IP, allow-list: 192.0.2.0/24}
    requests:
      - {headers: {True-Client-IP: 192.0.2.9}, expect: {saw: {headers: {X-Forwarded-For: 192.0.2.9}}}}
      - {headers: {True-Client-IP: 198.51.100.9}, expect: 403}
      - {expect: 403}
  # CORS
  - name: cors-defaults
    annotations: {cors-enable: true}
    requests:
      - method: OPTIONS
        headers: &preflight {Origin: "https://a.example", Access-Control-Request-Method: PUT}
        expect: {backend: app, headers: {Access-Control-Allow-Origin: "*", Access-Control-Max-Age: "5", Access-Control-Allow-Credentials: null}}
  - name: cors-wildcards
    annotations: {cors-enable: true, cors-allow-origin: "*", cors-allow-methods: "*", cors-allow-headers: "*"}
    requests:
      - {method: OPTIONS, headers: *preflight, expect: {headers: {Access-Control-Allow-Origin: "*", Access-Control-Allow-Methods: "~PUT|\\*"}}}
  - name: cors
    annotations:
      cors-enable: true
      cors-respond-to-options: true
      cors-allow-origin: '^https://(a|b)\.example$'
      cors-allow-methods: get, put
      cors-allow-headers: X-One, X-Two
      cors-allow-credentials: true
      cors-max-age: 1m
    requests:
      - method: OPTIONS
        headers: *preflight
        expect:
          status: 204
          backend: none
          headers:
            Access-Control-Allow-Origin: https://a.example
            Access-Control-Allow-Methods: "~^GET, ?PUT$"
            Access-Control-Allow-Headers: "~^X-One, ?X-Two$"
            Access-Control-Allow-Credentials: "true"
            Access-Control-Max-Age: "60"
      - {headers: {Origin: "https://c.example"}, expect: {headers: {Access-Control-Allow-Origin: null}}}
  # Limits
  - name: rate-limit
    annotations: {rate-limit-requests: 3, rate-limit-period: 10m, rate-limit-whitelist: <net>.7}
    requests:
      - {repeat: 5, expect: {status: [200, 200, 200, 403, 403]}}
      - {source: 7, repeat: 5}
      - {source: 8}
  - name: rate-limit-status
    annotations: {rate-limit-requests: 1, rate-limit-period: 600000, rate-limit-status-code: 429}
    requests:
      - {repeat: 2, expect: {status: [200, 429]}}
  # Access control
  - name: allow-lists
    ingresses:
      - {paths: [/new], annotations: {allow-list: "192.0.2.0/24, <net>.7"}}
      - {paths: [/old], annotations: {whitelist: <net>.7}}
      - {paths: [/go], annotations: {allowlist: <net>.7}}
      - {paths: [/both], annotations: {allow-list: <net>.7, whitelist: <client>}}
    requests:
      - {path: [/new, /old, /go, /both], scheme: both, expect: 403}
      - {path: [/new, /old, /go, /both], source: 7}
  - name: deny-lists
    ingresses:
      - {paths: [/new], annotations: {deny-list: <net>.7}}
      - {paths: [/old], annotations: {blacklist: <net>.7}}
      - {paths: [/go], annotations: {denylist: <net>.7}}
    requests:
      - {path: [/new, /old, /go], source: 7, scheme: both, expect: 403}
      - {path: [/new, /old, /go]}
  - name: pattern-file-closes
    annotations: {deny-list: patterns/banned}
    findings: [InvalidValue haproxy.org/deny-list, RouteClosed]
    requests: [{expect: 403}]
  - name: basic-auth
    secrets: {users: {alice: <apr1>}}
    ingresses:
      - {paths: [/default], annotations: {auth-type: basic-auth, auth-secret: users}}
      - {paths: [/named], annotations: {auth-type: basic-auth, auth-secret: <namespace>/users, auth-realm: Staff only}}
    requests:
      - {path: /default, expect: {status: 401, headers: {WWW-Authenticate: "~Protected Content"}}}
      - {path: /named, user: "alice:wrong", expect: {status: 401, headers: {WWW-Authenticate: "~Staff only"}}}
      - {path: [/default, /named], user: "alice:secret", scheme: both}
  - name: auth-type-without-secret-closes
    annotations: {auth-type: basic-auth}
    findings: [InvalidValue haproxy.org/auth-type, RouteClosed]
    requests: [{expect: 403}]
  - name: unsupported-restrictions-close
    ingresses:
      - {paths: [/ca], annotations: {client-ca: ca}}
      - {paths: [/resource], annotations: {cr-backend: settings}}
    findings: [UnsupportedAnnotation haproxy.org/client-ca, UnsupportedAnnotation haproxy.org/cr-backend, RouteClosed]
    requests: [{path: [/ca, /resource], scheme: both, expect: 403}]
  - name: route-acl-closes
    service_annotations: {app: {route-acl: cookie(staging) -m found}}
    findings: [UnsupportedAnnotation haproxy.org/route-acl, RouteClosed]
    requests: [{expect: 403}]
  # Backends
  - name: protocols
    secrets: {ca: {tls.crt: <server_ca>}, wrong: {tls.crt: <other_ca>}, client: {tls.crt: <alice_crt>, tls.key: <alice_key>}}
    ingresses:
      - {paths: [/tls], service: secure, annotations: {server-ssl: true}}
      - {paths: [/h2], service: secure, annotations: {server-ssl: true, server-proto: h2}}
      - {paths: [/h2c], service: h2c, annotations: {server-proto: h2}}
      - {paths: [/verified], service: secure, annotations: {server-ca: ca, haptic.rs/backend-server-name: backend.test}}
      - {paths: [/wrong], service: secure, annotations: {server-ca: wrong, haptic.rs/backend-server-name: backend.test}}
      - {paths: [/mutual], service: mutual, annotations: {server-crt: <namespace>/client}}
    requests:
      - {path: [/tls, /verified], expect: {backend: secure, saw: {headers: {Mock-Version: "1.1"}}}}
      - {path: [/h2, /h2c], expect: {saw: {headers: {Mock-Version: "2.0"}}}}
      - {path: /wrong, expect: {status: 503, backend: none}}
      - {path: /mutual, expect: {saw: {headers: {Mock-Client: alice}}}}
  - name: send-proxy-protocol
    service: proxied
    annotations: {send-proxy-protocol: proxy-v2}
    requests:
      - {source: 9, expect: {saw: {headers: {Mock-Source: <net>.9}}}}
  - name: load-balance
    ingresses:
      - {paths: [/static], service: pool, annotations: {load-balance: static-rr}}
      - {paths: [/source], service: pool, annotations: {load-balance: source}}
      - {paths: [/uri], service: pool, annotations: {load-balance: uri path-only}}
      - {paths: [/header], service: pool, annotations: {load-balance: hdr(X-Tenant)}}
      - {paths: [/parameter], service: pool, annotations: {load-balance: url_param userId}}
    requests:
      - {path: /static, repeat: 9, expect: {distinct: 3}}
      - {path: [/source, /uri, "/parameter?userId=7"], repeat: 6, expect: {distinct: 1}}
      - {path: /header, headers: {X-Tenant: a}, repeat: 6, expect: {distinct: 1}}
  - name: bad-load-balance
    annotations: {load-balance: "roundrobin\n  http-request deny"}
    findings: [InvalidValue haproxy.org/load-balance]
    requests: [{expect: 200}]
  - name: cookie-persistence
    service: pool
    annotations: {cookie-persistence: route}
    requests: &sticky
      - {expect: {headers: {Set-Cookie: "~^route=[^;]+;"}}}
      - {cookies: true, repeat: 6, expect: {backend: previous}}
  - name: cookie-persistence-no-dynamic
    service: pool
    annotations: {cookie-persistence-no-dynamic: route}
    requests: *sticky
  - name: pod-maxconn
    annotations: {pod-maxconn: 1, timeout-queue: 200ms}
    requests:
      - {headers: {Mock-Delay: 1500}, concurrency: 2, expect: {status: {200: 1, 503: 1}}}
  - name: backend-config-snippet
    needs_haproxy: The snippet is a rule of the backend.
    config: {templating: {rawText: Allowed}}
    annotations: {backend-config-snippet: "http-send-name-header X-Server\nhttp-request deny if { path /private }\n"}
    requests:
      - {expect: {saw: {headers: {X-Server: "~."}}}}
      - {path: /private, expect: 403}
  - name: restricting-snippet-closes-without-raw-text
    annotations: {backend-config-snippet: "http-request deny if { path /private }"}
    findings: [UnsafeValue rawText, RouteClosed]
    requests: [{path: [/, /private], expect: 403}]
  - name: harmless-snippet-without-raw-text
    annotations: {backend-config-snippet: http-send-name-header X-Server}
    findings: [UnsafeValue rawText]
    requests: [{expect: {saw: {headers: {X-Server: null}}}}]
  # Health checks and timeouts
  - name: check
    service: flaky
    annotations: {check: true, check-interval: 100ms, haptic.rs/retries: 0}
    requests:
      - {wait: true, repeat: 6, expect: {backend: app}}
  - name: check-http
    ingresses:
      - {paths: [/up], annotations: {check-http: "HEAD /health HTTP/1.1", check-interval: 100ms, timeout-check: 5s}}
      # A TCP check would pass here, but the port speaks no plain HTTP.
      - {paths: [/down], service: proxied, annotations: {check-http: /health, check-interval: 100ms}}
      - {paths: [/off], service: proxied, annotations: {check: false, check-http: /health, check-interval: 100ms}}
    requests:
      - {path: /down, wait: true, expect: 503}
      - {path: /off, expect: 502}
      - {path: /up}
  - name: timeouts
    annotations: {timeout-server: 1s, timeout-connect: 2s, timeout-tunnel: 100ms}
    requests:
      - {headers: {Mock-Delay: 300}}
      - {headers: {Mock-Delay: 3000}, expect: 504}
      - headers: {Connection: upgrade, Upgrade: tunnel, Mock-Status: 101, Mock-Header: ["Connection: upgrade", "Upgrade: tunnel"]}
        expect: {status: 101, milliseconds: [50, 5000]}
  # Services
  - name: service-overrides-ingress
    annotations: {timeout-server: 300ms}
    paths: [{path: /app}, {path: /other, service: other}, {path: /secure, service: secure}, {path: /pool, service: pool}]
    service_annotations:
      other: {timeout-server: 10s}
      secure: {server-ssl: true, timeout-server: 10s}
      pool: {cookie-persistence: route, timeout-server: 10s}
    requests:
      - {path: /app, headers: {Mock-Delay: 1000}, expect: 504}
      - {path: /other, headers: {Mock-Delay: 1000}, expect: {headers: {Set-Cookie: null}}}
      - {path: /secure, expect: {backend: secure}}
      - {path: /pool, expect: {headers: {Set-Cookie: "~^route="}}}
  - name: service-alone
    service: h2c
    service_annotations: {h2c: {server-proto: h2}}
    requests:
      - {expect: {saw: {headers: {Mock-Version: "2.0"}}}}
  # Keys without an implementation
  - name: no-effect
    annotations:
      rate-limit-size: 1m
      ssl-certificate: default/tls
      standalone-backend: true
      scale-server-slots: 10
      server-slots: 10
      servers-increment: 10
      timeout-client: 1ms
      timeout-http-request: 1ms
      timeout-http-keep-alive: 1ms
      timeout-client-fin: 1ms
      timeout-server-fin: 1ms
    findings: [IgnoredAnnotation haproxy.org/scale-server-slots ... haproxy.org/timeout-client]
    requests: [{headers: {Mock-Delay: 100}}]
  - name: unsupported
    annotations: {request-capture: hdr(Host), request-capture-len: 64, abortonclose: true}
    findings:
      - UnsupportedAnnotation haproxy.org/request-capture ... access_log.request_headers
      - UnsupportedAnnotation haproxy.org/request-capture-len
      - UnsupportedAnnotation haproxy.org/abortonclose
    requests: [{expect: 200}]
  - name: global-rules-apply-beside-own
    settings:
      default_annotations:
        haproxy.org/deny-list: <net>.8
        haproxy.org/allow-list: <net>.0/25
        haproxy.org/response-set-header: X-Edge a
        haproxy.org/request-set-header: X-Edge a
    annotations: {deny-list: <net>.9, allow-list: <net>.0/24, response-set-header: X-Own b, request-set-header: X-Own b}
    ingresses:
      - {paths: [/disjoint], annotations: {allow-list: <net>.200}}
    findings: [InvalidValue every client gets 403]
    requests:
      - {expect: {headers: {X-Edge: a, X-Own: b}, saw: {headers: {X-Edge: a, X-Own: b}}}}
      - {source: 8, expect: 403}
      - {source: 9, expect: 403}
      - {path: [/, /disjoint], source: 200, expect: 403}
      - {path: /disjoint, expect: 403}
  - name: global-lists-apply-under-older-names
    settings:
      default_annotations: {haproxy.org/blacklist: <net>.8, haproxy.org/whitelist: <net>.0/25}
    annotations: {blacklist: <net>.9, whitelist: <net>.0/24}
    requests:
      - {expect: 200}
      - {source: 8, expect: 403}
      - {source: 9, expect: 403}
      - {source: 200, expect: 403}
  - name: several-origin-patterns
    annotations: {cors-enable: true, cors-allow-origin: '^https://a\.test$ ^https://b\.test$'}
    requests:
      - {headers: {Origin: "https://a.test"}, expect: {headers: {Access-Control-Allow-Origin: "https://a.test"}}}
      - {headers: {Origin: "https://b.test"}, expect: {headers: {Access-Control-Allow-Origin: "https://b.test"}}}
      - {headers: {Origin: "https://c.test"}, expect: {headers: {Access-Control-Allow-Origin: null}}}
