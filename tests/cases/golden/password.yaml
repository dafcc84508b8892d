# The password is `secret`.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: shop
  namespace: shop
  annotations:
    haptic.rs/basic-auth-secret: users
spec:
  ingressClassName: haptic
  rules:
    - host: shop.example
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: app, port: {number: 80}}}}
---
apiVersion: v1
kind: Secret
metadata: {name: users, namespace: shop}
stringData: {auth: "ada:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="}
