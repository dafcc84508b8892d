apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: solver
  namespace: shop
spec:
  rules:
    - host: shop.example
      http: {paths: [{path: /.well-known/acme-challenge/token, pathType: ImplementationSpecific, backend: {service: {name: web, port: {number: 80}}}}]}
