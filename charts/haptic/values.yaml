# README.md describes every value and is generated from values.schema.json. Unknown values and values of the wrong type
# are rejected.
nameOverride: ""
fullnameOverride: ""
commonLabels: {}
commonAnnotations: {}
imageRegistry: ""
imagePullSecrets: []
platformChoosesUser: false
allowInterruption: false
extraObjects: []

libraries: [base, ssl, ingress]
# Has no effect.
nativeAnnotations: null
config: {}
plugins:
  # The timeouts are those of the modules. They are stated because Helm would keep the 100ms of an object that 0.6.0 has stored.
  error-file:
    enabled: true
    spec: {limits: {timeout: 10s}}
    validators:
      - files: ["general/*.http"]
  spoe:
    enabled: false
    spec: {limits: {timeout: 10s}}
    validators:
      - files: ["general/spoe-*.conf"]
        dataFiles: [haproxy.cfg]
routeRules:
  # `Enforce` or `Audit`. `DenyNew` reads as `Enforce`.
  mode: Enforce
  variables: []
  rules: []
  configRules: []
  exceptions: []
  tests: []
spoe:
  engines: {}
requestChecks:
  allowedUrls: []
  rateLimitStore:
    url: ""
    passwordSecret: ""
    passwordKey: password
    tlsSecret: ""
  proxy:
    url: ""
    exceptions: []

ingressClass:
  create: true
  name: haptic
  controller: haptic.rs/ingress
  default: false
  annotations: {}
ingressStatus:
  fromService: true

gateway:
  enabled: false
  createClass: true
  className: haptic
  controller: haptic.rs/gateway
  shared: []
  service:
    enabled: true
    type: ""
    inherit: true
    externalTrafficPolicy: ""
    ipFamilyPolicy: ""
    ipFamilies: []
    loadBalancerClass: ""
    loadBalancerSourceRanges: []
    aliases: false
    labels: {}
    annotations: {}
  ports:
    first: 20000
    count: 1000

certificates:
  mode: controller
  lifetime: 2160h
  authorityLifetime: 87600h
  existing:
    controllerSecret: ""
    agentSecret: ""
    webhookSecret: ""
    webhookAuthority: ""
  certManager:
    issuerRef: {}
    duration: 2160h
    authorityDuration: 87600h

webhook:
  enabled: true
  port: 10250
  failurePolicy: Fail
  timeoutSeconds: 10
  excludedNamespaces: []
  namespaceExpressions: []
  objectSelector: {}
  matchIngressClass: true
  extraIngressClasses: []
  labels: {}
  annotations: {}

controller:
  image:
    registry: ""
    repository: haptic
    tag: ""
    digest: ""
    pullPolicy: IfNotPresent
  replicas: 2
  haproxyVersions: ["3.0", "3.2", "3.4"]
  logLevel: info
  logFormat: json
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 1Gi}
  serviceAccount:
    create: true
    name: ""
    labels: {}
    annotations: {}
  disruptionBudget:
    enabled: true
    maxUnavailable: 1
  terminationGracePeriodSeconds: 30
  revisionHistoryLimit: 5
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []
  affinity: {}
  spread: true
  topologySpreadConstraints: []
  labels: {}
  annotations: {}
  podLabels: {}
  podAnnotations: {}
  lifecycle: {}
  initContainers: []
  extraContainers: []
  extraArgs: []
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  strategy: {}
  minReadySeconds: 0
  progressDeadlineSeconds: 0
  startupProbe: {}
  livenessProbe: {}
  readinessProbe: {}
  readinessGates: []
  podSecurityContext: {}
  securityContext: {}
  dnsPolicy: ""
  dnsConfig: {}
  hostAliases: []
  runtimeClassName: ""
  schedulerName: ""
  extraEnvFrom: []
  hostNetwork: false
  probePort: 8080

haproxy:
  kind: Deployment
  version: "3.4"
  image:
    registry: ""
    repository: haptic-haproxy
    tag: ""
    digest: ""
    pullPolicy: IfNotPresent
  replicas: 2
  autoscaling:
    enabled: false
    minReplicas: 2
    maxReplicas: 10
    targetCPUUtilization: 80
    metrics: []
    behavior: {}
  ports:
    http: 8080
    https: 8443
  http3:
    enabled: false
  tracing:
    otlpEndpoint: ""
    samplePercent: 100
    trustedSources: []
  tcpServices: {}
  extraPorts: {}
  hostPorts: {}
  hostNetwork: false
  bindPrivilegedPorts: false
  service:
    enabled: true
    type: LoadBalancer
    ports:
      http: 80
      https: 443
    nodePorts: {}
    appProtocols: {}
    spec: {}
    labels: {}
    annotations: {}
  extraServices: {}
  serviceAccount:
    labels: {}
    annotations: {}
  preStopSeconds: 15
  drainSeconds: 30
  logFormat: json
  resources:
    requests: {cpu: 100m, memory: 64Mi}
    limits: {memory: 512Mi}
  disruptionBudget:
    enabled: true
    maxUnavailable: 1
  revisionHistoryLimit: 5
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []
  affinity: {}
  spread: true
  topologySpreadConstraints: []
  labels: {}
  annotations: {}
  podLabels: {}
  podAnnotations: {}
  initContainers: []
  extraContainers: []
  extraArgs: []
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  strategy: {}
  minReadySeconds: 0
  progressDeadlineSeconds: 0
  startupProbe: {}
  livenessProbe: {}
  readinessProbe: {}
  readinessGates: []
  podSecurityContext: {}
  securityContext: {}
  dnsPolicy: ""
  dnsConfig: {}
  hostAliases: []
  runtimeClassName: ""
  schedulerName: ""
  extraEnvFrom: []
  lifecycle: {}

rbac:
  create: true
  aggregate: true

metrics:
  interval: 30s
  onHostNetwork: false
  controller:
    enabled: true
    port: 9090
  haproxy:
    enabled: true
    port: 8404
    perServer: false
  serviceMonitor:
    enabled: false
    namespace: ""
    scrapeTimeout: ""
    relabelings: []
    metricRelabelings: []
    labels: {}
    annotations: {}
  podMonitor:
    enabled: false
    namespace: ""
    scrapeTimeout: ""
    relabelings: []
    metricRelabelings: []
    labels: {}
    annotations: {}
  prometheusRule:
    enabled: false
    namespace: ""
    docsBaseUrl: ""
    labels: {}
    annotations: {}
  dashboards:
    enabled: false
    namespace: ""
    labels:
      grafana_dashboard: "1"
    annotations: {}
tracing:
  otlpEndpoint: ""

networkPolicies:
  enabled: false
  monitoringFrom: []
  controller:
    egressPorts: [443, 6443, 8443, 16443]
    extraIngress: []
    extraEgress: []
  haproxy:
    from: []
    listGatewayPorts: false
    extraIngress: []

tests:
  enabled: true
