metrics:
  interval: 15s
  controller: {port: 9100}
  haproxy: {port: 9101}
  serviceMonitor: {enabled: true, labels: {release: prometheus}}
  podMonitor: {enabled: true, labels: {release: prometheus}}
  prometheusRule: {enabled: true, labels: {release: prometheus}}
  dashboards: {enabled: true}
tracing:
  otlpEndpoint: http://collector.observability:4318
haproxy:
  tracing: {otlpEndpoint: "http://collector.observability:4318", samplePercent: 0.5, trustedSources: [10.0.0.0/8]}
  extraEnv: [{name: HAPTIC_ZONE, value: east}]
networkPolicies:
  enabled: true
  monitoringFrom:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}
  controller:
    extraEgress:
      - ports: [{port: 4318, protocol: TCP}]
  haproxy:
    from:
      - ipBlock: {cidr: 10.0.0.0/8}
