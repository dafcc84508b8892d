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
  - ''
  resources:
  - namespaces
  verbs:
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
  resources:
  - pods/status
  verbs:
  - patch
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
  - shop-retained-config-0
  - shop-retained-config-1
  - shop-retained-config-2
  - shop-retained-config-3
  - shop-retained-last-good-0
  - shop-retained-last-good-1
  - shop-retained-last-good-10
  - shop-retained-last-good-11
  - shop-retained-last-good-12
  - shop-retained-last-good-13
  - shop-retained-last-good-14
  - shop-retained-last-good-15
  - shop-retained-last-good-2
  - shop-retained-last-good-3
  - shop-retained-last-good-4
  - shop-retained-last-good-5
  - shop-retained-last-good-6
  - shop-retained-last-good-7
  - shop-retained-last-good-8
  - shop-retained-last-good-9
  - shop-retained-objects
  - shop-retained-plugins-0
  - shop-retained-plugins-1
  - shop-retained-plugins-10
  - shop-retained-plugins-11
  - shop-retained-plugins-12
  - shop-retained-plugins-13
  - shop-retained-plugins-14
  - shop-retained-plugins-15
  - shop-retained-plugins-16
  - shop-retained-plugins-17
  - shop-retained-plugins-18
  - shop-retained-plugins-19
  - shop-retained-plugins-2
  - shop-retained-plugins-20
  - shop-retained-plugins-21
  - shop-retained-plugins-22
  - shop-retained-plugins-23
  - shop-retained-plugins-24
  - shop-retained-plugins-25
  - shop-retained-plugins-26
  - shop-retained-plugins-27
  - shop-retained-plugins-28
  - shop-retained-plugins-29
  - shop-retained-plugins-3
  - shop-retained-plugins-30
  - shop-retained-plugins-31
  - shop-retained-plugins-4
  - shop-retained-plugins-5
  - shop-retained-plugins-6
  - shop-retained-plugins-7
  - shop-retained-plugins-8
  - shop-retained-plugins-9
  resources:
  - secrets
  verbs:
  - create
  - delete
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
  - haproxytemplatelibraries
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - haptic.rs
  resources:
  - haproxycfgs/status
  - haproxyplugins/status
  - haproxytemplatelibraries/status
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
