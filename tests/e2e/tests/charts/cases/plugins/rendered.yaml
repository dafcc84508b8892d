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
    app.kubernetes.io/version: 0.2.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.2.0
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
    app.kubernetes.io/version: 0.2.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.2.0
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
    app.kubernetes.io/version: 0.2.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.2.0
spec:
  controller:
    ingressStatus:
      publishService:
        name: haptic-haproxy
    leaderElection:
      leaseName: haptic-leader
  credentialsSecretRef:
    name: haptic-controller
  extraContext:
    dns_servers:
    - 10.96.0.10:53
    http_port: 8080
    https_port: 8443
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
---
'not rendered: HAProxyPlugin edge error-file'
