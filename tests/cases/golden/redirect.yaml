# The engine responds instead of the backend.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: shop
  namespace: shop
  annotations:
    haptic.rs/redirect: https://new.example/
    haptic.rs/redirect-code: "308"
spec:
  ingressClassName: haptic
  rules:
    - host: shop.example
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: app, port: {number: 80}}}}
