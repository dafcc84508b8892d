# Native annotations for the checks of the request host. The first check of an installation needs a reload.
prefix: haptic.rs/
defaults:
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
  reload: true
  secrets: {keys: {jwks.json: <jwks>}}
anchors:
  jwt: &jwt {jwt-issuer: issuer, jwt-audiences: shop, jwt-jwks-secret: keys, jwt-algorithms: HS256}
  alice: &alice {Authorization: Bearer <alice_token>}
  bob: &bob {Authorization: Bearer <bob_token>}
  fallback: &fallback {paths: [/], service: other}
cases:
  - name: jwt
    paths: [/api, /.well-known/acme-challenge]
    annotations: {<<: *jwt, jwt-claim-headers: "X-User: sub\nX-Role: org.role"}
    ingresses:
      - {paths: [/admin], annotations: {<<: *jwt, jwt-required-claims: "sub, org.role=admin"}}
      - {paths: [/any], annotations: {<<: *jwt, allow-list: <client>, satisfy: any}}
      - {paths: [/a], annotations: {<<: *jwt, allow-list: <client>}}
      - {paths: [/b], annotations: {<<: *jwt, jwt-audiences: "blog, wiki", allow-list: <client>}}
      - *fallback
    requests:
      - {path: [/api, /admin, /any, /x/..%2Fapi, /api;x], expect: 401}
      - {path: /api, headers: *alice, expect: {saw: {headers: {x-user: alice, x-role: admin}}}}
      - {path: /api, headers: {<<: *bob, X-Role: admin}, expect: {saw: {headers: {x-user: bob, x-role: null}}}}
      - {path: /admin, headers: *alice}
      - {path: /admin, headers: *bob, expect: 403}
      - {path: /b, headers: *bob}
      - {path: /b, headers: *alice, expect: 401}
      - {path: /a/..%2Fb, headers: *alice, expect: {status: 400, backend: none}}
      - {path: /.well-known/acme-challenge/a, headers: {X-User: root}, expect: {saw: {headers: {x-user: null}}}}

  - name: open-issuer
    annotations: {<<: *jwt, jwt-issuer: "https://accounts.google.com", jwt-required-claims: email_verified}
    paths: [/everyone]
    ingresses:
      - {paths: [/staff], annotations: {<<: *jwt, jwt-issuer: "https://accounts.google.com", jwt-required-claims: hd=shop.example}}
      - *fallback
    findings: [InvalidValue accounts.google.com ... hd=, RouteClosed]
    requests:
      - {path: /everyone, expect: 403}
      - {path: /staff, expect: 401}

  - name: claims-with-several-values
    annotations: {<<: *jwt, jwt-required-claims: 'org.role in (editor, "admin")'}
    requests:
      - {headers: *alice}
      - {headers: *bob, expect: 403}

  - name: token-types-and-preflights
    paths: [/typed]
    annotations: {<<: *jwt, jwt-token-type: at+jwt}
    ingresses:
      - {paths: [/api], annotations: {<<: *jwt, jwt-pass-preflight: true, jwt-claim-headers: "X-User: sub"}}
    requests:
      - {path: /typed, headers: *alice, expect: 401}
      - {path: /typed, method: OPTIONS, headers: &preflight {Origin: "https://a.test", Access-Control-Request-Method: PUT}, expect: 401}
      - {path: /api, method: OPTIONS, headers: {<<: *preflight, X-User: root}, expect: {backend: app, saw: {headers: {x-user: null}}}}
      - {path: /api, method: OPTIONS, expect: 401}
      - {path: /api, headers: *preflight, expect: 401}

  - name: shared-rate-limit
    once: true
    paths: [/address]
    annotations: {shared-rate-limit: 1/1h burst 2, limit-status: 503}
    ingresses:
      - {paths: [/claim], annotations: {<<: *jwt, shared-rate-limit: 1/1h, shared-rate-limit-key: "claim:sub"}}
    requests:
      - {path: /address, repeat: 3, concurrency: 1, expect: {status: [200, 200, 503]}}
      - {path: /claim, headers: *alice, repeat: 2, concurrency: 1, expect: {status: [200, 429]}}
      - {path: /claim, headers: *bob}

  - name: the-auth-service-gets-no-forged-claim
    annotations: {<<: *jwt, jwt-claim-headers: "X-Role: org.role", auth-url: "http://<auth>/"}
    requests:
      - {headers: {<<: *alice, Cookie: session=alice, X-Role: root}, expect: {auth: {headers: {x-role: null}}, saw: {headers: {x-role: admin}}}}

  - name: settings-without-effect-on-a-shared-limit
    annotations_only: A route reports these in its condition `PartiallyInvalid`.
    secrets: {consumers: {acme: the-key}}
    ingresses:
      - {paths: [/key], annotations: {shared-rate-limit: 9/1s, shared-rate-limit-key: "header:X-API-Key", api-key-secret: consumers}}
      - {paths: [/token], annotations: {shared-rate-limit: 9/1s, shared-rate-limit-key: "header:Authorization", limit-exempt: <client>}}
    findings: [IgnoredAnnotation count by the consumer header, "IgnoredAnnotation count by claim:sub", IgnoredAnnotation exemption from its limit]

  - name: canaries-have-the-checks-of-the-main-ingress
    paths: [/main]
    annotations: *jwt
    ingresses:
      - {paths: [/main], service: canary, annotations: {canary: true, canary-weight: 100}}
      - {paths: [/open]}
      - {paths: [/open], service: canary, annotations: {<<: *jwt, canary: true, canary-weight: 100}}
    findings: [RouteConflict lacks its access control]
    requests:
      - {path: /main, expect: 401}
      - {path: /main, headers: *alice, expect: {backend: canary}}
      - {path: /open, expect: {backend: app}}

  - name: invalid-checks
    secrets: {<other_namespace>/keys: {jwks.json: <jwks>}}
    ingresses:
      - {paths: [/1], annotations: {jwt-issuer: issuer}}
      - {paths: [/2], annotations: {jwt-required-claims: sub}}
      - {paths: [/3], annotations: {<<: *jwt, jwt-jwks-url: "https://id.test"}}
      - {paths: [/4], annotations: {<<: *jwt, jwt-algorithms: none}}
      - {paths: [/5], annotations: {<<: *jwt, jwt-claim-headers: "Host: sub"}}
      - {paths: [/6], annotations: {<<: *jwt, jwt-required-claims: role=}}
      - {paths: [/7], annotations: {<<: *jwt, jwt-jwks-secret: missing}}
      - {paths: [/8], annotations: {<<: *jwt, jwt-jwks-secret: <other_namespace>/keys}}
      - {paths: [/9], annotations: {jwt-issuer: "https://id.test", jwt-audiences: shop}}
      - {paths: [/10], annotations: {shared-rate-limit-key: address}}
      - {paths: [/11], annotations: {plugins: absent}}
      - {paths: [/12], annotations: {plugins: "[{name: absent, setings: {}}]"}}
      - {paths: [/13], annotations: {plugins: "[{"}}
      - {paths: [/14], annotations: {firewall: absent}}
      - {paths: [/15], annotations: {jwt-isuer: issuer}}
      - {paths: [/16], annotations: {shared-rate-limit: 1/48h}}
      - *fallback
    findings:
      - InvalidValue haptic.rs/jwt-audiences
      - InvalidValue haptic.rs/jwt-required-claims
      - InvalidValue haptic.rs/jwt-claim-headers
      - InvalidValue haptic.rs/shared-rate-limit-key
      - InvalidValue exclude each other
      - InvalidValue haptic.rs/jwt-algorithms
      - InvalidValue haptic.rs/plugins
      - InvalidValue did you mean
      - InvalidValue 1 request per day
      - ReferenceNotPermitted
      - UnresolvedReference the JWT check ... missing
      - UnresolvedReference request_checks.allowed_urls
      - UnresolvedReference the plugin absent
      - UnresolvedReference no firewall
      - RouteClosed
    requests:
      - {path: [/1, /2, /3, /4, /5, /6, /7, /8, /9, /10, /11, /12, /13, /14, /15, /16], headers: *alice, expect: 403}
      - {expect: {backend: other}}
