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
  - get
  - list
  - watch
---
apiVersion: haptic.rs/v1alpha1
kind: HAProxyPlugin
metadata:
  name: nginx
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
      name: nginx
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
    gateway_services:
      aliases: false
      annotations: {}
      enabled: true
      external_traffic_policy: ''
      labels: {}
      selector:
        app.kubernetes.io/component: haproxy
        app.kubernetes.io/instance: haptic
        app.kubernetes.io/name: haptic
      type: LoadBalancer
    http_port: 8080
    https_port: 8443
    ingress_controller: haptic.rs/ingress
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
  - name: ingress-nginx
    revision: '1'
  - name: haproxytech
    revision: '1'
  - name: haproxy-ingress
    revision: '1'
  - name: gateway
    revision: '1'
  - name: gateway-listeners
    revision: '1'
  - name: gateway-routes
    revision: '1'
  - name: metrics
    revision: '1'
  plugins:
  - name: error-file
  - name: nginx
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
  name: haproxy-ingress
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
  name: haproxytech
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
  name: ingress-nginx
  namespace: edge
spec: see charts/libraries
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
  - haptic-retained-config-0
  - haptic-retained-config-1
  - haptic-retained-config-2
  - haptic-retained-config-3
  - haptic-retained-last-good-0
  - haptic-retained-last-good-1
  - haptic-retained-last-good-2
  - haptic-retained-last-good-3
  - haptic-retained-last-good-4
  - haptic-retained-last-good-5
  - haptic-retained-last-good-6
  - haptic-retained-last-good-7
  - haptic-retained-last-good-8
  - haptic-retained-last-good-9
  - haptic-retained-last-good-10
  - haptic-retained-last-good-11
  - haptic-retained-last-good-12
  - haptic-retained-last-good-13
  - haptic-retained-last-good-14
  - haptic-retained-last-good-15
  - haptic-retained-plugins-0
  - haptic-retained-plugins-1
  - haptic-retained-plugins-2
  - haptic-retained-plugins-3
  - haptic-retained-plugins-4
  - haptic-retained-plugins-5
  - haptic-retained-plugins-6
  - haptic-retained-plugins-7
  - haptic-retained-plugins-8
  - haptic-retained-plugins-9
  - haptic-retained-plugins-10
  - haptic-retained-plugins-11
  - haptic-retained-plugins-12
  - haptic-retained-plugins-13
  - haptic-retained-plugins-14
  - haptic-retained-plugins-15
  - haptic-retained-plugins-16
  - haptic-retained-plugins-17
  - haptic-retained-plugins-18
  - haptic-retained-plugins-19
  - haptic-retained-plugins-20
  - haptic-retained-plugins-21
  - haptic-retained-plugins-22
  - haptic-retained-plugins-23
  - haptic-retained-plugins-24
  - haptic-retained-plugins-25
  - haptic-retained-plugins-26
  - haptic-retained-plugins-27
  - haptic-retained-plugins-28
  - haptic-retained-plugins-29
  - haptic-retained-plugins-30
  - haptic-retained-plugins-31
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
- apiGroups:
  - ''
  resources:
  - services
  resourceNames:
  - haptic-haproxy
  verbs:
  - get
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
