---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: haptic-haproxy
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: haproxy
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  revisionHistoryLimit: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: haptic
      app.kubernetes.io/instance: haptic
      app.kubernetes.io/component: haproxy
  strategy:
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  template:
    metadata:
      labels:
        app.kubernetes.io/name: haptic
        app.kubernetes.io/instance: haptic
        app.kubernetes.io/component: haproxy
    spec:
      serviceAccountName: haptic-haproxy
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 50
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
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
            app.kubernetes.io/component: haproxy
        matchLabelKeys:
        - pod-template-hash
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: haptic
            app.kubernetes.io/instance: haptic
            app.kubernetes.io/component: haproxy
        matchLabelKeys:
        - pod-template-hash
      containers:
      - name: haproxy
        image: haptic-haproxy:0.4.0-3.4
        imagePullPolicy: IfNotPresent
        args:
        - agent
        - --base-dir=/data/base
        - --state-dir=/data/state
        - --run-dir=/run/haptic
        - --listen=[::]:5555
        - --tls-cert=/tls/tls.crt
        - --tls-key=/tls/tls.key
        - --client-ca=/tls/ca.crt
        - --probe-listen=[::]:5557
        - --shutdown-delay=3
        - --drain=30
        - --cpu-limit=$(CPU_LIMIT_MILLICORES)
        - --log-format=json
        env:
        - name: HAPTIC_NODE
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: HAPTIC_ZONE
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/zone']
        - name: CPU_LIMIT_MILLICORES
          valueFrom:
            resourceFieldRef:
              resource: limits.cpu
              divisor: 1m
        ports:
        - name: http
          containerPort: 8080
        - name: https
          containerPort: 8443
        - name: metrics
          containerPort: 8404
        - name: agent
          containerPort: 5555
        - name: probes
          containerPort: 5557
        startupProbe:
          httpGet:
            path: /healthz
            port: probes
          periodSeconds: 1
          failureThreshold: 90
        livenessProbe:
          httpGet:
            path: /healthz
            port: probes
          periodSeconds: 10
        readinessProbe:
          httpGet:
            path: /readyz
            port: probes
          periodSeconds: 1
        resources:
          limits:
            cpu: 1500m
          requests:
            cpu: 100m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop:
            - ALL
        volumeMounts:
        - name: data
          mountPath: /data
        - name: run
          mountPath: /run/haptic
        - name: scratch
          mountPath: /tmp
        - name: tls
          mountPath: /tls
          readOnly: true
      volumes:
      - name: data
        emptyDir: {}
      - name: run
        emptyDir:
          medium: Memory
      - name: scratch
        emptyDir:
          medium: Memory
      - name: tls
        secret:
          secretName: haptic-agent
          defaultMode: 288
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: haptic-haproxy
  namespace: edge
  labels:
    app.kubernetes.io/name: haptic
    app.kubernetes.io/instance: haptic
    app.kubernetes.io/component: haproxy
    app.kubernetes.io/version: 0.4.0
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: haptic-0.4.0
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: haptic-haproxy
  minReplicas: 2
  maxReplicas: 10
  metrics:
  - type: ContainerResource
    containerResource:
      name: cpu
      container: haproxy
      target:
        type: Utilization
        averageUtilization: 80
  behavior:
    scaleDown:
      stabilizationWindowSeconds: 600
