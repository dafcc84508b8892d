prefix: haproxy-ingress.github.io/
cases:
  # Prefixes and defaults
  - name: defaults
    annotations: {timeout-server: 30s}
    tls: true
    paths: [{path: /app, path_type: ImplementationSpecific}, {path: /exact, path_type: Exact}, /prefix]
    requests:
      - {path: /app, expect: {status: 302, headers: {Location: "~^https://<host>(:[0-9]+)?/app$"}}}
      - {scheme: https, path: [/apple, /APP, /exact, /prefix/a], expect: {headers: {Strict-Transport-Security: max-age=15768000}}}
      - {scheme: https, path: /app, body: 2000000, expect: {saw: {body: 2000000}}}
      - {scheme: https, path: [/EXACT, /PREFIX, /prefixed], expect: 404}
  - name: old-prefix
    secrets: {users: {auth: "alice:<apr1>"}}
    paths: [/app]
    annotations:
      ingress.kubernetes.io/rewrite-target: /
      ingress.kubernetes.io/auth-type: basic
      ingress.kubernetes.io/auth-secret: users
    requests:
      - {path: /app/a, expect: 401}
      - {path: /app/a, user: "alice:secret", expect: {saw: {path: /a}}}
  - name: alone
    without: [ingress-nginx, haproxytech]
    annotations: {headers: "X-From: %[src]", balance-algorithm: source}
    requests:
      - {expect: {saw: {headers: {X-From: <client>}}}}
  # Paths and hosts
  - name: path-type
    ingresses:
      - {paths: [/begin], path_type: ImplementationSpecific, annotations: {path-type: Begin}}
      - {paths: [/exact], path_type: ImplementationSpecific, annotations: {path-type: exact}}
      - {paths: [/prefix], path_type: ImplementationSpecific, annotations: {path-type: prefix}}
      - {paths: ["/v[0-9]+$"], path_type: ImplementationSpecific, annotations: {path-type: regex}}
    requests:
      - {path: [/beginning, /BEGIN, /exact, /prefix/a, /v12]}
      - {path: [/exact/a, /EXACT, /prefixed, /PREFIX, /v12/a, /V12], expect: 404}
  - name: rewrite-target
    ingresses:
      - {paths: [/root], annotations: {rewrite-target: /}}
      - {paths: [/moved], annotations: {rewrite-target: /new}}
      - {paths: [/begin], path_type: ImplementationSpecific, annotations: {rewrite-target: /new}}
      - {paths: ["/v([0-9]+)/(.*)"], path_type: ImplementationSpecific, annotations: {path-type: regex, rewrite-target: '/\2/\1'}}
    requests:
      - {path: [/root, /root/], expect: {saw: {path: /}}}
      - {path: "/root/a?b=1", expect: {saw: {path: "/a?b=1"}}}
      - {path: /moved, expect: {saw: {path: /new}}}
      - {path: [/moved/a, /begin/a], expect: {saw: {path: /new/a}}}
      - {path: /v2/list, expect: {saw: {path: /list/2}}}
  - name: server-alias
    annotations: {server-alias: alias.<host>}
    requests:
      - {host: alias.<host>, expect: {backend: app}}
      - {host: unknown.<host>, expect: 404}
  - name: ssl-passthrough
    settings: {tls_passthrough: true}
    annotations: {ssl-passthrough: true}
    service: secure
    requests:
      - {scheme: https, expect: {backend: secure, saw: {headers: {Mock-Sni: <host>, X-Forwarded-For: null}}}}
  # Redirects
  - name: app-root
    annotations: {app-root: /start}
    requests:
      - {expect: {status: 302, headers: {Location: "~/start$"}}}
      - {path: /start}
  - name: ssl-redirect
    ingresses:
      - {tls: true, annotations: {ssl-redirect: true, ssl-redirect-code: 301}}
      - {host: off.<host>, tls: true, annotations: {ssl-redirect: false}}
      - {host: plain.<host>, annotations: {ssl-redirect: true}}
    requests:
      - {scheme: http, expect: 301}
      - {host: off.<host>}
      - {host: plain.<host>}
  - name: redirect-to
    ingresses:
      - {paths: [/a], annotations: {redirect-to: "https://new.test/login?next=%2Fa"}}
      - {paths: [/b], annotations: {redirect-to: "https://new.test%[path]", redirect-to-code: 308}}
    requests:
      - {path: /a/b, expect: {status: 302, headers: {Location: "https://new.test/login?next=%2Fa"}}}
      - {path: /b/c, expect: {status: 308, headers: {Location: "https://new.test/b/c"}}}
  - name: redirect-from
    ingresses:
      - {annotations: {redirect-from: old.<host>}}
      - {host: second.<host>, annotations: {redirect-from: older.<host>, redirect-from-code: 301}}
    requests:
      - {host: old.<host>, path: "/a?b=1", expect: {status: 302, headers: {Location: "~^http://<host>(:[0-9]+)?/a\\?b=1$"}}}
      - {host: older.<host>, expect: 301}
  # Headers
  - name: headers
    annotations:
      headers: |
        x-colon: a b
        x-space c
        host: %[service].%[namespace].svc
    requests:
      - {expect: {saw: {headers: {X-Colon: a b, X-Space: c, Host: app.<namespace>.svc}}}}
  - name: header-operations
    annotations:
      headers: "X-Older: 1"
      request-set-headers: "X-Set: 1"
      request-add-headers: "X-Added: 2"
      request-del-headers: X-Debug, X-Trace
      response-set-headers: "X-Set: 3"
      response-add-headers: "X-Added: 4"
      response-del-headers: X-Powered-By
    requests:
      - headers: {X-Set: forged, X-Debug: "1", Mock-Header: "X-Powered-By: mock"}
        expect:
          headers: {X-Set: "3", X-Added: "4", X-Powered-By: null}
          saw: {headers: {X-Set: "1", X-Added: "2", X-Debug: null, X-Older: null}}
  - name: ambiguous-service-variable
    paths: [/, {path: /other, service: other}]
    annotations: {headers: "X-Service: %[service]"}
    findings: [InvalidValue haproxy-ingress.github.io/headers, RouteClosed]
    requests:
      - {expect: 403}
  - name: hsts
    ingresses:
      - {paths: [/all], annotations: {hsts: true, hsts-max-age: 600, hsts-include-subdomains: true, hsts-preload: true}}
      - {paths: [/off], annotations: {hsts: false}}
    requests:
      - {scheme: https, path: /all, expect: {headers: {Strict-Transport-Security: max-age=600; includeSubDomains; preload}}}
      - {path: /all, expect: {headers: {Strict-Transport-Security: null}}}
      - {scheme: https, path: /off, expect: {headers: {Strict-Transport-Security: null}}}
  # CORS
  - name: cors-defaults
    annotations: {cors-enable: true}
    requests:
      - method: OPTIONS
        headers: &preflight {Origin: "https://a.example", Access-Control-Request-Method: PUT}
        expect:
          status: 204
          backend: none
          headers: {Access-Control-Allow-Origin: "*", Access-Control-Max-Age: "86400", Access-Control-Allow-Credentials: null, Access-Control-Allow-Headers: "~X-CustomHeader"}
  - name: cors-credentials-are-off-by-default
    ingresses:
      - {paths: [/default], annotations: {cors-enable: true, cors-allow-origin: "https://a.example"}}
      - {paths: [/on], annotations: {cors-enable: true, cors-allow-origin: "https://a.example", cors-allow-credentials: true}}
    requests:
      - path: /default
        headers: {Origin: "https://a.example"}
        expect: {headers: {Access-Control-Allow-Origin: "https://a.example", Access-Control-Allow-Credentials: null}}
      - {path: /on, headers: {Origin: "https://a.example"}, expect: {headers: {Access-Control-Allow-Credentials: "true"}}}
  - name: cors
    annotations:
      cors-enable: true
      cors-allow-origin: https://a.example
      cors-allow-origin-regex: '^https://b[0-9]\.example$ ^https://c\.example$'
      cors-allow-methods: GET, PUT
      cors-allow-headers: X-One
      cors-expose-headers: X-Two
      cors-allow-credentials: false
      cors-max-age: 60
    requests:
      - method: OPTIONS
        headers: *preflight
        expect:
          status: 204
          headers:
            Access-Control-Allow-Origin: https://a.example
            Access-Control-Allow-Methods: "~^GET, ?PUT$"
            Access-Control-Allow-Headers: X-One
            Access-Control-Allow-Credentials: null
            Access-Control-Max-Age: "60"
      - {headers: {Origin: "https://b1.example"}, expect: {headers: {Access-Control-Allow-Origin: "https://b1.example", Access-Control-Expose-Headers: X-Two}}}
      - {headers: {Origin: "https://c.example"}, expect: {headers: {Access-Control-Allow-Origin: "https://c.example"}}}
      - {headers: {Origin: "https://a-example"}, expect: {headers: {Access-Control-Allow-Origin: null}}}
  # Limits
  - name: proxy-body-size
    ingresses:
      - {paths: [/small], annotations: {proxy-body-size: 1k}}
      - {paths: [/any], annotations: {proxy-body-size: unlimited}}
    requests:
      - {path: /small, body: 1024}
      - {path: /small, body: 1025, expect: 413}
      - {path: /any, body: 2000000}
  - name: limit-rps
    annotations: {limit-rps: 1, limit-whitelist: <net>.7}
    requests:
      - {concurrency: 6, expect: {status: {200: [1, 3], 429: [3, 5]}}}
      - {source: 7, concurrency: 6}
  - name: limit-connections
    annotations: {limit-connections: 2}
    requests:
      - {headers: {Mock-Delay: 1000}, concurrency: 3, expect: {status: {200: 2, 429: 1}}}
  # Backends
  - name: protocols
    ingresses:
      - {paths: [/h1], annotations: {backend-protocol: H1}}
      - {paths: [/h1-ssl], service: secure, annotations: {backend-protocol: h1-ssl}}
      - {paths: [/secure], service: secure, annotations: {backend-protocol: h1, secure-backends: true}}
      - {paths: [/h2], service: h2c, annotations: {backend-protocol: h2}}
      - {paths: [/h2-ssl], service: secure, annotations: {backend-protocol: h2-ssl}}
      - {paths: [/secure-h2], service: secure, annotations: {backend-protocol: grpc, secure-backends: true}}
    requests:
      - {path: /h1, expect: {backend: app}}
      - {path: [/h1-ssl, /secure], expect: {backend: secure, saw: {headers: {Mock-Version: "1.1"}}}}
      - {path: [/h2, /h2-ssl, /secure-h2], expect: {saw: {headers: {Mock-Version: "2.0"}}}}
  - name: backend-tls
    secrets: {ca: {ca.crt: <server_ca>}, client: {tls.crt: <alice_crt>, tls.key: <alice_key>}}
    ingresses:
      - {paths: [/sni], service: secure, annotations: {secure-backends: true, secure-sni: named.test}}
      - {paths: [/host], service: secure, annotations: {secure-backends: true, secure-sni: host}}
      - {paths: [/verified], service: secure, annotations: {secure-backends: true, secure-verify-ca-secret: ca, secure-verify-hostname: backend.test}}
      - {paths: [/wrong], service: secure, annotations: {secure-backends: true, secure-verify-ca-secret: ca, secure-verify-hostname: wrong.test}}
      - {paths: [/mutual], service: mutual, annotations: {secure-backends: true, secure-crt-secret: client}}
      - {paths: [/plain], annotations: {secure-verify-ca-secret: ca}}
    requests:
      - {path: /sni, expect: {saw: {headers: {Mock-Sni: named.test}}}}
      - {path: /host, expect: {saw: {headers: {Mock-Sni: <host>}}}}
      - {path: /verified, expect: {backend: secure}}
      - {path: /wrong, expect: {status: 503, backend: none}}
      - {path: /mutual, expect: {saw: {headers: {Mock-Client: alice}}}}
      - {path: /plain, expect: {backend: app}}
  - name: proxy-protocol
    ingresses:
      - {paths: [/on], service: proxied, annotations: {proxy-protocol: v1}}
      - {paths: [/off], annotations: {proxy-protocol: "no"}}
    requests:
      - {path: /on, source: 9, expect: {saw: {headers: {Mock-Source: <net>.9}}}}
      - {path: /off}
  - name: service-upstream
    annotations: {service-upstream: true}
    requests: [{expect: {backend: cluster-ip}}]
  - name: balance-algorithm
    ingresses:
      - {paths: [/random], service: pool, annotations: {balance-algorithm: random(2)}}
      - {paths: [/first], service: pool, annotations: {balance-algorithm: first}}
      - {paths: [/source], service: pool, annotations: {balance-algorithm: source}}
    requests:
      - {path: /random, repeat: 30, expect: {distinct: [2, 3]}}
      - {path: [/first, /source], repeat: 6, expect: {distinct: 1}}
  - name: maxconn-server
    annotations: {maxconn-server: 1, timeout-queue: 200ms}
    requests:
      - {headers: {Mock-Delay: 1500}, concurrency: 2, expect: {status: {200: 1, 503: 1}}}
  - name: maxqueue-server
    service: pool
    annotations: {affinity: cookie, maxconn-server: 1, maxqueue-server: 1, timeout-queue: 30s}
    requests:
      - {}
      - {cookies: true, concurrency: 3, headers: {Mock-Delay: 600}, expect: {distinct: 2}}
  - name: config-backend
    config: {templating: {rawText: Allowed}}
    annotations:
      config-backend-late: http-request add-header X-Order late
      config-backend: http-request add-header X-Order main
      config-backend-early: http-request add-header X-Order early
    requests:
      - {expect: {saw: {headers: {X-Order: "early, main, late"}}}}
  - name: restricting-snippet-closes-without-raw-text
    annotations: {config-backend-early: "http-request deny if { path /private }"}
    findings: [UnsafeValue rawText, RouteClosed]
    requests: [{path: [/, /private], expect: 403}]
  - name: affinity
    service: pool
    annotations: {affinity: cookie, session-cookie-strategy: insert}
    requests:
      - {expect: {headers: {Set-Cookie: ["~^INGRESSCOOKIE=", "~(?i)httponly", "!~(?i)samesite"]}}}
      - {cookies: true, repeat: 6, expect: {backend: previous}}
  - name: cookie-attributes
    annotations: {affinity: cookie, session-cookie-name: route, session-cookie-domain: <host>, session-cookie-same-site: true}
    requests:
      - {expect: {headers: {Set-Cookie: ["~^route=", "~(?i)domain=<host>", "~SameSite=None", "~Secure"]}}}
  - name: health-checks
    ingresses:
      - {paths: [/up], annotations: {health-check-uri: /health, health-check-interval: 100ms, health-check-rise-count: 1}}
      # A TCP check would pass here, but the port speaks no plain HTTP.
      - {paths: [/uri], service: proxied, annotations: {health-check-uri: /health, backend-check-interval: 100ms}}
      - {paths: [/port], annotations: {health-check-port: 9001, health-check-interval: 100ms, health-check-fall-count: 1}}
    requests:
      - {path: [/uri, /port], wait: true, expect: 503}
      - {path: /up}
  - name: timeouts
    annotations: {timeout-server: 1s, timeout-connect: 2s, timeout-tunnel: 100ms}
    requests:
      - {headers: {Mock-Delay: 300}}
      - {headers: {Mock-Delay: 3000}, expect: 504}
      - headers: {Connection: upgrade, Upgrade: tunnel, Mock-Status: 101, Mock-Header: ["Connection: upgrade", "Upgrade: tunnel"]}
        expect: {status: 101, milliseconds: [50, 5000]}
  - name: service-overrides-ingress
    annotations: {headers: "X-From: ingress"}
    paths: [{path: /app}, {path: /other, service: other}, {path: /secure, service: secure}]
    service_annotations:
      other: {headers: "X-From: service", allowlist-source-range: <net>.7}
      secure: {secure-backends: true}
    requests:
      - {path: [/app, /secure], expect: {saw: {headers: {X-From: ingress}}}}
      - {path: /other, source: 7, expect: {saw: {headers: {X-From: service}}}}
      - {path: /other, expect: 403}
