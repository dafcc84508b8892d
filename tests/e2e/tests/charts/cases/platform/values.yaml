controller:
  hostNetwork: true
  probePort: 18080
  minReadySeconds: 5
  dnsConfig: {options: [{name: ndots, value: "2"}]}
  startupProbe: {failureThreshold: 120}
  extraEnvFrom: [{configMapRef: {name: proxy}}]
haproxy:
  strategy: {rollingUpdate: {maxSurge: 50%, maxUnavailable: 0}}
  progressDeadlineSeconds: 900
  schedulerName: packing
  readinessProbe: {periodSeconds: 2, timeoutSeconds: 3}
  podSecurityContext: {sysctls: [{name: net.ipv4.ip_unprivileged_port_start, value: "0"}]}
  securityContext: {runAsUser: 1000}
webhook: {port: 9443}
metrics:
  haproxy: {perServer: true}
  podMonitor:
    enabled: true
    scrapeTimeout: 20s
    metricRelabelings: [{action: drop, sourceLabels: [__name__], regex: haproxy_server_check_.*}]
tracing: {otlpEndpoint: "http://collector.monitoring:4318"}
networkPolicies: {enabled: true}
