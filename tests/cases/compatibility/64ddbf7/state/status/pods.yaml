local:
  outcome: serving
  since: 2026-12-26T02:02:25Z
  haproxy: 3.4.7-1
  appliedPlan: 7cfd68d61e67eeea341df0c8a67baeab24da2ae7ce7a1c3672e7ccaaa6b4ba44
  appliedAt: 2026-12-26T02:02:25Z
  runningPlan: 7cfd68d61e67eeea341df0c8a67baeab24da2ae7ce7a1c3672e7ccaaa6b4ba44
  mode: runtime
  operations: 3
  reasons: []
  reloads: 0
  consecutiveErrors: 0
