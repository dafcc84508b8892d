# Runs cert-manager in the test cluster. It needs its own CRDs and those of the Gateway API.
apiVersion: v1
kind: ServiceAccount
metadata: {name: cert-manager, namespace: default}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: cert-manager}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: cert-manager, namespace: default}]
---
apiVersion: v1
kind: Pod
metadata: {name: cert-manager, namespace: default}
spec:
  serviceAccountName: cert-manager
  containers: [{name: cert-manager, image: cert-manager}]
