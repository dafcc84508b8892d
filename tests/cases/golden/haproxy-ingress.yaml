# The annotations of haproxy-ingress become the same policies.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: shop
  namespace: shop
  annotations:
    haproxy-ingress.github.io/allowlist-source-range: 198.51.100.0/24
    haproxy-ingress.github.io/app-root: /home
spec:
  ingressClassName: haptic
  rules:
    - host: shop.example
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: app, port: {number: 80}}}}
