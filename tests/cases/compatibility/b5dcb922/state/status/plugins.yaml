- name: released
  namespace: haptic
  conditions:
  - lastTransitionTime: 2026-12-30T19:39:18Z
    message: the module is available
    reason: Succeeded
    status: 'True'
    type: Fetched
  - lastTransitionTime: 2026-12-30T19:39:18Z
    message: the module matches the pinned digest
    reason: Succeeded
    status: 'True'
    type: Verified
  - lastTransitionTime: 2026-12-30T19:39:18Z
    message: the module is a component that this version of haptic supports
    reason: Succeeded
    status: 'True'
    type: Compiled
  - lastTransitionTime: 2026-12-30T19:39:18Z
    message: the plugin accepted its configuration
    reason: Succeeded
    status: 'True'
    type: Ready
  contracts:
  - request
  witGeneration: 1.1.0
  sha256: bb9060e06d996f22f0ad364399247b457c5d220db9b212dc3b30383fcb288c8a
  filters: []
  fromCache: true
  compileMilliseconds: 7
  loadMilliseconds: 7
  calls: 0
  failures: 0
  timeouts: 0
  memoryDenials: 0
  memoryPeakBytes: 1116464
  traps: 0
  droppedNotes: 0
  totalMicroseconds: 0
- name: builtin:routes
  contracts:
  - template-filter
  witGeneration: 1.1.0
  sha256: cba2e18e98f8799334e1d5a2056e0b6313cbda0c0b95e22006b637f3a620768c
  meanCallNanos: 184418
  filters:
  - haptic_route_entries
  - haptic_default_annotations
  - haptic_default_access
  - haptic_default_checks
  - haptic_annotation_precedence
  - haptic_basic_annotations
  - haptic_unhandled_annotations
  - haptic_ingress_options
  - haptic_ingress_canary
  - haptic_ingress_host_claims
  - haptic_ingress_host_owner
  - haptic_ingress_owned_spec
  - haptic_ingress_guards
  - haptic_ingress_routes
  - haptic_ingress_failed_path
  - haptic_ingress_certificate
  - haptic_policy_options
  - haptic_policy_annotations
  - haptic_policy_target
  - haptic_policy_status
  - haptic_backend_protocol
  - haptic_backend_resilience
  - haptic_nearby_endpoints
  fromCache: true
  compileMilliseconds: 91
  loadMilliseconds: 92
  calls: 59
  failures: 0
  timeouts: 0
  memoryDenials: 0
  memoryPeakBytes: 1579888
  traps: 0
  droppedNotes: 0
  totalMicroseconds: 10880
