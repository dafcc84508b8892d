# The libraries of edition v1 close what they cannot enforce, and nothing else.
defaults:
  # Only the libraries of edition v1 have this snippet.
  config: {templateSnippets: {annotation-form/unused: {template: "{# none #}"}}}
  settings: {tls_passthrough: true}
  reload: true
anchors:
  open: &open {name: open, rules: [{service: other}], age: 1}
  list: &list {allowList: [<client>]}
  key: &key {haptic.rs/api-key-secret: keys}
  refused: &refused {status: 0, backend: none}
  denied: &denied {status: {400: [0, 1], 403: [0, 1]}, backend: none}
cases:
  - name: ingresses
    ingresses:
      - {paths: [/target]}
      - {paths: [/named], annotations: {haptic.rs/route-policy: office}}
      - {paths: [/empty], annotations: {haptic.rs/route-policy: ""}}
      - {paths: [/typo], annotations: {haptic.rs/routePolicies: office}}
      - {paths: [/key], annotations: *key}
      - {paths: [/misspelt], annotations: {haptic.rs/apy-key-secret: keys}}
      - {paths: ["/v[0-9]"], path_type: ImplementationSpecific, annotations: {<<: *key, haptic.rs/use-regex: "true"}}
      - {paths: [/key/public], service: other}
      - {service: other, annotations: {haptic.rs/slow-start: 10s}}
    policies: [{targets: [Ingress/ingress-1], <<: *list}]
    findings:
      - RouteClosed ingress-1 ... RoutePolicy
      - RouteClosed ingress-2 ... haptic.rs/route-policy
      - RouteClosed ingress-5 ... haptic.rs/api-key-secret
      - InvalidValue did you mean
      - IgnoredAnnotation haptic.rs/slow-start
    forbidden_findings: [RouteConflict]
    requests:
      - {path: [/target, /named, /empty, /typo, /key, /misspelt, /v1], expect: 403}
      - {path: [/x/..%2Ftarget, "/key;a"], expect: *denied}
      - {path: [/, /key/public], expect: {backend: other}}

  - name: canary
    ingresses:
      - {service: other}
      - {annotations: {<<: *key, haptic.rs/canary: "true", haptic.rs/canary-weight: "100"}}
    findings: [RouteClosed ingress-2]
    requests: [{expect: 403}]

  - name: passthrough
    service: secure
    annotations: {<<: *key, haptic.rs/tls-passthrough: "true"}
    findings: [RouteClosed]
    requests: [{scheme: https, expect: {status: {0: [0, 1], 403: [0, 1]}, backend: none}}]

  # The current tables read these keys with a form or an option that the libraries of edition v1 lack.
  - name: changed-keys
    ingresses:
      - {paths: [/a], annotations: {haproxy.org/ssl-redirect: "false", haproxy.org/cors-enable: "true"}}
      - paths: [/b]
        annotations: {nginx.ingress.kubernetes.io/enable-cors: "true", nginx.ingress.kubernetes.io/cors-allow-origin: "https://a.test"}
    requests:
      - {path: /a, headers: {Origin: "https://b.test"}, expect: {headers: {access-control-allow-origin: "~."}}}
      - {path: /b, headers: {Origin: "https://a.test"}, expect: {headers: {access-control-allow-origin: "https://a.test"}}}
      - {path: /b, headers: {Origin: "https://b.test"}, expect: {headers: {access-control-allow-origin: null}}}

  - name: routes
    routes:
      - rules:
          - {name: admin, path: /admin}
          - {path: /filter, policy: policy-1}
          - {path: /backend, backendRefs: [{name: app, port: 9000, filters: [{type: ExtensionRef, extensionRef: {group: haptic.rs, kind: RoutePolicy, name: absent}}]}]}
          - {path: /external, filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: login, port: 9000}, http: {}}}]}
          - {name: served, path: /served}
      - {rules: [{path: /whole}]}
      - {rules: [{name: admin, path: /typo}]}
      - {annotations: *key, rules: [{path: /key}]}
      - *open
    policies: [{targets: [HTTPRoute/route-1/admin, HTTPRoute/route-2, HTTPRoute/route-3/amdin], <<: *list}]
    findings: [RouteClosed route-1, RouteClosed route-2, RouteClosed route-4, Invalid not enforced]
    statuses: {httproutes/route-2: {Gateway/edge: PartiallyInvalid=True}}
    requests:
      - {path: [/admin, /filter, /backend, /external, /whole, /typo, /key], expect: 403}
      - {path: [/x/..%2Fadmin, "/whole;a"], expect: *denied}
      - {path: /served, expect: {backend: app}}
      - {expect: {backend: other}}

  - name: listeners
    gateway: {allowedListeners: {namespaces: {from: All}}}
    objects: &set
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
      - &of-set {namespace: <other_namespace>, parentRefs: [{kind: ListenerSet, name: team}], hostnames: [one.<host>, two.<host>]}
    policies:
      - {targets: [Gateway/edge/http], <<: *list}
      - {namespace: <other_namespace>, targets: [ListenerSet/team/one], <<: *list}
    findings: [RouteClosed route-1, RouteClosed route-2]
    requests:
      - {scheme: http, expect: 403}
      - {scheme: https}
      - {scheme: http, host: one.<host>, expect: 403}
      - {scheme: http, host: two.<host>}

  - name: gateway
    gateway:
      allowedListeners: {namespaces: {from: All}}
      listeners:
        - {name: tcp, protocol: TCP, port: 8090}
        - {name: tls, protocol: TLS, port: 8092, tls: {mode: Passthrough}}
    objects: *set
    routes:
      - {}
      - *of-set
      - {name: tcp, kind: TCPRoute, listener: tcp}
      - {name: tls, kind: TLSRoute, listener: tls, rules: [{service: secure}]}
    policies: [{targets: [Gateway/edge], <<: *list}]
    findings: [RouteClosed route-2, RouteClosed tcp, RouteClosed tls]
    requests:
      - {scheme: both, expect: 403}
      - {scheme: http, host: two.<host>, expect: 403}
      - {scheme: http, http2: false, port: 8090, expect: *refused}
      - {scheme: https, http2: false, port: 8092, expect: *refused}

  - name: rival-listeners
    settings: &untrusted {untrusted_tenants: true}
    gateway: {allowedListeners: {namespaces: {from: All}}}
    objects:
      - apiVersion: gateway.networking.k8s.io/v1
        kind: ListenerSet
        metadata: {name: team, namespace: <other_namespace>}
        spec:
          parentRef: {name: edge, namespace: <namespace>}
          listeners:
            - {name: exact, protocol: HTTP, port: 8080, hostname: <host>}
            - {name: wildcard, protocol: HTTP, port: 8080, hostname: "*.a.<host>"}
            - {name: free, protocol: HTTP, port: 8080, hostname: free.<host>}
    routes:
      - {hostnames: [<host>, www.a.<host>]}
      - {namespace: <other_namespace>, parentRefs: [{kind: ListenerSet, name: team}], hostnames: [], rules: [{service: other}]}
    findings: [HostnameConflict, RouteConflict route-2]
    requests:
      - {scheme: http, expect: {backend: app}}
      - {scheme: http, host: www.a.<host>, expect: {backend: app}}
      - {scheme: http, host: free.<host>, expect: {backend: other}}

  - name: rival-closes-nothing
    settings: *untrusted
    ingresses:
      - {}
      - {namespace: <other_namespace>, paths: [/admin], annotations: {<<: *key, haptic.rs/canary: "true"}}
    findings: [RouteConflict]
    requests: [{path: /admin, expect: {backend: app}}]
