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
        - name: HAPTIC_ZONE
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/zone']
        - name: HAPTIC_OUT_OF_DATE_FILE
          value: /pod-info/out-of-date
        - name: HAPTIC_RATE_LIMIT_STORE
          value: rediss://haptic@valkey.example:6379/1
        - name: HAPTIC_RATE_LIMIT_STORE_PASSWORD
          valueFrom:
            secretKeyRef:
              name: valkey
              key: password
        - name: HAPTIC_RATE_LIMIT_STORE_TLS_DIR
          value: /store-tls
        - name: HAPTIC_REQUEST_PROXY
          value: http://proxy.example:3128
        - name: HAPTIC_REQUEST_NO_PROXY
          value: .svc,10.0.0.0/8
        - name: MEMORY_LIMIT_BYTES
          valueFrom:
            resourceFieldRef:
              resource: limits.memory
              divisor: '1'
        ports:
        - name: http
          containerPort: 8080
        - name: https
          containerPort: 8443
        - name: metrics
          containerPort: 8404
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
        - name: haptic-store-tls
          mountPath: /store-tls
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
      - name: haptic-store-tls
        secret:
          secretName: valkey-client
          defaultMode: 288
---
apiVersion: haptic.rs/v1alpha1
kind: HAProxyPlugin
metadata:
  name: maps
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  module:
    builtin:
      name: maps
---
apiVersion: haptic.rs/v1alpha1
kind: HAProxyPlugin
metadata:
  name: policy
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  config:
    minTlsVersion: TLSv1.2
  module:
    builtin:
      name: policy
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
    dns_servers:
    - 10.96.0.10:53
    http_port: 8080
    https_port: 8443
    ingress_controller: haptic.rs/ingress
    metrics_per_server: false
    metrics_port: 8404
    public_https_port: 443
    request_checks:
      allowed_urls:
      - https://login.example/realms/shop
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
  - name: maps
  - name: policy
  podSelector:
    matchLabels:
      app.kubernetes.io/component: haproxy
      app.kubernetes.io/instance: haptic
      app.kubernetes.io/name: haptic
  validators:
  - files:
    - maps/*.map
    plugin: maps
  - plugin: policy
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
'not rendered: HAProxyPlugin edge error-file'
