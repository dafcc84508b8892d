{{- if and .Values.tests.enabled .Values.haproxy.service.enabled .Values.haproxy.ports.http }}
{{- $fullname := include "haptic.fullname" . }}
# `helm test`: checks that HAProxy responds through its Service, which requires a configuration from the controller.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $fullname }}-test
  namespace: {{ .Release.Namespace }}
  {{- $extra := dict "annotations" (dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded") }}
  {{- include "haptic.metadata" (list . "test" $extra) | nindent 2 }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  {{- include "haptic.podSecurity" . | nindent 2 }}
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  containers:
    - name: probe
      image: {{ include "haptic.controllerImage" . }}
      imagePullPolicy: {{ .Values.controller.image.pullPolicy }}
      args:
        - probe
        - http://{{ $fullname }}-haproxy:{{ .Values.haproxy.service.ports.http }}/
      resources:
        requests: {cpu: 10m, memory: 16Mi}
        limits: {memory: 64Mi}
      {{- include "haptic.containerSecurity" . | nindent 6 }}
{{- end }}
