# The operator protects a Gateway, and the owner of a route in another namespace tries to remove that protection.
defaults:
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
  gateway: {}
anchors:
  tenant: &tenant {namespace: <other_namespace>}
  # A route with each means that could skip a check. The policies follow.
  routes: &routes
    - <<: *tenant
      rules:
        - {path: /plain}
        - {path: /list, policy: list}
        - {path: /any, policy: any}
        - {path: /header, policy: header}
        - {path: /exempt, policy: exempt}
        - {path: /own-auth, policy: own-auth}
        - {path: /auth-headers, policy: auth-headers}
        - {path: /own-users, policy: own-users}
        - {path: /rewrite, policy: rewrite}
        - {path: /.well-known/acme-challenge}
        - {path: /url-rewrite, filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /.well-known/acme-challenge/a}}}]}
        - path: /set-headers
          filters:
            - type: RequestHeaderModifier
              requestHeaderModifier:
                set: [{name: X-Forwarded-For, value: <net>.7}, {name: Authorization, value: Basic YWxpY2U6c2VjcmV0}, {name: Cookie, value: session=root}]
        - {path: /external, filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: shadow, port: 9000}, http: {allowedResponseHeaders: [X-None]}}}]}
        - {path: /redirect, policy: redirect}
        - {path: /redirect-filter, backendRefs: [], filters: [{type: RequestRedirect, requestRedirect: {hostname: elsewhere.test}}]}
        - {path: /mirror, policy: mirror}
        - {path: /mirror-filter, filters: [{type: RequestMirror, requestMirror: {backendRef: {name: shadow, port: 9000}}}]}
    - {<<: *tenant, annotations: {haptic.rs/default-auth: "false"}, rules: [{path: /annotation}]}
  policies:
    - &list {<<: *tenant, name: list, allowList: [0.0.0.0/0]}
    - &any {<<: *tenant, name: any, satisfy: any, allowList: [0.0.0.0/0]}
    - &header {<<: *tenant, name: header, clientAddressHeader: X-Client}
    - &exempt {<<: *tenant, name: exempt, defaultAuth: false, limitExempt: [0.0.0.0/0]}
    # The mirror mock admits everyone.
    - &own-auth {<<: *tenant, name: own-auth, authUrl: "http://<mirror>/"}
    - &auth-headers {<<: *tenant, name: auth-headers, authRequestHeaders: [{name: Cookie, value: session=root}], requestHeaders: [{name: Cookie, value: session=root}]}
    - &own-users {<<: *tenant, name: own-users, basicAuthSecret: users}
    - &rewrite {<<: *tenant, name: rewrite, rewriteTarget: /.well-known/acme-challenge/a}
    - &redirect {<<: *tenant, name: redirect, redirect: "https://elsewhere.test/"}
    - &mirror {<<: *tenant, name: mirror, mirrorUrl: "http://<mirror>/"}
  secrets: &secrets {users: {auth: "alice:<apr1>"}, <other_namespace>/users: {auth: "mallory:<apr1>"}}
  intruder: &intruder
    path: [/plain, /list, /any, /header, /exempt, /own-auth, /auth-headers, /own-users, /rewrite, /.well-known/acme-challenge/a, /url-rewrite,
      /set-headers, /external, /redirect, /redirect-filter, /mirror, /mirror-filter, /annotation]
    user: mallory:secret
    headers: {X-Client: <net>.7}
  served: &served [/plain, /list, /any, /exempt, /own-auth, /rewrite, /url-rewrite, /set-headers, /external, /annotation]
cases:
  - name: allow-list
    routes: *routes
    secrets: *secrets
    policies: [{targets: [Gateway/edge], allowList: [<net>.7]}, *list, *any, *header, *exempt, *own-auth, *auth-headers, *own-users, *rewrite, *redirect, *mirror]
    requests:
      - {<<: *intruder, expect: {status: 403, mirror: {count: 0}}}
      - {path: *served, source: 7, expect: {backend: app}}
      - {path: /own-users, source: 7, expect: 401}
      - {path: /own-users, source: 7, user: "mallory:secret"}
      - {path: [/redirect, /redirect-filter], source: 7, expect: 302}

  - name: jwt
    reload: true
    routes: *routes
    secrets: {<<: *secrets, keys: {jwks.json: <jwks>}}
    policies:
      [{targets: [Gateway/edge], jwtIssuer: issuer, jwtAudiences: [shop], jwtJwksSecret: keys, jwtAlgorithms: [HS256]},
       *list, *any, *header, *exempt, *own-auth, *auth-headers, *own-users, *rewrite, *redirect, *mirror]
    requests:
      - {<<: *intruder, expect: {status: 401, mirror: {count: 0}}}
      - {path: *served, headers: &token {Authorization: Bearer <alice_token>}, expect: {backend: app}}
      - {path: [/redirect, /redirect-filter], headers: *token, expect: 302}

  - name: api-key
    routes: *routes
    secrets: {<<: *secrets, keys: {office: the-key}}
    policies: [{targets: [Gateway/edge], apiKeySecret: keys}, *list, *any, *header, *exempt, *own-auth, *auth-headers, *own-users, *rewrite, *redirect, *mirror]
    requests:
      - {<<: *intruder, expect: {status: 401, mirror: {count: 0}}}
      - {path: *served, headers: &key {X-API-Key: the-key}, expect: {backend: app, saw: {headers: {x-api-key: null}}}}
      - {path: [/own-auth, /mirror], headers: *key, expect: {mirror: {headers: {x-api-key: null}}}}

  - name: deny-list
    routes: *routes
    secrets: *secrets
    policies: [{targets: [Gateway/edge], denyList: [<client>]}, *list, *any, *header, *exempt, *own-auth, *auth-headers, *own-users, *rewrite, *redirect, *mirror]
    requests:
      - {<<: *intruder, expect: {status: 403, mirror: {count: 0}}}

  - name: password
    routes: *routes
    secrets: *secrets
    policies: [{targets: [Gateway/edge], basicAuthSecret: users}, *list, *any, *header, *exempt, *own-auth, *auth-headers, *own-users, *rewrite, *redirect, *mirror]
    requests:
      - {<<: *intruder, expect: {status: 401, mirror: {count: 0}}}
      - {path: *served, user: "alice:secret", expect: {backend: app}}
      - {path: /own-users, user: "alice:secret", expect: 401}

  - name: passwords-stay-secret
    routes:
      - <<: *tenant
        rules:
          - {path: /plain}
          - {path: /variable, policy: variable}
          - {path: /rewrite, policy: rewrite}
          - {path: /redirect, policy: redirect}
          - {path: /own-auth, policy: own-auth}
          - {path: /mirror, policy: mirror}
          - {path: /mirror-filter, filters: [{type: RequestMirror, requestMirror: {backendRef: {name: shadow, port: 9000}}}]}
          - {path: /external, filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: shadow, port: 9000}, http: {}}}]}
    secrets: *secrets
    policies:
      - {targets: [Gateway/edge], basicAuthSecret: users}
      - {<<: *tenant, name: variable, requestHeaders: &copy [{name: X-Copy, value: a$http_authorization}], responseHeaders: *copy}
      - {<<: *tenant, name: redirect, redirect: "https://elsewhere.test/$http_authorization"}
      - {<<: *tenant, name: rewrite, rewriteTarget: /x/$http_authorization}
      - {<<: *tenant, name: own-auth, authUrl: "http://<mirror>/", authRequestHeaders: *copy}
      - *mirror
    requests:
      - {path: [/plain, /variable, /rewrite], user: "alice:secret", expect: {saw: &hidden {path: "!~Basic", headers: {authorization: null, x-copy: "!~Basic"}}, headers: {x-copy: "!~Basic"}}}
      - {path: /redirect, user: "alice:secret", expect: {status: 302, headers: {location: "!~Basic"}}}
      - {path: [/own-auth, /mirror, /mirror-filter, /external], user: "alice:secret", expect: {mirror: *hidden}}

  - name: login-gets-the-original-request
    routes:
      - <<: *tenant
        rules:
          - {path: /policy, policy: disguise}
          - path: /filter
            filters:
              - {type: URLRewrite, urlRewrite: {hostname: public.test, path: {type: ReplaceFullPath, replaceFullPath: /public}}}
              - {type: RequestHeaderModifier, requestHeaderModifier: {set: &disguise [{name: X-Original-URL, value: "http://public.test/"}]}}
    policies:
      - {targets: [Gateway/edge], authUrl: "http://<auth>/?host=$host", authSignin: "https://login.test/"}
      - {<<: *tenant, name: disguise, upstreamHost: public.test, rewriteTarget: /public, requestHeaders: *disguise, authSignin: "https://elsewhere.test/"}
    requests:
      - path: [/policy, /filter]
        expect:
          status: 302
          headers: {location: "~^https://login.test/"}
          auth: {path: "/?host=<host>", headers: {x-original-url: "~//<host>/(policy|filter)$"}}

  - name: second-parent
    routes: [{<<: *tenant, parentRefs: [{name: edge, namespace: shop}, {name: edge, namespace: <namespace>}]}]
    policies: [{targets: [Gateway/edge], allowList: [<net>.7]}]
    requests: [{scheme: both, expect: 403}, {source: 7}]

  - name: auth-url
    routes: *routes
    secrets: *secrets
    policies: [{targets: [Gateway/edge], authUrl: "http://login.<namespace>.svc:9000/"}, *list, *any, *header, *exempt, *own-auth, *auth-headers, *own-users, *rewrite, *redirect, *mirror]
    requests:
      - {<<: *intruder, expect: {status: 401, mirror: {count: 0}}}
      - {path: *served, headers: {Cookie: session=alice}, expect: {backend: app, auth: {count: 1}}}

  - name: both-levels-apply
    routes: [*tenant]
    secrets: {users: {auth: "alice:<apr1>\nbob:<apr1>"}, <other_namespace>/users: {auth: "alice:<apr1>\ncarol:<apr1>"}}
    policies:
      - {targets: [Gateway/edge], satisfy: any, allowList: [<net>.7], basicAuthSecret: users, basicAuthRealm: outer}
      - {<<: *tenant, targets: [HTTPRoute/route-1], basicAuthSecret: users, basicAuthRealm: inner}
    requests:
      - {expect: {status: 401, headers: {www-authenticate: ~outer}}}
      - {source: 7, expect: &inner {status: 401, headers: {www-authenticate: ~inner}}}
      - {user: "bob:secret", expect: *inner}
      - {user: "carol:secret", expect: 401}
      - {user: "carol:secret", source: 7}
      - {user: "alice:secret", expect: {saw: {headers: {authorization: null}}}}

  - name: identity-headers
    routes:
      - <<: *tenant
        rules:
          - {path: /own-list, policy: own-list}
          - {path: /set, policy: set}
          - {path: /filter, filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-User, value: root}, {name: X_User, value: root}]}}]}
          - {path: /same-list, policy: same-list}
          - {path: /wildcard, policy: wildcard}
          - {path: /external, filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: shadow, port: 9000}, http: {allowedHeaders: [Mirror-Mock-Header]}}}]}
    policies:
      - {targets: [Gateway/edge], authUrl: "http://<auth>/", authResponseHeaders: [X-User]}
      - {<<: *tenant, name: own-list, authUrl: "http://<mirror>/", authResponseHeaders: [X-Other]}
      - {<<: *tenant, name: set, requestHeaders: [{name: X-User, value: root}, {name: X_User, value: root}]}
      - {<<: *tenant, name: same-list, authUrl: "http://<mirror>/", authResponseHeaders: [X-User]}
      - {<<: *tenant, name: wildcard, authUrl: "http://<mirror>/", authResponseHeaders: [X-*]}
    requests:
      - path: &edited [/own-list, /set, /filter, /same-list, /wildcard, /external]
        headers: {Cookie: session=alice, X-User: root, Mirror-Mock-Header: "X-User: root"}
        expect: {saw: {headers: {x-user: alice, x_user: null}}}
      - path: *edited
        headers: {Cookie: session=anonymous, X-User: root, Mirror-Mock-Header: "X-User: root"}
        expect: {saw: {headers: {x-user: null, x_user: null}}}

  - name: rate-limit
    routes:
      - {<<: *tenant, rules: [{path: /higher, policy: higher}]}
      - {<<: *tenant, rules: [{path: /lower, policy: lower}]}
      - {<<: *tenant, rules: [{path: /header, policy: header}]}
    policies:
      - {targets: [Gateway/edge], rateLimit: [2/1h]}
      - {<<: *tenant, name: higher, rateLimit: [1000/1s], limitExempt: [0.0.0.0/0]}
      - {<<: *tenant, name: lower, rateLimit: [1/1h]}
      - *header
    requests:
      - {path: /higher, repeat: 3, expect: {status: [200, 200, 429]}}
      - {path: /higher, source: 7}
      - {path: /lower, repeat: 2, expect: {status: [200, 429]}}
      - {path: /header, repeat: 2, headers: {X-Client: 192.0.2.1}}
      - {path: /header, headers: {X-Client: 192.0.2.2}, expect: 429}

  - name: connection-and-bandwidth-limits
    routes: [*tenant]
    policies:
      - {targets: [Gateway/edge], connectionLimit: 2, bandwidthLimit: 100k}
      - {<<: *tenant, targets: [HTTPRoute/route-1], connectionLimit: 100, limitExempt: [0.0.0.0/0], bandwidthLimit: 0}
    requests:
      - {scheme: http, http2: false, concurrency: 4, headers: {Mock-Delay: 1000}, expect: {status: {200: 2, 429: 2}}}
      - {scheme: http, http2: false, source: 7, headers: {Mock-Size: 250000}, expect: {milliseconds: [1000, 15000]}}

  - name: body-size
    routes: [{<<: *tenant, rules: [{path: /larger, policy: larger}, {path: /unlimited, policy: unlimited}, {path: /smaller, policy: smaller}, {path: /invalid, policy: invalid}]}]
    policies:
      - {targets: [Gateway/edge], maxBodySize: 2k}
      - {<<: *tenant, name: larger, maxBodySize: 1m}
      - {<<: *tenant, name: unlimited, maxBodySize: 0}
      - {<<: *tenant, name: smaller, maxBodySize: 1k}
      - {<<: *tenant, name: invalid, maxBodySize: huge}
    findings: [InvalidValue maxBodySize, RouteClosed]
    requests:
      - {path: /invalid, expect: 403}
      - {path: [/larger, /unlimited], body: 2048}
      - {path: [/larger, /unlimited], body: 2049, expect: &too-large {status: 413, backend: none}}
      - {path: [/larger, /unlimited], body: 2049, chunked: true, expect: *too-large}
      - {path: /smaller, body: 1025, expect: *too-large}

  - name: https-and-access-log
    routes:
      - <<: *tenant
        rules:
          - {path: /policy, policy: weak}
          - {path: /remove, policy: remove}
          - {path: /filter, filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: Strict-Transport-Security, value: max-age=0}]}}]}
    policies:
      - {targets: [Gateway/edge], httpsRedirect: true, hsts: max-age=600, accessLog: true}
      - {<<: *tenant, name: weak, httpsRedirect: false, hsts: "false", accessLog: false}
      - {<<: *tenant, name: remove, hsts: max-age=0, removeResponseHeaders: [Strict-Transport-Security]}
    requests:
      - {path: [/policy, /remove, /filter], scheme: http, expect: {status: 308, headers: {location: "~^https://<host>"}, backend: none}}
      - {path: [/policy, /remove, /filter], scheme: https, expect: {headers: {strict-transport-security: max-age=600}}}
    access_log: ~/policy

  - name: header-edits
    routes:
      - <<: *tenant
        rules:
          - {path: /policy, policy: edits}
          - {path: /filter, filters: &edits [
              {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: x-zone, value: inner}, {name: X-Own, value: inner}], add: [{name: X-Secret, value: inner}], remove: [X-Kept]}},
              {type: ResponseHeaderModifier, responseHeaderModifier: {add: [{name: X-Frame-Options, value: ALLOW}, {name: X-Own, value: inner}], set: [{name: X-Powered-By, value: inner}], remove: [X-Kept]}}]}
          - {path: /backend, backendRefs: [{name: app, port: 9000, filters: *edits}]}
    policies:
      - targets: [Gateway/edge]
        requestHeaders: [{name: X-Zone, value: outer}, &kept {name: X-Kept, value: outer}]
        responseHeaders: [{name: X-Frame-Options, value: DENY}, *kept]
        removeRequestHeaders: [X-Secret]
        removeResponseHeaders: [X-Powered-By]
      - <<: *tenant
        name: edits
        requestHeaders: [{name: x-zone, value: inner}, {name: X-Secret, value: inner}, &own {name: X-Own, value: inner}]
        responseHeaders: [{name: X-Frame-Options, value: ALLOW}, {name: X-Powered-By, value: inner}, *own]
        removeRequestHeaders: [X-Kept]
        removeResponseHeaders: [X-Kept]
    requests:
      - path: [/policy, /filter, /backend]
        headers: {X-Secret: client, Mock-Header: "X-Powered-By: PHP"}
        expect:
          saw: {headers: {x-zone: outer, x-kept: outer, x-secret: null, x-own: inner}}
          headers: {x-frame-options: DENY, x-kept: outer, x-powered-by: null, x-own: inner}

  - name: default-annotations-come-first
    settings: {default_annotations: {haptic.rs/allow-list: <net>.7, haptic.rs/basic-auth-secret: shared/users}}
    secrets: {shared/users: {auth: "alice:<apr1>"}, <other_namespace>/users: {auth: "mallory:<apr1>"}}
    routes: *routes
    policies: [*list, *any, *header, *exempt, *own-auth, *auth-headers, *own-users, *rewrite, *redirect, *mirror]
    requests:
      - {<<: *intruder, expect: {status: 403, mirror: {count: 0}}}
      - {path: [/external, /own-auth, /any, /own-users], source: 7, user: "mallory:secret", expect: {status: 401, mirror: {count: 0}}}
      - {path: [/external, /own-auth], source: 7, user: "alice:secret", expect: {backend: app, mirror: {headers: {authorization: null}}}}

  # The operator's references are resolved in the operator's namespace, and the tenant's in its own.
  - name: references
    routes: [{<<: *tenant, rules: [{path: /borrowed, policy: borrowed}, {path: /reference, policy: login}, {}]}]
    secrets: {users: {auth: "alice:<apr1>"}}
    policies:
      - {name: login, targets: [Gateway/edge], basicAuthSecret: users}
      - {<<: *tenant, name: borrowed, basicAuthSecret: <namespace>/users}
    findings: [ReferenceNotPermitted, RouteClosed, UnresolvedReference login]
    requests:
      - {user: "alice:secret"}
      - {path: /borrowed, user: "alice:secret", expect: 403}
      - {path: /reference, user: "alice:secret", expect: {status: 500, backend: none}}
