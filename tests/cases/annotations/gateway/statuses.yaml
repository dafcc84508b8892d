# Findings and statuses report the routes and policies that are shadowed, closed or not enforced.
defaults:
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
anchors:
  office: &office {allowList: [<net>.7]}
  partial: &partial Accepted=True PartiallyInvalid=True
cases:
  - name: missing-listener
    gateway: {allowedListeners: {namespaces: {from: Same}}}
    routes: [{}, {name: of-set, parentRefs: [{kind: ListenerSet, name: set}]}]
    objects:
      - apiVersion: gateway.networking.k8s.io/v1
        kind: ListenerSet
        metadata: {name: set}
        spec: {parentRef: {name: edge}, listeners: [{name: extra, protocol: HTTP, port: 8090}]}
    policies: [{<<: *office, targets: [Gateway/edge/htps]}]
    findings: [TargetNotFound all its routes are closed, RouteClosed route-1 ... section htps, RouteClosed of-set ... section htps]
    statuses:
      haptic_routepolicies/policy-1: {Gateway/edge/htps: Accepted=False/TargetNotFound}
      httproutes/route-1: {Gateway/edge: Accepted=False}
    requests:
      - {scheme: both, expect: 403}
      - {source: 7, expect: 403}
      - {scheme: http, port: 8090, expect: 403}

  - name: missing-rule
    routes: [{rules: [{name: admin, path: /admin}, {path: /shop}]}, {rules: [{service: other}]}]
    policies: [{<<: *office, targets: [HTTPRoute/route-1/admn]}]
    findings: [TargetNotFound all its routes are closed, RouteClosed route-1 ... section admn]
    statuses: {httproutes/route-1: {Gateway/edge: Accepted=False}}
    requests:
      - {path: [/admin, /shop, /x/..%2Fadmin], expect: 403}
      - {expect: {backend: other}}

  - name: shadowed-rules
    routes:
      - name: old
        age: 1
        rules:
          - {path: /admin}
          - {matches: [{path: {value: /tests}, headers: [&a {name: X-A, value: a}, &b {name: X-B, value: b}]}]}
          - {matches: [{path: {value: /differs}, headers: [*a]}]}
          - {path: /twice}
          - {path: /twice, policy: office}
      - name: new
        rules:
          - {path: /admin, service: other}
          - {matches: [{path: {value: /tests}, headers: [*b, *a]}], service: other}
          - {path: /differs, service: other}
    policies: [{<<: *office, name: office, targets: [HTTPRoute/new]}]
    findings:
      - RouteConflict on HTTPRoute <namespace>/new ... |/admin/ ... policies have no effect
      - RouteConflict on HTTPRoute <namespace>/new ... |/tests/
      - RouteConflict on HTTPRoute <namespace>/old ... |/twice/
    forbidden_findings: [RouteConflict |/differs/, RouteConflict on HTTPRoute <namespace>/old ... |/admin/]
    statuses: {httproutes/new: {Gateway/edge: *partial}}
    requests:
      - {path: [/admin, /tests, /twice], headers: {X-A: a, X-B: b}, expect: {backend: app}}
      - {path: /differs, expect: 403}

  - name: closed-by-a-sibling
    gateway: {}
    routes:
      - {name: site}
      - {name: spared, hostnames: [spared.<host>]}
      - {name: tenant, namespace: <other_namespace>, rules: [{path: /tenant}]}
      - {name: broken, rules: [&broken {matches: [{path: {type: RegularExpression, value: /admin/(}}]}]}
    policies: [{<<: *office, targets: [HTTPRoute/broken]}]
    findings: [InvalidValue broken, RouteClosed on HTTPRoute <namespace>/site]
    forbidden_findings: [RouteClosed /spared, RouteClosed /tenant]
    statuses: {httproutes/site: {Gateway/edge: *partial}}
    requests:
      - {expect: 403}
      - {host: spared.<host>}
      - {path: /tenant}

  - name: closed-by-a-sibling-without-hosts
    gateway: {}
    routes: [{name: site}, {name: broken, hostnames: [], rules: [*broken]}]
    policies: [{<<: *office, targets: [HTTPRoute/broken]}]
    findings: [InvalidValue broken, RouteClosed on HTTPRoute <namespace>/site]
    statuses: {httproutes/site: {Gateway/edge: *partial}}
    requests: [{expect: 403}]

  - name: options-of-a-canary
    ingresses:
      - {annotations: {haptic.rs/upstream-host: both.test}}
      - service: canary
        annotations:
          haptic.rs/canary: true
          haptic.rs/canary-weight: 100
          haptic.rs/load-balance: leastconn
          haptic.rs/upstream-host: both.test
          haptic.rs/max-body-size: 1k
    policies: [{targets: [Ingress/ingress-2], rateLimit: [1/1m]}]
    findings: ["IgnoredAnnotation ingress-2 ... main Ingress: max-body-size, rate-limit ("]
    requests: [{body: 2000, repeat: 3, expect: {backend: canary, saw: {headers: {host: both.test}}}}]

  - name: limits-of-a-prefix
    gateway: {}
    reload: true
    once: true
    routes:
      - name: prefixes
        rules:
          - {path: /shared, policy: shared}
          - {path: /rate, policy: rate}
          - {path: /connections, policy: connections}
          - {path: /body, policy: body}
          - {path: /bandwidth, policy: bandwidth}
          - {path: /same, policy: rate}
          - {path: /stricter, policy: body}
      - name: patterns
        rules:
          - {matches: [{path: {type: RegularExpression, value: "/shared/[0-9]+"}}], service: other, policy: list}
          - {matches: [{path: {type: RegularExpression, value: "/(rate|connections|body|bandwidth)/[0-9]+"}}], service: other}
          - {matches: [{path: {type: RegularExpression, value: "/same/[0-9]+"}}], service: other, policy: rate}
          - {matches: [{path: {type: RegularExpression, value: "/stricter/[0-9]+"}}], service: other, policy: small}
    policies:
      - {name: shared, sharedRateLimit: [1/1h]}
      - {name: rate, rateLimit: [1/1m]}
      - {name: connections, connectionLimit: 2}
      - {name: body, maxBodySize: 2k}
      - {name: small, maxBodySize: 1k}
      - {name: bandwidth, bandwidthLimit: 100k}
      - {name: list, denyList: [<net>.8]}
    findings:
      - RouteConflict patterns ... prefix /shared ... whose limits
      - RouteConflict patterns ... prefix /rate ... whose limits
      - RouteConflict patterns ... prefix /connections ... whose limits
      - RouteConflict patterns ... prefix /body ... whose limits
      - RouteConflict patterns ... prefix /bandwidth ... whose limits
    forbidden_findings: [RouteConflict prefix /same, RouteConflict prefix /stricter]
    requests: [{path: [/shared/1, /rate/1, /body/1], body: 3000, repeat: 3, expect: {backend: other}}]
