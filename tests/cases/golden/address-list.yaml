# Address lists are data in the maps.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: shop
  namespace: shop
  annotations:
    haptic.rs/allow-list: 198.51.100.0/24
    haptic.rs/deny-list: 198.51.100.7
spec:
  ingressClassName: haptic
  rules:
    - host: shop.example
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: app, port: {number: 80}}}}
