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
      maxSurge: 0
      maxUnavailable: 1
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
          hostPort: 443
        - name: http3
          containerPort: 8443
          protocol: UDP
          hostPort: 443
        - name: postgres
          containerPort: 5432
        - name: smtp
          containerPort: 2525
          hostPort: 25
        - name: syslog
          containerPort: 5514
          protocol: UDP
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
    http3:
      enabled: true
    https_port: 8443
    ingress_controller: haptic.rs/ingress
    metrics_per_server: false
    metrics_port: 8404
    public_https_port: 4443
    tcp_services:
      postgres:
        namespace: shop
        port: 5432
        send_proxy: false
        service: database
        service_port: sql
      smtp:
        namespace: shop
        port: 2525
        send_proxy: true
        service: mail
        service_port: 25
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
  - name: tcp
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
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata:
  annotations:
    haptic.rs/engine-interface: '2'
    haptic.rs/library-edition: v3
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: haptic
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: haptic-0.4.0
  name: tcp
  namespace: edge
spec: see charts/libraries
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
    - port: 9090
      protocol: TCP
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
    - port: 5555
      protocol: TCP
    to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: haptic
          app.kubernetes.io/instance: haptic
          app.kubernetes.io/component: haproxy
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
    - port: 8443
      protocol: UDP
    - port: 5432
      protocol: TCP
    - port: 2525
      protocol: TCP
    - port: 5514
      protocol: UDP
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
    - port: 8404
      protocol: TCP
---
apiVersion: v1
kind: Service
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
  type: LoadBalancer
  selector:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: haproxy
  ipFamilyPolicy: PreferDualStack
  ports:
  - name: http
    port: 80
    targetPort: http
  - name: https
    port: 4443
    targetPort: https
    nodePort: 30443
  - name: http3
    port: 4443
    targetPort: http3
    protocol: UDP
    nodePort: 30443
  - name: postgres
    port: 5432
    targetPort: postgres
  - name: smtp
    port: 25
    targetPort: smtp
    nodePort: 30025
  - name: syslog
    port: 514
    targetPort: syslog
    protocol: UDP
