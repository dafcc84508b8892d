- name: released
  namespace: haptic
  conditions:
  - lastTransitionTime: 2027-01-02T21:08:21Z
    message: the module is available
    reason: Succeeded
    status: 'True'
    type: Fetched
  - lastTransitionTime: 2027-01-02T21:08:21Z
    message: the module matches the pinned digest
    reason: Succeeded
    status: 'True'
    type: Verified
  - lastTransitionTime: 2027-01-02T21:08:21Z
    message: the module is a component that this version of haptic supports
    reason: Succeeded
    status: 'True'
    type: Compiled
  - lastTransitionTime: 2027-01-02T21:08:21Z
    message: the plugin accepted its configuration
    reason: Succeeded
    status: 'True'
    type: Ready
  contracts:
  - request
  witGeneration: 1.2.0
  sha256: 34ee2755237f1669ece42d4c1c6ad7a0d485d9b5b27e6b5358e5e63adac33878
  filters: []
  fromCache: true
  compileMilliseconds: 27
  loadMilliseconds: 34
  calls: 0
  failures: 0
  timeouts: 0
  memoryDenials: 0
  memoryPeakBytes: 1116784
  traps: 0
  droppedNotes: 0
  totalMicroseconds: 0
- name: builtin:routes
  contracts:
  - template-filter
  witGeneration: 1.2.0
  sha256: 986e3d14410eaa905d0627998059a8100b4d2a3d755d07540a3079cad734edb4
  meanCallNanos: 1435467
  filters:
  - haptic_route
  - haptic_backend
  - haptic_ingress
  - haptic_default_annotations
  - haptic_default_access
  - haptic_default_checks
  - haptic_annotation_precedence
  - haptic_unhandled_annotations
  - haptic_misplaced_annotations
  - haptic_unenforced_keys
  - haptic_ingress_options
  - haptic_ingress_canary
  - haptic_ingress_host_claims
  - haptic_ingress_host_owner
  - haptic_ingress_owned_spec
  - haptic_ingress_shared_paths
  - haptic_ingress_callbacks
  - haptic_ingress_guards
  - haptic_ingress_failed_path
  - haptic_ingress_certificate
  - haptic_policy_options
  - haptic_policy_annotations
  - haptic_policy_target
  - haptic_policy_status
  - haptic_route_entries
  - haptic_basic_annotations
  - haptic_ingress_routes
  - haptic_backend_protocol
  - haptic_backend_resilience
  - haptic_nearby_endpoints
  fromCache: true
  compileMilliseconds: 161
  loadMilliseconds: 169
  calls: 59
  failures: 0
  timeouts: 0
  memoryDenials: 0
  memoryPeakBytes: 1646464
  traps: 0
  droppedNotes: 0
  totalMicroseconds: 84692
