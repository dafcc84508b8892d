# Two backends share a rule.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: edge}]
  hostnames: [shop.example]
  rules:
    - backendRefs: [{name: app, port: 80, weight: 9}, {name: other, port: 80, weight: 1}]
