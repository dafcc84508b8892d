---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: haptic-edge
webhooks:
- admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: haptic-webhook
      namespace: edge
      path: /validate
      port: 443
  failurePolicy: Fail
  matchConditions:
  - expression: '!(request.operation == "DELETE" || (oldObject != null && has(oldObject.metadata.deletionTimestamp)))'
    name: no-deletion
  matchPolicy: Equivalent
  name: admission.haptic.rs
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - edge
      - kube-system
  rules:
  - apiGroups:
    - ''
    apiVersions:
    - v1
    operations:
    - CREATE
    - UPDATE
    resources:
    - services
    scope: '*'
  sideEffects: None
  timeoutSeconds: 10
- admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: haptic-webhook
      namespace: edge
      path: /validate
      port: 443
  failurePolicy: Ignore
  matchConditions:
  - expression: request.operation == "DELETE" || (oldObject != null && has(oldObject.metadata.deletionTimestamp))
    name: deletion
  matchPolicy: Equivalent
  name: deletion.haptic.rs
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - edge
      - kube-system
  rules:
  - apiGroups:
    - ''
    apiVersions:
    - v1
    operations:
    - UPDATE
    - DELETE
    resources:
    - services
    scope: '*'
  sideEffects: None
  timeoutSeconds: 10
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: haptic-edge-token
