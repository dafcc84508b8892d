---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: haptic-edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
rules:
- apiGroups:
  - admissionregistration.k8s.io
  resources:
  - validatingwebhookconfigurations
  resourceNames:
  - haptic-edge
  verbs:
  - get
  - patch
- apiGroups:
  - apiextensions.k8s.io
  resources:
  - customresourcedefinitions
  verbs:
  - list
  - watch
- apiGroups:
  - discovery.k8s.io
  resources:
  - endpointslices
  verbs:
  - list
  - watch
- apiGroups:
  - events.k8s.io
  resources:
  - events
  verbs:
  - create
  - patch
- apiGroups:
  - haptic.rs
  resources:
  - routepolicies/status
  verbs:
  - patch
- apiGroups:
  - haptic.rs
  resources:
  - routepolicies
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - networking.k8s.io
  resources:
  - ingressclasses
  verbs:
  - list
  - watch
- apiGroups:
  - networking.k8s.io
  resources:
  - ingresses
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - ''
  resources:
  - secrets
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - ''
  resources:
  - services
  verbs:
  - get
  - list
  - watch
---
apiVersion: apps/v1
kind: DaemonSet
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
  revisionHistoryLimit: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: haptic
      app.kubernetes.io/instance: haptic
      app.kubernetes.io/component: haproxy
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 1
      maxSurge: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/name: haptic
        app.kubernetes.io/instance: haptic
        app.kubernetes.io/component: haproxy
    spec:
      serviceAccountName: haptic-haproxy
      automountServiceAccountToken: false
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      terminationGracePeriodSeconds: 50
      securityContext:
        runAsNonRoot: true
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
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: haptic
            app.kubernetes.io/instance: haptic
            app.kubernetes.io/component: haproxy
      containers:
      - name: haproxy
        image: haptic-haproxy:0.4.0-3.2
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
        - name: MEMORY_LIMIT_BYTES
          valueFrom:
            resourceFieldRef:
              resource: limits.memory
              divisor: '1'
        ports:
        - name: http
          containerPort: 80
          hostPort: 80
        - name: https
          containerPort: 443
          hostPort: 443
        - name: metrics
          containerPort: 8404
        - name: agent
          containerPort: 5555
        - name: probes
          containerPort: 5557
        startupProbe:
          httpGet:
            path: /healthz
            port: probes
          periodSeconds: 1
          failureThreshold: 90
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
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 100m
            memory: 64Mi
        securityContext:
          runAsNonRoot: false
          runAsUser: 0
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
            add:
            - NET_BIND_SERVICE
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
      maxUnavailable: 0
      maxSurge: 1
  template:
    metadata:
      labels:
        app.kubernetes.io/name: haptic
        app.kubernetes.io/instance: haptic
        app.kubernetes.io/component: controller
    spec:
      serviceAccountName: haptic
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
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
        - --metrics-listen=[::]:9090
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
          containerPort: 9090
        - name: webhook
          containerPort: 10250
        startupProbe:
          httpGet:
            path: /livez
            port: probes
          periodSeconds: 1
          failureThreshold: 60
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
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 100m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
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
    leaderElection:
      leaseDuration: 12s
      leaseName: haptic-leader
      renewDeadline: 8s
      retryPeriod: 2s
  credentialsSecretRef:
    name: haptic-controller
  extraContext:
    http_port: 80
    https_port: 443
    ingress_controller: haptic.rs/ingress
    metrics_port: 8404
    public_https_port: 443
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
apiVersion: policy/v1
kind: PodDisruptionBudget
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
  maxUnavailable: 10%
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: haptic
      app.kubernetes.io/instance: haptic
      app.kubernetes.io/component: haproxy
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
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
rules:
- apiGroups:
  - coordination.k8s.io
  resources:
  - leases
  verbs:
  - create
- apiGroups:
  - coordination.k8s.io
  resources:
  - leases
  resourceNames:
  - haptic-leader
  verbs:
  - get
  - update
  - watch
- apiGroups:
  - events.k8s.io
  resources:
  - events
  verbs:
  - create
  - patch
- apiGroups:
  - haptic.rs
  resources:
  - haproxycfgs/status
  verbs:
  - patch
- apiGroups:
  - haptic.rs
  resources:
  - haproxycfgs
  verbs:
  - create
  - delete
  - list
  - patch
- apiGroups:
  - haptic.rs
  resources:
  - haproxycrtlistfiles
  verbs:
  - create
  - delete
  - list
  - patch
- apiGroups:
  - haptic.rs
  resources:
  - haproxygeneralfiles
  verbs:
  - create
  - delete
  - list
  - patch
- apiGroups:
  - haptic.rs
  resources:
  - haproxymapfiles
  verbs:
  - create
  - delete
  - list
  - patch
- apiGroups:
  - haptic.rs
  resources:
  - haproxyplugins/status
  verbs:
  - patch
- apiGroups:
  - haptic.rs
  resources:
  - haproxyplugins
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - haptic.rs
  resources:
  - haproxytemplateconfigs/finalizers
  resourceNames:
  - haptic
  verbs:
  - update
- apiGroups:
  - haptic.rs
  resources:
  - haproxytemplateconfigs/status
  resourceNames:
  - haptic
  verbs:
  - patch
- apiGroups:
  - haptic.rs
  resources:
  - haproxytemplateconfigs
  resourceNames:
  - haptic
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - haptic.rs
  resources:
  - haproxytemplatelibraries
  verbs:
  - list
  - watch
- apiGroups:
  - ''
  resources:
  - pods
  verbs:
  - list
  - watch
- apiGroups:
  - ''
  resources:
  - secrets
  resourceNames:
  - haptic-agent
  verbs:
  - get
  - list
  - update
  - watch
- apiGroups:
  - ''
  resources:
  - secrets
  resourceNames:
  - haptic-authority
  verbs:
  - get
  - list
  - update
  - watch
- apiGroups:
  - ''
  resources:
  - secrets
  resourceNames:
  - haptic-controller
  verbs:
  - get
  - list
  - update
  - watch
- apiGroups:
  - ''
  resources:
  - secrets
  resourceNames:
  - haptic-retained
  - haptic-retained-0
  - haptic-retained-1
  - haptic-retained-2
  - haptic-retained-3
  - haptic-retained-4
  - haptic-retained-5
  - haptic-retained-6
  - haptic-retained-7
  - haptic-retained-8
  - haptic-retained-9
  - haptic-retained-10
  - haptic-retained-11
  - haptic-retained-12
  - haptic-retained-13
  - haptic-retained-14
  - haptic-retained-15
  - haptic-retained-objects
  verbs:
  - create
  - get
  - patch
- apiGroups:
  - ''
  resources:
  - secrets
  resourceNames:
  - haptic-webhook
  verbs:
  - get
  - list
  - update
  - watch
---
'not rendered: Deployment edge haptic-haproxy'
---
'not rendered: Pod edge haptic-test'
---
'not rendered: Service edge haptic-haproxy'
