# Cluster-wide reads only for cluster-scoped resources. Also custom names, objects selected by name, and several API versions.
fullnameOverride: front
nameOverride: door
ingressClass:
  name: front
  controller: haptic.rs/front
controller:
  serviceAccount: {create: false, name: someone}
config:
  ownedResources:
    configmaps: {apiVersion: v1, resources: configmaps}
    budgets: {apiVersion: policy/v1, resources: poddisruptionbudgets, scope: Cluster}
  watchedResources:
    ingresses:
      apiVersion: networking.k8s.io/v1
      resources: ingresses
      indexBy: ["metadata.namespace", "metadata.name"]
      namespaces: [shop, blog]
      enableValidationWebhook: true
    ingressclasses:
      apiVersion: networking.k8s.io/v1
      resources: ingressclasses
      indexBy: ["metadata.name"]
    front:
      apiVersion: v1
      resources: nodes
      fieldSelector: metadata.name=front
      status: {}
      namespaces: [shop]
    services:
      apiVersion: v1
      resources: services
      indexBy: ["metadata.namespace", "metadata.name"]
      namespaces: [shop, edge]
      status: {ownConditions: [Routed]}
    endpointslices:
      apiVersion: discovery.k8s.io/v1
      resources: endpointslices
      indexBy: ["metadata.namespace", "metadata.labels['kubernetes.io/service-name']"]
      namespaces: [shop, blog]
    secrets:
      apiVersion: v1
      resources: secrets
      indexBy: ["metadata.namespace", "metadata.name"]
      namespaces: [shop]
    one:
      apiVersion: v1
      resources: configmaps
      fieldSelector: metadata.name=one
      namespaces: [shop]
    routes:
      apiVersions: [gateway.networking.k8s.io/v1, gateway.networking.k8s.io/v1beta1]
      resources: httproutes
      kind: HTTPRoute
      optional: true
      enableValidationWebhook: true
  controller:
    leaderElection: {leaseName: front-door}
    ingressStatus:
      publishService: {name: balancer, namespace: network}
