# The more specific match comes first.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: edge}]
  hostnames: [shop.example]
  rules:
    - backendRefs: [{name: app, port: 80}]
    - matches: [{method: POST, headers: [{name: X-Version, value: "2"}]}]
      backendRefs: [{name: other, port: 80}]
