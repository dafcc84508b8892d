---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: haptic
  namespace: edge
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: haptic-edge
rules:
- apiGroups:
  - admissionregistration.k8s.io
  resourceNames:
  - haptic
  resources:
  - validatingwebhookconfigurations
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
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: haptic-edge
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: haptic-edge
subjects:
- kind: ServiceAccount
  name: haptic
  namespace: edge
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: haptic
  namespace: edge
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
  - haptic-agent
  - haptic-authority
  - haptic-controller
  - haptic-webhook
  resources:
  - secrets
  verbs:
  - create
  - get
  - list
  - patch
  - update
  - watch
- apiGroups:
  - ''
  resourceNames:
  - main-retained
  - main-retained-0
  - main-retained-1
  - main-retained-10
  - main-retained-11
  - main-retained-12
  - main-retained-13
  - main-retained-14
  - main-retained-15
  - main-retained-2
  - main-retained-3
  - main-retained-4
  - main-retained-5
  - main-retained-6
  - main-retained-7
  - main-retained-8
  - main-retained-9
  - main-retained-config-0
  - main-retained-config-1
  - main-retained-config-2
  - main-retained-config-3
  - main-retained-last-good-0
  - main-retained-last-good-1
  - main-retained-last-good-10
  - main-retained-last-good-11
  - main-retained-last-good-12
  - main-retained-last-good-13
  - main-retained-last-good-14
  - main-retained-last-good-15
  - main-retained-last-good-2
  - main-retained-last-good-3
  - main-retained-last-good-4
  - main-retained-last-good-5
  - main-retained-last-good-6
  - main-retained-last-good-7
  - main-retained-last-good-8
  - main-retained-last-good-9
  - main-retained-objects
  - main-retained-plugins-0
  - main-retained-plugins-1
  - main-retained-plugins-10
  - main-retained-plugins-11
  - main-retained-plugins-12
  - main-retained-plugins-13
  - main-retained-plugins-14
  - main-retained-plugins-15
  - main-retained-plugins-16
  - main-retained-plugins-17
  - main-retained-plugins-18
  - main-retained-plugins-19
  - main-retained-plugins-2
  - main-retained-plugins-20
  - main-retained-plugins-21
  - main-retained-plugins-22
  - main-retained-plugins-23
  - main-retained-plugins-24
  - main-retained-plugins-25
  - main-retained-plugins-26
  - main-retained-plugins-27
  - main-retained-plugins-28
  - main-retained-plugins-29
  - main-retained-plugins-3
  - main-retained-plugins-30
  - main-retained-plugins-31
  - main-retained-plugins-4
  - main-retained-plugins-5
  - main-retained-plugins-6
  - main-retained-plugins-7
  - main-retained-plugins-8
  - main-retained-plugins-9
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
  - main
  resources:
  - haproxytemplateconfigs
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - haptic.rs
  resourceNames:
  - main
  resources:
  - haproxytemplateconfigs/status
  verbs:
  - patch
- apiGroups:
  - haptic.rs
  resourceNames:
  - main
  resources:
  - haproxytemplateconfigs/finalizers
  verbs:
  - update
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: haptic
  namespace: edge
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: haptic
subjects:
- kind: ServiceAccount
  name: haptic
  namespace: edge
