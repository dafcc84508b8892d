# What the two HAProxy controllers do without being told. The expectations come from their sources.
anchors:
  haproxytech: &haproxytech {haproxy.org/timeout-server: 30s}
  haproxy-ingress: &haproxy-ingress {haproxy-ingress.github.io/timeout-server: 30s}
  to-other: &to-other {defaultBackend: {service: {name: other, port: {name: http}}}}
  to-canary: &to-canary {defaultBackend: {service: {name: canary, port: {name: http}}}}
  unknown-hosts: &unknown-hosts
    - {path: /app, expect: {backend: app}}
    - {path: /unknown, expect: {backend: other}}
    - {host: unknown.<host>, path: [/, /app], expect: {backend: other}}
cases:
  # A default backend affects its whole process, in which no other case has an unknown host.
  - name: haproxytech-default-backend
    without: [ingress-nginx, haproxy-ingress]
    paths: [/app]
    spec: *to-other
    ingresses: [{host: newer.<host>, paths: [/app], spec: *to-canary}]
    requests: *unknown-hosts
  - name: haproxy-ingress-default-backend
    without: [ingress-nginx, haproxytech]
    paths: [/app]
    spec: *to-other
    ingresses: [{host: newer.<host>, paths: [/app], spec: *to-canary}]
    requests: *unknown-hosts
  - name: untrusted-default-backend
    settings: {untrusted_tenants: true}
    annotations: *haproxy-ingress
    paths: [/app]
    spec: *to-other
    ingresses: [{host: second.<host>, paths: [/app], annotations: *haproxytech, spec: *to-other}]
    requests:
      - {path: /unknown, expect: {backend: other}}
      - {host: unknown.<host>, expect: {status: 404, backend: none}}

  - name: haproxytech-without-keys
    without: [ingress-nginx, haproxy-ingress]
    tls: true
    paths: [/app, /docs/]
    path_type: ImplementationSpecific
    requests:
      - {path: /app, scheme: http, expect: 302}
      - {path: [/apple, /docs], scheme: https, expect: {backend: app}}
      - {path: /app, scheme: https, body: 2000000, expect: {saw: {body: 2000000}}}
  - name: haproxy-ingress-without-keys
    without: [ingress-nginx, haproxytech]
    tls: true
    paths: [/app]
    path_type: ImplementationSpecific
    requests:
      - {path: /app, scheme: http, expect: 302}
      - {path: /Apple, scheme: https, expect: {backend: app, headers: {strict-transport-security: max-age=15768000}}}

  - name: authorization-reaches-the-backend
    secrets: {users: {alice: <apr1>}, file: {auth: "alice:<apr1>"}}
    ingresses:
      - {paths: [/a], annotations: {haproxy.org/auth-type: basic-auth, haproxy.org/auth-secret: users}}
      - {paths: [/b], annotations: {haproxy-ingress.github.io/auth-secret: file}}
    requests:
      - {path: [/a, /b], user: "alice:secret", expect: {saw: {headers: {authorization: Basic YWxpY2U6c2VjcmV0}}}}
      - {path: [/a, /b], user: "alice:wrong", expect: 401}
  - name: haproxytech-cookie-is-private
    annotations: {haproxy.org/cookie-persistence: route}
    service: pool
    requests: &private
      - {headers: &cacheable {Mock-Header: "Cache-Control: max-age=60"}, expect: {headers: {set-cookie: ~., cache-control: ~private}}}
      - {headers: *cacheable, cookies: true, expect: {backend: previous, headers: {set-cookie: null, cache-control: max-age=60}}}
  - name: haproxy-ingress-cookie-is-private
    annotations: {haproxy-ingress.github.io/affinity: cookie}
    service: pool
    requests: *private

  # haproxytech
  - name: old-booleans
    ingresses:
      - {paths: [/enabled], service: secure, annotations: {haproxy.org/server-ssl: enabled}}
      - {paths: [/disabled], annotations: {haproxy.org/server-ssl: Disabled}}
      - {paths: [/on], annotations: {haproxy.org/ssl-redirect: "ON"}}
      - {host: off.<host>, tls: true, annotations: {haproxy.org/ssl-redirect: "off"}}
    requests:
      - {path: /enabled, expect: {backend: secure}}
      - {path: /disabled, expect: {backend: app}}
      - {path: /on, scheme: http, expect: 302}
      - {host: off.<host>, scheme: http}
  - name: redirect-by-the-own-tls-entry
    annotations: *haproxytech
    host: [<host>, unlisted.<host>]
    tls: true
    spec: {tls: [{hosts: [<host>], secretName: tls}]}
    ingresses: [{paths: [/hook], service: other, annotations: *haproxytech}]
    requests:
      - {scheme: http, expect: 302}
      - {host: unlisted.<host>, scheme: http, expect: 302}
      - {path: /hook, scheme: both, body: 10, expect: {backend: other}}
  - name: passthrough-with-lists
    settings: {tls_passthrough: true}
    ingresses:
      - {service: secure, annotations: {haproxy.org/ssl-passthrough: true, haproxy.org/allow-list: <net>.7}}
      - {host: deny.<host>, service: secure, annotations: {haproxy.org/ssl-passthrough: true, haproxy.org/deny-list: <net>.8}}
      - host: other.<host>
        service: secure
        annotations: {haproxy-ingress.github.io/ssl-passthrough: true, haproxy-ingress.github.io/allowlist-source-range: <net>.7}
    requests:
      - {scheme: https, source: 7, expect: &passed {backend: secure, saw: {headers: {x-forwarded-for: null}}}}
      - {scheme: https, expect: &refused {status: 0, backend: none}}
      - {scheme: https, host: deny.<host>, expect: *passed}
      - {scheme: https, host: deny.<host>, source: 8, expect: *refused}
      - {scheme: https, host: other.<host>, source: 7, expect: *passed}
      - {scheme: https, host: other.<host>, expect: *refused}
      - {scheme: https, sni: "", expect: {status: {0: [0, 1], 403: [0, 1], 404: [0, 1], 421: [0, 1]}, backend: none}}
      - {scheme: http, expect: {status: {302: [0, 1], 308: [0, 1], 403: [0, 1]}, backend: none}}
  - name: client-address-headers
    ingresses:
      - {paths: [/allow], annotations: {haproxy.org/src-ip-header: X-Forwarded-For, haproxy.org/allow-list: "<client>,192.0.2.0/24"}}
      - {paths: [/deny], annotations: {haproxy.org/src-ip-header: X-Client-IP, haproxy.org/deny-list: 198.51.100.7}}
      - paths: [/source]
        annotations: {haproxy-ingress.github.io/allowlist-source-header: X-Forwarded-For, haproxy-ingress.github.io/allowlist-source-range: 192.0.2.0/24}
    requests:
      - {path: [/allow, /source], headers: {X-Forwarded-For: 192.0.2.7}}
      - {path: [/allow, /source], headers: {X-Forwarded-For: 198.51.100.7}, expect: 403}
      - {path: /deny, headers: {X-Client-IP: "198.51.100.7:4711"}, expect: 403}

  # haproxy-ingress
  - name: denial-is-relayed
    annotations: {haproxy-ingress.github.io/auth-url: "svc://login:9000/check"}
    requests:
      - headers: {Auth-Mock-Header: ["X-Reason: expired", "Content-Type: application/json"]}
        expect: {status: 401, body: auth, headers: {x-reason: expired, content-type: application/json, www-authenticate: ~mock}}
      - {headers: {Cookie: session=banned}, expect: {status: 403, body: auth}}
      - {headers: {Auth-Mock-Status: 429}, expect: {status: 429, body: auth, backend: none}}
      - {headers: {Auth-Mock-Size: 200000}, expect: 401}
  - name: rewrites-keep-the-spelling
    ingresses:
      - paths: [{path: /api/(.*), path_type: ImplementationSpecific}]
        annotations: {haproxy-ingress.github.io/path-type: regex, haproxy-ingress.github.io/rewrite-target: /\1}
      - {paths: [/app], annotations: {haproxy-ingress.github.io/path-type: regex, haproxy-ingress.github.io/rewrite-target: /}}
      - {paths: [/hook, /dir/], path_type: ImplementationSpecific, annotations: {haproxy-ingress.github.io/rewrite-target: /api/hook}}
    requests:
      - {path: /api/projects/g%2Fp, expect: {saw: {path: /projects/g%2Fp}}}
      - {path: /api/a%2Bb%3Bc?d=%2F, expect: {saw: {path: /a%2Bb%3Bc?d=%2F}}}
      - {path: /app/main.js, expect: {saw: {path: /main.js}}}
      - {path: /hook, expect: {saw: {path: /api/hook}}}
      - {path: /hooks, expect: {saw: {path: /api/hooks}}}
      - {path: /hook/g%2Fp, expect: {saw: {path: /api/hook/g%2Fp}}}
      - {path: /dir/a, expect: {saw: {path: /api/hook/a}}}
  - name: rewrite-stays-below-its-target
    annotations: {haproxy-ingress.github.io/rewrite-target: /public/}
    paths: [/files]
    path_type: ImplementationSpecific
    requests: [{path: [/files../admin, /files..%2Fadmin, /files%2E%2E/admin], expect: {status: 400, backend: none}}]
  - name: plain-path-beats-a-pattern
    annotations: {haproxy-ingress.github.io/allowlist-source-range: <net>.7}
    paths: [/admin]
    ingresses: [{paths: ["/[a-z]+/.*"], path_type: ImplementationSpecific, annotations: {haproxy-ingress.github.io/path-type: regex}}]
    requests: [{path: [/admin, /admin/users], expect: 403}, {path: /home/users}]
  - name: backend-key-of-a-sibling
    annotations: {haproxy-ingress.github.io/backend-protocol: h1-ssl}
    service: secure
    ingresses: [{host: sibling.<host>, service: secure, annotations: *haproxy-ingress}]
    requests:
      - {expect: {backend: secure}}
      - host: sibling.<host>
        http2: false
        differs: haproxy-ingress applies the key to every Ingress of the Service.
        concerns: ingress-2
        expect: {status: 502, backend: none}
