# A protected route that exceeds a limit is closed, and its requests reach no wider route of any namespace.
defaults:
  without: [ingress-nginx, haproxytech, haproxy-ingress, nginx]
anchors:
  app: &app {name: app, port: 9000}
  wide: &wide {backendRefs: [*app, *app, *app, *app, *app, *app, *app, *app, *app, *app, *app, *app, *app, *app, *app, *app], path: /admin}
  rules: &rules [*wide, *wide, *wide, *wide, *wide, *wide, *wide, *wide, *wide, *wide, *wide, *wide, *wide, *wide, *wide, *wide]
  large: &large {allowList: [<client>], requestHeaders: [{name: X-A, value: &long <x1000><x1000><x1000>}, {name: X-B, value: *long}, {name: X-C, value: *long}]}
  wildcard: &wildcard {name: wildcard, namespace: <other_namespace>, hostnames: ["*.<host>"], rules: [{service: other}], age: 1}
  closed: &closed {host: a.<host>, path: [/admin, /admin/x, /x/..%2Fadmin], expect: 403}
  open: &open {host: a.<host>, path: /public, expect: {backend: other}}
  exhaust: &exhaust '{% for _ in range(9999 if item.metadata.name is startingwith("heavy") else 0) %}{{ ("x" * 1000000) | length }}{% endfor %}'
cases:
  - name: own-policies
    routes: [{hostnames: [a.<host>], rules: *rules}, *wildcard]
    policies: [&own {<<: *large, targets: [HTTPRoute/route-1]}, *own, *own, *own]
    findings: [InvalidValue counted for each backend, RouteClosed]
    statuses: {httproutes/route-1: {Gateway/edge: Accepted=False/UnsupportedValue}}
    requests: [*closed, *open]

  - name: policies-of-the-gateway
    gateway: {}
    routes: [{hostnames: [a.<host>], rules: *rules}, *wildcard, {name: sibling, hostnames: [a.<host>], rules: [{path: /sibling}]}]
    policies: [&outer {<<: *large, targets: [Gateway/edge]}, *outer, *outer, *outer]
    findings: [InvalidValue counted for each backend, RouteClosed]
    requests: [*closed, *open, {host: a.<host>, path: /sibling, expect: {backend: app}}]

  # The engine's action handles these URLs, and the route's timeout crosses a hop.
  - name: long-url-with-a-timeout
    routes: [{rules: [{timeouts: {request: 30s}}, {path: /short, timeouts: {request: 1s}}]}]
    requests:
      - {path: [/a//<x8000><x8000><x8000>, "/a//b?<x8000><x8000><x8000><x1000><x1000><x1000><x1000>"]}
      - {path: "/short//<x8000>?&deadline=60000&timeout=60000", headers: {Mock-Delay: 3000}, expect: 504}

  # The fuel runs out after a route's translation.
  - name: out-of-fuel
    edited_library: {name: gateway, snippets: [gateway-httproute, gateway-grpcroute], append: *exhaust}
    routes:
      - {name: heavy, hostnames: [a.<host>], rules: [{path: /admin, policy: policy-1}]}
      - {name: heavy-wildcard, hostnames: ["*.b.<host>"], rules: [{path: /admin, policy: policy-1}]}
      - {name: heavy-calls, kind: GRPCRoute, hostnames: [c.<host>], rules: [{matches: [{method: {service: shop.Admin}}], policy: policy-1}]}
      - {name: heavy-public, hostnames: [d.<host>]}
      - *wildcard
    policies: [{allowList: [<client>]}]
    findings: [TemplateFailed out of fuel, RouteClosed]
    requests:
      - *closed
      - *open
      - {<<: *closed, host: x.b.<host>}
      - {host: c.<host>, path: /shop.Admin/Delete, expect: 403}
      - {host: d.<host>, expect: {backend: other}}

  # The fuel runs out before the Ingress has declared any path to close.
  - name: ingress
    edited_library: {name: ingress, snippets: [ingress], before_translation: *exhaust}
    ingresses:
      - {name: heavy, host: a.<host>, paths: [/admin], annotations: {haptic.rs/allow-list: <client>}}
      - {name: heavy-named, host: b.<host>, paths: [/admin], annotations: {haptic.rs/route-policy: policy-1}}
      - {namespace: <other_namespace>, host: "*.<host>", service: other, age: 1}
    policies: [{allowList: [<client>]}]
    findings: [TemplateFailed out of fuel, RouteClosed]
    requests: [*closed, {<<: *closed, host: b.<host>}, *open]

  - name: rules-of-an-ingress
    config: {templateSnippets: {ingress-backend-rules: {template: *exhaust}}}
    ingresses:
      - {name: heavy, host: a.<host>, paths: [/admin], annotations: {haptic.rs/allow-list: <client>}}
      - {namespace: <other_namespace>, host: "*.<host>", service: other, age: 1}
    findings: [TemplateFailed out of fuel]
    requests: [*closed, *open]
