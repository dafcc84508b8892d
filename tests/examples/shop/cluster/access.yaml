# The minimal RBAC rules for the controller. This file is the output of
#
#   haptic rbac --namespace haptic tests/examples/shop/cluster/config.yaml \
#     charts/libraries tests/examples/shop/common/plugins.yaml
#
# Regenerate it when you change the watched resources or the plugin sources.
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: haptic
  namespace: haptic
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: haptic-haptic
rules:
- apiGroups:
  - ''
  resources:
  - secrets
  - services
  verbs:
  - get
  - list
  - watch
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
  - routepolicies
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
  - networking.k8s.io
  resources:
  - ingresses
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
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: haptic-haptic
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: haptic-haptic
subjects:
- kind: ServiceAccount
  name: haptic
  namespace: haptic
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: haptic
  namespace: haptic
rules:
- apiGroups:
  - ''
  resources:
  - pods
  verbs:
  - list
  - watch
- apiGroups:
  - ''
  resourceNames:
  - haptic-credentials
  resources:
  - secrets
  verbs:
  - list
  - watch
- apiGroups:
  - ''
  resourceNames:
  - shop-retained
  - shop-retained-0
  - shop-retained-1
  - shop-retained-10
  - shop-retained-11
  - shop-retained-12
  - shop-retained-13
  - shop-retained-14
  - shop-retained-15
  - shop-retained-2
  - shop-retained-3
  - shop-retained-4
  - shop-retained-5
  - shop-retained-6
  - shop-retained-7
  - shop-retained-8
  - shop-retained-9
  - shop-retained-objects
  resources:
  - secrets
  verbs:
  - create
  - get
  - patch
- apiGroups:
  - coordination.k8s.io
  resources:
  - leases
  verbs:
  - create
- apiGroups:
  - coordination.k8s.io
  resourceNames:
  - haptic-leader
  resources:
  - leases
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
  - haproxycfgs
  - haproxycrtlistfiles
  - haproxygeneralfiles
  - haproxymapfiles
  verbs:
  - create
  - delete
  - list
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
  - haproxytemplatelibraries
  verbs:
  - list
  - watch
- apiGroups:
  - haptic.rs
  resources:
  - haproxycfgs/status
  - haproxyplugins/status
  verbs:
  - patch
- apiGroups:
  - haptic.rs
  resourceNames:
  - shop
  resources:
  - haproxytemplateconfigs
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - haptic.rs
  resourceNames:
  - shop
  resources:
  - haproxytemplateconfigs/status
  verbs:
  - patch
- apiGroups:
  - haptic.rs
  resourceNames:
  - shop
  resources:
  - haproxytemplateconfigs/finalizers
  verbs:
  - update
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: haptic
  namespace: haptic
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: haptic
subjects:
- kind: ServiceAccount
  name: haptic
  namespace: haptic
