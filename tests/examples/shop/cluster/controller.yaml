# Two controller replicas: one is the leader, and the other also renders, so that failover is fast.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: haptic
  namespace: haptic
  labels:
    app.kubernetes.io/name: haptic
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: haptic
  template:
    metadata:
      labels:
        app.kubernetes.io/name: haptic
    spec:
      serviceAccountName: haptic
      # On shutdown, the leader releases its Lease and exits within seconds.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: haptic
          image: haptic
          args:
            - run
            - --config=shop
            # Each HAProxy version in use validates the rendered configuration. You can list more.
            - --haproxy=/opt/haproxy/3.2/haproxy
            - --haproxy=/opt/haproxy/3.4/haproxy
            - --state=/state
            - --probe-listen=0.0.0.0:8080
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
          ports:
            - name: probes
              containerPort: 8080
          # Startup waits for the watched resources to sync.
          startupProbe:
            httpGet: {path: /livez, port: probes}
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /livez, port: probes}
            periodSeconds: 10
          readinessProbe:
            httpGet: {path: /readyz, port: probes}
            periodSeconds: 1
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: state, mountPath: /state}
            - {name: scratch, mountPath: /tmp}
      volumes:
        # Cache of plugin modules and compiled plugins. If it is empty, the controller fetches and compiles them again.
        - name: state
          emptyDir: {}
        - name: scratch
          emptyDir: {medium: Memory}
