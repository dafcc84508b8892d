---
apiVersion: haptic.rs/v1alpha1
kind: HAProxyPlugin
metadata:
  name: spoe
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
      name: spoe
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
    metrics_port: 8404
    public_https_port: 443
  files:
    spoe-waf.conf:
      reloadOnChange: true
      template: |
        [waf]
        spoe-agent waf-agent
          messages check-request
          option var-prefix waf
          option set-on-error error
          timeout hello 2s
          timeout idle 2m
          timeout processing 500ms
          use-backend spoe-waf

        spoe-message check-request
          args ip=src path=path
          event on-frontend-http-request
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
  - name: spoe
  podSelector:
    matchLabels:
      app.kubernetes.io/component: haproxy
      app.kubernetes.io/instance: haptic
      app.kubernetes.io/name: haptic
  templateSnippets:
    frontend-http/99-spoe:
      template: |
        filter spoe engine waf config general/spoe-waf.conf
    frontend-https/99-spoe:
      template: |
        filter spoe engine waf config general/spoe-waf.conf
    frontends/00-spoe:
      template: |
        global
          default-path current
    frontends/51-spoe:
      template: |
        global
          default-path current
    sections/20-spoe:
      template: |
        defaults haptic-spoe
          timeout connect 1s
          timeout server 1m
          default-server check init-addr last,libc,none

        backend spoe-waf from haptic-spoe
          {% if haproxy.at_least(3, 1) %}
          mode spop
          {% else %}
          mode tcp
          {% endif %}
          {% if dns_servers %}
          default-server resolvers haptic
          {% endif %}
          server agent1 10.0.0.1:9000
          server agent2 waf.example:9000
  validators:
  - files:
    - general/*.http
    plugin: error-file
  - dataFiles:
    - haproxy.cfg
    files:
    - general/spoe-*.conf
    plugin: spoe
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
