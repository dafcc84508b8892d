local:
  outcome: serving
  since: 2027-01-02T21:08:22Z
  haproxy: 3.4.7-1
  appliedPlan: 8c9bb6f8fc6e43b3a9872816f304769e12bfafe4029478fd63d90236a6d2c6da
  appliedAt: 2027-01-02T21:08:22Z
  runningPlan: 8c9bb6f8fc6e43b3a9872816f304769e12bfafe4029478fd63d90236a6d2c6da
  mode: runtime
  operations: 3
  reasons: []
  reloads: 0
  consecutiveErrors: 0
