{{- /* (list METRICS MONITOR): the settings of one endpoint. */}}
{{- define "haptic.scrape" -}}
interval: {{ (first .).interval }}
{{- range $field, $value := pick (last .) "scrapeTimeout" "relabelings" "metricRelabelings" }}
{{- with $value }}
{{ toYaml (dict $field .) }}
{{- end }}
{{- end }}
{{- end }}
{{- $fullname := include "haptic.fullname" . }}
{{- $metrics := .Values.metrics }}
{{- if and $metrics.controller.enabled $metrics.serviceMonitor.enabled }}
{{- if include "haptic.metricsLoopback" (list . .Values.controller) }}
{{- fail "metrics.serviceMonitor.enabled: with controller.hostNetwork, only the node can read the metrics; block the metrics ports in the nodes' firewall, and set metrics.onHostNetwork" }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $fullname }}-controller
  namespace: {{ $metrics.serviceMonitor.namespace | default .Release.Namespace }}
  {{- include "haptic.metadata" (list . "controller" $metrics.serviceMonitor) | nindent 2 }}
spec:
  {{- if $metrics.serviceMonitor.namespace }}
  namespaceSelector:
    matchNames: [{{ quote .Release.Namespace }}]
  {{- end }}
  selector:
    matchLabels:
      {{- include "haptic.selector" (list . "controller") | nindent 6 }}
  endpoints:
    # Some metrics have their own `pod` label, which names an HAProxy pod.
    - port: metrics
      honorLabels: true
      {{- include "haptic.scrape" (list $metrics $metrics.serviceMonitor) | nindent 6 }}
{{- end }}
{{- if $metrics.podMonitor.enabled }}
{{- if include "haptic.metricsLoopback" (list . .Values.haproxy) }}
{{- fail "metrics.podMonitor.enabled: with haproxy.hostNetwork, only the node can read the metrics; block the metrics ports in the nodes' firewall, and set metrics.onHostNetwork" }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $fullname }}-haproxy
  namespace: {{ $metrics.podMonitor.namespace | default .Release.Namespace }}
  {{- include "haptic.metadata" (list . "haproxy" $metrics.podMonitor) | nindent 2 }}
spec:
  {{- if $metrics.podMonitor.namespace }}
  namespaceSelector:
    matchNames: [{{ quote .Release.Namespace }}]
  {{- end }}
  selector:
    matchLabels:
      {{- include "haptic.selector" (list . "haproxy") | nindent 6 }}
  podMetricsEndpoints:
    # The agent's metrics.
    - port: probes
      honorLabels: true
      {{- include "haptic.scrape" (list $metrics $metrics.podMonitor) | nindent 6 }}
    {{- if $metrics.haproxy.enabled }}
    # HAProxy's built-in exporter.
    - port: metrics
      {{- include "haptic.scrape" (list $metrics $metrics.podMonitor) | nindent 6 }}
    {{- end }}
{{- end }}
{{- if $metrics.prometheusRule.enabled }}
{{- range $path, $_ := .Files.Glob "alerts/*.yaml" }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $fullname }}-{{ base $path | trimSuffix ".yaml" }}
  namespace: {{ $metrics.prometheusRule.namespace | default $.Release.Namespace }}
  {{- include "haptic.metadata" (list $ "controller" $metrics.prometheusRule) | nindent 2 }}
spec:
  {{- $rules := $.Files.Get $path | fromYaml }}
  {{- with $baseUrl := $metrics.prometheusRule.docsBaseUrl }}
  {{- range $rules.groups }}
  {{- range .rules }}
  {{- $url := printf "%s/%s" (trimSuffix "/" $baseUrl) .annotations.runbook }}
  {{- $_ := set .annotations "runbook_url" $url }}
  {{- end }}
  {{- end }}
  {{- end }}
  {{- toYaml $rules | nindent 2 }}
{{- end }}
{{- end }}
{{- if $metrics.dashboards.enabled }}
{{- range $path, $_ := .Files.Glob "dashboards/*.json" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $fullname }}-dashboard-{{ base $path | trimSuffix ".json" }}
  namespace: {{ $metrics.dashboards.namespace | default $.Release.Namespace }}
  {{- include "haptic.metadata" (list $ "controller" $metrics.dashboards) | nindent 2 }}
data:
  {{ base $path }}: |-
    {{- $.Files.Get $path | nindent 4 }}
{{- end }}
{{- end }}
