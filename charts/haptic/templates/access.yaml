{{- $fullname := include "haptic.fullname" . }}
{{- $account := include "haptic.serviceAccount" . }}
{{- if .Values.controller.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $account }}
  namespace: {{ .Release.Namespace }}
  {{- include "haptic.metadata" (list . "controller" .Values.controller.serviceAccount) | nindent 2 }}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $fullname }}-haproxy
  namespace: {{ .Release.Namespace }}
  {{- include "haptic.metadata" (list . "haproxy" .Values.haproxy.serviceAccount) | nindent 2 }}
# The HAProxy pods do not use the Kubernetes API.
automountServiceAccountToken: false
{{- if .Values.rbac.create }}
{{- $qualifiedName := printf "%s-%s" $fullname .Release.Namespace }}
{{- range $scope, $grants := include "haptic.grants" . | fromJson }}
{{- $kind := ternary "Role" "ClusterRole" (ne $scope "") }}
{{- $name := ternary $fullname $qualifiedName (eq $scope $.Release.Namespace) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  name: {{ $name }}
  {{- with $scope }}
  namespace: {{ . }}
  {{- end }}
  {{- include "haptic.metadata" (list $ "controller") | nindent 2 }}
{{ include "haptic.rules" $grants }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ $name }}
  {{- with $scope }}
  namespace: {{ . }}
  {{- end }}
  {{- include "haptic.metadata" (list $ "controller") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ $account }}
    namespace: {{ $.Release.Namespace }}
{{- end }}
{{- if .Values.rbac.aggregate }}
{{- $read := list "get" "list" "watch" }}
{{- range $role, $verbs := dict "view" $read "edit" (concat $read (list "create" "delete" "deletecollection" "patch" "update")) }}
---
# Kubernetes adds `view` to `edit`, and `edit` to `admin`. haptic's other kinds configure the proxy for all namespaces.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $qualifiedName }}:{{ $role }}
  {{- $labels := dict (printf "rbac.authorization.k8s.io/aggregate-to-%s" $role) "true" }}
  {{- include "haptic.metadata" (list $ "controller" (dict "labels" $labels)) | nindent 2 }}
{{ include "haptic.rules" (dict "haptic.rs|routepolicies|" $verbs) }}
{{- end }}
{{- end }}
{{- end }}
