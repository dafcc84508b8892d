---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: haptic-agent
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  secretName: haptic-agent
  duration: 2160h
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  dnsNames:
  - haptic-agent
  usages:
  - digital signature
  - server auth
  issuerRef:
    group: cert-manager.io
    kind: Issuer
    name: haptic-authority
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: haptic-authority
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  secretName: haptic-authority
  isCA: true
  commonName: haptic
  duration: 87600h
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Never
  issuerRef:
    name: haptic-self-signed
    kind: Issuer
    group: cert-manager.io
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: haptic-controller
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  secretName: haptic-controller
  duration: 2160h
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  dnsNames:
  - haptic-controller
  usages:
  - digital signature
  - client auth
  issuerRef:
    group: cert-manager.io
    kind: Issuer
    name: haptic-authority
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: haptic-webhook
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  secretName: haptic-webhook
  duration: 2160h
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  dnsNames:
  - haptic-webhook.edge.svc
  - haptic-webhook.edge.svc.cluster.local
  usages:
  - digital signature
  - server auth
  issuerRef:
    group: cert-manager.io
    kind: Issuer
    name: haptic-authority
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: haptic-edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
rules:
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
  - routepolicies/status
  verbs:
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
  - networking.k8s.io
  resources:
  - ingressclasses
  verbs:
  - list
  - watch
- apiGroups:
  - networking.k8s.io
  resources:
  - ingresses/status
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
  - ''
  resources:
  - configmaps
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - ''
  resources:
  - secrets
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - ''
  resources:
  - services
  verbs:
  - get
  - list
  - watch
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: haptic-controller
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  replicas: 2
  revisionHistoryLimit: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: haptic
      app.kubernetes.io/instance: haptic
      app.kubernetes.io/component: controller
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/name: haptic
        app.kubernetes.io/instance: haptic
        app.kubernetes.io/component: controller
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: state
    spec:
      serviceAccountName: haptic
      terminationGracePeriodSeconds: 30
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: haptic
            app.kubernetes.io/instance: haptic
            app.kubernetes.io/component: controller
        matchLabelKeys:
        - pod-template-hash
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: haptic
            app.kubernetes.io/instance: haptic
            app.kubernetes.io/component: controller
        matchLabelKeys:
        - pod-template-hash
      containers:
      - name: haptic
        image: haptic:0.4.0
        imagePullPolicy: IfNotPresent
        args:
        - run
        - --config=haptic
        - --haproxy=/opt/haproxy/3.0/haproxy
        - --haproxy=/opt/haproxy/3.2/haproxy
        - --haproxy=/opt/haproxy/3.4/haproxy
        - --state=/state
        - --probe-listen=[::]:8080
        - --debug-listen=127.0.0.1:8081
        - --metrics-listen=[::]:9090
        - --webhook-listen=[::]:10250
        - --webhook-tls=/webhook-tls
        - --log-format=json
        env:
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: HAPTIC_LOG
          value: info
        ports:
        - name: probes
          containerPort: 8080
        - name: metrics
          containerPort: 9090
        - name: webhook
          containerPort: 10250
        livenessProbe:
          httpGet:
            path: /livez
            port: probes
          periodSeconds: 10
        readinessProbe:
          httpGet:
            path: /readyz
            port: probes
          periodSeconds: 1
        startupProbe:
          failureThreshold: 60
          httpGet:
            path: /livez
            port: probes
          periodSeconds: 1
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 100m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - name: state
          mountPath: /state
        - name: scratch
          mountPath: /tmp
        - name: webhook-tls
          mountPath: /webhook-tls
          readOnly: true
      volumes:
      - name: state
        emptyDir: {}
      - name: scratch
        emptyDir:
          medium: Memory
      - name: webhook-tls
        secret:
          secretName: haptic-webhook
          defaultMode: 288
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: haptic-authority
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  ca:
    secretName: haptic-authority
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: haptic-self-signed
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  selfSigned: {}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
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
rules:
- apiGroups:
  - coordination.k8s.io
  resources:
  - leases
  verbs:
  - create
- apiGroups:
  - coordination.k8s.io
  resources:
  - leases
  resourceNames:
  - haptic-leader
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
  - haproxycfgs/status
  verbs:
  - patch
- apiGroups:
  - haptic.rs
  resources:
  - haproxycfgs
  verbs:
  - create
  - delete
  - list
  - patch
- apiGroups:
  - haptic.rs
  resources:
  - haproxycrtlistfiles
  verbs:
  - create
  - delete
  - list
  - patch
- apiGroups:
  - haptic.rs
  resources:
  - haproxygeneralfiles
  verbs:
  - create
  - delete
  - list
  - patch
- apiGroups:
  - haptic.rs
  resources:
  - haproxymapfiles
  verbs:
  - create
  - delete
  - list
  - patch
- apiGroups:
  - haptic.rs
  resources:
  - haproxyplugins/status
  verbs:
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
  - haproxytemplateconfigs/finalizers
  resourceNames:
  - haptic
  verbs:
  - update
- apiGroups:
  - haptic.rs
  resources:
  - haproxytemplateconfigs/status
  resourceNames:
  - haptic
  verbs:
  - patch
- apiGroups:
  - haptic.rs
  resources:
  - haproxytemplateconfigs
  resourceNames:
  - haptic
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
  - ''
  resources:
  - pods/status
  verbs:
  - patch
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
  - secrets
  resourceNames:
  - haptic-controller
  verbs:
  - list
  - watch
- apiGroups:
  - ''
  resources:
  - secrets
  resourceNames:
  - haptic-retained
  - haptic-retained-0
  - haptic-retained-1
  - haptic-retained-2
  - haptic-retained-3
  - haptic-retained-4
  - haptic-retained-5
  - haptic-retained-6
  - haptic-retained-7
  - haptic-retained-8
  - haptic-retained-9
  - haptic-retained-10
  - haptic-retained-11
  - haptic-retained-12
  - haptic-retained-13
  - haptic-retained-14
  - haptic-retained-15
  - haptic-retained-config-0
  - haptic-retained-config-1
  - haptic-retained-config-2
  - haptic-retained-config-3
  - haptic-retained-last-good-0
  - haptic-retained-last-good-1
  - haptic-retained-last-good-2
  - haptic-retained-last-good-3
  - haptic-retained-last-good-4
  - haptic-retained-last-good-5
  - haptic-retained-last-good-6
  - haptic-retained-last-good-7
  - haptic-retained-last-good-8
  - haptic-retained-last-good-9
  - haptic-retained-last-good-10
  - haptic-retained-last-good-11
  - haptic-retained-last-good-12
  - haptic-retained-last-good-13
  - haptic-retained-last-good-14
  - haptic-retained-last-good-15
  - haptic-retained-plugins-0
  - haptic-retained-plugins-1
  - haptic-retained-plugins-2
  - haptic-retained-plugins-3
  - haptic-retained-plugins-4
  - haptic-retained-plugins-5
  - haptic-retained-plugins-6
  - haptic-retained-plugins-7
  - haptic-retained-plugins-8
  - haptic-retained-plugins-9
  - haptic-retained-plugins-10
  - haptic-retained-plugins-11
  - haptic-retained-plugins-12
  - haptic-retained-plugins-13
  - haptic-retained-plugins-14
  - haptic-retained-plugins-15
  - haptic-retained-plugins-16
  - haptic-retained-plugins-17
  - haptic-retained-plugins-18
  - haptic-retained-plugins-19
  - haptic-retained-plugins-20
  - haptic-retained-plugins-21
  - haptic-retained-plugins-22
  - haptic-retained-plugins-23
  - haptic-retained-plugins-24
  - haptic-retained-plugins-25
  - haptic-retained-plugins-26
  - haptic-retained-plugins-27
  - haptic-retained-plugins-28
  - haptic-retained-plugins-29
  - haptic-retained-plugins-30
  - haptic-retained-plugins-31
  - haptic-retained-objects
  verbs:
  - create
  - get
  - patch
- apiGroups:
  - ''
  resources:
  - services
  resourceNames:
  - haptic-haproxy
  verbs:
  - get
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: haptic-edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: controller
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
  annotations:
    admissions.enforcer/disabled: 'true'
    cert-manager.io/inject-ca-from: edge/haptic-webhook
webhooks:
- name: ingresses.networking.k8s.io.haptic.rs
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: haptic-webhook
      namespace: edge
      path: /validate
      port: 443
  failurePolicy: Fail
  matchPolicy: Equivalent
  sideEffects: None
  timeoutSeconds: 10
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - edge
      - kube-system
  matchConditions:
  - name: no-deletion
    expression: '!(request.operation == "DELETE" || (oldObject != null && has(oldObject.metadata.deletionTimestamp)))'
  - name: ingress-class
    expression: |-
      [object, oldObject].exists(ingress, ingress != null &&
        ingress.?spec.?ingressClassName
          .or(ingress.metadata.?annotations[?"kubernetes.io/ingress.class"])
          .orValue("") in ["haptic"])
  rules:
  - apiGroups:
    - networking.k8s.io
    apiVersions:
    - v1
    resources:
    - ingresses
    operations:
    - CREATE
    - UPDATE
    scope: '*'
- name: deletion.ingresses.networking.k8s.io.haptic.rs
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: haptic-webhook
      namespace: edge
      path: /validate
      port: 443
  failurePolicy: Ignore
  matchPolicy: Equivalent
  sideEffects: None
  timeoutSeconds: 10
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - edge
      - kube-system
  matchConditions:
  - name: deletion
    expression: request.operation == "DELETE" || (oldObject != null && has(oldObject.metadata.deletionTimestamp))
  - name: ingress-class
    expression: |-
      [object, oldObject].exists(ingress, ingress != null &&
        ingress.?spec.?ingressClassName
          .or(ingress.metadata.?annotations[?"kubernetes.io/ingress.class"])
          .orValue("") in ["haptic"])
  rules:
  - apiGroups:
    - networking.k8s.io
    apiVersions:
    - v1
    resources:
    - ingresses
    operations:
    - UPDATE
    - DELETE
    scope: '*'
- name: routepolicies.haptic.rs.haptic.rs
  admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: haptic-webhook
      namespace: edge
      path: /validate
      port: 443
  failurePolicy: Ignore
  matchPolicy: Equivalent
  sideEffects: None
  timeoutSeconds: 10
  namespaceSelector:
    matchExpressions:
    - key: kubernetes.io/metadata.name
      operator: NotIn
      values:
      - edge
      - kube-system
  rules:
  - apiGroups:
    - haptic.rs
    apiVersions:
    - v1alpha1
    resources:
    - routepolicies
    operations:
    - CREATE
    - UPDATE
    scope: '*'
---
'not rendered: Secret edge haptic-agent'
---
'not rendered: Secret edge haptic-authority'
---
'not rendered: Secret edge haptic-controller'
---
'not rendered: Secret edge haptic-webhook'
