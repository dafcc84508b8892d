# One route of each kind for the route list.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: items
  namespace: shop
  annotations: {haptic.rs/use-regex: "true", haptic.rs/allow-list: 127.0.0.0/8}
spec:
  ingressClassName: haptic
  tls: [{hosts: [items.localhost], secretName: expired}]
  rules:
    - host: items.localhost
      http:
        paths:
          - {path: "/items(/|$)(.*)", pathType: ImplementationSpecific, backend: {service: {name: web, port: {number: 80}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: api-next
  namespace: shop
  annotations: {haptic.rs/canary: "true", haptic.rs/canary-weight: "10"}
spec:
  ingressClassName: haptic
  rules:
    - host: split.localhost
      http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: api, port: {number: 80}}}}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: haptic}
spec: {controllerName: haptic.rs/gateway}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, namespace: shop}
spec:
  gatewayClassName: haptic
  listeners:
    - {name: http, protocol: HTTP, port: 8090}
    - {name: https, protocol: HTTPS, port: 8091, hostname: store.localhost, tls: {certificateRefs: [{name: store}]}}
    - {name: tls, protocol: TLS, port: 8092, tls: {mode: Passthrough}}
    - {name: tcp, protocol: TCP, port: 8093}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: store, namespace: shop}
spec:
  parentRefs: [{name: edge, sectionName: https}]
  rules:
    - matches: [{path: {type: Exact, value: /pay}, headers: [{name: x-key, value: planted-match}]}]
      filters:
        - {type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: x-token, value: planted-header}]}}
      backendRefs: [{name: web, port: 80, weight: 3}, {name: api, port: 80, weight: 1}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata: {name: calls, namespace: shop}
spec:
  parentRefs: [{name: edge, sectionName: http}]
  hostnames: ["*.calls.localhost"]
  rules: [{backendRefs: [{name: api, port: 80}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: lost, namespace: shop}
spec:
  parentRefs: [{name: edge, sectionName: http}]
  hostnames: [lost.localhost]
  rules: [{backendRefs: [{name: missing, port: 80}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata: {name: vault, namespace: shop}
spec:
  parentRefs: [{name: edge, sectionName: tls}]
  hostnames: [vault.localhost]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: TCPRoute
metadata: {name: queue, namespace: shop}
spec:
  parentRefs: [{name: edge, sectionName: tcp}]
  rules: [{backendRefs: [{name: api, port: 80}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: twice, namespace: shop}
spec:
  parentRefs: [{name: edge, sectionName: http}]
  hostnames: [twice.localhost]
  rules: [{backendRefs: [{name: web, port: 80}]}, {backendRefs: [{name: api, port: 80}]}]
