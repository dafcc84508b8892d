# With untrusted_tenants, a host of a Gateway belongs to one namespace. The rival's backend is `other`.
defaults:
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
  settings: {untrusted_tenants: true}
  gateway: {allowedListeners: {namespaces: {from: All}}}
anchors:
  rival: &rival {namespace: <other_namespace>, rules: [{service: other}]}
  api: &api {hostnames: [api.<host>], rules: [{path: /v1}]}
  missing: &missing {status: 404, backend: none}
  set: &set {apiVersion: gateway.networking.k8s.io/v1, kind: ListenerSet}
  edge: &edge {name: edge, namespace: <namespace>}
  new: &new {name: rival, namespace: <other_namespace>, creationTimestamp: "2027-01-01T00:00:00Z"}
  old: &old {name: rival, namespace: <other_namespace>, creationTimestamp: "2020-01-01T00:00:00Z"}
  on-set: &on-set {namespace: <other_namespace>, rules: [{service: other}], parentRefs: [{kind: ListenerSet, name: rival}], hostnames: []}
  tls: &tls {certificateRefs: [{name: tls}]}
  wildcard-tls: &wildcard-tls {certificateRefs: [{name: wildcard-tls}]}
  only-own: &only-own {namespaces: {from: Same}}
cases:
  - name: unattached-routes-claim-nothing
    gateway:
      listeners:
        - {name: rival, protocol: HTTP, port: 8080, hostname: "*.rival.<host>"}
        - {name: grpc, protocol: HTTP, port: 8081, allowedRoutes: {namespaces: {from: All}, kinds: [{kind: GRPCRoute}]}}
        - {name: closer, protocol: HTTP, port: 8080, hostname: closer.<host>}
    routes:
      - {<<: *rival, listener: rival, hostnames: [www.rival.<host>, name.<host>]}
      - {<<: *rival, listener: grpc, hostnames: [kind.<host>]}
      - {<<: *rival, parentRefs: [{<<: *edge, port: 8099}], hostnames: [port.<host>]}
      - {<<: *rival, listener: http, hostnames: [closer.<host>]}
      - {hostnames: [name.<host>, kind.<host>, port.<host>, closer.<host>]}
    findings: [NotAllowedByListeners, NoMatchingParent, RouteConflict route-4, NoMatchingListenerHostname route-4]
    requests:
      - {host: name.<host>, expect: {backend: app}}
      - {host: kind.<host>, expect: {backend: app}}
      - {host: port.<host>, expect: {backend: app}}
      - {host: closer.<host>, expect: {backend: app}}
      - {host: www.rival.<host>, scheme: http, expect: {backend: other}}

  - name: a-listener-assigns-its-names
    gateway: {listeners: [{name: own, protocol: HTTP, port: 8080, hostname: "*.own.<host>", allowedRoutes: *only-own}]}
    objects:
      - {<<: *set, metadata: *old, spec: {parentRef: *edge, listeners: [{name: a, protocol: HTTP, port: 8080, hostname: set.own.<host>}]}}
    routes:
      - {<<: *rival, hostnames: [www.own.<host>, "*.<host>"]}
      - *on-set
      - {listener: own, hostnames: [www.own.<host>, api.own.<host>, set.own.<host>]}
    findings: [RouteConflict route-1 ... www.own, HostnameConflict set.own, ListenersNotValid, RouteConflict route-2, NoMatchingListenerHostname route-2]
    requests:
      - {host: www.own.<host>, scheme: http, expect: {backend: app}}
      - {host: api.own.<host>, scheme: http, expect: {backend: app}}
      - {host: set.own.<host>, scheme: http, expect: {backend: app}}
      - {host: www.own.<host>, scheme: https, expect: *missing}
      - {host: api.own.<host>, scheme: https, expect: *missing}
      - {host: free.<host>, expect: {backend: other}}

  - name: newer-wildcard
    routes:
      - *api
      - {hostnames: [deep.a.b.<host>, "*.own.<host>"], rules: [{path: /v1}]}
      - {hostnames: [tested.<host>], rules: [{matches: [{path: {value: /}, headers: [{name: X-Beta, value: "1"}]}, {path: {value: /v1}, method: POST}]}]}
      - {hostnames: [secure.<host>], listener: https}
      - {<<: *rival, hostnames: ["*.<host>"], rules: [{service: other}, {path: /v1/longer, service: other}]}
    findings: [RouteConflict route-5 ... no requests for the hosts of other namespaces]
    requests:
      - {host: api.<host>, path: [/v1, /v1/longer], expect: {backend: app}}
      - {host: api.<host>, path: [/, /login, /login;a, /v2/..%2Flogin], expect: *missing}
      - {host: API.<host>., path: /login, scheme: http, expect: *missing}
      - {host: deep.a.b.<host>, path: /login, expect: *missing}
      - {host: a.own.<host>, path: /login, expect: *missing}
      - {host: a.b.own.<host>, path: /login, expect: *missing}
      - {host: a.b.own.<host>, path: /v1, expect: {backend: app}}
      - {host: tested.<host>, path: [/, /v1], expect: *missing}
      - {host: tested.<host>, headers: {X-Beta: "1"}, expect: {backend: app}}
      - {host: secure.<host>, scheme: http, expect: *missing}
      - {host: secure.<host>, scheme: https, expect: {backend: app}}
      - {host: free.<host>, expect: {backend: other}}
      - {host: a.b.<host>, expect: {backend: other}}

  - name: routes-without-host-names
    routes:
      - {<<: *rival, hostnames: []}
      - {<<: *rival, kind: GRPCRoute, hostnames: []}
      - *api
      - {hostnames: [www.own.<host>], rules: [{path: /v1}]}
      - {hostnames: ["*.own.<host>"], rules: [{path: /static}]}
    findings: [RouteConflict route-1 ... no requests, RouteConflict route-2 ... no requests]
    requests:
      - {host: api.<host>, path: /login, expect: *missing}
      - {host: api.<host>, path: /shop.Cart/Get, body: 5, headers: {Content-Type: application/grpc}, expect: {status: {200: [0, 1], 404: [0, 1]}, backend: none}}
      - {host: www.own.<host>, path: [/v1, /static], expect: {backend: app}}
      - {host: www.own.<host>, path: /login, expect: *missing}
      - {host: a.b.own.<host>, path: /login, expect: *missing}
      - {host: free.<host>, expect: {backend: other}}

  - name: the-gateway-keeps-its-fallback
    routes:
      - {hostnames: [], listener: http, rules: [{backendRefs: [], filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]}
      - {<<: *rival, listener: https}
    forbidden_findings: [RouteConflict]
    requests: [{scheme: http, expect: 302}, {scheme: https, expect: {backend: other}}]

  - name: tls-routes
    gateway: {listeners: [{name: through, protocol: TLS, port: 8444, tls: {mode: Passthrough}}]}
    routes:
      - *api
      - {<<: *rival, kind: TLSRoute, hostnames: ["*.<host>", api.<host>], rules: [{service: secure}]}
    findings: [RouteConflict route-2 ... host api]
    requests:
      - {host: api.<host>, scheme: https, port: 8444, http2: false, expect: {status: 0, backend: none}}
      - {host: free.<host>, scheme: https, port: 8444, http2: false, expect: {backend: secure}}

  - name: newer-listener-set
    objects:
      - <<: *set
        metadata: *new
        spec:
          parentRef: *edge
          listeners:
            - {name: same, protocol: HTTP, port: 8080, hostname: api.<host>}
            - {name: same-tls, protocol: HTTPS, port: 8443, hostname: api.<host>, tls: *wildcard-tls}
            - {name: wide, protocol: HTTP, port: 8080, hostname: "*.<host>"}
            - {name: wide-tls, protocol: HTTPS, port: 8443, hostname: "*.<host>", tls: *wildcard-tls}
            - {name: below, protocol: HTTP, port: 8080, hostname: a.own.<host>}
            - {name: all, protocol: HTTP, port: 8081}
            - {name: free, protocol: HTTPS, port: 8443, hostname: free.<host>, tls: *wildcard-tls}
      # The rejected listeners hold no names.
      - <<: *set
        metadata: {name: third, namespace: <namespace>-third, creationTimestamp: "2028-01-01T00:00:00Z"}
        spec: {parentRef: *edge, listeners: [{name: a, protocol: HTTP, port: 8080, hostname: third.<host>, allowedRoutes: {namespaces: {from: All}}}]}
    routes:
      - *on-set
      - {hostnames: [api.<host>, "*.own.<host>"], rules: [{path: /v1}]}
      - {parentRefs: [{kind: ListenerSet, name: third, namespace: <namespace>-third}], hostnames: []}
    findings:
      - "HostnameConflict listener same: ... has the name api"
      - "HostnameConflict listener wide-tls: ... covers"
      - "HostnameConflict listener all: ... requires a host name"
      - HostnameConflict
      - RouteConflict route-1
    requests:
      - {host: api.<host>, path: /v1, scheme: http, expect: {backend: app}}
      - {host: api.<host>, path: /v1, scheme: https, expect: {backend: app, headers: {mock-certificate: edge.test}}}
      - {host: api.<host>, path: /login, expect: *missing}
      - {host: a.own.<host>, path: /v1, expect: {backend: app}}
      - {host: free.<host>, scheme: https, expect: {backend: other, headers: {mock-certificate: "*.<host>"}}}
      - {host: third.<host>, scheme: http, expect: {backend: app}}

  - name: older-listener-set
    objects:
      - <<: *set
        metadata: *old
        spec:
          parentRef: *edge
          listeners:
            - {name: idle, protocol: HTTPS, port: 8443, hostname: idle.<host>, tls: *tls}
            - {name: wide, protocol: HTTP, port: 8080, hostname: "*.team.<host>"}
            - {name: lent, protocol: HTTP, port: 8080, hostname: "*.lent.<host>", allowedRoutes: {namespaces: {from: All}}}
    routes:
      - {hostnames: [idle.<host>, a.team.<host>, free.<host>]}
      - {<<: *on-set, hostnames: [a.team.<host>]}
      - {parentRefs: [*edge, {kind: ListenerSet, name: rival, namespace: <other_namespace>}], hostnames: [a.lent.<host>]}
    findings: [RouteConflict route-1 ... host idle, RouteConflict route-1 ... host a.team]
    requests:
      - {host: idle.<host>, expect: *missing}
      - {host: a.team.<host>, scheme: http, expect: {backend: other}}
      - {host: a.team.<host>, scheme: https, expect: *missing}
      - {host: a.lent.<host>, expect: {backend: app}}
      - {host: free.<host>, expect: {backend: app}}
