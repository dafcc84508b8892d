{{- $fullname := include "haptic.fullname" . }}
{{- include "haptic.checkUpgrade" . }}
{{- include "haptic.checkHaproxyVersion" . }}
{{- range $name, $spec := include "haptic.plugins" . | fromYaml }}
---
apiVersion: haptic.rs/v1alpha1
kind: HAProxyPlugin
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  {{- include "haptic.metadata" (list $ "controller") | nindent 2 }}
spec:
  {{- toYaml $spec | nindent 2 }}
{{- end }}
---
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateConfig
metadata:
  name: {{ $fullname }}
  namespace: {{ .Release.Namespace }}
  {{- include "haptic.metadata" (list . "controller") | nindent 2 }}
spec:
  {{- include "haptic.spec" . | nindent 2 }}
---
# The controllers maintain this Lease. The chart creates it so that Helm deletes it on uninstall.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: {{ include "haptic.leaseName" . }}
  namespace: {{ .Release.Namespace }}
  {{- include "haptic.metadata" (list . "controller") | nindent 2 }}
{{- if .Values.ingressClass.create }}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: {{ .Values.ingressClass.name }}
  {{- $extra := dict "annotations" (deepCopy .Values.ingressClass.annotations) }}
  {{- if .Values.ingressClass.default }}
  {{- $_ := set $extra.annotations "ingressclass.kubernetes.io/is-default-class" "true" }}
  {{- end }}
  {{- include "haptic.metadata" (list . "controller" $extra) | nindent 2 }}
spec:
  controller: {{ .Values.ingressClass.controller }}
{{- end }}
{{- if and (include "haptic.servesGatewayClasses" .) .Values.gateway.createClass }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: {{ .Values.gateway.className }}
  {{- $extra := dict "annotations" (dict "haptic.rs/controller-namespace" .Release.Namespace) }}
  {{- include "haptic.metadata" (list . "controller" $extra) | nindent 2 }}
spec:
  controllerName: {{ .Values.gateway.controller }}
{{- end }}
