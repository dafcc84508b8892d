# One order of evaluation: default_annotations, Gateway, ListenerSet, route. docs/routing/route-policies.md states it.
defaults:
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
  gateway: {}
anchors:
  tenant: &tenant {namespace: <other_namespace>}
  jwt: &jwt {jwtIssuer: issuer, jwtAudiences: [shop], jwtJwksSecret: keys, jwtAlgorithms: [HS256]}
  keys: &keys {keys: {jwks.json: <jwks>}, <other_namespace>/keys: {jwks.json: <jwks>}}
  alice: &alice {Authorization: Bearer <alice_token>}
  edits: &edits [{name: Location, value: "https://elsewhere.test/"}, {name: X-Inner, value: "1"}]
  # A route with each option that could respond first or edit a denial. The policies follow.
  routes: &routes
    - <<: *tenant
      rules:
        - {path: /plain}
        - {path: /certificate, policy: certificate}
        - {path: /https, policy: https}
        - {path: /limit, policy: limit}
        - {path: /size, policy: size}
        - {path: /cors, policy: cors}
        - {path: /headers, policy: headers}
        - {path: /variables, policy: variables}
        - {path: /cors-filter, filters: [{type: CORS, cors: {allowOrigins: ["https://elsewhere.test"], allowMethods: [PUT]}}]}
        - {path: /headers-filter, filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {set: *edits, remove: [WWW-Authenticate]}}]}
  policies:
    - &certificate {<<: *tenant, name: certificate, clientCertificate: required, clientErrorPage: "https://elsewhere.test/?c=$http_cookie"}
    - &https {<<: *tenant, name: https, httpsRedirect: true, hsts: max-age=1}
    - &limit {<<: *tenant, name: limit, rateLimit: [1/1h], limitStatus: 418}
    - &size {<<: *tenant, name: size, maxBodySize: 1}
    - &cors {<<: *tenant, name: cors, cors: true}
    - &headers {<<: *tenant, name: headers, responseHeaders: *edits, removeResponseHeaders: [WWW-Authenticate]}
    - &variables {<<: *tenant, name: variables, responseHeaders: [{name: X-Inner, value: $http_cookie}]}
  anonymous: &anonymous
    path: [/plain, /certificate, /https, /limit, /limit, /size, /cors, /headers, /variables, /cors-filter, /headers-filter]
    scheme: both
    body: 10
    headers: {Cookie: sso=abc, Origin: "https://elsewhere.test"}
  preflight: &preflight
    path: [/cors, /cors-filter]
    method: OPTIONS
    headers: {Origin: "https://elsewhere.test", Access-Control-Request-Method: PUT}
  untouched: &untouched {location: null, x-inner: null, access-control-allow-origin: null, strict-transport-security: null}
cases:
  # The example in docs/routing/route-policies.md
  - name: manual
    routes: [{<<: *tenant, rules: [{policy: shop}]}]
    policies:
      - targets: [Gateway/edge]
        authUrl: "http://<auth>/check"
        authSignin: https://login.test/start
        authResponseHeaders: [X-User]
        removeRequestHeaders: [Cookie]
      - <<: *tenant
        name: shop
        allowList: [<net>.7]
        rewriteTarget: /home/$http_x_user
        requestHeaders: [{name: X-User, value: root}, {name: X-Session, value: $http_cookie}]
        responseHeaders: [{name: X-Team, value: shop}]
    findings: [UnsupportedValue its edit of the header X-User]
    statuses: {httproutes/<other_namespace>/route-1: {Gateway/edge: Accepted=True PartiallyInvalid=True}}
    requests:
      - {expect: {status: 302, headers: {location: "~^https://login.test/start", x-team: null}}}
      - {headers: {Cookie: session=alice}, expect: {status: 403, headers: {x-team: shop}}}
      - source: 7
        headers: {Cookie: session=alice, X-User: bob}
        expect: {saw: {path: /home/alice, headers: {x-user: alice, cookie: null, x-session: null}}, headers: {x-team: shop}}

  - name: address-list-responds-first
    routes: *routes
    policies: [{targets: [Gateway/edge], allowList: [<net>.7]}, *certificate, *https, *limit, *size, *cors, *headers, *variables]
    requests:
      - {<<: *anonymous, expect: {status: 403, headers: *untouched}}
      - {<<: *preflight, expect: {status: 403, headers: *untouched}}
      # The route's options apply to the clients that the Gateway admits.
      - {<<: *preflight, source: 7, expect: {status: 204, headers: {access-control-allow-origin: "~."}}}
      - {path: /certificate, source: 7, expect: 302}
      - {path: /https, source: 7, scheme: http, expect: 308}
      - {path: /https, source: 7, scheme: https, expect: {headers: {strict-transport-security: max-age=1}}}
      - {path: /limit, source: 7, repeat: 2, expect: {status: [200, 418]}}
      - {path: /size, source: 7, body: 10, expect: 413}
      - {path: /size, source: 7, body: 10, chunked: true, expect: 413}
      - {path: [/headers, /headers-filter], source: 7, expect: {headers: {x-inner: "1"}}}

  - name: sign-in-redirect-stays
    routes: *routes
    policies:
      - {targets: [Gateway/edge], authUrl: "http://<auth>/", authSignin: "https://login.test/start", responseHeaders: [{name: X-Zone, value: $host}]}
      - *certificate
      - *https
      - *limit
      - *size
      - *cors
      - *headers
      - *variables
    requests:
      - {<<: *anonymous, expect: {status: 302, headers: {<<: *untouched, location: "~^https://login.test/start", x-zone: <host>}}}
      - {path: [/plain, /headers], headers: {Cookie: session=stale}, expect: {headers: {x-zone: <host>, set-cookie: ~session=fresh}}}

  - name: challenge-of-a-token-stays
    reload: true
    routes: *routes
    secrets: *keys
    policies: [{<<: *jwt, targets: [Gateway/edge]}, *certificate, *https, *limit, *size, *cors, *headers, *variables]
    findings: [UnsupportedValue its CORS for preflight requests, UnsupportedValue its HTTPS redirect before the outer login]
    requests:
      - {<<: *anonymous, expect: {status: 401, headers: {<<: *untouched, www-authenticate: ~Bearer}}}
      - {<<: *preflight, expect: 401}
      - {path: [/plain, /cors, /headers, /variables], headers: *alice, expect: {backend: app}}

  - name: gateway-answers-preflights
    secrets: {users: {auth: "alice:<apr1>"}}
    routes: [{<<: *tenant, rules: [{path: /cors, policy: cors}, {path: /plain}]}]
    policies: [{targets: [Gateway/edge], basicAuthSecret: users, cors: true, corsOrigins: ["https://app.test"]}, {<<: *tenant, name: cors, cors: true, corsOrigins: ["https://elsewhere.test"]}]
    requests:
      - {path: &both [/cors, /plain], method: OPTIONS, headers: &app {Origin: "https://app.test"}, expect: {status: 204, headers: &allowed {access-control-allow-origin: "https://app.test"}}}
      - {path: *both, headers: *app, expect: {status: 401, headers: *allowed}}
      - {<<: *preflight, path: *both, expect: {status: 401, headers: *untouched}}
      - {path: /cors, user: "alice:secret", headers: {Origin: "https://elsewhere.test"}, expect: {headers: {access-control-allow-origin: "https://elsewhere.test"}}}

  - name: https-redirect-and-body-size-come-first
    routes: [{<<: *tenant, rules: [{path: /redirect, policy: redirect}, {path: /port, policy: port}, {path: /headers, policy: headers}]}]
    policies:
      - {targets: [Gateway/edge], httpsRedirect: true, maxBodySize: 1k}
      - {<<: *tenant, name: redirect, redirect: "https://elsewhere.test/"}
      - {<<: *tenant, name: port, httpsRedirectPort: 1234, httpsRedirectCode: 302}
      - *headers
    requests:
      - {path: &early [/redirect, /port, /headers], scheme: http, expect: {status: 308, headers: {location: "~^https://<host>/", x-inner: null}}}
      - {path: *early, scheme: https, body: 2000, expect: {status: 413, headers: *untouched}}
      - {path: /redirect, scheme: https, expect: 302}

  - name: service-gets-the-same-request
    secrets: {<other_namespace>/keys: {acme: the-key}}
    routes: [{<<: *tenant, rules: [{path: /key, policy: key}, {path: /address, policy: address}, {path: /login, policy: login}, {}]}]
    policies:
      - {targets: [Gateway/edge], authUrl: "http://<auth>/", authRequestHeaders: [{name: X-Service, value: $service_name}, {name: X-Address, value: $remote_addr}]}
      - {<<: *tenant, name: key, apiKeySecret: keys, apiKeyHeader: X-Forwarded-For, apiKeyConsumerHeader: X-Real-IP, satisfy: any, allowList: [0.0.0.0/0]}
      - {<<: *tenant, name: address, clientAddressHeader: X-Client}
      - {<<: *tenant, name: login, authUrl: "http://<mirror>/", authResponseHeaders: [X-*]}
    requests:
      - path: [/, /key, /address, /login]
        headers: {Cookie: session=alice, X-Client: 192.0.2.1}
        expect: {auth: {headers: {x-forwarded-for: <client>, x-real-ip: <client>, x-address: <client>, x-client: 192.0.2.1, x-service: app}}}

  - name: removed-headers-are-gone
    routes:
      - <<: *tenant
        rules:
          - {path: /copy, policy: copy}
          - {path: /rewrite, policy: rewrite}
          - {path: /login, policy: login}
          - {path: /external, filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: shadow, port: 9000}, http: {allowedHeaders: [X-Secret]}}}]}
    policies:
      - {targets: [Gateway/edge], removeRequestHeaders: [X-Secret], requestHeaders: [{name: X-Zone, value: outer}, {name: X-Path, value: $uri}]}
      - {<<: *tenant, name: copy, requestHeaders: [{name: X-Copy, value: $http_x_zone$http_x_secret}]}
      - {<<: *tenant, name: rewrite, rewriteTarget: /seen/$http_x_secret}
      - {<<: *tenant, name: login, authUrl: "http://<mirror>/"}
    requests:
      - {path: /copy, headers: &secret {X-Secret: a, X_Secret: b, X-Zone: client}, expect: {saw: {headers: {x-copy: outer}}}}
      - {path: /rewrite, headers: *secret, expect: {saw: {path: /seen/, headers: {x-path: /rewrite}}}}
      - {path: [/login, /external], headers: *secret, expect: {mirror: {headers: {x-secret: null, x_secret: null}}}}

  - name: address-and-host-stay
    routes:
      - <<: *tenant
        rules:
          - {path: /policy, policy: other}
          - path: /filter
            filters:
              - {type: URLRewrite, urlRewrite: {hostname: inner.test}}
              - {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-Forwarded-For, value: 192.0.2.9}], remove: [X-Real-IP]}}
          - {path: /redirect, backendRefs: [], filters: [{type: RequestRedirect, requestRedirect: {hostname: elsewhere.test}}]}
    policies:
      - {targets: [Gateway/edge], clientAddressHeader: X-Edge, upstreamHost: outer.test}
      - {<<: *tenant, name: other, clientAddressHeader: X-Client, upstreamHost: inner.test}
    findings: [UnsupportedValue spec.clientAddressHeader, UnsupportedValue its edit of the header Host]
    requests:
      - path: [/policy, /filter]
        headers: {X-Edge: 192.0.2.1, X-Client: 192.0.2.9}
        expect: {saw: {headers: {host: outer.test, x-forwarded-for: 192.0.2.1, x-real-ip: 192.0.2.1}}}
      - {path: /redirect, expect: {status: 302, headers: {location: "~//elsewhere.test"}}}

  # No list names the headers, so only the request shows which ones the Gateway has set.
  - name: all-copied-headers-stay
    secrets: {<other_namespace>/keys: {acme: alice}}
    routes:
      - <<: *tenant
        rules:
          - {path: /policy, policy: edit}
          - {path: /key, policy: key}
          - {path: /filter, filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X_User, value: root}], remove: [X-Email]}}]}
          - {path: /cookie, filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {remove: [Set-Cookie]}}]}
    policies:
      - {targets: [Gateway/edge], authUrl: "http://<auth>/", authResponseHeaders: ["*"]}
      - {<<: *tenant, name: edit, requestHeaders: [{name: X-User, value: root$args}]}
      - {<<: *tenant, name: key, apiKeySecret: keys, apiKeyHeader: X-User, apiKeyConsumerHeader: X-Email}
    requests:
      - {path: [/policy, /key, /filter], headers: {Cookie: session=alice}, expect: {saw: {headers: {x-user: alice, x_user: null, x-email: alice@example.test}}}}
      - {path: /cookie, headers: {Cookie: session=stale}, expect: {headers: {set-cookie: ~session=fresh}}}

  - name: forged-identity-reaches-no-variable
    routes: [{rules: [{path: /named, policy: named}, {path: /all, policy: all}, {path: /certificate, policy: certificate}]}]
    policies:
      - {name: named, authUrl: "http://<auth>/", authResponseHeaders: [X-User], rewriteTarget: /home/$http_x_user}
      - {name: all, authUrl: "http://<auth>/", authResponseHeaders: ["*"], rewriteTarget: /home/$http_x_user}
      - {name: certificate, clientCertificate: optional, rewriteTarget: /home/$http_ssl_client_subject_dn}
    requests:
      - {path: [/named, /certificate], headers: &forged {Cookie: session=alice, X-User: root, X_User: root, ssl-client-subject-dn: root}, expect: {saw: {path: /home/}}}
      - {path: /all, headers: *forged, expect: {status: 400, backend: none}}
      - {path: /all, headers: {Cookie: session=alice}, expect: {saw: {headers: {x-user: alice}}}}

  - name: listener-set-is-in-between
    reload: true
    gateway: {allowedListeners: {namespaces: {from: All}}}
    secrets: *keys
    objects:
      - apiVersion: gateway.networking.k8s.io/v1
        kind: ListenerSet
        metadata: {name: team, namespace: <other_namespace>}
        spec:
          parentRef: {name: edge, namespace: <namespace>}
          listeners: [{name: one, protocol: HTTP, port: 8080, hostname: one.<host>}]
    routes: [{<<: *tenant, parentRefs: [{kind: ListenerSet, name: team}], hostnames: [one.<host>]}]
    policies:
      - {<<: *jwt, targets: [Gateway/edge], jwtClaimHeaders: [{name: X-User, claim: sub}], responseHeaders: [{name: X-Gateway, value: "1"}]}
      - {<<: *tenant, targets: [ListenerSet/team], denyList: [<net>.9], responseHeaders: [{name: X-Set, value: "1"}]}
      - {<<: *tenant, targets: [HTTPRoute/route-1], sharedRateLimit: [1/1h], sharedRateLimitKey: "claim:sub", rewriteTarget: /home/$http_x_user, responseHeaders: *edits}
    requests:
      - {scheme: http, host: one.<host>, source: 9, expect: {status: 401, headers: {x-gateway: "1", x-set: null, x-inner: null}}}
      - {scheme: http, host: one.<host>, source: 9, repeat: 2, headers: *alice, expect: {status: 403, headers: {x-gateway: "1", x-set: "1", x-inner: null}}}
      # The route's limit has not counted those requests, and it counts by the claim that the Gateway has verified.
      - {scheme: http, host: one.<host>, headers: *alice, expect: {saw: {path: /home/alice}, headers: {x-gateway: "1", x-set: "1", x-inner: "1"}}}
      - {scheme: http, host: one.<host>, source: 7, headers: *alice, expect: 429}
      - {scheme: http, host: one.<host>, headers: {Authorization: Bearer <bob_token>}}
    once: true
    access_log: ~jwt=\w+,rate-limit=

  - name: default-annotations-respond-first
    settings: {default_annotations: {haptic.rs/auth-url: "http://<auth>/", haptic.rs/auth-signin: "https://login.test/start", haptic.rs/auth-response-headers: X-User}}
    routes:
      - <<: *tenant
        rules:
          - {path: /filter, filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {set: *edits}}, {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-User, value: root}]}}]}
          - {path: /more, policy: more}
    policies: [{<<: *tenant, name: more, authResponseHeaders: [X-Email, X-Real-IP]}]
    requests:
      - {path: [/filter, /more], expect: {status: 302, headers: {location: "~^https://login.test/start", x-inner: null}, auth: {headers: {x-real-ip: <client>}}}}
      - {path: /filter, headers: {Cookie: session=alice}, expect: {saw: {headers: {x-user: alice}}}}
      - {path: /more, headers: {Cookie: session=alice, X-Email: forged}, expect: {saw: {headers: {x-user: alice, x-email: alice@example.test}}}}

  - name: default-snippet-comes-first
    without: [haproxytech, haproxy-ingress]
    settings:
      default_annotations:
        nginx.ingress.kubernetes.io/configuration-snippet: |
          if ($uri ~ secret) { return 403; }
          proxy_set_header X-Path $uri;
    routes: [{<<: *tenant, rules: [{path: /rewrite, policy: rewrite}, {path: /headers, policy: headers}]}]
    policies: [{<<: *tenant, name: rewrite, rewriteTarget: /new, requestHeaders: [{name: X-Path, value: inner}]}, *headers]
    requests:
      - {path: [/rewrite/secret, /headers/secret], expect: {status: 403, headers: *untouched}}
      - {path: /rewrite/a, expect: {saw: {path: /new, headers: {x-path: /rewrite/a}}}}

  - name: default-snippet-holds-beside-satisfy-any
    without: [haproxytech, haproxy-ingress]
    settings:
      default_annotations:
        nginx.ingress.kubernetes.io/configuration-snippet: "allow <net>.7; deny all; proxy_set_header X-Path $uri;"
    secrets: {users: {auth: "alice:<apr1>"}}
    routes: [{rules: [{policy: any}]}]
    policies: [{name: any, satisfy: any, basicAuthSecret: users}]
    requests:
      - {user: "alice:secret", expect: 403}
      - {source: 7, expect: 401}
      - {source: 7, user: "alice:secret", expect: {saw: {headers: {x-path: /}}}}

  - name: preflights-pass-an-address-list
    routes: [{<<: *tenant, rules: [{path: /cors, policy: cors}, {}]}]
    policies: [{targets: [Gateway/edge], allowList: [<net>.7], cors: true, corsOrigins: ["https://app.test"]}, {<<: *tenant, name: cors, corsOrigins: ["https://elsewhere.test"]}]
    forbidden_findings: [UnsupportedValue]
    requests:
      - {<<: *preflight, path: /cors, source: 7, expect: {status: 204, headers: {access-control-allow-origin: "https://elsewhere.test"}}}
      - {method: OPTIONS, headers: *app, source: 7, expect: {status: 204, headers: *allowed}}
      - {path: [/, /cors], method: OPTIONS, headers: *app, expect: {status: 403, headers: *allowed}}

  - name: default-login-shares-cors
    reload: true
    settings:
      default_annotations: {haptic.rs/jwt-issuer: issuer, haptic.rs/jwt-audiences: shop, haptic.rs/jwt-jwks-secret: shared/keys, haptic.rs/jwt-algorithms: HS256}
    secrets: {shared/keys: {jwks.json: <jwks>}}
    routes: [{}]
    policies: [{targets: [Gateway/edge], cors: true}]
    requests: &preflight-only [{method: OPTIONS, headers: *app, expect: 204}, {headers: *app, expect: {status: 401, headers: {access-control-allow-origin: "*"}}}]

  - name: default-login-shares-cors-of-an-ingress
    reload: true
    gateway: null
    settings:
      default_annotations: {haptic.rs/jwt-issuer: issuer, haptic.rs/jwt-audiences: shop, haptic.rs/jwt-jwks-secret: shared/keys, haptic.rs/jwt-algorithms: HS256}
    secrets: {shared/keys: {jwks.json: <jwks>}}
    annotations: {haptic.rs/cors: true}
    requests: *preflight-only

  - name: readings-agree-with-and-without-levels
    reload: true
    secrets: *keys
    routes: [{<<: *tenant, rules: [{path: /api, policy: headers}, {}]}]
    policies: [{<<: *jwt, targets: [Gateway/edge]}, *headers]
    requests: [{path: ["/api;jsessionid=1", /api%2Fx], headers: *alice, expect: {backend: app}}]

  - name: redirect-precedes-a-password
    gateway: &named
      listeners: [{name: named, protocol: HTTPS, port: 8443, hostname: <host>, tls: {certificateRefs: [{name: tls}]}}]
    secrets: {users: {auth: "alice:<apr1>"}}
    routes:
      - hostnames: [<host>, plain.<host>]
        rules: [{path: /private, policy: password}, {path: /chosen, policy: chosen}, {}]
    policies: [{name: password, basicAuthSecret: users}, {name: chosen, basicAuthSecret: users, httpsRedirect: false}]
    requests:
      - {path: /private, scheme: http, expect: {status: 308, headers: {location: "https://<host>:8443/private", www-authenticate: null}}}
      - {path: /private, scheme: https, expect: 401}
      - {path: /private, scheme: https, user: "alice:secret"}
      - {path: /private, scheme: http, host: plain.<host>, expect: 401}
      - {path: /chosen, scheme: http, expect: 401}
      - {path: /, scheme: http}

  - name: redirect-precedes-the-password-of-a-gateway
    gateway: *named
    secrets: {users: {auth: "alice:<apr1>"}}
    routes: [{rules: [{policy: chosen}]}]
    policies: [{targets: [Gateway/edge], basicAuthSecret: users}, {name: chosen, httpsRedirect: false}]
    requests: [{scheme: http, expect: 308}, {scheme: https, expect: 401}]

  - name: redirect-follows-the-listeners-certificate
    gateway: &unnamed {listeners: [{name: unnamed, protocol: HTTPS, port: 8444, tls: {certificateRefs: [{name: tls}]}}]}
    secrets: {users: {auth: "alice:<apr1>"}}
    routes: [{hostnames: [<host>, plain.<host>], rules: [{policy: password}]}]
    policies: [{name: password, basicAuthSecret: users}]
    requests:
      - {scheme: http, expect: {status: 308, headers: {location: "https://<host>:8444/", www-authenticate: null}}}
      - {scheme: https, port: 8444, expect: 401}
      - {scheme: http, host: plain.<host>, expect: 401}

  - name: redirect-covers-a-route-for-all-hosts
    secrets: {users: {auth: "alice:<apr1>"}}
    routes: [{hostnames: [], rules: [{policy: password}]}]
    policies: [{name: password, basicAuthSecret: users}]
    requests: [{scheme: http, expect: 308}, {scheme: https, expect: 401}]

  - name: redirect-precedes-a-default-login
    gateway: *unnamed
    settings: {default_annotations: {haptic.rs/auth-url: "http://<auth>/"}}
    routes: [{}]
    requests: [{scheme: http, expect: 308}, {scheme: https, expect: 401}]
