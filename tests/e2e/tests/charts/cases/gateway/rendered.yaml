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
  - apiextensions.k8s.io
  resources:
  - customresourcedefinitions
  resourceNames:
  - backendtlspolicies.gateway.networking.k8s.io
  verbs:
  - get
- apiGroups:
  - apiextensions.k8s.io
  resources:
  - customresourcedefinitions
  resourceNames:
  - httproutes.gateway.networking.k8s.io
  verbs:
  - get
- apiGroups:
  - apiextensions.k8s.io
  resources:
  - customresourcedefinitions
  resourceNames:
  - tcproutes.gateway.networking.k8s.io
  verbs:
  - get
- apiGroups:
  - apiextensions.k8s.io
  resources:
  - customresourcedefinitions
  resourceNames:
  - tlsroutes.gateway.networking.k8s.io
  verbs:
  - get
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
  - gateway.networking.k8s.io
  resources:
  - backendtlspolicies/status
  verbs:
  - patch
- apiGroups:
  - gateway.networking.k8s.io
  resources:
  - backendtlspolicies
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - gateway.networking.k8s.io
  resources:
  - gatewayclasses/status
  verbs:
  - patch
- apiGroups:
  - gateway.networking.k8s.io
  resources:
  - gatewayclasses
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - gateway.networking.k8s.io
  resources:
  - gateways/status
  verbs:
  - patch
- apiGroups:
  - gateway.networking.k8s.io
  resources:
  - gateways
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - gateway.networking.k8s.io
  resources:
  - grpcroutes/status
  verbs:
  - patch
- apiGroups:
  - gateway.networking.k8s.io
  resources:
  - grpcroutes
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - gateway.networking.k8s.io
  resources:
  - httproutes/status
  verbs:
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
  - gateway.networking.k8s.io
  resources:
  - listenersets/status
  verbs:
  - patch
- apiGroups:
  - gateway.networking.k8s.io
  resources:
  - listenersets
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - gateway.networking.k8s.io
  resources:
  - referencegrants
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - gateway.networking.k8s.io
  resources:
  - tcproutes/status
  verbs:
  - patch
- apiGroups:
  - gateway.networking.k8s.io
  resources:
  - tcproutes
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - gateway.networking.k8s.io
  resources:
  - tlsroutes/status
  verbs:
  - patch
- apiGroups:
  - gateway.networking.k8s.io
  resources:
  - tlsroutes
  verbs:
  - get
  - list
  - watch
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
  - namespaces
  verbs:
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
  - create
  - delete
  - get
  - list
  - patch
  - watch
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
        - name: http3
          containerPort: 8443
          protocol: UDP
        - name: syslog
          containerPort: 20001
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
    gateway_controller: haptic.rs/gateway
    gateway_ports:
      count: 1000
      first: 20000
      udp_in_use:
      - 20001
    gateway_services:
      aliases: true
      annotations: {}
      enabled: true
      external_traffic_policy: ''
      inherited:
        annotations:
          service.beta.kubernetes.io/aws-load-balancer-scheme: internal
          service.beta.kubernetes.io/aws-load-balancer-subnets: subnet-1
        load_balancer_class: example.com/internal
        source_ranges:
        - 10.0.0.0/8
      ip_families:
      - IPv6
      - IPv4
      ip_family_policy: PreferDualStack
      labels: {}
      load_balancer_class: example.com/gateways
      selector:
        app.kubernetes.io/component: haproxy
        app.kubernetes.io/instance: haptic
        app.kubernetes.io/name: haptic
      source_ranges:
      - 10.1.0.0/16
      type: LoadBalancer
    http_port: 8080
    http3:
      enabled: true
    https_port: 8443
    ingress_controller: haptic.rs/ingress
    metrics_per_server: false
    metrics_port: 8404
    public_https_port: 443
    shared_gateways:
    - shop/edge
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
  - name: gateway
    revision: '1'
  - name: gateway-listeners
    revision: '1'
  - name: gateway-routes
    revision: '1'
  - name: metrics
    revision: '1'
  ownedResources:
    services:
      apiVersion: v1
      resources: services
      scope: Cluster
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
  name: gateway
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
    app.kubernetes.io/name: haptic
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: haptic-0.4.0
  name: gateway-listeners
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
    app.kubernetes.io/name: haptic
    app.kubernetes.io/version: 0.4.0
    helm.sh/chart: haptic-0.4.0
  name: gateway-routes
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
    - port: 20001
      protocol: UDP
    - port: 20000
      endPort: 20999
      protocol: TCP
    - port: 20000
      endPort: 20999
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
  annotations:
    service.beta.kubernetes.io/aws-load-balancer-name: ingresses
    service.beta.kubernetes.io/aws-load-balancer-private-ipv4-addresses: 10.0.0.1
    service.beta.kubernetes.io/aws-load-balancer-scheme: internal
    service.beta.kubernetes.io/aws-load-balancer-subnets: subnet-1
spec:
  type: LoadBalancer
  selector:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: haproxy
  loadBalancerClass: example.com/internal
  loadBalancerSourceRanges:
  - 10.0.0.0/8
  ports:
  - name: http
    port: 80
    targetPort: http
  - name: https
    port: 443
    targetPort: https
  - name: http3
    port: 443
    targetPort: http3
    protocol: UDP
  - name: syslog
    port: 20001
    targetPort: syslog
    protocol: UDP
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: haptic-edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
  annotations:
    admissions.enforcer/disabled: 'true'
webhooks:
- name: backendtlspolicies.gateway.networking.k8s.io.haptic.rs
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: haptic-webhook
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
  rules:
  - apiGroups:
    - gateway.networking.k8s.io
    apiVersions:
    - v1
    - v1alpha3
    resources:
    - backendtlspolicies
    operations:
    - CREATE
    - UPDATE
    scope: '*'
- name: grpcroutes.gateway.networking.k8s.io.haptic.rs
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: haptic-webhook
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
  rules:
  - apiGroups:
    - gateway.networking.k8s.io
    apiVersions:
    - v1
    resources:
    - grpcroutes
    operations:
    - CREATE
    - UPDATE
    scope: '*'
- name: httproutes.gateway.networking.k8s.io.haptic.rs
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: haptic-webhook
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
- name: ingresses.networking.k8s.io.haptic.rs
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: haptic-webhook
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
  - name: ingress-class
    expression: |-
      [object, oldObject].exists(ingress, ingress != null &&
        ingress.?spec.?ingressClassName
          .or(ingress.metadata.?annotations[?"kubernetes.io/ingress.class"])
          .orValue("") in ["haptic"])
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
      name: haptic-webhook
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
  - name: ingress-class
    expression: |-
      [object, oldObject].exists(ingress, ingress != null &&
        ingress.?spec.?ingressClassName
          .or(ingress.metadata.?annotations[?"kubernetes.io/ingress.class"])
          .orValue("") in ["haptic"])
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
      name: haptic-webhook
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
- name: tcproutes.gateway.networking.k8s.io.haptic.rs
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: haptic-webhook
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
  rules:
  - apiGroups:
    - gateway.networking.k8s.io
    apiVersions:
    - v1
    - v1alpha2
    resources:
    - tcproutes
    operations:
    - CREATE
    - UPDATE
    scope: '*'
- name: tlsroutes.gateway.networking.k8s.io.haptic.rs
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: haptic-webhook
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
  rules:
  - apiGroups:
    - gateway.networking.k8s.io
    apiVersions:
    - v1
    - v1alpha3
    - v1alpha2
    resources:
    - tlsroutes
    operations:
    - CREATE
    - UPDATE
    scope: '*'
