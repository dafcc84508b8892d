# The policies of TCPRoutes and TLSRoutes.
defaults:
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
  gateway:
    listeners:
      - {name: tcp, protocol: TCP, port: 8090}
      - {name: tcp-2, protocol: TCP, port: 8091}
      - {name: tls, protocol: TLS, port: 8092, tls: {mode: Passthrough}}
      - {name: terminate, protocol: TLS, port: 8093, tls: {mode: Terminate, certificateRefs: [{name: wildcard-tls}]}}
anchors:
  routes: &routes
    - {name: tcp, kind: TCPRoute, listener: tcp}
    - {name: tcp-2, kind: TCPRoute, listener: tcp-2}
    - {name: tls, kind: TLSRoute, listener: tls, rules: [{service: secure}]}
    - {name: terminate, kind: TLSRoute, listener: terminate}
  tcp: &tcp {scheme: http, http2: false, port: 8090}
  tls: &tls {scheme: https, http2: false, port: 8092}
  refused: &refused {status: 0, backend: none}
cases:
  - name: address-lists
    routes: *routes
    policies:
      - {targets: [Gateway/edge], allowList: [<net>.8/30], responseHeaders: [{name: X-From, value: gateway}]}
      - {targets: [TCPRoute/tcp, TLSRoute/tls, TLSRoute/terminate], denyList: [<net>.9]}
    forbidden_findings: [RouteClosed, UnsupportedValue]
    statuses: {tcproutes/tcp: {Gateway/edge/tcp: Accepted=True}}
    requests:
      - {<<: *tcp, source: 8, expect: {backend: app}}
      - {<<: *tcp, source: 9, expect: *refused}
      - {<<: *tcp, expect: *refused}
      - {<<: *tcp, port: 8091, source: 9, expect: {backend: app}}
      - {<<: *tls, source: 8, expect: {backend: secure}}
      - {<<: *tls, source: 9, expect: *refused}
      - {<<: *tls, port: 8093, source: 8, expect: {backend: app}}
      - {<<: *tls, port: 8093, source: 9, expect: *refused}

  - name: connection-limit
    routes: *routes
    policies: [{targets: [TCPRoute/tcp], connectionLimit: 2, limitExempt: [<net>.7]}]
    once: true
    requests:
      - {<<: *tcp, concurrency: 4, headers: &slow {Mock-Delay: 1000}, expect: {status: {200: 2, 0: 2}}}
      - {<<: *tcp, source: 7, concurrency: 4, headers: *slow, expect: {status: {200: 4}}}
      - {<<: *tcp, wait: true}

  - name: proxy-protocol
    reload: true
    routes:
      - {name: tcp, kind: TCPRoute, listener: tcp, rules: [{service: proxied}]}
      - {name: tcp-2, kind: TCPRoute, listener: tcp-2, rules: [{service: proxied}]}
    policies:
      - {targets: [TCPRoute/tcp], proxyProtocol: v2}
      - {targets: [Gateway/edge/tcp-2], proxyProtocol: v1}
    forbidden_findings: [UnsupportedValue]
    requests:
      - {<<: *tcp, source: 7, expect: &from-client {saw: {headers: {Mock-Source: <net>.7}}}}
      - {<<: *tcp, port: 8091, source: 7, expect: *from-client}

  - name: fields-without-effect
    routes: *routes
    policies:
      - {name: route, targets: [TCPRoute/tcp], rateLimit: [10/s]}
      - {name: listener, targets: [Gateway/edge/tcp-2], compression: true}
    findings:
      - UnsupportedValue spec.rateLimit of RoutePolicy <namespace>/route, which needs HTTP
      - UnsupportedValue spec.compression of RoutePolicy <namespace>/listener, which needs HTTP
    statuses: {tcproutes/tcp-2: {Gateway/edge/tcp-2: Accepted=True PartiallyInvalid=True}}
    requests: [*tcp, {<<: *tcp, port: 8091}]
