{{- $fullname := include "haptic.fullname" . }}
{{- $secrets := include "haptic.secrets" . | fromYaml }}
{{- $haproxy := .Values.haproxy }}
{{- $deployment := eq $haproxy.kind "Deployment" }}
{{- $autoscaled := ($haproxy.autoscaling).enabled | default false }}
{{- $ports := include "haptic.trafficPorts" . | fromYamlArray }}
{{- include "haptic.checkPortMerge" (list . $ports) }}
{{- $loopback := include "haptic.metricsLoopback" (list . $haproxy) }}
{{- $secretMode := include "haptic.secretMode" (list . $haproxy) }}
{{- $limits := ($haproxy.resources).limits | default dict }}
# HAProxy and its agent share one container. The agent is HAProxy's parent process: it restores the last applied
# configuration, starts HAProxy, and applies updates from the controller.
apiVersion: apps/v1
kind: {{ $haproxy.kind }}
metadata:
  name: {{ $fullname }}-haproxy
  namespace: {{ .Release.Namespace }}
  {{- include "haptic.metadata" (list . "haproxy" $haproxy) | nindent 2 }}
spec:
  {{- if and $deployment (not $autoscaled) }}
  replicas: {{ $haproxy.replicas }}
  {{- end }}
  revisionHistoryLimit: {{ $haproxy.revisionHistoryLimit }}
  selector:
    matchLabels:
      {{- include "haptic.selector" (list . "haproxy") | nindent 6 }}
  {{- $hasHostPorts := $haproxy.hostNetwork }}
  {{- range $ports }}
  {{- $hasHostPorts = or $hasHostPorts .hostPort }}
  {{- end }}
  {{- include "haptic.rollout" (list $haproxy $hasHostPorts) | nindent 2 }}
  template:
    metadata:
      {{- include "haptic.podMetadata" (list . "haproxy" $haproxy) | nindent 6 }}
    spec:
      serviceAccountName: {{ $fullname }}-haproxy
      automountServiceAccountToken: false
      # The shutdown delay, in-flight agent requests (10 s) and connection draining, plus a margin.
      terminationGracePeriodSeconds: {{ add $haproxy.preStopSeconds 10 $haproxy.drainSeconds 7 }}
      {{- include "haptic.securityWith" (list . "haptic.podSecurity" $haproxy.podSecurityContext) | nindent 6 }}
      {{- include "haptic.scheduling" (list . "haproxy" $haproxy) | nindent 6 }}
      {{- with $haproxy.initContainers }}
      initContainers:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: haproxy
          image: {{ include "haptic.haproxyImage" . }}
          imagePullPolicy: {{ $haproxy.image.pullPolicy }}
          args:
            - agent
            - --base-dir=/data/base
            - --state-dir=/data/state
            - --run-dir=/run/haptic
            - --listen=[::]:5555
            - --tls-cert=/tls/tls.crt
            - --tls-key=/tls/tls.key
            - --client-ca=/tls/ca.crt
            - --probe-listen={{ $loopback | default "[::]" }}:5557
            # Give Services and load balancers time to remove the pod before it stops listening.
            - --shutdown-delay={{ $haproxy.preStopSeconds }}
            - --drain={{ $haproxy.drainSeconds }}
            {{- /* Without a limit, the downward API would report the capacity of the node. */}}
            {{- if $limits.memory }}
            - --memory-limit=$(MEMORY_LIMIT_BYTES)
            {{- end }}
            {{- if $limits.cpu }}
            - --cpu-limit=$(CPU_LIMIT_MILLICORES)
            {{- end }}
            - --log-format={{ $haproxy.logFormat }}
            {{- range $haproxy.extraArgs }}
            - {{ . | quote }}
            {{- end }}
          env:
            {{- $given := list }}
            {{- range $haproxy.extraEnv }}
            {{- $given = append $given .name }}
            {{- end }}
            {{- range $name, $field := dict "HAPTIC_NODE" "spec.nodeName" "HAPTIC_ZONE" "metadata.labels['topology.kubernetes.io/zone']" }}
            {{- if not (has $name $given) }}
            - name: {{ $name }}
              valueFrom:
                fieldRef: {fieldPath: {{ quote $field }}}
            {{- end }}
            {{- end }}
            - {name: HAPTIC_OUT_OF_DATE_FILE, value: /pod-info/out-of-date}
            {{- with ($haproxy.tracing).otlpEndpoint }}
            {{- if has "OTEL_EXPORTER_OTLP_ENDPOINT" $given }}
            {{- fail "haproxy.extraEnv: haproxy.tracing.otlpEndpoint sets OTEL_EXPORTER_OTLP_ENDPOINT too; remove the variable" }}
            {{- end }}
            - {name: OTEL_EXPORTER_OTLP_ENDPOINT, value: {{ quote . }}}
            {{- end }}
            {{- $store := (.Values.requestChecks).rateLimitStore | default dict }}
            {{- if $store.url }}
            {{- if has "HAPTIC_RATE_LIMIT_STORE" $given }}
            {{- fail "haproxy.extraEnv: requestChecks.rateLimitStore.url sets HAPTIC_RATE_LIMIT_STORE too; remove the variable" }}
            {{- end }}
            - {name: HAPTIC_RATE_LIMIT_STORE, value: {{ quote $store.url }}}
            {{- end }}
            {{- with $store.passwordSecret }}
            - name: HAPTIC_RATE_LIMIT_STORE_PASSWORD
              valueFrom:
                secretKeyRef: {name: {{ quote . }}, key: {{ $store.passwordKey | default "password" | quote }}}
            {{- end }}
            {{- if $store.tlsSecret }}
            - {name: HAPTIC_RATE_LIMIT_STORE_TLS_DIR, value: /store-tls}
            {{- end }}
            {{- $proxy := (.Values.requestChecks).proxy | default dict }}
            {{- with $proxy.url }}
            - {name: HAPTIC_REQUEST_PROXY, value: {{ quote . }}}
            {{- end }}
            {{- with $proxy.exceptions }}
            - {name: HAPTIC_REQUEST_NO_PROXY, value: {{ join "," . | quote }}}
            {{- end }}
            {{- if $limits.memory }}
            - name: MEMORY_LIMIT_BYTES
              valueFrom:
                resourceFieldRef: {resource: limits.memory, divisor: "1"}
            {{- end }}
            {{- if $limits.cpu }}
            - name: CPU_LIMIT_MILLICORES
              valueFrom:
                resourceFieldRef: {resource: limits.cpu, divisor: 1m}
            {{- end }}
            {{- with $haproxy.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with $haproxy.extraEnvFrom }}
          envFrom:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            {{- range $ports }}
            - name: {{ .name | quote }}
              containerPort: {{ .port }}
              {{- if ne .protocol "TCP" }}
              protocol: {{ .protocol }}
              {{- end }}
              {{- with .hostPort }}
              hostPort: {{ . }}
              {{- end }}
            {{- end }}
            {{- if .Values.metrics.haproxy.enabled }}
            - {name: metrics, containerPort: {{ .Values.metrics.haproxy.port }}}
            {{- end }}
            - {name: agent, containerPort: 5555}
            - {name: probes, containerPort: 5557}
          # After a container restart, the agent loads the last applied configuration before it serves probes.
          {{- include "haptic.probes" (list $haproxy $loopback "/healthz" 90) | nindent 10 }}
          {{- with $haproxy.lifecycle }}
          lifecycle:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          resources:
            {{- toYaml $haproxy.resources | nindent 12 }}
          {{- $security := ternary "haptic.privilegedPortsSecurity" "haptic.containerSecurity" ($haproxy.bindPrivilegedPorts | default false) }}
          {{- include "haptic.securityWith" (list . $security $haproxy.securityContext) | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: run, mountPath: /run/haptic}
            - {name: scratch, mountPath: /tmp}
            - {name: tls, mountPath: /tls, readOnly: true}
            - {name: haptic-pod, mountPath: /pod-info, readOnly: true}
            {{- if $store.tlsSecret }}
            - {name: haptic-store-tls, mountPath: /store-tls, readOnly: true}
            {{- end }}
            {{- with $haproxy.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with $haproxy.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        # Survives container restarts, so a restarted agent resumes with the last applied configuration.
        - name: data
          emptyDir: {}
        - name: run
          emptyDir: {medium: Memory}
        - name: scratch
          emptyDir: {medium: Memory}
        - name: tls
          secret:
            secretName: {{ $secrets.agent }}
            defaultMode: {{ $secretMode }}
        # The controller sets this annotation on a pod that misses changes.
        - name: haptic-pod
          downwardAPI:
            items:
              - path: out-of-date
                fieldRef: {fieldPath: "metadata.annotations['haptic.rs/out-of-date']"}
        {{- with $store.tlsSecret }}
        - name: haptic-store-tls
          secret: {secretName: {{ quote . }}, defaultMode: {{ $secretMode }}}
        {{- end }}
        {{- with $haproxy.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- $public := list }}
{{- range $ports }}
{{- if not .internal }}{{- $public = append $public . }}{{- end }}
{{- end }}
{{- if and $haproxy.service.enabled $public }}
---
{{ include "haptic.haproxyService" (list . (printf "%s-haproxy" $fullname) $haproxy.service $public) }}
{{- end }}
{{- range $suffix, $service := $haproxy.extraServices }}
{{- $name := printf "%s-haproxy-%s" $fullname $suffix }}
{{- if gt (len $name) 63 }}
{{- fail (printf "haproxy.extraServices.%s: the name %s exceeds 63 characters; shorten the key" $suffix $name) }}
{{- end }}
{{- $exposed := list }}
{{- range $ports }}
{{- if or (not (or $service.ports .internal)) (has .name $service.ports) }}
{{- /* A node port belongs to one Service. */}}
{{- $exposed = append $exposed (omit . "nodePort") }}
{{- end }}
{{- end }}
{{- if lt (len $exposed) (len ($service.ports | default list)) }}
{{- fail (printf "haproxy.extraServices.%s.ports: a name is unknown or repeated; use the port names of the HAProxy Service" $suffix) }}
{{- end }}
---
{{ include "haptic.haproxyService" (list $ $name $service $exposed) }}
{{- end }}
{{- $mostPods := ternary ($haproxy.autoscaling).maxReplicas $haproxy.replicas $autoscaled }}
{{- /* Kubernetes cannot compute this budget for a DaemonSet, and a drain leaves its pods alone. */}}
{{- if and $haproxy.disruptionBudget.enabled $deployment (gt (int $mostPods) 1) }}
---
{{ include "haptic.disruptionBudget" (list . "haproxy" $haproxy) }}
{{- end }}
