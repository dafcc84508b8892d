# The configuration from which the release wrote `tenant-state`.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateConfig
metadata: {name: tenants, namespace: haptic}
spec:
  podSelector: {matchLabels: {app: haproxy}}
  credentialsSecretRef: {name: credentials}
  libraryRefs:
    - {name: base, revision: "1", bundled: true}
    - {name: ingress, revision: "1", bundled: true}
    - {name: annotations, revision: "1", bundled: true}
  plugins: [{name: route-rules}]
  validators:
    - plugin: route-rules
      routes: v1
      mode: DenyNew
      rules: {not-internal: DenyNew}
      exceptions:
        - {rule: not-internal, object: Ingress/shop/excepted, until: "2999-01-01", reason: TICKET-12}
  # The library `ssl` would add a private key to the state.
  watchedResources:
    secrets: {apiVersion: v1, resources: secrets, indexBy: [metadata.namespace, metadata.name]}
  # The agent marks a runtime change as good at the next drift check, which the recording waits for.
  deployment: {driftPreventionInterval: 2s}
  extraContext:
    # Outside the range that other tests claim addresses from.
    bind_address: 127.63.1.1
