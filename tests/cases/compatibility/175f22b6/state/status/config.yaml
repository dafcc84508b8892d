config: HAProxyTemplateConfig haptic/shop
accepted:
  status: 'True'
  reason: LoadGatePassed
  message: the configuration passed the load gate
  since: 2027-01-02T21:08:21Z
validated:
  status: 'True'
  reason: ValidationSucceeded
  message: HAProxy 3.4.7-1 accepts plan 8c9bb6f8fc6e
  since: 2027-01-02T21:08:21Z
deployed:
  status: 'True'
  reason: AllPodsServe
  message: HAProxy runs the newest render
  since: 2027-01-02T21:08:22Z
observedPlan: 8c9bb6f8fc6e43b3a9872816f304769e12bfafe4029478fd63d90236a6d2c6da
lastReconciliation:
  correlation: 3
  at: 2027-01-02T21:08:23Z
  cause: drift prevention
  outcome: completed
  milliseconds: 144.6
