# The Gateway's policy decides before the route's.
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata: {name: edge, namespace: shop}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge}]
  allowList: [198.51.100.0/24]
---
apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata: {name: existing, namespace: shop}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: existing}]
  denyList: [198.51.100.7]
