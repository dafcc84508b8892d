# The routes that the release has served first. No object has a creationTimestamp.
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: haptic}
spec: {controller: haptic.rs/ingress}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shared, namespace: shop, annotations: {haptic.rs/share-hosts-with: blog}}
spec:
  ingressClassName: haptic
  rules:
    - host: shared.localhost
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: web, port: {name: http}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: pay, namespace: shop}
spec:
  ingressClassName: haptic
  rules:
    - host: contested.localhost
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: web, port: {name: http}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: tolerated, namespace: shop}
spec:
  ingressClassName: haptic
  rules:
    - host: tolerated.internal
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: web, port: {name: http}}}}
