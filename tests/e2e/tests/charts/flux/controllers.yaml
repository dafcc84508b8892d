# The controllers of Flux, a Git server and a registry.
apiVersion: v1
kind: Namespace
metadata: {name: flux-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: flux}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: default, namespace: flux-system}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: flux, namespace: flux-system}
spec:
  selector: {matchLabels: {app: flux}}
  template:
    metadata: {labels: {app: flux}}
    spec:
      containers:
        - name: source
          image: source-controller
          args: [--storage-path=/tmp, --storage-adv-addr=flux.flux-system.svc.cluster.local.:9090, --requeue-dependency=2s]
          env: &namespace [{name: RUNTIME_NAMESPACE, value: flux-system}]
          readinessProbe: {httpGet: {port: 9090}, periodSeconds: 1}
        - {name: helm, image: helm-controller, args: [--metrics-addr=:8081, --health-addr=:9441, --requeue-dependency=2s], env: *namespace}
        - {name: kustomize, image: kustomize-controller, args: [--metrics-addr=:8082, --health-addr=:9442, --requeue-dependency=2s], env: *namespace}
        - {name: git, image: git, args: [git, ":8000", /repositories]}
        - {name: registry, image: registry, args: [serve, /registry.yaml], readinessProbe: {httpGet: {port: 5000}, periodSeconds: 1}}
---
apiVersion: v1
kind: Service
metadata: {name: flux, namespace: flux-system}
spec:
  selector: {app: flux}
  ports: [{name: source, port: 9090}, {name: git, port: 8000}, {name: registry, port: 5000}]
---
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata: {name: site, namespace: flux-system}
spec: {url: "http://flux.flux-system.svc:8000/site", ref: {branch: main}, interval: 2s}
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: haptic, namespace: flux-system}
spec: {sourceRef: {kind: GitRepository, name: site}, path: ./haptic, interval: 10m, retryInterval: 2s, prune: true, wait: true}
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: shop, namespace: flux-system}
spec:
  sourceRef: {kind: GitRepository, name: site}
  path: ./shop
  interval: 10m
  retryInterval: 2s
  prune: true
  force: true
  dependsOn: [{name: haptic}]
