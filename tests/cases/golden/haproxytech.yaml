# The annotations of haproxytech become the same policies.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: shop
  namespace: shop
  annotations:
    haproxy.org/allow-list: 198.51.100.0/24
    haproxy.org/set-host: app.internal
spec:
  ingressClassName: haptic
  rules:
    - host: shop.example
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: app, port: {number: 80}}}}
