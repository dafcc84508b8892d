# The installation to which every other input is added.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateConfig
metadata: {name: haptic, namespace: haptic}
spec:
  libraryRefs:
    - {name: base, bundled: true}
    - {name: ssl, bundled: true}
    - {name: ingress, bundled: true}
    - {name: annotations, bundled: true}
    - {name: ingress-nginx, bundled: true}
    - {name: haproxytech, bundled: true}
    - {name: haproxy-ingress, bundled: true}
    - {name: gateway, bundled: true}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: haptic}
spec: {controller: haptic.rs/ingress}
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
  listeners: [{name: http, protocol: HTTP, port: 8000}]
---
apiVersion: v1
kind: Service
metadata: {name: app, namespace: shop}
spec: {ports: [{name: http, port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: app, namespace: shop, labels: {kubernetes.io/service-name: app}}
addressType: IPv4
ports: [{name: http, port: 9000}]
endpoints: [{addresses: [192.0.2.1]}]
---
apiVersion: v1
kind: Service
metadata: {name: other, namespace: shop}
spec: {ports: [{name: http, port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: other, namespace: shop, labels: {kubernetes.io/service-name: other}}
addressType: IPv4
ports: [{name: http, port: 9000}]
endpoints: [{addresses: [192.0.2.2]}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: existing
  namespace: shop
  creationTimestamp: 2020-01-01T00:00:00Z
spec:
  ingressClassName: haptic
  rules:
    - host: existing.example
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: app, port: {number: 80}}}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: existing, namespace: shop}
spec:
  parentRefs: [{name: edge}]
  hostnames: [existing.example]
  rules:
    - backendRefs: [{name: app, port: 80}]
