# A route whose policy cannot be enforced is closed, and its requests never reach a wider route.
defaults:
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
anchors:
  open: &open {name: open, rules: [{service: other}], age: 1}
  invalid: &invalid Accepted=False/Invalid
  unresolved: &unresolved ResolvedRefs=False
  streams: &streams
    listeners:
      - {name: tcp, protocol: TCP, port: 8090}
      - {name: tcp-2, protocol: TCP, port: 8091}
      - {name: tls, protocol: TLS, port: 8092, tls: {mode: Passthrough}}
  stream-routes: &stream-routes
    - {name: tcp, kind: TCPRoute, listener: tcp}
    - {name: tcp-2, kind: TCPRoute, listener: tcp-2}
    - {name: tls, kind: TLSRoute, listener: tls, rules: [{service: secure}]}
  tcp: &tcp {scheme: http, http2: false, port: 8090}
  tls: &tls {scheme: https, http2: false, port: 8092}
  refused: &refused {status: 0, backend: none}
cases:
  - name: missing-policy
    routes:
      - rules:
          - {path: /rule, policy: absent}
          - {path: /backend, backendRefs: [{name: app, port: 9000, filters: [{type: ExtensionRef, extensionRef: {group: haptic.rs, kind: RoutePolicy, name: absent}}]}]}
          - {path: /kind, filters: [{type: ExtensionRef, extensionRef: {group: haptic.rs, kind: RoutePolicies, name: present}}]}
          - {path: /group, filters: [{type: ExtensionRef, extensionRef: {group: example.test, kind: RoutePolicy, name: present}}]}
          - {path: /served}
      - *open
    policies: [{name: present, cors: true}]
    findings: [UnresolvedReference absent, UnsupportedValue]
    statuses: {httproutes/route-1: {Gateway/edge: ResolvedRefs=False}}
    requests:
      - {path: [/rule, /backend, /kind, /group], expect: {status: 500, backend: none}}
      - {path: [/x/..%2Frule, "/rule;a"], expect: {status: {400: [0, 1], 500: [0, 1]}, backend: none}}
      - {path: /served, expect: {backend: app}}

  - name: invalid-policies
    routes:
      - rules:
          - {name: value, path: /value}
          - {name: misspelt, path: /misspelt}
          - {name: unknown, path: /unknown}
          - {name: annotation, path: /annotation}
          - {name: secret, path: /secret}
          - {name: service, path: /service}
          - {name: ca, path: /ca}
          - {path: /filter, policy: value}
          - {name: skipped, path: /skipped}
      - *open
    secrets: {ca: {ca.crt: <client_ca>}}
    policies:
      - {name: value, targets: [HTTPRoute/route-1/value], allowList: [<client>, 10.0.0.256]}
      - {name: misspelt, targets: [HTTPRoute/route-1/misspelt], allowlist: [<client>]}
      - {name: unknown, targets: [HTTPRoute/route-1/unknown], jwt: {issuer: example.test}}
      - {name: annotation, targets: [HTTPRoute/route-1/annotation], allow-list: [<client>]}
      - {name: secret, targets: [HTTPRoute/route-1/secret], basicAuthSecret: absent}
      - {name: service, targets: [HTTPRoute/route-1/service], authUrl: "http://absent.<namespace>.svc/"}
      - {name: ca, targets: [HTTPRoute/route-1/ca], clientCaSecret: ca}
      - {name: skipped, targets: [HTTPRoute/route-1/skipped], retries: many, timeoutServer: soon, cors: "yes", allowList: [<client>]}
    findings: [RouteClosed, InvalidValue allowList, InvalidValue allowlist, InvalidValue jwt, InvalidValue retries, InvalidValue timeoutServer, InvalidValue cors, InvalidValue, Invalid clientCaSecret, UnresolvedReference absent]
    statuses:
      haptic_routepolicies/value: {HTTPRoute/route-1/value: *invalid}
      haptic_routepolicies/misspelt: {HTTPRoute/route-1/misspelt: *invalid}
      haptic_routepolicies/unknown: {HTTPRoute/route-1/unknown: *invalid}
      haptic_routepolicies/secret: {HTTPRoute/route-1/secret: *unresolved}
      haptic_routepolicies/service: {HTTPRoute/route-1/service: *unresolved}
      haptic_routepolicies/ca: {HTTPRoute/route-1/ca: *invalid}
      haptic_routepolicies/skipped: {HTTPRoute/route-1/skipped: *invalid}
      httproutes/route-1: {Gateway/edge: PartiallyInvalid=True}
    requests:
      - {path: [/value, /misspelt, /unknown, /annotation, /secret, /ca, /filter, /x/..%2Fvalue], scheme: both, expect: 403}
      - {path: /service, expect: {status: 500, backend: none}}
      - {path: /skipped, expect: {backend: app}}
      - {path: /skipped, source: 7, expect: 403}
      - {path: /, expect: {backend: other}}

  # Standalone mode has no API server that would reject these.
  - name: wrong-types
    routes:
      - rules: [{path: /a, policy: a}, {path: /b, policy: b}, {path: /c, policy: c}, {path: /d, policy: d}, {path: /e, policy: e}, {path: /f, policy: f}, {path: /g, policy: g}]
      - *open
    policies:
      - {name: a, allowList: 7}
      - {name: b, allowList: {cidr: <client>}}
      - {name: c, denyList: [[<net>.7]]}
      - {name: d, basicAuthSecret: {name: users}}
      - {name: e, authUrl: true}
      - {name: f, authUrl: "http://<mirror>/", authRequestHeaders: [X-Name]}
      - {name: g, allowList: []}
    findings: [RouteClosed, InvalidValue]
    requests:
      - {path: [/a, /b, /c, /d, /e, /f, /g], expect: 403}

  - name: invalid-policy-of-a-gateway
    gateway: {}
    routes: [{}, {namespace: <other_namespace>, rules: [{path: /tenant}]}]
    policies:
      - {targets: [Gateway/edge/http], allowList: [nonsense]}
      - {namespace: <other_namespace>, targets: [HTTPRoute/route-2], allowList: [<client>]}
    findings: [RouteClosed, InvalidValue allowList]
    statuses: {haptic_routepolicies/policy-1: {Gateway/edge/http: *invalid}}
    requests:
      - {path: [/, /tenant], scheme: http, expect: 403}
      - {path: [/, /tenant], scheme: https}

  - name: invalid-policy-of-an-ingress
    ingresses: [{paths: [/a]}, {paths: [/b]}, {paths: [/c]}, {paths: [/d], tls: true}, {service: other}]
    policies:
      - {targets: [Ingress/ingress-1], jwt: true}
      - {targets: [Ingress/ingress-2], allowList: {cidr: <client>}}
      - {targets: [Ingress/ingress-3/section], allowList: [<net>.7]}
      - {targets: [Ingress/ingress-4], clientCaSecret: absent}
    findings: [RouteClosed, InvalidValue, UnresolvedReference absent]
    statuses:
      haptic_routepolicies/policy-1: {Ingress/ingress-1: *invalid}
      haptic_routepolicies/policy-2: {Ingress/ingress-2: *invalid}
      haptic_routepolicies/policy-3: {Ingress/ingress-3/section: *invalid}
      haptic_routepolicies/policy-4: {Ingress/ingress-4: *unresolved}
    requests:
      - {path: [/a, /b, /c, /d], expect: 403}
      - {path: /, expect: {backend: other}}

  - name: one-invalid-target
    routes: [{}]
    policies:
      - targetRefs: [{group: "", kind: Service, name: app}, {kind: HTTPRoute}, {group: gateway.networking.k8s.io, kind: HTTPRoute, name: route-1}]
        allowList: [<net>.7]
    findings: [InvalidValue, IgnoredPolicy, RouteClosed]
    requests: [{expect: 403}]

  - name: invalid-route
    routes:
      - {name: pattern, rules: [{matches: [{path: {type: RegularExpression, value: "/admin/{id}("}}]}, {path: /valid}]}
      - {name: filter, rules: [{path: /filter, filters: [{type: Unknown}]}]}
      - *open
    policies: [{targets: [HTTPRoute/pattern, HTTPRoute/filter], allowList: [<net>.7]}]
    findings: [InvalidValue, UnsupportedValue Unknown, TargetNotServed HTTPRoute pattern]
    statuses: {haptic_routepolicies/policy-1: {HTTPRoute/pattern: Accepted=False/TargetNotServed, HTTPRoute/filter: Accepted=True}}
    requests:
      - {path: [/admin/1, /valid, /filter, /x/..%2Ffilter], expect: {status: {403: [0, 1], 500: [0, 1]}, backend: none}}

  - name: invalid-route-beside-a-foreign-backend
    routes:
      - {name: pattern, rules: [{matches: [{path: {value: /admin}}, {path: {type: RegularExpression, value: /a(}}]}]}
      - {name: host, hostnames: [second.<host>, Not_A_Host], rules: [{path: /admin}]}
      - {name: open, hostnames: [<host>, second.<host>], rules: [{backendRefs: [{name: other, namespace: <other_namespace>, port: 9000}]}]}
    objects:
      - apiVersion: gateway.networking.k8s.io/v1
        kind: ReferenceGrant
        metadata: {name: services, namespace: <other_namespace>}
        spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: <namespace>}], to: [{group: "", kind: Service}]}
    policies: [{targets: [HTTPRoute/pattern, HTTPRoute/host], allowList: [<net>.7]}]
    findings: [InvalidValue]
    requests:
      - {path: /admin, expect: 403}
      - {path: /admin, host: second.<host>, expect: 403}

  - name: too-many-and-too-large
    routes: [{rules: [{name: most, path: /most}, {name: many, path: /many}, {path: /large, policy: large}]}, *open]
    policies:
      - name: large
        allowList: [<client>]
        requestHeaders: &large [{name: X-A, value: &long <x1000><x1000><x1000>}, {name: X-B, value: *long}]
        responseHeaders: *large
        authRequestHeaders: *large
      - {targets: [HTTPRoute/route-1/many], allowList: [<client>]}
      - &same {targets: [HTTPRoute/route-1/most, HTTPRoute/route-1/many], allowList: [<client>]}
      - *same
      - *same
      - *same
      - *same
      - *same
      - *same
      - *same
      - *same
      - *same
      - *same
      - *same
      - *same
      - *same
      - *same
      - *same
    findings: [RouteClosed, InvalidValue bytes, Conflicted more than 16]
    statuses: {haptic_routepolicies/large: {HTTPRoute/route-1: *invalid}}
    requests:
      - {path: /most, expect: {backend: app}}
      - {path: [/many, /large], expect: 403}

  - name: readings-of-a-path
    routes:
      - rules:
          - {name: admin, path: /admin}
          - {path: /staff, policy: staff}
          - {matches: [{path: {type: Exact, value: /@me}}], policy: staff}
          - {matches: [{path: {value: /api}, method: DELETE}], policy: staff}
          - {matches: [{path: {type: RegularExpression, value: "/v[0-9]/admin"}}], policy: staff}
          - {service: other}
    policies:
      - {targets: [HTTPRoute/route-1/admin], allowList: [<net>.7]}
      - {name: staff, allowList: [<net>.8]}
    requests:
      - {path: [//admin, /%61dmin, /x/../admin, /x/..%2Fadmin, "/admin;a", /admin%5Cx, /x/..%2Fstaff, /%40me, /v1/admin], expect: 403}
      - {path: ["/v1;a/admin", /x/..%2Fv1/admin], expect: &stopped {status: {400: [0, 1], 403: [0, 1]}, backend: none}}
      - {path: [/api/a, /x/..%2Fapi], method: DELETE, expect: *stopped}
      - {path: /api/a, method: delete, expect: *stopped}
      - {path: /admin/x%2F..%2F..%2Fstaff, source: 7, expect: {status: 400, backend: none}}
      - {path: [/api/a, /home/a%2Fb, /administrator], expect: {backend: other}}

  - name: streams-of-a-gateway
    gateway: *streams
    routes: *stream-routes
    policies: [{targets: [Gateway/edge], authUrl: "http://<auth>/"}]
    findings: [RouteClosed spec.authUrl ... needs HTTP]
    forbidden_findings: [UnresolvedReference has the backend]
    requests:
      - {<<: *tcp, expect: *refused}
      - {<<: *tls, expect: *refused}

  - name: access-annotation-on-a-route
    routes: [{annotations: {haptic.rs/allow-list: 10.0.0.0/8}, rules: [{path: /admin}]}, *open]
    policies: [{targets: [HTTPRoute/route-1], allowList: [<client>]}]
    findings: [RouteClosed]
    statuses: {httproutes/route-1: {Gateway/edge: Accepted=False}}
    requests: [{path: /admin, expect: 403}]

  - name: named-policy-is-missing
    ingresses:
      - {paths: [/missing], annotations: {haptic.rs/route-policy: absent}}
      - {paths: [/one-of-two], annotations: {haptic.rs/route-policy: "present,absent"}}
      - {paths: [/foreign], annotations: {haptic.rs/route-policy: foreign}}
      - {service: other}
      - {service: canary, annotations: {haptic.rs/canary: true, haptic.rs/canary-weight: 100, haptic.rs/route-policy: absent}}
    policies: [{name: present, cors: true}, {name: foreign, namespace: <other_namespace>, cors: true}]
    findings: [RouteClosed warning ... RoutePolicy <namespace>/absent does not exist]
    statuses: {haptic_routepolicies/present: {Ingress/ingress-2: Accepted=True}}
    requests:
      - {path: [/missing, /x/..%2Fmissing, /one-of-two, /foreign], expect: 403}
      - {expect: {backend: other}}

  - name: named-policy-is-unusable
    ingresses:
      - {paths: [/invalid], annotations: {haptic.rs/route-policy: invalid}}
      - {paths: [/unresolved], annotations: {haptic.rs/route-policy: unresolved}}
      - {paths: [/empty], annotations: {haptic.rs/route-policy: ""}}
      - {paths: [/qualified], annotations: {haptic.rs/route-policy: <namespace>/present}}
      - {paths: [/typo], annotations: {haptic.rs/rote-policy: present}}
      - {paths: [/plural], annotations: {haptic.rs/routePolicies: present}}
      - {paths: [/short], annotations: {haptic.rs/policy: present}}
      - {service: other}
    policies: [{name: present, cors: true}, {name: invalid, allowList: [nowhere]}, {name: unresolved, basicAuthSecret: absent}]
    findings:
      - RouteClosed
      - UnresolvedReference absent
      - InvalidValue allowList
      - InvalidValue haptic.rs/route-policy must have
      - InvalidValue did you mean haptic.rs/route-policy
    statuses:
      haptic_routepolicies/invalid: {Ingress/ingress-1: *invalid}
      haptic_routepolicies/unresolved: {Ingress/ingress-2: *unresolved}
    requests:
      - {path: [/invalid, /unresolved, /empty, /qualified, /typo, /plural, /short], expect: 403}
      - {expect: {backend: other}}

  - name: route-with-the-annotation-of-ingresses
    routes: [{annotations: {haptic.rs/route-policy: policy-1}, rules: [{path: /admin}]}, *open]
    policies: [{allowList: [<net>.7]}]
    findings: [RouteClosed]
    requests: [{path: /admin, expect: 403}, {expect: {backend: other}}]

  - name: misplaced-keys-of-routes
    service_annotations: {canary: {haptic.rs/allow-list: 192.0.2.0/24}}
    routes:
      - {annotations: {haptic.io/route-policy: office}, rules: [{path: /prefix}]}
      - {annotations: {nginx.org/basic-auth-secret: users}, rules: [{path: /foreign}, {path: /protected, policy: policy-1}]}
      - {rules: [{path: /service, service: canary}, {path: /served}]}
      - *open
    policies: [{allowList: [<client>]}]
    findings: [RouteClosed haptic.io/route-policy, RouteClosed nginx.org/basic-auth-secret, RouteClosed on Service <namespace>/canary]
    requests:
      - {path: [/prefix, /foreign, /service], expect: 403}
      - {path: [/protected, /served], expect: {backend: app}}
