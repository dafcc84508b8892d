---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: front-edge
  labels:
    app.kubernetes.io/name: door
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
  - front-edge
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
  - apiextensions.k8s.io
  resources:
  - customresourcedefinitions
  resourceNames:
  - httproutes.gateway.networking.k8s.io
  verbs:
  - get
- apiGroups:
  - events.k8s.io
  resources:
  - events
  verbs:
  - create
  - patch
- apiGroups:
  - gateway.networking.k8s.io
  resources:
  - httproutes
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
  - policy
  resources:
  - poddisruptionbudgets
  verbs:
  - create
  - delete
  - get
  - list
  - patch
- apiGroups:
  - ''
  resources:
  - nodes/status
  resourceNames:
  - front
  verbs:
  - patch
- apiGroups:
  - ''
  resources:
  - nodes
  resourceNames:
  - front
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: front-edge:edit
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
    rbac.authorization.k8s.io/aggregate-to-edit: 'true'
rules:
- apiGroups:
  - haptic.rs
  resources:
  - routepolicies
  verbs:
  - get
  - list
  - watch
  - create
  - delete
  - deletecollection
  - patch
  - update
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: front-edge:view
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
    rbac.authorization.k8s.io/aggregate-to-view: 'true'
rules:
- apiGroups:
  - haptic.rs
  resources:
  - routepolicies
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: front-edge
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: front-edge
subjects:
- kind: ServiceAccount
  name: someone
  namespace: edge
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: front-controller
  namespace: edge
  labels:
    app.kubernetes.io/name: door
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
      app.kubernetes.io/name: door
      app.kubernetes.io/instance: haptic
      app.kubernetes.io/component: controller
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/name: door
        app.kubernetes.io/instance: haptic
        app.kubernetes.io/component: controller
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: state
    spec:
      serviceAccountName: someone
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
            app.kubernetes.io/name: door
            app.kubernetes.io/instance: haptic
            app.kubernetes.io/component: controller
        matchLabelKeys:
        - pod-template-hash
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: door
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
        - --config=front
        - --haproxy=/opt/haproxy/3.0/haproxy
        - --haproxy=/opt/haproxy/3.2/haproxy
        - --haproxy=/opt/haproxy/3.4/haproxy
        - --state=/state
        - --probe-listen=[::]:8080
        - --debug-listen=127.0.0.1:8081
        - --metrics-listen=[::]:9090
        - --issue-certificates
        - --authority-secret=front-authority
        - --controller-secret=front-controller
        - --agent-secret=front-agent
        - --webhook-secret=front-webhook
        - --webhook-service=front-webhook
        - --webhook-configuration=front-edge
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
          secretName: front-webhook
          defaultMode: 288
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: front-haproxy
  namespace: edge
  labels:
    app.kubernetes.io/name: door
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
      app.kubernetes.io/name: door
      app.kubernetes.io/instance: haptic
      app.kubernetes.io/component: haproxy
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/name: door
        app.kubernetes.io/instance: haptic
        app.kubernetes.io/component: haproxy
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: data
    spec:
      serviceAccountName: front-haproxy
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
            app.kubernetes.io/name: door
            app.kubernetes.io/instance: haptic
            app.kubernetes.io/component: haproxy
        matchLabelKeys:
        - pod-template-hash
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: door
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
          secretName: front-agent
          defaultMode: 288
      - name: haptic-pod
        downwardAPI:
          items:
          - path: out-of-date
            fieldRef:
              fieldPath: metadata.annotations['haptic.rs/out-of-date']
---
apiVersion: haptic.rs/v1alpha1
kind: HAProxyPlugin
metadata:
  name: error-file
  namespace: edge
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  module:
    builtin:
      name: error-file
---
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateConfig
metadata:
  name: front
  namespace: edge
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  controller:
    ingressStatus:
      publishService:
        name: balancer
        namespace: network
    leaderElection:
      leaseDuration: 12s
      leaseName: front-door
      renewDeadline: 8s
      retryPeriod: 2s
  credentialsSecretRef:
    name: front-controller
  extraContext:
    http_port: 8080
    https_port: 8443
    ingress_controller: haptic.rs/front
    metrics_per_server: false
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
  ownedResources:
    budgets:
      apiVersion: policy/v1
      resources: poddisruptionbudgets
      scope: Cluster
    configmaps:
      apiVersion: v1
      resources: configmaps
  plugins:
  - name: error-file
  podSelector:
    matchLabels:
      app.kubernetes.io/component: haproxy
      app.kubernetes.io/instance: haptic
      app.kubernetes.io/name: door
  validators:
  - files:
    - general/*.http
    plugin: error-file
  watchedResources:
    configmaps:
      apiVersion: v1
      namespaces:
      - shop
      resources: configmaps
      store: on-demand
    endpointslices:
      apiVersion: discovery.k8s.io/v1
      indexBy:
      - metadata.namespace
      - metadata.labels['kubernetes.io/service-name']
      namespaces:
      - shop
      - blog
      resources: endpointslices
    front:
      apiVersion: v1
      fieldSelector: metadata.name=front
      namespaces:
      - shop
      resources: nodes
      status: {}
    haptic_pods:
      apiVersion: v1
      ignoreFields:
      - status
      indexBy:
      - metadata.namespace
      labelSelector: app.kubernetes.io/component=haproxy,app.kubernetes.io/instance=haptic,app.kubernetes.io/name=door
      namespaces:
      - edge
      resources: pods
    haptic_routepolicies:
      apiVersion: haptic.rs/v1alpha1
      enableValidationWebhook: true
      ignoreFields:
      - status
      kind: RoutePolicy
      lenientAdmission:
        warnReasons:
        - Conflicted
        - TargetNotFound
        - UnresolvedReference
        - ReferenceNotPermitted
        - RefNotPermitted
      namespaces:
      - blog
      - shop
      optional: true
      resources: routepolicies
      retainOnCrdDeletion: true
      status:
        ownConditions:
        - Accepted
        - ResolvedRefs
        ownEntries:
        - field: controllerName
          list: ancestors
          setting: ingress_controller
    ingressclasses:
      apiVersion: networking.k8s.io/v1
      indexBy:
      - metadata.name
      resources: ingressclasses
    ingresses:
      apiVersion: networking.k8s.io/v1
      enableValidationWebhook: true
      indexBy:
      - metadata.namespace
      - metadata.name
      namespaces:
      - shop
      - blog
      resources: ingresses
    one:
      apiVersion: v1
      fieldSelector: metadata.name=one
      namespaces:
      - shop
      resources: configmaps
    routes:
      apiVersions:
      - gateway.networking.k8s.io/v1
      - gateway.networking.k8s.io/v1beta1
      enableValidationWebhook: true
      kind: HTTPRoute
      optional: true
      resources: httproutes
    secrets:
      apiVersion: v1
      indexBy:
      - metadata.namespace
      - metadata.name
      namespaces:
      - shop
      resources: secrets
    services:
      apiVersion: v1
      indexBy:
      - metadata.namespace
      - metadata.name
      namespaces:
      - shop
      - edge
      resources: services
      status:
        ownConditions:
        - Routed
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
    app.kubernetes.io/name: door
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: haptic-0.4.0
  name: annotation-routes
  namespace: edge
spec: see charts/libraries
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
    app.kubernetes.io/name: door
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: haptic-0.4.0
  name: annotations
  namespace: edge
spec: see charts/libraries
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
    app.kubernetes.io/name: door
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: haptic-0.4.0
  name: base
  namespace: edge
spec: see charts/libraries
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
    app.kubernetes.io/name: door
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: haptic-0.4.0
  name: ingress
  namespace: edge
spec: see charts/libraries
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
    app.kubernetes.io/name: door
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: haptic-0.4.0
  name: metrics
  namespace: edge
spec: see charts/libraries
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
    app.kubernetes.io/name: door
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: haptic-0.4.0
  name: route-access
  namespace: edge
spec: see charts/libraries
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
    app.kubernetes.io/name: door
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: haptic-0.4.0
  name: route-policies
  namespace: edge
spec: see charts/libraries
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
    app.kubernetes.io/name: door
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: haptic-0.4.0
  name: route-rules
  namespace: edge
spec: see charts/libraries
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
    app.kubernetes.io/name: door
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: haptic-0.4.0
  name: routing
  namespace: edge
spec: see charts/libraries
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
    app.kubernetes.io/name: door
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: haptic-0.4.0
  name: ssl
  namespace: edge
spec: see charts/libraries
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: front
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  controller: haptic.rs/front
---
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: front-door
  namespace: edge
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
---
apiVersion: v1
kind: Pod
metadata:
  name: front-test
  namespace: edge
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: test
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    seccompProfile:
      type: RuntimeDefault
  containers:
  - name: probe
    image: haptic:0.4.0
    imagePullPolicy: IfNotPresent
    args:
    - probe
    - http://front-haproxy:80/
    resources:
      requests:
        cpu: 10m
        memory: 16Mi
      limits:
        memory: 64Mi
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities:
        drop:
        - ALL
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: front-controller
  namespace: edge
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: door
      app.kubernetes.io/instance: haptic
      app.kubernetes.io/component: controller
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: front-haproxy
  namespace: edge
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: haproxy
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: door
      app.kubernetes.io/instance: haptic
      app.kubernetes.io/component: haproxy
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: front-edge
  namespace: blog
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
rules:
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
  - ingresses/status
  verbs:
  - patch
- apiGroups:
  - networking.k8s.io
  resources:
  - ingresses
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: front
  namespace: edge
  labels:
    app.kubernetes.io/name: door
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
  - front-door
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
  - front
  verbs:
  - update
- apiGroups:
  - haptic.rs
  resources:
  - haproxytemplateconfigs/status
  resourceNames:
  - front
  verbs:
  - patch
- apiGroups:
  - haptic.rs
  resources:
  - haproxytemplateconfigs
  resourceNames:
  - front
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
  - configmaps
  verbs:
  - create
  - delete
  - get
  - list
  - patch
- apiGroups:
  - ''
  resources:
  - pods/status
  verbs:
  - patch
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
  - front-agent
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
  - front-authority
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
  - front-controller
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
  - front-retained
  - front-retained-0
  - front-retained-1
  - front-retained-2
  - front-retained-3
  - front-retained-4
  - front-retained-5
  - front-retained-6
  - front-retained-7
  - front-retained-8
  - front-retained-9
  - front-retained-10
  - front-retained-11
  - front-retained-12
  - front-retained-13
  - front-retained-14
  - front-retained-15
  - front-retained-config-0
  - front-retained-config-1
  - front-retained-config-2
  - front-retained-config-3
  - front-retained-last-good-0
  - front-retained-last-good-1
  - front-retained-last-good-2
  - front-retained-last-good-3
  - front-retained-last-good-4
  - front-retained-last-good-5
  - front-retained-last-good-6
  - front-retained-last-good-7
  - front-retained-last-good-8
  - front-retained-last-good-9
  - front-retained-last-good-10
  - front-retained-last-good-11
  - front-retained-last-good-12
  - front-retained-last-good-13
  - front-retained-last-good-14
  - front-retained-last-good-15
  - front-retained-plugins-0
  - front-retained-plugins-1
  - front-retained-plugins-2
  - front-retained-plugins-3
  - front-retained-plugins-4
  - front-retained-plugins-5
  - front-retained-plugins-6
  - front-retained-plugins-7
  - front-retained-plugins-8
  - front-retained-plugins-9
  - front-retained-plugins-10
  - front-retained-plugins-11
  - front-retained-plugins-12
  - front-retained-plugins-13
  - front-retained-plugins-14
  - front-retained-plugins-15
  - front-retained-plugins-16
  - front-retained-plugins-17
  - front-retained-plugins-18
  - front-retained-plugins-19
  - front-retained-plugins-20
  - front-retained-plugins-21
  - front-retained-plugins-22
  - front-retained-plugins-23
  - front-retained-plugins-24
  - front-retained-plugins-25
  - front-retained-plugins-26
  - front-retained-plugins-27
  - front-retained-plugins-28
  - front-retained-plugins-29
  - front-retained-plugins-30
  - front-retained-plugins-31
  - front-retained-objects
  verbs:
  - create
  - get
  - patch
- apiGroups:
  - ''
  resources:
  - secrets
  resourceNames:
  - front-webhook
  verbs:
  - get
  - list
  - update
  - watch
- apiGroups:
  - ''
  resources:
  - services/status
  verbs:
  - patch
- apiGroups:
  - ''
  resources:
  - services
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: front-edge
  namespace: network
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
rules:
- apiGroups:
  - ''
  resources:
  - services
  resourceNames:
  - balancer
  verbs:
  - get
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: front-edge
  namespace: shop
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
rules:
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
  - ingresses/status
  verbs:
  - patch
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
  - configmaps
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - ''
  resources:
  - configmaps
  resourceNames:
  - one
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
  - services/status
  verbs:
  - patch
- apiGroups:
  - ''
  resources:
  - services
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: front-edge
  namespace: blog
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: front-edge
subjects:
- kind: ServiceAccount
  name: someone
  namespace: edge
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: front
  namespace: edge
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: front
subjects:
- kind: ServiceAccount
  name: someone
  namespace: edge
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: front-edge
  namespace: network
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: front-edge
subjects:
- kind: ServiceAccount
  name: someone
  namespace: edge
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: front-edge
  namespace: shop
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: front-edge
subjects:
- kind: ServiceAccount
  name: someone
  namespace: edge
---
apiVersion: v1
kind: Secret
metadata:
  name: front-agent
  namespace: edge
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
type: Opaque
---
apiVersion: v1
kind: Secret
metadata:
  name: front-authority
  namespace: edge
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
type: Opaque
---
apiVersion: v1
kind: Secret
metadata:
  name: front-controller
  namespace: edge
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
type: Opaque
---
apiVersion: v1
kind: Secret
metadata:
  name: front-webhook
  namespace: edge
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
type: Opaque
---
apiVersion: v1
kind: Service
metadata:
  name: front-haproxy
  namespace: edge
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: haproxy
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  type: LoadBalancer
  selector:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: haproxy
  ports:
  - name: http
    port: 80
    targetPort: http
  - name: https
    port: 443
    targetPort: https
---
apiVersion: v1
kind: Service
metadata:
  name: front-metrics
  namespace: edge
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
  ports:
  - name: metrics
    port: 9090
    targetPort: metrics
---
apiVersion: v1
kind: Service
metadata:
  name: front-webhook
  namespace: edge
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  selector:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
  ports:
  - name: webhook
    port: 443
    targetPort: webhook
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: front-haproxy
  namespace: edge
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: haproxy
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
automountServiceAccountToken: false
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: front-edge
  labels:
    app.kubernetes.io/name: door
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
  annotations:
    admissions.enforcer/disabled: 'true'
webhooks:
- name: httproutes.gateway.networking.k8s.io.haptic.rs
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: front-webhook
      namespace: edge
      path: /validate
      port: 443
  failurePolicy: Fail
  matchPolicy: Equivalent
  sideEffects: None
  timeoutSeconds: 10
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - edge
      - kube-system
  matchConditions:
  - name: no-deletion
    expression: '!(request.operation == "DELETE" || (oldObject != null && has(oldObject.metadata.deletionTimestamp)))'
  rules:
  - apiGroups:
    - gateway.networking.k8s.io
    apiVersions:
    - v1
    - v1beta1
    resources:
    - httproutes
    operations:
    - CREATE
    - UPDATE
    scope: '*'
- name: deletion.httproutes.gateway.networking.k8s.io.haptic.rs
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: front-webhook
      namespace: edge
      path: /validate
      port: 443
  failurePolicy: Ignore
  matchPolicy: Equivalent
  sideEffects: None
  timeoutSeconds: 10
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - edge
      - kube-system
  matchConditions:
  - name: deletion
    expression: request.operation == "DELETE" || (oldObject != null && has(oldObject.metadata.deletionTimestamp))
  rules:
  - apiGroups:
    - gateway.networking.k8s.io
    apiVersions:
    - v1
    - v1beta1
    resources:
    - httproutes
    operations:
    - UPDATE
    - DELETE
    scope: '*'
- name: ingresses.networking.k8s.io.haptic.rs
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: front-webhook
      namespace: edge
      path: /validate
      port: 443
  failurePolicy: Fail
  matchPolicy: Equivalent
  sideEffects: None
  timeoutSeconds: 10
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - edge
      - kube-system
    - key: kubernetes.io/metadata.name
      operator: In
      values:
      - blog
      - shop
  matchConditions:
  - name: no-deletion
    expression: '!(request.operation == "DELETE" || (oldObject != null && has(oldObject.metadata.deletionTimestamp)))'
  - name: ingress-class
    expression: |-
      [object, oldObject].exists(ingress, ingress != null &&
        ingress.?spec.?ingressClassName
          .or(ingress.metadata.?annotations[?"kubernetes.io/ingress.class"])
          .orValue("") in ["front"])
  rules:
  - apiGroups:
    - networking.k8s.io
    apiVersions:
    - v1
    resources:
    - ingresses
    operations:
    - CREATE
    - UPDATE
    scope: '*'
- name: deletion.ingresses.networking.k8s.io.haptic.rs
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: front-webhook
      namespace: edge
      path: /validate
      port: 443
  failurePolicy: Ignore
  matchPolicy: Equivalent
  sideEffects: None
  timeoutSeconds: 10
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - edge
      - kube-system
    - key: kubernetes.io/metadata.name
      operator: In
      values:
      - blog
      - shop
  matchConditions:
  - name: deletion
    expression: request.operation == "DELETE" || (oldObject != null && has(oldObject.metadata.deletionTimestamp))
  - name: ingress-class
    expression: |-
      [object, oldObject].exists(ingress, ingress != null &&
        ingress.?spec.?ingressClassName
          .or(ingress.metadata.?annotations[?"kubernetes.io/ingress.class"])
          .orValue("") in ["front"])
  rules:
  - apiGroups:
    - networking.k8s.io
    apiVersions:
    - v1
    resources:
    - ingresses
    operations:
    - UPDATE
    - DELETE
    scope: '*'
- name: routepolicies.haptic.rs.haptic.rs
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: front-webhook
      namespace: edge
      path: /validate
      port: 443
  failurePolicy: Ignore
  matchPolicy: Equivalent
  sideEffects: None
  timeoutSeconds: 10
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - edge
      - kube-system
    - key: kubernetes.io/metadata.name
      operator: In
      values:
      - blog
      - shop
  rules:
  - apiGroups:
    - haptic.rs
    apiVersions:
    - v1alpha1
    resources:
    - routepolicies
    operations:
    - CREATE
    - UPDATE
    scope: '*'
---
'not rendered: ClusterRole  haptic-edge'
---
'not rendered: ClusterRole  haptic-edge:edit'
---
'not rendered: ClusterRole  haptic-edge:view'
---
'not rendered: ClusterRoleBinding  haptic-edge'
---
'not rendered: Deployment edge haptic-controller'
---
'not rendered: Deployment edge haptic-haproxy'
---
'not rendered: HAProxyTemplateConfig edge haptic'
---
'not rendered: IngressClass  haptic'
---
'not rendered: Lease edge haptic-leader'
---
'not rendered: Pod edge haptic-test'
---
'not rendered: PodDisruptionBudget edge haptic-controller'
---
'not rendered: PodDisruptionBudget edge haptic-haproxy'
---
'not rendered: Role edge haptic'
---
'not rendered: RoleBinding edge haptic'
---
'not rendered: Secret edge haptic-agent'
---
'not rendered: Secret edge haptic-authority'
---
'not rendered: Secret edge haptic-controller'
---
'not rendered: Secret edge haptic-webhook'
---
'not rendered: Service edge haptic-haproxy'
---
'not rendered: Service edge haptic-metrics'
---
'not rendered: Service edge haptic-webhook'
---
'not rendered: ServiceAccount edge haptic'
---
'not rendered: ServiceAccount edge haptic-haproxy'
---
'not rendered: ValidatingWebhookConfiguration  haptic-edge'
