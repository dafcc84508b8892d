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
