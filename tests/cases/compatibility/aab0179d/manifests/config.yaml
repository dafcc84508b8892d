# The configuration from which the release wrote `../state`. The tests render it again with today's libraries.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateConfig
metadata: {name: shop, namespace: haptic}
spec:
  podSelector: {matchLabels: {app: haproxy}}
  credentialsSecretRef: {name: credentials}
  libraryRefs:
    - {name: base, revision: "1", bundled: true}
    - {name: ingress, revision: "1", bundled: true}
    - {name: annotations, revision: "1", bundled: true}
  plugins: [{name: released}]
  # The library `ssl` would add a private key to the state.
  watchedResources:
    secrets: {apiVersion: v1, resources: secrets, indexBy: [metadata.namespace, metadata.name]}
  # The agent marks a runtime change as good at the next drift check, which the recording waits for.
  deployment: {driftPreventionInterval: 2s}
  extraContext:
    # Outside the range that other tests claim addresses from.
    bind_address: 127.63.0.1
    request_checks: {allowed_urls: ["http://127.63.0.31:9000"]}
    # Raises the limit from one year to 100, so that the recorded session does not expire.
    annotation_vocabularies: {haptic: {keys: {oidc-session-lifetime: {max: 3153600000000}}}}
  templateSnippets:
    frontend/40-errors:
      template: |
        errorfile 503 general/503.http
  files:
    503.http:
      template: |
        HTTP/1.1 503 Service Unavailable
        Content-Type: text/plain
        Connection: close

        the shop is closed
