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
  disruptionBudget: {minAvailable: 1}
  serviceAccount: {annotations: {example.com/role: edge}}
  service: {nodePorts: {https: 30443}, appProtocols: {https: https}}
  extraServices:
    internal: {type: LoadBalancer, ports: [https], annotations: {example.com/internal: "true"}}
webhook: {port: 9443, labels: {example.com/team: edge}, annotations: {example.com/owner: edge}}
extraObjects:
  - apiVersion: v1
    kind: ServiceAccount
    metadata: {name: "{{ .Release.Name }}-backup", namespace: "{{ .Release.Namespace }}"}
metrics:
  haproxy: {perServer: true}
  podMonitor:
    enabled: true
    namespace: monitoring
    scrapeTimeout: 20s
    metricRelabelings: [{action: drop, sourceLabels: [__name__], regex: haproxy_server_check_.*}]
tracing: {otlpEndpoint: "http://collector.monitoring:4318"}
networkPolicies: {enabled: true}
