ancestors:
- ancestorRef:
    group: networking.k8s.io
    kind: Ingress
    name: account
    namespace: shop
  conditions:
  - lastTransitionTime: '2027-01-02T21:08:17Z'
    message: ''
    reason: Accepted
    status: 'True'
    type: Accepted
  - lastTransitionTime: '2027-01-02T21:08:17Z'
    message: ''
    reason: ResolvedRefs
    status: 'True'
    type: ResolvedRefs
  controllerName: haptic.rs/ingress
