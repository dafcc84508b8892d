# The older Ingress keeps its path.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: shop
  namespace: shop
  creationTimestamp: 2024-01-01T00:00:00Z
spec:
  ingressClassName: haptic
  rules:
    - host: existing.example
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: other, port: {number: 80}}}}
