# Native annotations for backends.
prefix: haptic.rs/
defaults:
  # These libraries would apply their own defaults.
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
cases:
  - name: load-balance
    service: pool
    ingresses:
      - {paths: [/first], service: pool, annotations: {load-balance: first}}
      - {paths: [/source], service: pool, annotations: {load-balance: source, max-body-size: 1k}}
    requests:
      - {repeat: 9, expect: {distinct: 3}}
      - {path: [/first, /source], repeat: 9, expect: {distinct: 1}}

  - name: timeout-server
    annotations: {timeout-server: 300ms}
    ingresses:
      - {paths: [/policy], annotations: {timeout-server: 300ms, max-body-size: 1k}}
    requests:
      - {path: [/, /policy], headers: {Mock-Delay: 5000}, expect: 504}

  - name: response-timeout
    annotations: {response-timeout: 300ms}
    ingresses:
      - {paths: [/plain]}
    requests:
      - {scheme: both, headers: {Mock-Delay: 5000}, expect: {status: 504, milliseconds: [250, 4000]}}
      - {path: /plain, headers: {Mock-Delay: 600}}

  - name: tunnel-timeout
    annotations: {tunnel-timeout: 300ms}
    requests:
      - {headers: {Mock-Delay: 600}}
      - headers: {Connection: upgrade, Upgrade: chat, Mock-Status: 101, Mock-Header: ["Connection: upgrade", "Upgrade: chat"]}
        scheme: both
        expect: {status: 101, milliseconds: [250, 5000]}

  - name: queue
    annotations: {server-max-connections: 1, queue-timeout: 200ms}
    ingresses:
      - {paths: [/patient], annotations: {server-max-connections: 1, queue-timeout: 30s}}
    requests:
      - {concurrency: 2, headers: {Mock-Delay: 1200}, expect: {status: {200: 1, 503: 1}}}
      - {path: /patient, concurrency: 2, headers: {Mock-Delay: 300}}

  - name: server-max-queue
    service: pool
    annotations: {affinity-cookie: route, server-max-connections: 1, server-max-queue: 1, queue-timeout: 30s}
    requests:
      - {}
      - {cookies: true, concurrency: 3, headers: {Mock-Delay: 1500}, expect: {distinct: 2}}

  - name: retries
    ingresses:
      - {paths: [/none], annotations: {retries: 0}}
      - {paths: [/one], annotations: {retries: 1}}
      - {paths: [/five], annotations: {retries: 5}}
    requests:
      - {path: /none, headers: {Mock-Close: "1"}, expect: {status: 502, saw: {count: 1}}}
      - {path: /one, headers: {Mock-Close: "1"}, expect: {status: 502, saw: {count: 2}}}
      - {path: /five, headers: {Mock-Close: "1", Mock-Times: 5}, expect: {saw: {count: 6}}}

  - name: retry-on
    annotations: {retry-on: "503, 429"}
    ingresses:
      - {paths: [/none], annotations: {retry-on: none}}
    requests:
      - {headers: {Mock-Status: 503, Mock-Times: 1}, scheme: both, expect: {saw: {count: 2}}}
      - {headers: {Mock-Status: 500, Mock-Times: 1}, expect: {status: 500, saw: {count: 1}}}
      - {body: 10, headers: {Mock-Status: 503, Mock-Times: 1}, expect: {status: 503, saw: {count: 1}}}
      - {path: /none, headers: {Mock-Close: "1", Mock-Times: 1}, expect: {status: 502, saw: {count: 1}}}

  - name: hash-by
    service: pool
    annotations: {hash-by: $cookie_user}
    ingresses:
      - {paths: [/random], service: pool, annotations: {hash-by: $request_id}}
    requests:
      - {headers: {Cookie: user=alice}, repeat: 6, expect: {distinct: 1}}
      - {headers: {Cookie: a=1; user=alice}, path: /a, source: 7, scheme: both, expect: {backend: previous}}
      - {path: /random, repeat: 30, expect: {distinct: [2, 3]}}

  - name: affinity-cookie
    service: pool
    annotations: {affinity-cookie: route}
    requests:
      - {repeat: 6, expect: {distinct: [2, 3]}}
      - {scheme: https, expect: {headers: {set-cookie: "~Secure"}}}
      - {expect: {headers: {set-cookie: ["~^route=", "~(?i)Path=/(;|$)", "~HttpOnly", "!~Secure|Max-Age|Domain|SameSite|<net>"]}}}
      - {cookies: true, repeat: 6, scheme: both, expect: {backend: previous}}
      - {headers: {Cookie: route=unknown}, expect: {headers: {set-cookie: "~^route="}}}

  - name: affinity-cookie-attributes
    service: pool
    annotations:
      affinity-cookie: route
      affinity-cookie-path: /shop
      affinity-cookie-domain: .example.test
      affinity-cookie-same-site: strict
      affinity-cookie-max-age: 3650d
      affinity-cookie-secure: true
    requests:
      - headers: {Mock-Header: "Set-Cookie: own=1"}
        expect:
          headers:
            set-cookie: ["~own=1", "~Path=/shop", "~Domain=\\.example\\.test", "~SameSite=Strict", "~Max-Age=315360000(;|,|$)", "~Secure"]

  - name: service-upstream
    service: pool
    annotations: {service-upstream: true}
    ingresses:
      - {paths: [/endpoints], service: pool, annotations: {service-upstream: false}}
    requests:
      - {repeat: 3, scheme: both, expect: {backend: cluster-ip}}
      - {path: /endpoints, expect: {backend: "~^pool-"}}

  - name: proxy-protocol
    ingresses:
      - {paths: [/v1], service: proxied, annotations: {proxy-protocol: v1}}
      - {paths: [/v2], service: proxied, annotations: {proxy-protocol: v2}}
      - {paths: [/v2-ssl], service: proxied, annotations: {proxy-protocol: v2-ssl}}
      - {paths: [/v2-ssl-cn], service: proxied, annotations: {proxy-protocol: v2-ssl-cn}}
      - {paths: [/off], annotations: {proxy-protocol: "off"}}
    requests:
      - {path: [/v1, /v2, /v2-ssl, /v2-ssl-cn], scheme: both, expect: {saw: {headers: {mock-source: <client>}}}}
      - {path: [/v1, /v2], source: 7, expect: {saw: {headers: {mock-source: <net>.7}}}}
      - {path: /off, expect: {backend: app}}

  - name: backend-protocol
    ingresses:
      - {paths: [/https], service: secure, annotations: {backend-protocol: https, backend-server-name: backend.test}}
      - {paths: [/h2], service: secure, annotations: {backend-protocol: h2, max-body-size: 1k}}
      - {paths: [/h2c], service: h2c, annotations: {backend-protocol: h2c}}
    requests:
      - {path: /https, scheme: both, expect: {saw: {headers: {mock-version: "1.1", mock-sni: backend.test}}}}
      - {path: /h2, expect: {saw: {headers: {mock-version: "2.0", mock-tls: "~TLS"}}}}
      - {path: /h2c, expect: {saw: {headers: {mock-version: "2.0", mock-tls: null}}}}

  - name: backend-tls
    secrets: {ca: {ca.crt: <server_ca>}, wrong-ca: {ca.crt: <other_ca>}, client: {tls.crt: <alice_crt>, tls.key: <alice_key>}}
    service: mutual
    annotations: &verified {backend-protocol: https, backend-ca-secret: ca, backend-server-name: backend.test, backend-client-secret: client, retries: 0}
    ingresses:
      - {paths: [/wrong-ca], service: mutual, annotations: {<<: *verified, backend-ca-secret: wrong-ca}}
      - {paths: [/wrong-name], service: mutual, annotations: {<<: *verified, backend-server-name: wrong.test}}
      - {paths: [/missing], service: mutual, annotations: {<<: *verified, backend-ca-secret: missing}}
    findings: [UnresolvedReference ingress-4 ... missing]
    requests:
      - {scheme: both, expect: {saw: {headers: {mock-client: alice}}}}
      - {path: [/wrong-ca, /wrong-name, /missing], expect: {status: 503, backend: none}}

  - name: check
    ingresses:
      - {paths: [/check], service: flaky, annotations: {check: true, retries: 0}}
      - {paths: [/interval], service: flaky, annotations: {check-interval: 200ms, check-rise: 1, check-fall: 1, retries: 0}}
      - {paths: [/unchecked], service: flaky, annotations: {retries: 0}}
    requests:
      - {path: [/check, /interval], repeat: 4, wait: true, expect: {backend: app}}
      - {path: /unchecked, repeat: 4, expect: {status: {200: 2, 503: 2}}}

  - name: check-port
    ingresses:
      - {paths: [/closed], annotations: {check-port: 9001, check-interval: 200ms}}
      - {paths: [/open], annotations: {check-port: 9000}}
    requests:
      - {path: /closed, wait: true, expect: 503}
      - {path: /open, wait: true}

  # The auth mock accepts connections, but responds to a health check with 401.
  - name: check-path
    ingresses:
      - {paths: [/failing], service: login, annotations: {check-path: /health, check-interval: 200ms}}
      - {paths: [/passing], annotations: {check-path: "/health?full=1", check-timeout: 5s}}
    requests:
      - {path: /failing, headers: {Cookie: session=alice}, wait: true, expect: 503}
      - {path: /passing, wait: true}

  # The test `resilience` adds an endpoint beside an older one.
  - name: slow-start
    service: pool
    annotations: {slow-start: 1h}
    requests:
      - {repeat: 12, expect: {distinct: 3}}

  - name: outlier-errors
    once: true
    service: pool
    annotations: {outlier-errors: 2, outlier-ejection-time: 1h}
    ingresses:
      - {paths: [/last], annotations: {outlier-errors: 1, affinity-cookie: route}}
      - {paths: [/refused], service: flaky, annotations: {outlier-errors: 1, retries: 0}}
      - {paths: [/off], service: pool, annotations: {outlier-errors: 0}}
    requests:
      - {repeat: 12, headers: {Mock-Status: 500, Mock-Only: pool-1}, expect: {status: {500: 2, 200: 10}}}
      - {repeat: 6, expect: {distinct: 2}}
      - {repeat: 6, headers: {Mock-Status: 500}, expect: 500}
      - {repeat: 9, expect: {distinct: 3}}
      - {path: /last, cookies: true, repeat: 3, headers: {Mock-Status: 500}, expect: 500}
      - {path: /last, cookies: true, expect: {backend: app}}
      - {path: /refused, repeat: 4, wait: true, expect: {backend: app}}
      - {path: /off, repeat: 9, headers: {Mock-Status: 500, Mock-Only: pool-1}, expect: {status: {500: 3, 200: 6}}}

  - name: outlier-ejection-time
    once: true
    service: pool
    annotations: {outlier-errors: 1, outlier-ejection-time: 1s}
    ingresses:
      - {paths: [/checked], service: pool, annotations: {outlier-errors: 1, outlier-ejection-time: 1s, check-interval: 200ms}}
    requests:
      - {path: [/, /checked], repeat: 3, headers: {Mock-Status: 500, Mock-Only: pool-1}, expect: {status: {500: 1, 200: 2}}}
      - {path: [/, /checked], repeat: 6, wait: true, expect: {distinct: 3}}

  - name: fallback-service
    service: empty
    annotations: {fallback-service: "other:http"}
    ingresses:
      - {paths: [/ready], annotations: {fallback-service: other}}
      - {paths: [/protected], service: empty, annotations: {fallback-service: other, allow-list: <net>.7}}
      - {paths: [/foreign], service: empty, annotations: {fallback-service: <other_namespace>/other}}
      - {paths: [/missing], service: empty, annotations: {fallback-service: missing}}
    findings: [ReferenceNotPermitted Service <other_namespace>/other, UnresolvedReference missing]
    requests:
      - {scheme: both, expect: {backend: other}}
      - {path: /ready, expect: {backend: app}}
      - {path: /protected, expect: 403}
      - {path: [/foreign, /missing], expect: {status: 503, backend: none}}

  - name: error-service
    annotations: {error-service: errors, error-statuses: "404"}
    ingresses:
      - {paths: [/down], service: empty, annotations: {error-service: errors}}
    requests:
      - {headers: {Mock-Status: 404, Errors-Mock-Status: 404}, expect: {status: 404, body: errors}}
      - {path: /down, expect: {status: 503, backend: none}}

  - name: error-statuses
    annotations: {fallback-service: errors, error-statuses: "404, 503"}
    requests:
      - path: /a?x=1
        scheme: both
        headers: {Mock-Status: 404, Errors-Mock-Status: 404, X-Code: forged}
        expect: {status: 404, body: errors, saw: {headers: {x-code: "404", x-original-uri: "/a?x=1"}}}
      - {headers: {Mock-Status: 500}, expect: {status: 500, body: app}}
      - {expect: {body: app}}

  - name: mirror
    annotations: {mirror-url: "http://<mirror>/copy$request_uri"}
    ingresses:
      - {paths: [/no-body], annotations: {mirror-url: "http://<mirror>$request_uri", mirror-body: false, mirror-host: copy.$host}}
      - {paths: [/unreachable], annotations: {mirror-url: "http://<dead>/"}}
      - {paths: [/protected], annotations: {mirror-url: "http://<mirror>/", allow-list: <net>.7}}
    requests:
      - {path: "/a?x=1", body: 500, scheme: both, expect: {saw: {body: 500}, mirror: {method: POST, path: "/copy/a?x=1", body: 500}}}
      - {headers: {Mirror-Mock-Delay: 8000, Mirror-Mock-Status: 500}, expect: {backend: app, milliseconds: [0, 5000]}}
      - {body: 200000, chunked: true, expect: {saw: {body: 200000}}}
      - {path: /no-body, body: 500, expect: {saw: {body: 500}, mirror: {body: 0, headers: {host: copy.<host>}}}}
      - {path: /unreachable, expect: {backend: app}}
      - {path: /protected, expect: {status: 403, mirror: {count: 0}}}
