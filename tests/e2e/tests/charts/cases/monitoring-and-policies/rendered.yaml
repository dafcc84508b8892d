---
apiVersion: v1
kind: ConfigMap
metadata:
  name: haptic-dashboard-haptic
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
    grafana_dashboard: '1'
data: see charts/haptic/dashboards
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: haptic-dashboard-haptic-traffic
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
    grafana_dashboard: '1'
data: see charts/haptic/dashboards
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: haptic-controller
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  replicas: 2
  revisionHistoryLimit: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: haptic
      app.kubernetes.io/instance: haptic
      app.kubernetes.io/component: controller
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/name: haptic
        app.kubernetes.io/instance: haptic
        app.kubernetes.io/component: controller
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: state
    spec:
      serviceAccountName: haptic
      terminationGracePeriodSeconds: 30
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: haptic
            app.kubernetes.io/instance: haptic
            app.kubernetes.io/component: controller
        matchLabelKeys:
        - pod-template-hash
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: haptic
            app.kubernetes.io/instance: haptic
            app.kubernetes.io/component: controller
        matchLabelKeys:
        - pod-template-hash
      containers:
      - name: haptic
        image: haptic:0.4.0
        imagePullPolicy: IfNotPresent
        args:
        - run
        - --config=haptic
        - --haproxy=/opt/haproxy/3.0/haproxy
        - --haproxy=/opt/haproxy/3.2/haproxy
        - --haproxy=/opt/haproxy/3.4/haproxy
        - --state=/state
        - --probe-listen=[::]:8080
        - --debug-listen=127.0.0.1:8081
        - --metrics-listen=[::]:9100
        - --issue-certificates
        - --authority-secret=haptic-authority
        - --controller-secret=haptic-controller
        - --agent-secret=haptic-agent
        - --webhook-secret=haptic-webhook
        - --webhook-service=haptic-webhook
        - --webhook-configuration=haptic-edge
        - --certificate-lifetime=2160h
        - --authority-lifetime=87600h
        - --webhook-listen=[::]:10250
        - --webhook-tls=/webhook-tls
        - --otlp-endpoint=http://collector.observability:4318
        - --log-format=json
        env:
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: HAPTIC_LOG
          value: info
        ports:
        - name: probes
          containerPort: 8080
        - name: metrics
          containerPort: 9100
        - name: webhook
          containerPort: 10250
        livenessProbe:
          httpGet:
            path: /livez
            port: probes
          periodSeconds: 10
        readinessProbe:
          httpGet:
            path: /readyz
            port: probes
          periodSeconds: 1
        startupProbe:
          failureThreshold: 60
          httpGet:
            path: /livez
            port: probes
          periodSeconds: 1
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 100m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - name: state
          mountPath: /state
        - name: scratch
          mountPath: /tmp
        - name: webhook-tls
          mountPath: /webhook-tls
          readOnly: true
      volumes:
      - name: state
        emptyDir: {}
      - name: scratch
        emptyDir:
          medium: Memory
      - name: webhook-tls
        secret:
          secretName: haptic-webhook
          defaultMode: 288
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: haptic-haproxy
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: haproxy
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  replicas: 2
  revisionHistoryLimit: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: haptic
      app.kubernetes.io/instance: haptic
      app.kubernetes.io/component: haproxy
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/name: haptic
        app.kubernetes.io/instance: haptic
        app.kubernetes.io/component: haproxy
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: data
    spec:
      serviceAccountName: haptic-haproxy
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 50
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: haptic
            app.kubernetes.io/instance: haptic
            app.kubernetes.io/component: haproxy
        matchLabelKeys:
        - pod-template-hash
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: haptic
            app.kubernetes.io/instance: haptic
            app.kubernetes.io/component: haproxy
        matchLabelKeys:
        - pod-template-hash
      containers:
      - name: haproxy
        image: haptic-haproxy:0.4.0-3.4
        imagePullPolicy: IfNotPresent
        args:
        - agent
        - --base-dir=/data/base
        - --state-dir=/data/state
        - --run-dir=/run/haptic
        - --listen=[::]:5555
        - --tls-cert=/tls/tls.crt
        - --tls-key=/tls/tls.key
        - --client-ca=/tls/ca.crt
        - --probe-listen=[::]:5557
        - --shutdown-delay=3
        - --drain=30
        - --memory-limit=$(MEMORY_LIMIT_BYTES)
        - --log-format=json
        env:
        - name: HAPTIC_NODE
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: HAPTIC_OUT_OF_DATE_FILE
          value: /pod-info/out-of-date
        - name: OTEL_EXPORTER_OTLP_ENDPOINT
          value: http://collector.observability:4318
        - name: MEMORY_LIMIT_BYTES
          valueFrom:
            resourceFieldRef:
              resource: limits.memory
              divisor: '1'
        - name: HAPTIC_ZONE
          value: east
        ports:
        - name: http
          containerPort: 8080
        - name: https
          containerPort: 8443
        - name: metrics
          containerPort: 9101
        - name: agent
          containerPort: 5555
        - name: probes
          containerPort: 5557
        livenessProbe:
          httpGet:
            path: /healthz
            port: probes
          periodSeconds: 10
        readinessProbe:
          httpGet:
            path: /readyz
            port: probes
          periodSeconds: 1
        startupProbe:
          failureThreshold: 90
          httpGet:
            path: /healthz
            port: probes
          periodSeconds: 1
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 100m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - name: data
          mountPath: /data
        - name: run
          mountPath: /run/haptic
        - name: scratch
          mountPath: /tmp
        - name: tls
          mountPath: /tls
          readOnly: true
        - name: haptic-pod
          mountPath: /pod-info
          readOnly: true
      volumes:
      - name: data
        emptyDir: {}
      - name: run
        emptyDir:
          medium: Memory
      - name: scratch
        emptyDir:
          medium: Memory
      - name: tls
        secret:
          secretName: haptic-agent
          defaultMode: 288
      - name: haptic-pod
        downwardAPI:
          items:
          - path: out-of-date
            fieldRef:
              fieldPath: metadata.annotations['haptic.rs/out-of-date']
---
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateConfig
metadata:
  name: haptic
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  controller:
    ingressStatus:
      publishService:
        name: haptic-haproxy
    leaderElection:
      leaseDuration: 12s
      leaseName: haptic-leader
      renewDeadline: 8s
      retryPeriod: 2s
  credentialsSecretRef:
    name: haptic-controller
  extraContext:
    http_port: 8080
    https_port: 8443
    ingress_controller: haptic.rs/ingress
    metrics_per_server: false
    metrics_port: 9101
    public_https_port: 443
    request_tracing:
      enabled: true
      sample_percent: 0.5
      trusted_sources:
      - 10.0.0.0/8
  libraryRefs:
  - name: base
    revision: '1'
  - name: ssl
    revision: '1'
  - name: ingress
    revision: '1'
  - name: routing
    revision: '1'
  - name: route-policies
    revision: '1'
  - name: route-access
    revision: '1'
  - name: route-rules
    revision: '1'
  - name: annotation-routes
    revision: '1'
  - name: annotations
    revision: '1'
  - name: metrics
    revision: '1'
  plugins:
  - name: error-file
  podSelector:
    matchLabels:
      app.kubernetes.io/component: haproxy
      app.kubernetes.io/instance: haptic
      app.kubernetes.io/name: haptic
  validators:
  - files:
    - general/*.http
    plugin: error-file
  watchedResources:
    configmaps:
      apiVersion: v1
      resources: configmaps
      store: on-demand
    haptic_pods:
      apiVersion: v1
      ignoreFields:
      - status
      indexBy:
      - metadata.namespace
      labelSelector: app.kubernetes.io/component=haproxy,app.kubernetes.io/instance=haptic,app.kubernetes.io/name=haptic
      namespaces:
      - edge
      resources: pods
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: haptic-controller
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: haptic
      app.kubernetes.io/instance: haptic
      app.kubernetes.io/component: controller
  policyTypes:
  - Ingress
  - Egress
  ingress:
  - ports:
    - port: 10250
      protocol: TCP
    - port: 9443
      protocol: TCP
  - ports:
    - port: 9100
      protocol: TCP
    from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
  - ports:
    - port: 8080
      protocol: TCP
  egress:
  - ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
    - port: 5353
      protocol: UDP
    - port: 5353
      protocol: TCP
  - ports:
    - port: 443
      protocol: TCP
    - port: 6443
      protocol: TCP
  - ports:
    - port: 4318
      protocol: TCP
  - ports:
    - port: 5555
      protocol: TCP
    to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: haptic
          app.kubernetes.io/instance: haptic
          app.kubernetes.io/component: haproxy
  - ports:
    - port: 4318
      protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: haptic-haproxy
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: haproxy
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: haptic
      app.kubernetes.io/instance: haptic
      app.kubernetes.io/component: haproxy
  policyTypes:
  - Ingress
  ingress:
  - ports:
    - port: 8080
      protocol: TCP
    - port: 8443
      protocol: TCP
    from:
    - ipBlock:
        cidr: 10.0.0.0/8
  - ports:
    - port: 5555
      protocol: TCP
    from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: haptic
          app.kubernetes.io/instance: haptic
          app.kubernetes.io/component: controller
  - ports:
    - port: 5557
      protocol: TCP
  - ports:
    - port: 9101
      protocol: TCP
    from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: haptic-haproxy
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: haproxy
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
    release: prometheus
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: haptic
      app.kubernetes.io/instance: haptic
      app.kubernetes.io/component: haproxy
  podMetricsEndpoints:
  - port: probes
    honorLabels: true
    interval: 15s
  - port: metrics
    interval: 15s
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: haptic-haptic
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
    release: prometheus
spec: see charts/haptic/alerts
---
apiVersion: v1
kind: Service
metadata:
  name: haptic-metrics
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
  ports:
  - name: metrics
    port: 9100
    targetPort: metrics
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: haptic-controller
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
    release: prometheus
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: haptic
      app.kubernetes.io/instance: haptic
      app.kubernetes.io/component: controller
  endpoints:
  - port: metrics
    honorLabels: true
    interval: 15s
