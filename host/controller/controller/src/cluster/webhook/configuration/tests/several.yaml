---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: admission
webhooks:
- admissionReviewVersions:
  - v1
  clientConfig:
    caBundle: Q0E=
    service:
      name: haptic-webhook
      namespace: haptic
      path: /validate
      port: 443
  failurePolicy: Ignore
  matchConditions:
  - expression: '!(request.operation == "DELETE" || (oldObject != null && has(oldObject.metadata.deletionTimestamp)))'
    name: no-deletion
  matchPolicy: Equivalent
  name: admission-0.haptic.rs
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - haptic
      - kube-system
  rules:
  - apiGroups:
    - networking.k8s.io
    apiVersions:
    - v1
    operations:
    - CREATE
    - UPDATE
    resources:
    - ingresses
    scope: '*'
  sideEffects: None
  timeoutSeconds: 10
- admissionReviewVersions:
  - v1
  clientConfig:
    caBundle: Q0E=
    service:
      name: haptic-webhook
      namespace: haptic
      path: /validate
      port: 443
  failurePolicy: Ignore
  matchConditions:
  - expression: '!(request.operation == "DELETE" || (oldObject != null && has(oldObject.metadata.deletionTimestamp)))'
    name: no-deletion
  matchPolicy: Equivalent
  name: admission-1.haptic.rs
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - haptic
      - kube-system
    - key: kubernetes.io/metadata.name
      operator: In
      values:
      - intern
      - shop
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
    caBundle: Q0E=
    service:
      name: haptic-webhook
      namespace: haptic
      path: /validate
      port: 443
  failurePolicy: Ignore
  matchConditions:
  - expression: '!(request.operation == "DELETE" || (oldObject != null && has(oldObject.metadata.deletionTimestamp)))'
    name: no-deletion
  matchPolicy: Equivalent
  name: admission-2.haptic.rs
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - haptic
      - kube-system
    - key: kubernetes.io/metadata.name
      operator: In
      values:
      - shop
  rules:
  - apiGroups:
    - gateway.networking.k8s.io
    apiVersions:
    - v1
    - v1beta1
    operations:
    - CREATE
    - UPDATE
    resources:
    - httproutes
    scope: '*'
  sideEffects: None
  timeoutSeconds: 10
- admissionReviewVersions:
  - v1
  clientConfig:
    caBundle: Q0E=
    service:
      name: haptic-webhook
      namespace: haptic
      path: /validate
      port: 443
  failurePolicy: Ignore
  matchConditions:
  - expression: request.operation == "DELETE" || (oldObject != null && has(oldObject.metadata.deletionTimestamp))
    name: deletion
  matchPolicy: Equivalent
  name: deletion-0.haptic.rs
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - haptic
      - kube-system
  rules:
  - apiGroups:
    - networking.k8s.io
    apiVersions:
    - v1
    operations:
    - UPDATE
    - DELETE
    resources:
    - ingresses
    scope: '*'
  sideEffects: None
  timeoutSeconds: 10
- admissionReviewVersions:
  - v1
  clientConfig:
    caBundle: Q0E=
    service:
      name: haptic-webhook
      namespace: haptic
      path: /validate
      port: 443
  failurePolicy: Ignore
  matchConditions:
  - expression: request.operation == "DELETE" || (oldObject != null && has(oldObject.metadata.deletionTimestamp))
    name: deletion
  matchPolicy: Equivalent
  name: deletion-1.haptic.rs
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - haptic
      - kube-system
    - key: kubernetes.io/metadata.name
      operator: In
      values:
      - intern
      - shop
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
- admissionReviewVersions:
  - v1
  clientConfig:
    caBundle: Q0E=
    service:
      name: haptic-webhook
      namespace: haptic
      path: /validate
      port: 443
  failurePolicy: Ignore
  matchConditions:
  - expression: request.operation == "DELETE" || (oldObject != null && has(oldObject.metadata.deletionTimestamp))
    name: deletion
  matchPolicy: Equivalent
  name: deletion-2.haptic.rs
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - haptic
      - kube-system
    - key: kubernetes.io/metadata.name
      operator: In
      values:
      - shop
  rules:
  - apiGroups:
    - gateway.networking.k8s.io
    apiVersions:
    - v1
    - v1beta1
    operations:
    - UPDATE
    - DELETE
    resources:
    - httproutes
    scope: '*'
  sideEffects: None
  timeoutSeconds: 10
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: admission-token
