# Combinations of authentication, affinity and canaries.
prefix: nginx.ingress.kubernetes.io/
anchors:
  users: &users {auth: "mary:<apr1>\n"}
  basic: &basic {auth-type: basic, auth-secret: users, auth-realm: staff}
  sign-in: &sign-in {auth-url: http://<auth>/, auth-signin: https://$host/login}
  canary: &canary {canary: true, canary-by-header: X-Beta}
  sticky: &sticky {affinity: cookie, session-cookie-name: pod}
  ca: &ca {ca: {ca.crt: <client_ca>}}
  global: &global
    default_annotations:
      nginx.ingress.kubernetes.io/auth-url: http://<auth>/global
      nginx.ingress.kubernetes.io/auth-method: POST
      nginx.ingress.kubernetes.io/auth-signin: https://login.test/start
      nginx.ingress.kubernetes.io/auth-response-headers: X-User, X-Email
      nginx.ingress.kubernetes.io/auth-request-redirect: back-to-shop
      nginx.ingress.kubernetes.io/auth-snippet: proxy_set_header X-Tenant 7;
      nginx.ingress.kubernetes.io/auth-always-set-cookie: "true"
      nginx.ingress.kubernetes.io/service-upstream: "true"
cases:
  - name: cookie-path-of-each-rule
    annotations: {<<: *sticky, session-cookie-secure: false, server-alias: "a.<host>,b.<host>"}
    paths: [/cart, /account]
    service: pool
    requests:
      - {path: /cart, scheme: http, expect: {headers: {set-cookie: [~^pod=, "~; Path=/cart(;|$)", "!~Secure|Domain"]}}}
      - {path: /account, scheme: https, expect: {headers: {set-cookie: ["~; Path=/account(;|$)", ~; Secure]}}}
      - {path: /cart, host: a.<host>, expect: {headers: {set-cookie: ~^pod=}}}
      - {path: /cart, host: b.<host>, expect: {headers: {set-cookie: ~^pod=}, saw: {headers: {host: b.<host>}}}}

  - name: cookie-path-of-a-pattern
    annotations: {<<: *sticky, use-regex: true, session-cookie-path: /item}
    paths: [/item/.+]
    requests: [{path: /item/1, expect: {headers: {set-cookie: [~^pod=, "~; Path=/item(;|$)"]}}}]

  - name: cookie-without-pods
    annotations: {<<: *sticky, affinity-mode: persistent}
    service: empty
    requests: [{headers: {Cookie: pod=gone}, expect: 503}]

  - name: without-a-host
    alone: true
    ingresses:
      - {annotations: *canary, spec: {rules: [], defaultBackend: {service: {name: canary, port: {name: http}}}}}
      - {spec: {rules: [], defaultBackend: {service: {name: app, port: {name: http}}}}}
      - {host: "", paths: [/cart], service: pool, annotations: *sticky}
      - {host: lone.<host>, paths: [/cart], service: canary, annotations: *canary}
    requests:
      - {repeat: 4, expect: {backend: app}}
      - {path: /cart, expect: {headers: {set-cookie: ~^pod=}}}
      - {host: lone.<host>, path: /cart, expect: {backend: ~^pool}}

  - name: password-and-cors
    annotations: {<<: *basic, enable-cors: true}
    secrets: {users: *users}
    requests:
      - {expect: {status: 401, headers: {access-control-allow-origin: "*"}}}
      - {headers: {Origin: https://shop.test}, expect: {status: 401, headers: {access-control-allow-origin: "*"}}}

  - name: auth-snippet-without-a-service
    annotations: {auth-snippet: proxy_set_header X-Tenant 7;}
    requests: [{expect: {saw: {headers: {x-tenant: null}}}}]

  - name: auth-connection-options
    ingresses:
      - {paths: [/negative], annotations: {auth-url: http://<auth>/, auth-keepalive: -1}}
      - {paths: [/own-host], annotations: {auth-url: "http://$host:8080/verify", auth-keepalive: 8}}
      - paths: [/pool]
        annotations: {auth-url: http://<auth>/, auth-keepalive: 8, auth-keepalive-requests: 2, auth-keepalive-timeout: 30}
      - {paths: [/verify], service: login}
    requests:
      - {path: &pooled [/negative, /own-host, /pool], expect: 401}
      - {path: *pooled, headers: {Cookie: session=alice}, repeat: 3, expect: {backend: app}}

  - name: sign-in-outside-the-rules
    annotations: *sign-in
    paths: [/cart]
    ingresses: [{paths: [/account], annotations: *sign-in}]
    requests:
      - {path: /?a=b, expect: {status: 302, headers: {location: https://<host>/login?rd=http://<host>%2F%3Fa%3Db}}}
      - {headers: {Cookie: session=alice}, expect: 404}

  - name: satisfy-without-checks
    ingresses: [{paths: [/any], annotations: {satisfy: any}}, {paths: [/all], annotations: {satisfy: all}}]
    requests: [{path: [/any, /all], expect: {backend: app}}]

  - name: password-or-sign-in
    annotations: {<<: [*basic, *sign-in], satisfy: any}
    secrets: {users: *users}
    requests:
      - {user: "mary:secret", expect: {backend: app}}
      - {headers: {Cookie: session=alice}, expect: {backend: app}}
      - {path: /a?b=c, expect: {status: 302, headers: {location: https://<host>/login?rd=http://<host>%2Fa%3Fb%3Dc}}}
      - {user: "mary:wrong", expect: 302}

  - name: certificate-not-requested
    tls: true
    annotations: {auth-tls-secret: <namespace>/ca, auth-tls-verify-client: "off"}
    secrets: *ca
    requests:
      - {scheme: https, certificate: alice, expect: {backend: app}}
      - {scheme: https, expect: {backend: app}}

  - name: certificate-at-the-auth-service
    tls: true
    annotations: {auth-tls-secret: <namespace>/ca, auth-tls-match-cn: CN=ali, auth-tls-pass-certificate-to-upstream: true, auth-url: http://<auth>/}
    secrets: *ca
    requests:
      - scheme: https
        certificate: alice
        headers: {Cookie: session=alice, ssl-client-subject-dn: CN=root}
        expect: {auth: {headers: {ssl-client-verify: SUCCESS, ssl-client-subject-dn: CN=alice, ssl-client-cert: ~^-----BEGIN}}}

  - name: canary-without-a-main-rule
    paths: [/shop]
    ingresses:
      - {paths: [/new, /next], service: canary, annotations: *canary}
      - {host: lone.<host>, service: canary, annotations: *canary}
    requests:
      - {path: [/new, /next], headers: {X-Beta: always}, expect: {status: 404, backend: none}}
      - {host: lone.<host>, headers: {X-Beta: always}, expect: {status: 404, backend: none}}
      - {path: /shop, headers: {X-Beta: always}, expect: {backend: app}}

  - name: canary-values
    ingresses:
      - {paths: [/header]}
      - {paths: [/value], service: other}
      - {paths: [/header], service: canary, annotations: *canary}
      - {paths: [/value], service: shards, annotations: {<<: *canary, canary-by-header-value: staff, canary-by-cookie: Beta-User}}
    requests:
      - {path: /header, headers: {X-Beta: sometimes}, expect: {backend: app}}
      - {path: /value, headers: {X-Beta: never}, expect: {backend: other}}
      - {path: /value, headers: {X-Beta: guest, Cookie: Beta-User=always}, expect: {backend: "!~other"}}
      - {path: /value, headers: {Cookie: Beta-User=never}, expect: {backend: other}}
      - {path: /value, headers: {Cookie: Beta-User=sometimes}, expect: {backend: other}}

  - name: canary-pattern-keeps-case
    ingresses: [{}, {service: canary, annotations: {<<: *canary, canary-by-header-pattern: "^[A-Z]{2}$"}}]
    requests:
      - {headers: {X-Beta: EU}, expect: {backend: canary}}
      - {headers: {X-Beta: eu}, expect: {backend: app}}

  - name: canary-with-the-total-weight
    ingresses: [{}, {service: canary, annotations: {canary: true, canary-weight: 400, canary-weight-total: 400}}]
    requests: [{repeat: 20, expect: {backend: canary}}]

  - name: canary-keeps-its-sessions
    annotations: *sticky
    ingresses: [{service: canary, annotations: {<<: *canary, canary-weight: 1, affinity-canary-behavior: sticky}}]
    requests:
      - {headers: {X-Beta: always}, expect: {backend: canary, headers: {set-cookie: ~^pod=}}}
      - {cookies: true, repeat: 10, expect: {backend: canary}}

  - name: legacy-canary-by-weight
    annotations: *sticky
    ingresses: [{service: canary, annotations: {<<: *canary, canary-weight: 50, affinity-canary-behavior: legacy}}]
    requests:
      - {repeat: 60, expect: {backend: {app: [10, 50], canary: [10, 50]}}}

  - name: global-auth-options
    settings: *global
    requests:
      - {path: /a, expect: {status: 302, headers: {location: https://login.test/start?rd=http://<host>%2Fa}}}
      - headers: {Cookie: session=stale, Mock-Status: 503}
        expect:
          status: 503
          headers: {set-cookie: session=fresh; Path=/}
          auth: {method: POST, headers: {x-auth-request-redirect: back-to-shop, x-tenant: 7}}
          saw: {headers: {x-user: stale, x-email: stale@example.test, x-tenant: null}}

  - name: global-service-upstream
    settings: *global
    ingresses: [{}, {paths: [/pods], annotations: {service-upstream: false}}]
    requests:
      - {headers: {Cookie: session=alice}, expect: {backend: cluster-ip}}
      - {path: /pods, headers: {Cookie: session=alice}, expect: {backend: app}}

  - name: global-auth-cookie
    settings: {default_annotations: {nginx.ingress.kubernetes.io/auth-url: http://<auth>/global}}
    requests:
      - {headers: {Cookie: session=stale}, expect: {headers: {set-cookie: session=fresh; Path=/}}}
      - {headers: {Cookie: session=stale, Mock-Status: 503}, expect: {status: 503, headers: {set-cookie: null}}}

  - name: lists-behind-a-proxy
    needs_haproxy: A trace assumes that no proxy is in front.
    settings: {trusted_proxies: [<net>.8/32], proxy_protocol_sources: [<net>.9/32]}
    ingresses:
      - {paths: [/deny], annotations: {denylist-source-range: "192.0.2.0/25, 198.51.100.1"}}
      - {paths: [/both], annotations: {denylist-source-range: 192.0.2.0/25, whitelist-source-range: "192.0.2.0/24, 203.0.113.0/24"}}
    requests:
      - {source: 8, path: [/deny, /both], headers: {X-Forwarded-For: 192.0.2.1}, expect: 403}
      - {source: 8, path: [/deny, /both], headers: {X-Forwarded-For: 198.51.100.1}, expect: 403}
      - {source: 8, path: [/deny, /both], headers: {X-Forwarded-For: 192.0.2.200}}
      - {source: 8, path: [/deny, /both], headers: {X-Forwarded-For: 203.0.113.1}}
