ancestors:
- ancestorRef:
    group: networking.k8s.io
    kind: Ingress
    name: account
    namespace: shop
  conditions:
  - lastTransitionTime: '2026-12-30T19:39:17Z'
    message: ''
    reason: Accepted
    status: 'True'
    type: Accepted
  - lastTransitionTime: '2026-12-30T19:39:17Z'
    message: ''
    reason: ResolvedRefs
    status: 'True'
    type: ResolvedRefs
  controllerName: haptic.rs/ingress
