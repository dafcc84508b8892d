{{- $fullname := include "haptic.fullname" . }}
{{- $secrets := include "haptic.secrets" . | fromYaml }}
{{- $controller := .Values.controller }}
{{- $loopback := include "haptic.metricsLoopback" (list . $controller) }}
{{- if and $controller.hostNetwork (eq (int .Values.webhook.port) 10250) .Values.webhook.enabled }}
{{- fail "controller.hostNetwork: the kubelet uses port 10250 of the node; set webhook.port to a free one, such as 9443" }}
{{- end }}
# One replica is the leader. The others also render, so that failover is fast.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $fullname }}-controller
  namespace: {{ .Release.Namespace }}
  {{- include "haptic.metadata" (list . "controller" $controller) | nindent 2 }}
spec:
  replicas: {{ $controller.replicas }}
  revisionHistoryLimit: {{ $controller.revisionHistoryLimit }}
  selector:
    matchLabels:
      {{- include "haptic.selector" (list . "controller") | nindent 6 }}
  {{- include "haptic.rollout" (list $controller $controller.hostNetwork) | nindent 2 }}
  template:
    metadata:
      {{- include "haptic.podMetadata" (list . "controller" $controller) | nindent 6 }}
    spec:
      serviceAccountName: {{ include "haptic.serviceAccount" . }}
      # On shutdown, the leader releases its Lease and exits within seconds.
      terminationGracePeriodSeconds: {{ $controller.terminationGracePeriodSeconds }}
      {{- include "haptic.securityWith" (list . "haptic.podSecurity" $controller.podSecurityContext) | nindent 6 }}
      {{- include "haptic.scheduling" (list . "controller" $controller) | nindent 6 }}
      {{- with $controller.initContainers }}
      initContainers:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: haptic
          image: {{ include "haptic.controllerImage" . }}
          imagePullPolicy: {{ $controller.image.pullPolicy }}
          args:
            - run
            - --config={{ $fullname }}
            # Each HAProxy version in use validates the rendered configuration.
            {{- range append $controller.haproxyVersions .Values.haproxy.version | uniq }}
            - --haproxy=/opt/haproxy/{{ . }}/haproxy
            {{- end }}
            - --state=/state
            - --probe-listen=[::]:{{ $controller.probePort | default 8080 }}
            - --debug-listen=127.0.0.1:8081
            {{- if .Values.metrics.controller.enabled }}
            - --metrics-listen={{ $loopback | default "[::]" }}:{{ .Values.metrics.controller.port }}
            {{- end }}
            {{- include "haptic.certificateArguments" (list . $secrets) | nindent 12 }}
            {{- include "haptic.webhookArguments" . | nindent 12 }}
            {{- with .Values.tracing.otlpEndpoint }}
            - --otlp-endpoint={{ . }}
            {{- end }}
            - --log-format={{ $controller.logFormat }}
            {{- range $controller.extraArgs }}
            - {{ . | quote }}
            {{- end }}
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
              value: {{ $controller.logLevel | quote }}
            {{- with $controller.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with $controller.extraEnvFrom }}
          envFrom:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - {name: probes, containerPort: {{ $controller.probePort | default 8080 }}}
            {{- if .Values.metrics.controller.enabled }}
            - {name: metrics, containerPort: {{ .Values.metrics.controller.port }}}
            {{- end }}
            {{- if .Values.webhook.enabled }}
            - {name: webhook, containerPort: {{ .Values.webhook.port }}}
            {{- end }}
          # Startup waits for the watched resources to sync.
          {{- include "haptic.probes" (list $controller "" "/livez" 60) | nindent 10 }}
          {{- with $controller.lifecycle }}
          lifecycle:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          resources:
            {{- toYaml $controller.resources | nindent 12 }}
          {{- include "haptic.securityWith" (list . "haptic.containerSecurity" $controller.securityContext) | nindent 10 }}
          volumeMounts:
            - {name: state, mountPath: /state}
            - {name: scratch, mountPath: /tmp}
            {{- if .Values.webhook.enabled }}
            - {name: webhook-tls, mountPath: /webhook-tls, readOnly: true}
            {{- end }}
            {{- with $controller.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with $controller.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        # Cache of plugin modules and compiled plugins. If it is empty, the controller restores and compiles them again.
        - name: state
          emptyDir: {}
        - name: scratch
          emptyDir: {medium: Memory}
        {{- if .Values.webhook.enabled }}
        - name: webhook-tls
          secret:
            secretName: {{ $secrets.webhook }}
            {{- if eq .Values.certificates.mode "controller" }}
            # The controller creates the Secret again if it was deleted.
            optional: true
            {{- end }}
            defaultMode: {{ include "haptic.secretMode" (list . $controller) }}
        {{- end }}
        {{- with $controller.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- if and $controller.disruptionBudget.enabled (gt (int $controller.replicas) 1) }}
---
{{ include "haptic.disruptionBudget" (list . "controller" $controller) }}
{{- end }}
{{- if and .Values.metrics.controller.enabled (not $loopback) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}-metrics
  namespace: {{ .Release.Namespace }}
  {{- include "haptic.metadata" (list . "controller") | nindent 2 }}
spec:
  # Headless, so that each replica is scraped individually.
  clusterIP: None
  # Metrics from an unready replica are the most useful for diagnosis.
  publishNotReadyAddresses: true
  selector:
    {{- include "haptic.selector" (list . "controller") | nindent 4 }}
  ports:
    - {name: metrics, port: {{ .Values.metrics.controller.port }}, targetPort: metrics}
{{- end }}
