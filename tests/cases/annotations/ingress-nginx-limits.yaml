# Limits and canaries.
prefix: nginx.ingress.kubernetes.io/
cases:
  - name: body-size
    ingresses:
      - {paths: [/small], annotations: {proxy-body-size: 1k}}
      - {paths: [/medium], annotations: {proxy-body-size: 100K}}
      - {paths: [/unlimited], annotations: {proxy-body-size: 0}}
      - {paths: [/huge], annotations: {proxy-body-size: 16384m}}
      - {paths: [/bad], annotations: {proxy-body-size: 50 megs}}
      - {paths: [/]}
    findings: [InvalidValue proxy-body-size ... 50 megs ... 10MB]
    requests:
      - {path: /small, scheme: both, body: 1024, expect: {saw: {body: 1024}}}
      - {path: /small, scheme: both, body: 1025, expect: &too-large {status: 413, backend: none}}
      - {path: /small, scheme: both, body: 1024, chunked: true, expect: {saw: {body: 1024}}}
      - {path: /small, scheme: both, body: 1025, chunked: true, expect: *too-large}
      - {path: /small, scheme: https, http2: true, body: 1025, expect: *too-large}
      - {path: /small, scheme: https, http2: true, body: 1025, chunked: true, expect: *too-large}
      - {path: /medium, body: 102400, chunked: true, expect: {saw: {body: 102400}}}
      - {path: /medium, scheme: both, body: 102401, chunked: true, expect: *too-large}
      - {path: [/, /bad], body: 1048576, expect: {saw: {body: 1048576}}}
      - {path: [/, /bad], body: 1048577, expect: *too-large}
      - {path: /, body: 1048577, chunked: true, expect: *too-large}
      - {path: [/unlimited, /huge], body: 2000000, expect: {saw: {body: 2000000}}}
      - {path: [/unlimited, /huge], body: 2000000, chunked: true, expect: {saw: {body: 2000000}}}

  - name: requests-per-minute
    annotations: {limit-rpm: 1}
    paths: [/limited, /shared]
    ingresses:
      - {paths: [/own], annotations: {limit-rpm: 1, limit-burst-multiplier: 2}}
      - {paths: [/]}
    requests:
      - {path: /limited, repeat: 8, expect: {status: [200, 200, 200, 200, 200, 200, 503, 503], saw: {count: 6}}}
      - {path: /shared, scheme: both, headers: {X-Forwarded-For: 192.0.2.1}, expect: {status: 503, backend: none}}
      - {path: /limited, source: 7}
      - {path: /own, repeat: 4, expect: {status: [200, 200, 200, 503]}}
      - {path: /, repeat: 8}

  - name: requests-per-second
    annotations: {limit-rps: 2}
    requests:
      - {concurrency: 40, expect: {status: {200: [11, 20], 503: [20, 29]}}}
      # Rejected requests do not count, so a client that keeps trying gets through again.
      - {wait: true}

  - name: both-rates
    annotations: {limit-rps: 100, limit-rpm: 1, limit-burst-multiplier: 1}
    requests: [{repeat: 3, expect: {status: [200, 200, 503]}}]

  - name: connections
    annotations: {limit-connections: 2}
    paths: [/limited]
    ingresses: [{paths: [/]}]
    requests:
      - {path: /limited, scheme: both, concurrency: 5, headers: {Mock-Delay: 1500}, expect: {status: {200: 2, 503: 3}}}
      - {path: /limited, repeat: 5}
      - {path: /, concurrency: 5, headers: {Mock-Delay: 200}}

  - name: exempt-clients
    ingresses:
      - {paths: [/new], annotations: {limit-rpm: 1, limit-burst-multiplier: 1, limit-connections: 3, limit-allowlist: "192.0.2.0/24, <net>.7"}}
      - {paths: [/old], annotations: {limit-rpm: 1, limit-burst-multiplier: 1, limit-whitelist: <net>.0/29}}
    requests:
      - {path: [/new, /old], source: 7, concurrency: 4, headers: {Mock-Delay: 200}}
      - {path: [/new, /old], repeat: 3, expect: {status: [200, 200, 503]}}

  - name: bandwidth
    annotations: {limit-rate: 100}
    paths: [/slow]
    ingresses: [{paths: [/]}]
    requests:
      - {path: /slow, headers: {Mock-Size: 300000}, expect: {milliseconds: [1500, 8000]}}
      - {path: /, headers: {Mock-Size: 3000000}, expect: {milliseconds: [0, 8000]}}

  - name: bad-limits
    ingresses:
      - {paths: [/second], annotations: {limit-rps: many}}
      - {paths: [/minute], annotations: {limit-rpm: -1}}
      - {paths: [/connections], annotations: {limit-connections: 1.5}}
      - {paths: [/], annotations: {limit-allowlist: everybody}}
    findings: [InvalidValue limit-rps ... many, InvalidValue limit-rpm, InvalidValue limit-connections, InvalidValue limit-allowlist, RouteClosed]
    requests:
      - {path: [/second, /minute, /connections], expect: 403}
      - {repeat: 3}

  - name: canary-order
    ingresses:
      - {}
      - {service: canary, annotations: {canary: true, canary-by-header: X-Canary, canary-by-cookie: beta}}
    forbidden_findings: [RouteConflict]
    requests:
      - {scheme: both, repeat: 5, expect: {backend: app}}
      - {scheme: both, headers: {X-Canary: always}, expect: {backend: canary}}
      - {headers: {Cookie: a=b; beta=always}, expect: {backend: canary}}
      - {headers: {X-Canary: never, Cookie: beta=always}, expect: {backend: app}}
      - {headers: {X-Canary: always, Cookie: beta=never}, expect: {backend: canary}}
      - {headers: {X-Canary: other, Cookie: beta=always}, expect: {backend: canary}}

  - name: canary-header-value
    paths: [/value, /pattern, /unrelated]
    ingresses:
      - paths: [/value]
        service: canary
        age: 1
        annotations: {canary: true, canary-by-header: X-Group, canary-by-header-value: beta testers, canary-by-header-pattern: .*}
      - {paths: [/pattern], service: canary, annotations: {canary: true, canary-by-header: X-Group, canary-by-header-pattern: "^(eu|us)-[0-9]+$"}}
    requests:
      - {path: /value, headers: {X-Group: beta testers}, expect: {backend: canary}}
      - {path: /pattern, headers: {X-Group: eu-1}, expect: {backend: canary}}
      - {path: [/value, /pattern], headers: {X-Group: always}, expect: {backend: app}}
      - {path: [/value, /unrelated], headers: {X-Group: eu-1}, expect: {backend: app}}

  - name: canary-weight
    paths: [/none, /all, /quarter, /total]
    ingresses:
      - {paths: [/none], service: canary, annotations: {canary: true, canary-weight: 0}}
      - {paths: [/all], service: canary, annotations: {canary: true, canary-weight: 100, canary-by-header: X-Canary, canary-by-cookie: beta}}
      - {paths: [/quarter], service: canary, annotations: {canary: true, canary-weight: 25}}
      - {paths: [/total], service: canary, annotations: {canary: true, canary-weight: 250, canary-weight-total: 1000}}
    requests:
      - {path: /none, repeat: 20, expect: {backend: app}}
      - {path: /all, repeat: 20, expect: {backend: canary}}
      - {path: /all, headers: {X-Canary: never}, expect: {backend: app}}
      - {path: /all, headers: {Cookie: beta=never}, expect: {backend: app}}
      - {path: [/quarter, /total], repeat: 160, concurrency: 4, expect: {backend: {canary: [13, 72], app: [88, 147]}}}

  - name: canary-keeps-policies
    annotations: {allowlist-source-range: <client>, rewrite-target: /$1}
    paths: [/app/(.*)]
    ingresses:
      - {paths: [/app/(.*)], service: canary, annotations: {canary: true, canary-weight: 100, upstream-vhost: unused.test}}
    requests:
      - {path: /app/a, scheme: both, expect: {backend: canary, saw: {path: /a, headers: {host: <host>}}}}
      - {path: /app/a, scheme: both, source: 7, expect: 403}

  - name: canary-affinity
    annotations: {affinity: cookie}
    ingresses:
      - {service: canary, annotations: {canary: true, canary-by-header: X-Canary}}
    requests:
      - {headers: {X-Canary: always}, expect: {backend: canary, headers: {set-cookie: ~^INGRESSCOOKIE=}}}
      - {cookies: true, headers: {X-Canary: never}, expect: {backend: canary}}
      - {expect: {backend: app}}
      - {cookies: true, headers: {X-Canary: always}, expect: {backend: app}}

  - name: canary-legacy-affinity
    annotations: {affinity: cookie}
    ingresses:
      - {service: canary, annotations: {canary: true, canary-by-header: X-Canary, affinity-canary-behavior: legacy}}
    requests:
      - {headers: {X-Canary: always}, expect: {backend: canary}}
      - {cookies: true, expect: {backend: app}}

  - name: canary-of-another-tenant
    ingresses:
      - {}
      - {namespace: <other_namespace>, service: canary, age: 1, paths: [/, /new], annotations: {canary: true, canary-weight: 100}}
    findings: [UnresolvedReference <other_namespace>/ingress-2]
    requests: [{path: [/, /new], scheme: both, expect: {backend: app}}]

  - name: bad-canary
    ingresses:
      - {}
      - {service: canary, annotations: {canary: true, canary-weight: half, canary-by-header: X-Group, canary-by-header-pattern: "("}}
    findings: [InvalidValue canary-weight ... half, InvalidValue canary-by-header-pattern]
    requests: [{repeat: 5, headers: {X-Group: "("}, expect: {backend: app}}]
