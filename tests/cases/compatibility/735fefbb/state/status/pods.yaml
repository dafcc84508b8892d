local:
  outcome: serving
  since: 2026-12-27T05:20:29Z
  haproxy: 3.4.7-1
  appliedPlan: 5dfa54a5180e54615ba847a9baa9c0fe66290527c1b510f3501d08991d22bc51
  appliedAt: 2026-12-27T05:20:29Z
  runningPlan: 5dfa54a5180e54615ba847a9baa9c0fe66290527c1b510f3501d08991d22bc51
  mode: runtime
  operations: 3
  reasons: []
  reloads: 0
  consecutiveErrors: 0
