apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: catalog
  namespace: shop
  labels: {example.com/public: "true"}
spec:
  rules:
    - host: shop.example
      http: {paths: [{path: /catalog, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
