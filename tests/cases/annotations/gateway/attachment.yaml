# What a RoutePolicy applies to, which of several wins, and their statuses.
defaults:
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
anchors:
  label: [&a [{name: X-From, value: a}], &b [{name: X-From, value: b}], &c [{name: X-From, value: c}]]
  accepted: &accepted Accepted=True/Accepted
cases:
  - name: gateway
    gateway: {}
    routes:
      - {rules: [{path: /own}]}
      - {namespace: <other_namespace>, rules: [{path: /tenant}]}
    policies: [{targets: [Gateway/edge], allowList: [<net>.7]}]
    statuses: {haptic_routepolicies/policy-1: {Gateway/edge: *accepted}}
    requests:
      - {path: [/own, /tenant], scheme: both, expect: 403}
      - {path: [/own, /tenant], scheme: both, source: 7, expect: {backend: app}}

  - name: listener
    gateway: {}
    routes: [{}]
    policies: [{targets: [Gateway/edge/http], allowList: [<net>.7]}]
    statuses: {haptic_routepolicies/policy-1: {Gateway/edge/http: *accepted}}
    requests:
      - {scheme: http, expect: 403}
      - {scheme: http, source: 7}
      - {scheme: https}

  - name: listener-set
    gateway: {allowedListeners: {namespaces: {from: All}}}
    objects:
      - apiVersion: gateway.networking.k8s.io/v1
        kind: ListenerSet
        metadata: {name: team, namespace: <other_namespace>}
        spec:
          parentRef: {name: edge, namespace: <namespace>}
          listeners:
            - {name: one, protocol: HTTP, port: 8080, hostname: one.<host>}
            - {name: http, protocol: HTTP, port: 8080, hostname: two.<host>}
    routes:
      - {}
      - {namespace: <other_namespace>, parentRefs: [{kind: ListenerSet, name: team}], hostnames: [one.<host>, two.<host>]}
    policies:
      - {targets: [Gateway/edge], denyList: [<net>.9]}
      - {targets: [Gateway/edge/http], denyList: [<net>.10]}
      - {name: set, namespace: <other_namespace>, targets: [ListenerSet/team], allowList: [<net>.7, <net>.9, <net>.10]}
      - {name: one, namespace: <other_namespace>, targets: [ListenerSet/team/one], allowList: [<net>.8, <net>.9]}
    statuses:
      haptic_routepolicies/<other_namespace>/set: {ListenerSet/team: *accepted}
      haptic_routepolicies/<other_namespace>/one: {ListenerSet/team/one: *accepted}
    requests:
      - {scheme: http}
      - {scheme: http, source: 10, expect: 403}
      - {scheme: http, host: two.<host>, expect: 403}
      - {scheme: http, host: two.<host>, source: 7}
      - {scheme: http, host: two.<host>, source: 9, expect: 403}
      # The Gateway's listener of the same name is another one.
      - {scheme: http, host: two.<host>, source: 10}
      - {scheme: http, host: one.<host>, source: 7, expect: 403}
      - {scheme: http, host: one.<host>, source: 8}
      - {scheme: http, host: one.<host>, source: 9, expect: 403}

  - name: route-and-rule
    routes:
      - {name: whole, rules: [{path: /a}, {path: /b}]}
      - {name: part, rules: [{name: admin, path: /admin}, {name: rest}]}
      - {name: whole, namespace: <other_namespace>, rules: [{path: /tenant}]}
    policies: [{targets: [HTTPRoute/whole, HTTPRoute/part/admin], allowList: [<net>.7]}]
    statuses:
      haptic_routepolicies/policy-1: {HTTPRoute/whole: *accepted, HTTPRoute/part/admin: *accepted}
      httproutes/part: {Gateway/edge: Accepted=True ResolvedRefs=True}
    requests:
      - {path: [/a, /b, /admin], expect: 403}
      - {path: [/a, /b, /admin], source: 7}
      - {path: [/, /tenant]}

  - name: grpc-route
    routes:
      - kind: GRPCRoute
        rules:
          - {name: admin, matches: [{method: {service: shop.Admin}}], service: h2c}
          - {matches: [{method: {service: shop.Staff}}], service: h2c, policy: staff}
          - {service: h2c}
    policies:
      - {targets: [GRPCRoute/route-1/admin], allowList: [<net>.7]}
      - {name: staff, allowList: [<net>.7]}
    statuses:
      haptic_routepolicies/policy-1: {GRPCRoute/route-1/admin: *accepted}
      haptic_routepolicies/staff: {GRPCRoute/route-1: *accepted}
    requests:
      - &call {path: [/shop.Admin/Get, /shop.Staff/Get], http2: true, body: 5, headers: {Content-Type: application/grpc}, source: 7, expect: {backend: h2c}}
      - {<<: *call, source: 8, expect: {status: {200: [0, 1], 403: [0, 1]}, backend: none}}
      - {<<: *call, source: 8, path: /shop.Cart/Get}

  - name: ingress
    annotations: {haptic.rs/allow-list: <net>.8, haptic.rs/response-headers: "X-From: annotation"}
    ingresses: [{paths: [/beside]}]
    policies: [{targets: [Ingress/ingress-1], allowList: [<net>.7]}]
    statuses: {haptic_routepolicies/policy-1: {Ingress/ingress-1: *accepted}}
    requests:
      - {source: 7, expect: {headers: {x-from: annotation}}}
      - {source: 8, expect: 403}
      - {path: /beside}

  - name: named-by-an-ingress
    annotations: {haptic.rs/route-policy: "office, label", haptic.rs/allow-list: <net>.8}
    ingresses: [{paths: [/beside]}, {paths: [/both], annotations: {haptic.rs/route-policy: targeted}}]
    policies:
      - {name: targeted, targets: [Ingress/ingress-1, Ingress/ingress-3], allowList: [<net>.9], denyList: [<net>.6]}
      - {name: label, maxBodySize: 1k, responseHeaders: *a}
      - {name: office, allowList: [<net>.6, <net>.7], maxBodySize: 2k}
    findings: [Conflicted ingress-1 ... spec.maxBodySize of RoutePolicy label, IgnoredAnnotation haptic.rs/allow-list]
    forbidden_findings: [UnusedPolicy, RouteClosed, InvalidValue]
    statuses:
      haptic_routepolicies/office: {Ingress/ingress-1: *accepted}
      haptic_routepolicies/label: {Ingress/ingress-1: *accepted}
      haptic_routepolicies/targeted: {Ingress/ingress-1: *accepted, Ingress/ingress-3: *accepted}
    requests:
      - {source: 7, expect: {headers: {x-from: a}}}
      - {source: 6, expect: 403}
      - {source: 8, expect: 403}
      - {source: 9, expect: 403}
      - {source: 10, expect: 403}
      - {path: /beside}
      - {path: /both, source: 9}
      - {path: /both, expect: 403}

  - name: named-check-wins-over-a-targeting-one
    annotations: {haptic.rs/route-policy: blog}
    reload: true
    secrets: {keys: {jwks.json: <jwks>}}
    policies:
      - {targets: [Ingress/ingress-1], jwtIssuer: issuer, jwtAudiences: [shop], jwtJwksSecret: keys, jwtAlgorithms: [HS256]}
      - {name: blog, jwtIssuer: issuer, jwtAudiences: [blog], jwtJwksSecret: keys, jwtAlgorithms: [HS256]}
    requests:
      - {expect: 401}
      - {headers: {Authorization: Bearer <alice_token>}, expect: 401}
      - {headers: {Authorization: Bearer <bob_token>}, expect: {backend: app}}

  - name: extension-ref
    routes:
      - name: rules
        rules:
          - {path: /rule, policy: office}
          - path: /backend
            backendRefs:
              - {name: app, port: 9000, filters: [{type: ExtensionRef, extensionRef: {group: haptic.rs, kind: RoutePolicy, name: office}}]}
          - {path: /two, policy: office, filters: [{type: ExtensionRef, extensionRef: {group: haptic.rs, kind: RoutePolicy, name: label}}]}
          - {}
      - {name: second, rules: [{path: /second, policy: office}]}
    policies:
      - {name: office, allowList: [<net>.7]}
      - {name: label, responseHeaders: *a}
      - {name: unused, allowList: [<net>.8]}
    statuses:
      haptic_routepolicies/office: {HTTPRoute/rules: *accepted, HTTPRoute/second: *accepted}
      haptic_routepolicies/unused: {}
      httproutes/rules: {Gateway/edge: Accepted=True ResolvedRefs=True}
    requests:
      - {path: [/rule, /backend, /two, /second], expect: 403}
      - {path: [/rule, /backend, /second], source: 7, expect: {headers: {x-from: null}}}
      - {path: /two, source: 7, expect: {headers: {x-from: a}}}
      - {path: /}

  - name: specific-wins-within-a-route
    routes: [{rules: [{name: rule, path: /rule}, {name: filter, path: /filter, policy: filter}, {}]}]
    policies:
      - {name: route, targets: [HTTPRoute/route-1], allowList: [<net>.7], maxBodySize: 1k, upstreamHost: inner.test}
      - {name: rule, targets: [HTTPRoute/route-1/rule, HTTPRoute/route-1/filter], allowList: [<net>.8], maxBodySize: 4096}
      - {name: filter, allowList: [<net>.9]}
    statuses:
      haptic_routepolicies/route: {HTTPRoute/route-1: *accepted}
      haptic_routepolicies/rule: {HTTPRoute/route-1/rule: *accepted, HTTPRoute/route-1/filter: *accepted}
    requests:
      - {source: 7, body: 2000, expect: 413}
      - {path: /rule, source: 8, body: 2000, expect: &merged {saw: {headers: {host: inner.test}}}}
      - {path: /filter, source: 9, body: 2000, expect: *merged}
      - {path: /filter, source: 9, body: 5000, expect: 413}
      - {path: [/rule, /filter], source: 7, expect: 403}
      - {path: [/, /filter], source: 8, expect: 403}

  - name: listener-wins-over-its-gateway
    gateway: {}
    routes: [{}]
    policies:
      - {targets: [Gateway/edge], allowList: [<net>.7], responseHeaders: *a}
      - {targets: [Gateway/edge/https], allowList: [<net>.8]}
    requests:
      - {scheme: http, source: 7, expect: {headers: {x-from: a}}}
      - {scheme: http, source: 8, expect: 403}
      - {scheme: https, source: 8, expect: {headers: {x-from: a}}}
      - {scheme: https, source: 7, expect: 403}

  - name: outer-fields-are-defaults
    gateway: {}
    routes: [{}, {namespace: <other_namespace>, rules: [{path: /own}]}]
    policies:
      - {targets: [Gateway/edge], upstreamHost: outer.test, affinityCookie: outer}
      - {namespace: <other_namespace>, targets: [HTTPRoute/route-2], upstreamHost: inner.test, affinityCookie: inner}
    requests:
      - {expect: {saw: {headers: {host: outer.test}}, headers: {set-cookie: "~^outer="}}}
      - {path: /own, expect: {saw: {headers: {host: outer.test}}, headers: {set-cookie: "~^inner="}}}

  # The names sort in the opposite order of the ages.
  - name: conflict
    routes: [{}, {rules: [{path: /free}]}]
    policies:
      - {name: c-oldest, targets: [HTTPRoute/route-1], responseHeaders: *a, denyList: [<net>.7], maxBodySize: 1k}
      - {name: b-differs, targets: [HTTPRoute/route-1, HTTPRoute/route-2], responseHeaders: *b, upstreamHost: inner.test}
      - {name: a-agrees, targets: [HTTPRoute/route-1], denyList: [<net>.8], maxBodySize: 1k}
    findings: [Conflicted b-differs ... responseHeaders]
    statuses:
      haptic_routepolicies/c-oldest: {HTTPRoute/route-1: *accepted}
      haptic_routepolicies/b-differs: {HTTPRoute/route-1: Accepted=False/Conflicted, HTTPRoute/route-2: *accepted}
      haptic_routepolicies/a-agrees: {HTTPRoute/route-1: *accepted}
    requests:
      - {expect: {headers: {x-from: a}, saw: {headers: {host: inner.test}}}}
      - {source: 7, expect: 403}
      - {source: 8, expect: 403}
      - {path: /free, source: 7, expect: {headers: {x-from: b}}}

  - name: conflict-on-an-ingress
    policies:
      - {name: older, targets: [Ingress/ingress-1], allowList: [<net>.7]}
      - {name: newer, targets: [Ingress/ingress-1], allowList: [<net>.8], responseHeaders: *c}
    findings: [Conflicted newer ... allowList, RouteClosed]
    statuses:
      haptic_routepolicies/older: {Ingress/ingress-1: *accepted}
      haptic_routepolicies/newer: {Ingress/ingress-1: Accepted=False/Conflicted}
    requests:
      - {source: 7, expect: 403}
      - {source: 8, expect: 403}

  - name: protections-of-the-same-rank
    annotations: {haptic.rs/route-policy: "office, home"}
    host: named.<host>
    routes:
      - rules:
          - {path: /lists, filters: [&office {type: ExtensionRef, extensionRef: {group: haptic.rs, kind: RoutePolicy, name: office}}, &home {type: ExtensionRef, extensionRef: {group: haptic.rs, kind: RoutePolicy, name: home}}]}
          - {path: /headers, policy: user, filters: [{type: ExtensionRef, extensionRef: {group: haptic.rs, kind: RoutePolicy, name: role}}]}
          - {path: /equal, policy: copy, filters: [*office]}
          - {path: /narrower, filters: [*office], backendRefs: [{name: app, port: 9000, filters: [*home]}]}
    policies:
      - {name: office, allowList: [<net>.7]}
      - {name: copy, allowList: [<net>.7]}
      - {name: home, allowList: [<net>.7, <net>.8]}
      - {name: user, removeRequestHeaders: [X-User]}
      - {name: role, removeRequestHeaders: [X-Role]}
    findings: [RouteClosed spec.allowList ... /office, RouteClosed spec.allowList ... /home, RouteClosed spec.removeRequestHeaders]
    requests:
      - {path: [/lists, /headers], source: 7, expect: 403}
      - {path: /equal, source: 7, expect: {backend: app}}
      - {path: /narrower, source: 8, expect: {backend: app}}

  - name: missing-targets
    gateway: {}
    routes: [{rules: [{name: only}]}, {name: foreign, parentRefs: [{name: foreign}]}]
    objects:
      - apiVersion: gateway.networking.k8s.io/v1
        kind: Gateway
        metadata: {name: foreign}
        spec: {gatewayClassName: foreign, listeners: [{name: http, protocol: HTTP, port: 80}]}
    policies:
      - {name: missing, targets: [HTTPRoute/absent, Gateway/absent, Ingress/absent], allowList: [<net>.7]}
      - {name: sections, targets: [HTTPRoute/route-1/absent, Gateway/edge/absent], responseHeaders: *a}
      - {name: foreign, targets: [Gateway/foreign, HTTPRoute/foreign], allowList: [<net>.7]}
      - {name: tenant, namespace: <other_namespace>, targets: [Gateway/edge, HTTPRoute/route-1], allowList: [<net>.7]}
      - {name: unused, allowList: [<net>.7]}
    findings: [TargetNotFound, TargetNotServed Gateway foreign, TargetNotServed HTTPRoute foreign, UnusedPolicy unused]
    statuses:
      haptic_routepolicies/missing:
        Gateway/absent: &not-found Accepted=False/TargetNotFound
        HTTPRoute/absent: *not-found
        Ingress/absent: *not-found
      haptic_routepolicies/sections: {Gateway/edge/absent: *not-found, HTTPRoute/route-1/absent: *not-found}
      haptic_routepolicies/foreign: {}
      haptic_routepolicies/<other_namespace>/tenant: {Gateway/edge: *not-found, HTTPRoute/route-1: *not-found}
    requests: [{scheme: both, expect: {headers: {x-from: null}}}]

  - name: fields-for-ingresses
    routes: [{}]
    policies:
      - {targets: [HTTPRoute/route-1], hostAliases: [alias.<host>], useRegex: true, canary: true, responseHeaders: *a}
    statuses: {httproutes/route-1: {Gateway/edge: Accepted=True PartiallyInvalid=True}}
    requests:
      - {expect: {headers: {x-from: a}}}
      - {host: alias.<host>, expect: 404}

  - name: groups-of-a-pattern
    routes: [{rules: [{matches: [{path: {type: RegularExpression, value: "/old/([a-z]+)/(.*)"}}]}]}]
    policies: [{targets: [HTTPRoute/route-1], rewriteTarget: /new/$2/$1}]
    requests: [{path: "/old/a/b/c?x=1", expect: {saw: {path: "/new/b/c/a?x=1"}}}]
