# The precedence of checks, and of path patterns over prefixes with access control.
defaults:
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
  gateway: {}
  reload: true
  secrets: {keys: {jwks.json: <jwks>}, users: {auth: "alice:<apr1>"}}
anchors:
  jwt: &jwt {jwtIssuer: issuer, jwtAudiences: [shop], jwtJwksSecret: keys, jwtAlgorithms: [HS256]}
  alice: &alice {Authorization: Bearer <alice_token>}
  bob: &bob {Authorization: Bearer <bob_token>}
cases:
  - name: checks-of-all-objects-apply
    routes:
      - rules:
          - {path: /admin, policy: admin}
          - {path: /edit, filters: [{type: ExtensionRef, extensionRef: {group: haptic.rs, kind: RoutePolicy, name: edit}}, {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-User, value: root}]}}]}
          - {path: /replace, policy: replace}
          - path: /weighted
            sessionPersistence: {sessionName: sticky}
            backendRefs:
              - {name: app, port: 9000}
              - {name: other, port: 9000, filters: [{type: ExtensionRef, extensionRef: {group: haptic.rs, kind: RoutePolicy, name: admin}}]}
    policies:
      - {<<: *jwt, targets: [Gateway/edge], jwtRequiredClaims: [sub], jwtClaimHeaders: [{name: X-User, claim: sub}]}
      - {<<: *jwt, name: admin, jwtRequiredClaims: [org.role=admin], jwtClaimHeaders: [{name: X-Role, claim: org.role}]}
      - {name: edit, requestHeaders: [{name: x_user, value: root}]}
      - {<<: *jwt, name: replace, jwtClaimHeaders: [{name: X-User, claim: iss}]}
    findings: [RouteClosed would replace the header X-User, UnsupportedValue affinity to one of its backends]
    requests:
      - {path: /admin, headers: *bob, expect: 403}
      - {path: /admin, headers: *alice, expect: {saw: {headers: {x-user: alice, x-role: admin}}}}
      - {path: /edit, headers: *bob, expect: {saw: {headers: {x-user: bob, x_user: null}}}}
      - {path: /replace, headers: *alice, expect: 403}

  - name: an-inner-login-cannot-replace-a-claim
    routes: [{rules: [{path: /all, policy: all}, {path: /prefix, policy: prefix}]}]
    policies:
      - {<<: *jwt, targets: [Gateway/edge], jwtClaimHeaders: [{name: X-User, claim: sub}]}
      - {name: all, authUrl: "http://<auth>/", authResponseHeaders: ["*"]}
      - {name: prefix, authUrl: "http://<auth>/", authResponseHeaders: [X-*]}
    requests:
      - {path: [/all, /prefix], headers: {<<: *bob, Cookie: session=root}, expect: {saw: {headers: {x-user: bob, x-email: root@example.test}}}}

  # The outer limit sees the request as it has arrived, whatever the route does with the header later.
  - name: a-limit-precedes-an-inner-login
    once: true
    secrets: {consumers: {acme: the-key}}
    routes: [{rules: [{path: /key, policy: key}, {path: /auth, policy: auth}]}]
    policies:
      - {targets: [Gateway/edge], sharedRateLimit: [2/1h], sharedRateLimitKey: "header:X-User"}
      - {name: key, apiKeySecret: consumers, apiKeyConsumerHeader: X-User}
      - {name: auth, authUrl: "http://<auth>/", authResponseHeaders: [X-User]}
    findings: [UnsupportedValue before the login that sets it]
    requests:
      - {path: /key, headers: {X-API-Key: the-key, X-User: a}, expect: {saw: {headers: {x-user: acme}}}}
      - {path: /auth, headers: {Cookie: session=alice, X-User: b}}
      - {path: /auth, headers: {Cookie: session=alice, X-User: a}, expect: {saw: {headers: {x-user: alice}}}}
      - {path: [/key, /auth], headers: {X-API-Key: the-key, Cookie: session=alice, X-User: a}, expect: 429}

  - name: one-policy-of-an-object-sets-a-whole-check
    routes: [{rules: [{name: blog, path: /blog}, {}]}, {rules: [{path: /both}]}]
    policies:
      - {<<: *jwt, name: older, targets: [HTTPRoute/route-1, HTTPRoute/route-2], jwtRequiredClaims: [org.role]}
      - {<<: *jwt, name: newer, targets: [HTTPRoute/route-2], jwtClaimHeaders: [{name: X-User, claim: sub}]}
      - {<<: *jwt, name: rule, targets: [HTTPRoute/route-1/blog], jwtAudiences: [blog]}
    findings: [Conflicted spec.jwtClaimHeaders, RouteClosed spec.jwtClaimHeaders]
    statuses: {haptic_routepolicies/newer: {HTTPRoute/route-2: Accepted=False/Conflicted}}
    requests:
      - {path: /both, headers: *alice, expect: 403}
      - {headers: *alice}
      - {headers: *bob, expect: 403}
      - {path: /blog, headers: *bob}
      - {path: /blog, headers: *alice, expect: 401}

  - name: a-token-cannot-skip-the-claims-of-a-login
    secrets: {client: {client-secret: <x100>}}
    routes: [{hostnames: [route.<host>]}]
    annotations:
      haptic.rs/jwt-issuer: issuer
      haptic.rs/jwt-audiences: shop
      haptic.rs/jwt-jwks-secret: keys
      haptic.rs/jwt-algorithms: HS256
      haptic.rs/oidc-issuer: https://id.example
      haptic.rs/oidc-client-id: shop
      haptic.rs/oidc-secret: client
      haptic.rs/oidc-required-claims: org.role=admin
    policies:
      - {<<: *jwt, targets: [HTTPRoute/route-1], oidcIssuer: "https://id.example", oidcClientId: shop, oidcSecret: client, oidcRequiredClaims: [org.role=admin]}
    findings: [WeakerAlternative haptic.rs/jwt-required-claims, WeakerAlternative spec.jwtRequiredClaims, RouteClosed]
    statuses: {haptic_routepolicies/policy-1: {HTTPRoute/route-1: Accepted=False/Invalid}}
    requests: [{host: route.<host>, headers: *bob, expect: 403}]

  - name: checks-need-http
    gateway: {listeners: [{name: tcp, protocol: TCP, port: 8090}]}
    routes: [{kind: TCPRoute, listener: tcp}]
    policies: [{targets: [Gateway/edge], sharedRateLimit: [10/1s]}]
    findings: [RouteClosed needs HTTP]
    requests: [{scheme: http, http2: false, port: 8090, expect: {status: 0, backend: none}}]

  - name: a-pattern-needs-the-access-control-of-its-prefix
    routes:
      - name: prefixes
        rules: [{path: /stricter, policy: password}, {path: /token, policy: token}, {path: /same, policy: password}, {path: /weaker}, {path: /other, policy: password}]
      - name: patterns
        rules:
          - {matches: [{path: {type: RegularExpression, value: "/(stricter|token)/[0-9]+"}}], service: other}
          - {matches: [{path: {type: RegularExpression, value: "/(same|weaker)/[0-9]+"}}], service: other, policy: password}
          - {matches: [{path: {type: RegularExpression, value: "/other/[0-9]+"}}], service: other, policy: list}
    policies:
      - {targets: [Gateway/edge], denyList: [<net>.9]}
      - {name: password, basicAuthSecret: users}
      - {<<: *jwt, name: token}
      - {name: list, denyList: [<net>.8]}
    findings:
      - RouteConflict patterns ... no requests under the prefix /stricter
      - RouteConflict patterns ... no requests under the prefix /token
      - RouteConflict patterns ... get 400 under the prefix /other
    forbidden_findings: [RouteConflict prefix /same, RouteConflict prefix /weaker]
    requests:
      - {path: [/stricter/1, /token/1, /same/1, /weaker/1, /stricter;x/1], expect: 401}
      - {path: [/stricter/1, /other/a], user: &user "alice:secret", expect: {backend: app}}
      - {path: /token/1, headers: *alice, expect: {backend: app}}
      - {path: [/same/1, /weaker/1], user: *user, expect: {backend: other}}
      - {path: [/other/1, /x/..%2Fother/1], user: *user, expect: {status: 400, backend: none}}
