config: HAProxyTemplateConfig haptic/shop
accepted:
  status: 'True'
  reason: LoadGatePassed
  message: the configuration passed the load gate
  since: 2026-12-27T05:20:29Z
validated:
  status: 'True'
  reason: ValidationSucceeded
  message: HAProxy 3.4.7-1 accepts plan 5dfa54a5180e
  since: 2026-12-27T05:20:29Z
deployed:
  status: 'True'
  reason: AllPodsServe
  message: HAProxy runs the newest render
  since: 2026-12-27T05:20:30Z
observedPlan: 5dfa54a5180e54615ba847a9baa9c0fe66290527c1b510f3501d08991d22bc51
lastReconciliation:
  correlation: 3
  at: 2026-12-27T05:20:31Z
  cause: drift prevention
  outcome: completed
  milliseconds: 149.7
