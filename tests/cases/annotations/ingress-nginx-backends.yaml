# Backend protocols, timeouts, retries, balancing, affinity, error pages and mirrors.
prefix: nginx.ingress.kubernetes.io/
anchors:
  client: &client {tls.crt: <alice_crt>, tls.key: <alice_key>, ca.crt: <server_ca>}
cases:
  - name: plain
    requests:
      - scheme: both
        path: /a?b=c
        expect: {backend: app, body: app, saw: {method: GET, path: /a?b=c, headers: {host: <host>, x-forwarded-for: <client>}}}
      - {scheme: https, http2: true, body: 5000, expect: {saw: {method: POST, body: 5000}}}
      - {body: 20000, chunked: true, expect: {saw: {body: 20000}}}

  - name: protocols
    ingresses:
      - {paths: [/http], annotations: {backend-protocol: HTTP}}
      - {paths: [/auto], annotations: {backend-protocol: AUTO_HTTP}}
      - {paths: [/https], service: secure, annotations: {backend-protocol: HTTPS}}
      - {paths: [/lower], service: secure, annotations: {backend-protocol: https}}
      - {paths: [/grpc], service: h2c, annotations: {backend-protocol: GRPC}}
      - {paths: [/grpcs], service: secure, annotations: {backend-protocol: GRPCS}}
    requests:
      - {path: [/http, /auto], expect: {backend: app}}
      - {path: [/https, /lower], scheme: both, expect: {saw: {headers: {mock-tls: ~TLS, mock-version: "1.1", mock-client: null}}}}
      - {path: /grpc, scheme: https, http2: true, expect: {saw: {headers: {mock-tls: null, mock-version: "2.0"}}}}
      - {path: /grpcs, scheme: https, http2: true, expect: {saw: {headers: {mock-tls: ~TLS, mock-version: "2.0"}}}}

  - name: bad-protocol
    annotations: {backend-protocol: FCGI}
    findings: [InvalidValue backend-protocol ... FCGI]
    requests: [{expect: {backend: app}}]

  - name: backend-tls
    secrets:
      client: *client
      wrong-ca: {<<: *client, ca.crt: <other_ca>}
      <other_namespace>/client: *client
    ingresses:
      - paths: [/verified]
        service: mutual
        annotations: &verified
          backend-protocol: HTTPS
          proxy-ssl-secret: <namespace>/client
          proxy-ssl-verify: "on"
          proxy-ssl-name: backend.test
          proxy-ssl-server-name: "on"
      - {paths: [/wrong-name], service: mutual, annotations: {<<: *verified, proxy-ssl-name: wrong.test}}
      - {paths: [/wrong-ca], service: mutual, annotations: {<<: *verified, proxy-ssl-secret: <namespace>/wrong-ca}}
      - {paths: [/unverified], service: mutual, annotations: {<<: *verified, proxy-ssl-secret: wrong-ca, proxy-ssl-verify: "off"}}
      - {paths: [/default], service: mutual, annotations: {backend-protocol: HTTPS, proxy-ssl-secret: wrong-ca}}
      - {paths: [/anonymous], service: mutual, annotations: {backend-protocol: HTTPS}}
      - {paths: [/missing], service: secure, annotations: {<<: *verified, proxy-ssl-secret: missing}}
      - {paths: [/foreign], service: secure, annotations: {<<: *verified, proxy-ssl-secret: <other_namespace>/client}}
    reload: true
    findings: [ReferenceNotPermitted Secret <other_namespace>/client, RouteClosed ingress-8, UnresolvedReference missing]
    requests:
      - {path: /verified, expect: {saw: {headers: {mock-client: alice, mock-sni: backend.test}}}}
      - {path: [/unverified, /default], expect: {saw: {headers: {mock-client: alice}}}}
      - {path: [/wrong-name, /wrong-ca, /anonymous], expect: {status: {502: [0, 1], 503: [0, 1]}, backend: none}}
      - {path: /missing, expect: {status: {403: [0, 1], 503: [0, 1]}, backend: none}}
      - {path: /foreign, expect: 403}

  - name: passthrough
    settings: {tls_passthrough: true}
    annotations: {ssl-passthrough: true}
    service: secure
    ingresses: [{host: terminated.<host>, tls: true}]
    requests:
      - {scheme: https, certificate: bob, expect: {saw: {headers: {mock-sni: <host>, mock-client: bob, x-forwarded-for: null}}}}
      - {scheme: http, expect: {status: 308, backend: none}}
      - {scheme: https, host: terminated.<host>, expect: {backend: app, saw: {headers: {x-forwarded-for: <client>}}}}

  - name: passthrough-with-limits
    settings: {tls_passthrough: true}
    annotations: {ssl-passthrough: true, whitelist-source-range: <net>.7, limit-connections: 2}
    service: secure
    once: true
    forbidden_findings: [RouteClosed]
    requests:
      - {scheme: https, expect: {status: 0, backend: none}}
      - {scheme: https, http2: false, source: 7, concurrency: 4, headers: {Mock-Delay: 1000}, expect: {status: {200: 2, 0: 2}}}

  - name: timeouts
    ingresses:
      - {paths: [/both], annotations: {proxy-read-timeout: 1, proxy-send-timeout: 1, proxy-connect-timeout: 30}}
      - {paths: [/read], annotations: {proxy-read-timeout: 1}}
      - {paths: [/larger], annotations: {proxy-read-timeout: 1, proxy-send-timeout: 30}}
      - {paths: [/]}
    requests:
      - {path: /both, scheme: both}
      - {path: [/both, /read], headers: {Mock-Delay: 9000}, expect: {status: 504, milliseconds: [900, 5000], saw: {count: 1}}}
      - path: /read
        headers: {Connection: upgrade, Upgrade: echo, Mock-Status: 101, Mock-Header: ["Connection: upgrade", "Upgrade: echo"]}
        expect: {status: 101, milliseconds: [900, 5000]}
      - {path: [/larger, /], headers: {Mock-Delay: 1300}}

  - name: connect-timeout
    annotations: {proxy-connect-timeout: 1, proxy-next-upstream-tries: 1}
    service: unresponsive
    requests: [{http2: false, expect: {status: 503, milliseconds: [900, 4500]}}]

  # A chunked body is counted on a second hop inside HAProxy.
  - name: chunked-body-keeps-backend-options
    ingresses:
      - {paths: [/timeout], annotations: {proxy-read-timeout: 1}}
      - {paths: [/sticky], service: pool, annotations: {affinity: cookie}}
      - {paths: [/hash], service: pool, annotations: {upstream-hash-by: $uri}}
      - {paths: [/old/(.*)], annotations: {rewrite-target: /new/$1, upstream-vhost: inner.test}}
      - {paths: [/empty], service: empty}
    requests:
      - {<<: &chunked {body: 100000, chunked: true}, path: /timeout, headers: {Mock-Delay: 9000}, expect: {status: 504, milliseconds: [900, 5000]}}
      - {<<: *chunked, path: /sticky, expect: {headers: {set-cookie: ~^INGRESSCOOKIE=}}}
      - {<<: *chunked, path: /sticky, cookies: true, repeat: 4, expect: {backend: previous, saw: {headers: {cookie: "~^INGRESSCOOKIE=\\w+$"}}}}
      - {path: /hash}
      - {<<: *chunked, path: /hash, repeat: 4, expect: {backend: previous}}
      - <<: *chunked
        path: /old/a?b=c
        scheme: https
        expect: {saw: {path: /new/a?b=c, body: 100000, headers: {host: inner.test, x-forwarded-proto: https, x-forwarded-for: <client>}}}
      - {<<: *chunked, path: /empty, expect: 503}

  - name: bad-timeouts
    annotations: {proxy-read-timeout: 50s, proxy-send-timeout: -1, proxy-connect-timeout: 0}
    findings:
      - InvalidValue proxy-read-timeout ... 50s ... seconds
      - InvalidValue proxy-send-timeout
      - InvalidValue proxy-connect-timeout
    forbidden_findings: [RouteClosed]
    requests: [{expect: {backend: app}}]

  - name: default-retries
    ingresses:
      - {paths: [/flaky], service: flaky}
      - {paths: [/], service: pool}
    requests:
      - {path: /flaky, repeat: 4, expect: {backend: app}}
      - {path: /flaky, body: 10, repeat: 2, expect: {backend: app}}
      - {headers: {Mock-Close: 1, Mock-Times: 1}, expect: {saw: {count: 2}}}
      - {body: 10, headers: {Mock-Close: 1, Mock-Times: 1}, expect: {status: 502, saw: {count: 1}}}
      - {headers: {Mock-Status: 503, Mock-Times: 1}, expect: {status: 503, saw: {count: 1}}}

  - name: next-upstream
    ingresses:
      - {paths: [/status], service: pool, annotations: {proxy-next-upstream: error timeout http_503, proxy-next-upstream-tries: 2}}
      - {paths: [/post], service: pool, annotations: {proxy-next-upstream: error http_503 non_idempotent}}
      - {paths: [/off], service: pool, annotations: {proxy-next-upstream: "off"}}
      - {paths: [/bad], annotations: {proxy-next-upstream: sometimes}}
    findings: [InvalidValue proxy-next-upstream ... sometimes]
    requests:
      - {path: /status, headers: {Mock-Status: 503, Mock-Times: 1}, expect: {saw: {count: 2}}}
      - {path: /status, headers: {Mock-Status: 503}, expect: {status: 503, saw: {count: 2}}}
      - {path: /status, headers: {Mock-Status: 500}, expect: {status: 500, saw: {count: 1}}}
      - {path: /status, body: 10, headers: {Mock-Status: 503, Mock-Times: 1}, expect: {status: 503, saw: {count: 1}}}
      - {path: /post, body: 10, headers: {Mock-Status: 503, Mock-Times: 1}, expect: {saw: {count: 2, body: 10}}}
      - {path: /off, headers: {Mock-Close: 1, Mock-Times: 1}, expect: {status: 502, saw: {count: 1}}}
      - {path: /bad}

  - name: tries
    ingresses:
      - {paths: [/one], service: pool, annotations: {proxy-next-upstream-tries: 1}}
      - {paths: [/two], service: pool, annotations: {proxy-next-upstream-tries: 2}}
    requests:
      - {path: /one, headers: {Mock-Close: 1}, expect: {status: 502, saw: {count: 1}}}
      - {path: /two, headers: {Mock-Close: 1}, expect: {status: 502, saw: {count: 2}}}

  - name: service-upstream
    annotations: {service-upstream: true}
    paths: [/mesh]
    ingresses: [{paths: [/]}]
    requests:
      - {path: /mesh, scheme: both, expect: {backend: cluster-ip}}
      - {path: /, expect: {backend: app}}

  - name: load-balance
    ingresses:
      - {paths: [/round], service: pool, annotations: {load-balance: round_robin}}
      - {paths: [/ewma], service: pool, annotations: {load-balance: ewma}}
      - {paths: [/unknown], service: pool, annotations: {load-balance: least_conn}}
    requests:
      - {path: [/round, /unknown], repeat: 12, expect: {backend: {pool-1: [2, 6], pool-2: [2, 6], pool-3: [2, 6]}}}
      - {path: /ewma, concurrency: 6, headers: {Mock-Delay: 300}, expect: {distinct: 3}}

  - name: hash
    ingresses:
      - {paths: [/uri], service: pool, annotations: {upstream-hash-by: $request_uri, load-balance: round_robin}}
      - {paths: [/user], service: pool, annotations: {upstream-hash-by: "${http_x_user}-$host"}}
      - {paths: [/id], service: pool, annotations: {upstream-hash-by: $request_id}}
      - {paths: [/bad], service: pool, annotations: {upstream-hash-by: $no_such_variable}}
    findings: [InvalidValue upstream-hash-by ... no_such_variable]
    requests:
      - {path: [/uri/a, /uri/b?c], repeat: 6, expect: {distinct: 1}}
      - {path: /user/a, headers: {X-User: a}, repeat: 6, expect: {distinct: 1}}
      - {path: [/user/b, /user/c], scheme: both, headers: {X-User: a}, expect: {backend: previous}}
      - {path: [/id, /bad], repeat: 30, expect: {distinct: [2, 3]}}

  - name: affinity
    annotations: {affinity: cookie}
    paths: [/shop]
    service: pool
    ingresses: [{paths: [/], service: pool}]
    requests:
      - path: /shop/a
        expect: {headers: {set-cookie: [~^INGRESSCOOKIE=\S+;, "~; Path=/shop(;|$)", ~; HttpOnly, "!~Secure|Max-Age|Expires|127\\."]}}
      - {path: /shop/b, scheme: both, cookies: true, repeat: 4, expect: {backend: previous, headers: {set-cookie: null}}}
      - {path: /shop, cookies: true, expect: {saw: {headers: {cookie: "~^INGRESSCOOKIE=\\w+$"}}}}
      - {path: /shop, scheme: https, expect: {headers: {set-cookie: ~; Secure}}}
      - {path: /shop, repeat: 12, expect: {distinct: 3}}
      - {path: /shop, headers: {Cookie: INGRESSCOOKIE=gone}, expect: {headers: {set-cookie: [~^INGRESSCOOKIE=, "!~=gone"]}}}
      - {path: /shop, headers: {Mock-Header: "Set-Cookie: own=1"}, expect: {headers: {set-cookie: [~own=1, ~INGRESSCOOKIE=]}}}
      - {path: /, cookies: true, repeat: 12, expect: {distinct: 3, headers: {set-cookie: null}}}

  - name: affinity-cookie
    annotations:
      affinity: cookie
      affinity-mode: persistent
      session-cookie-name: route
      session-cookie-path: /app
      session-cookie-domain: .<host>
      session-cookie-samesite: Strict
      session-cookie-secure: true
      session-cookie-max-age: 3600
      session-cookie-expires: 60
      upstream-hash-by: $request_id
    service: pool
    ingresses:
      - {paths: ["/regex/[0-9]+"], service: pool, annotations: {affinity: cookie, affinity-mode: balanced, session-cookie-expires: 60, use-regex: true}}
      - {paths: [/off], service: pool, annotations: {session-cookie-name: route}}
    requests:
      - expect:
          headers:
            set-cookie: [~^route=, "~; Path=/app(;|$)", ~; Domain=.<host>, ~; SameSite=Strict, ~; Secure, "~; Max-Age=3600(;|$)"]
      - {cookies: true, repeat: 8, expect: {backend: previous}}
      - {path: /regex/1, expect: {headers: {set-cookie: ["~; Path=/(;|$)", "~; Max-Age=60(;|$)"]}}}
      - {path: /off, expect: {headers: {set-cookie: null}}}

  - name: affinity-failure
    annotations: {affinity: cookie, session-cookie-change-on-failure: true}
    service: flaky
    requests:
      - {repeat: 2, expect: {backend: app, headers: {set-cookie: ~^INGRESSCOOKIE=}}}
      - {cookies: true, repeat: 4, expect: {backend: app, headers: {set-cookie: null}}}

  - name: bad-affinity
    annotations: {affinity: cookie, session-cookie-name: "a b", session-cookie-path: "/a; Domain=evil.test", session-cookie-samesite: maybe}
    findings: [InvalidValue session-cookie-name, InvalidValue session-cookie-path, InvalidValue session-cookie-samesite]
    requests: [{expect: {headers: {set-cookie: [~^INGRESSCOOKIE=, "!~evil|maybe"]}}}]

  - name: default-backend
    ingresses:
      - {paths: [/empty], service: empty, annotations: {default-backend: errors}}
      - {paths: [/ready], annotations: {default-backend: errors}}
      - {paths: [/neighbour], service: empty}
      - {paths: [/missing], annotations: {default-backend: missing}}
      - {paths: [/foreign], service: empty, annotations: {default-backend: <other_namespace>/errors}}
    findings: [UnresolvedReference missing, ReferenceNotPermitted Service <other_namespace>/errors]
    requests:
      - {path: /empty, scheme: both, expect: {backend: errors}}
      - {path: [/ready, /missing], expect: {backend: app}}
      - {path: [/neighbour, /foreign], expect: {status: 503, backend: none}}

  - name: error-pages
    ingresses:
      - {paths: [/pages], annotations: &pages {default-backend: errors, custom-http-errors: "404, 503"}}
      - {paths: [/kept], annotations: {<<: *pages, disable-proxy-intercept-errors: true}}
      - {paths: [/]}
      - {paths: [/cors], annotations: {<<: *pages, enable-cors: true, configuration-snippet: more_set_headers "X-Set:1";}}
      - {paths: [/bad], annotations: {<<: *pages, custom-http-errors: "404,teapot"}}
    findings: [InvalidValue custom-http-errors ... teapot]
    requests:
      - path: /pages/a?b=c
        scheme: both
        headers: {Mock-Status: 404, Accept: application/json}
        expect:
          body: errors
          saw: {path: /, headers: {x-code: 404, x-format: application/json, x-original-uri: /pages/a?b=c}}
      - {path: /pages, headers: {Mock-Status: 500}, expect: {status: 500, body: app}}
      - {path: /pages, expect: {body: app}}
      - path: /cors
        headers: {Mock-Status: 503, Origin: https://app.test}
        expect: {body: errors, headers: {access-control-allow-origin: "*", x-set: 1}}
      - {path: [/kept, /, /bad], headers: {Mock-Status: 404}, expect: {status: 404, body: app}}

  - name: mirror
    ingresses:
      - {paths: [/copy], annotations: {mirror-target: http://<mirror>$request_uri}}
      - {paths: [/head], annotations: {mirror-target: http://<mirror>/fixed, mirror-host: copy.test, mirror-request-body: "off"}}
      - {paths: [/service], annotations: {mirror-target: "http://shadow.<namespace>.svc.cluster.local:9000$request_uri"}}
      - {paths: [/refused], annotations: {mirror-target: http://<dead>/}}
      - {paths: [/denied], annotations: {mirror-target: http://<mirror>/, denylist-source-range: <client>}}
      - {paths: [/]}
    requests:
      - {path: /copy?a=b, scheme: both, body: 100, expect: {backend: app, saw: {body: 100}, mirror: {method: POST, path: /copy?a=b, body: 100}}}
      - {path: /head, body: 100, expect: {saw: {body: 100, headers: {host: <host>}}, mirror: {path: /fixed, body: 0, headers: {host: copy.test}}}}
      - {path: /service, expect: {backend: app, mirror: {path: /service}}}
      - {path: /copy, headers: {Mirror-Mock-Status: 500, Mirror-Mock-Delay: 9000}, expect: {backend: app, milliseconds: [0, 5000]}}
      - {path: /refused, expect: {backend: app}}
      - {path: /denied, expect: {status: 403, mirror: {count: 0}}}
      - {path: /, expect: {mirror: {count: 0}}}

  - name: scheme-and-authority-of-http2
    ingresses:
      - {paths: [/plain], service: h2c, annotations: {backend-protocol: GRPC}}
      - {paths: [/tls], service: secure, annotations: {backend-protocol: GRPCS}}
      - {paths: [/named], service: h2c, annotations: {backend-protocol: GRPC, upstream-vhost: "inner.test:81"}}
    requests:
      - {path: "/plain/a?b", expect: {saw: {path: "/plain/a?b", headers: {mock-origin: "http://<host>"}}}}
      - {path: /tls, expect: {saw: {headers: {mock-origin: "https://<host>"}}}}
      - {path: /named, expect: {saw: {headers: {mock-origin: "http://inner.test:81"}}}}
