config: HAProxyTemplateConfig haptic/shop
accepted:
  status: 'True'
  reason: LoadGatePassed
  message: the configuration serves
  since: 2026-12-26T02:02:25Z
validated:
  status: 'True'
  reason: ValidationSucceeded
  message: HAProxy 3.4.7-1 accepts plan 7cfd68d61e67
  since: 2026-12-26T02:02:25Z
observedPlan: 7cfd68d61e67eeea341df0c8a67baeab24da2ae7ce7a1c3672e7ccaaa6b4ba44
lastReconciliation:
  correlation: 4
  at: 2026-12-26T02:02:31Z
  cause: drift prevention
  outcome: completed
  milliseconds: 3.8
