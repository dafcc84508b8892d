local:
  outcome: serving
  since: 2026-12-30T19:39:18Z
  haproxy: 3.4.7-1
  appliedPlan: 161c1f96fe84a1ec5a46e6e6a864473e32c549f7e338ecb2ba45e4db9793ef7f
  appliedAt: 2026-12-30T19:39:18Z
  runningPlan: 161c1f96fe84a1ec5a46e6e6a864473e32c549f7e338ecb2ba45e4db9793ef7f
  mode: runtime
  operations: 3
  reasons: []
  reloads: 0
  consecutiveErrors: 0
