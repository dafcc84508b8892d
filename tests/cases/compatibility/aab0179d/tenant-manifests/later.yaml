# The routes that were added while the release ran. By their names, `blog` and `rival` would own the hosts of `shop`.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: guest, namespace: blog}
spec:
  ingressClassName: haptic
  rules:
    - host: shared.localhost
      http:
        paths:
          - {path: /guest, pathType: Prefix, backend: {service: {name: web, port: {name: http}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: pay, namespace: rival}
spec:
  ingressClassName: haptic
  rules:
    - host: contested.localhost
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: web, port: {name: http}}}}
          - {path: /rival, pathType: Prefix, backend: {service: {name: web, port: {name: http}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: skipped, namespace: shop}
spec:
  ingressClassName: haptic
  rules:
    - host: skipped.internal
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: web, port: {name: http}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: excepted, namespace: shop}
spec:
  ingressClassName: haptic
  rules:
    - host: excepted.internal
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: web, port: {name: http}}}}
