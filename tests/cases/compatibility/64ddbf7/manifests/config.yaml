# The configuration from which the first release wrote `../state`. The tests render it again with today's libraries.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateConfig
metadata: {name: shop, namespace: haptic}
spec:
  podSelector: {matchLabels: {app: haproxy}}
  credentialsSecretRef: {name: credentials}
  libraryRefs:
    - {name: base, revision: "1"}
    - {name: ingress, revision: "1"}
  # The agent marks a runtime change as good at the next drift check, which the recording waits for.
  deployment: {driftPreventionInterval: 2s}
  extraContext:
    # Outside the range that other tests claim addresses from.
    bind_address: 127.63.0.1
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
