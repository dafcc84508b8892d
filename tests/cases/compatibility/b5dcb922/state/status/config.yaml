config: HAProxyTemplateConfig haptic/shop
accepted:
  status: 'True'
  reason: LoadGatePassed
  message: the configuration passed the load gate
  since: 2026-12-30T19:39:18Z
validated:
  status: 'True'
  reason: ValidationSucceeded
  message: HAProxy 3.4.7-1 accepts plan 161c1f96fe84
  since: 2026-12-30T19:39:18Z
deployed:
  status: 'True'
  reason: AllPodsServe
  message: HAProxy runs the newest render
  since: 2026-12-30T19:39:18Z
observedPlan: 161c1f96fe84a1ec5a46e6e6a864473e32c549f7e338ecb2ba45e4db9793ef7f
lastReconciliation:
  correlation: 3
  at: 2026-12-30T19:39:20Z
  cause: drift prevention
  outcome: completed
  milliseconds: 50.5
