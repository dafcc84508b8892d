{{- if .Values.networkPolicies.enabled }}
{{- $fullname := include "haptic.fullname" . }}
{{- $policies := .Values.networkPolicies }}
{{- $monitoring := $policies.monitoringFrom }}
{{- $controller := lookup "apps/v1" "Deployment" .Release.Namespace (printf "%s-controller" $fullname) }}
{{- $haproxy := lookup "apps/v1" .Values.haproxy.kind .Release.Namespace (printf "%s-haproxy" $fullname) }}
{{- /* During an upgrade, the old pods can still be on the host network. */}}
{{- $controllerOnHost := or .Values.controller.hostNetwork (dig "spec" "template" "spec" "hostNetwork" false $controller) }}
{{- $haproxyOnHost := or .Values.haproxy.hostNetwork (dig "spec" "template" "spec" "hostNetwork" false $haproxy) }}
# These policies take effect only if the cluster's network plugin enforces them. All ports are numbers, because
# OVN-Kubernetes treats a named port as any port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $fullname }}-controller
  namespace: {{ .Release.Namespace }}
  {{- include "haptic.metadata" (list . "controller") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "haptic.selector" (list . "controller") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    {{- if .Values.webhook.enabled }}
    # Open to all sources: the API server has no labels, and its address is often not known in advance.
    - ports:
        {{- $webhook := dict "name" "webhook" "port" .Values.webhook.port }}
        {{- include "haptic.policyPorts" (list $controller (list $webhook)) | trim | nindent 8 }}
    {{- end }}
    {{- if .Values.metrics.controller.enabled }}
    - ports:
        {{- $metrics := dict "name" "metrics" "port" .Values.metrics.controller.port }}
        {{- include "haptic.policyPorts" (list $controller (list $metrics)) | trim | nindent 8 }}
      {{- with $monitoring }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    # Kubelet probes.
    - ports:
        {{- $probes := dict "name" "probes" "port" (.Values.controller.probePort | default 8080) }}
        {{- include "haptic.policyPorts" (list $controller (list $probes)) | trim | nindent 8 }}
    {{- with $policies.controller.extraIngress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  egress:
    # DNS. A policy applies to the port of the pod behind a Service, which is 5353 on OpenShift.
    - ports:
        {{- range list 53 5353 }}
        - {port: {{ . }}, protocol: UDP}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
    # The API server and plugin registries.
    - ports:
        {{- range $policies.controller.egressPorts }}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
    {{- with .Values.tracing.otlpEndpoint }}
    # The collector of traces.
    {{- $port := regexFind ":[0-9]+$" (urlParse .).host | trimPrefix ":" }}
    - ports: [{port: {{ $port | default (ternary 443 80 (hasPrefix "https:" .)) }}, protocol: TCP}]
    {{- end }}
    # The agents. No selector matches a pod on the host network.
    - ports: [{port: 5555, protocol: TCP}]
      {{- if not $haproxyOnHost }}
      to:
        - podSelector:
            matchLabels:
              {{- include "haptic.selector" (list . "haproxy") | nindent 14 }}
      {{- end }}
    {{- with $policies.controller.extraEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $fullname }}-haproxy
  namespace: {{ .Release.Namespace }}
  {{- include "haptic.metadata" (list . "haproxy") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "haptic.selector" (list . "haproxy") | nindent 6 }}
  # Egress is unrestricted, because HAProxy's destinations depend on its configuration. That includes the
  # collector of haproxy.tracing.
  policyTypes: [Ingress]
  ingress:
    {{- $ports := list }}
    {{- $internal := list }}
    {{- range include "haptic.trafficPorts" . | fromYamlArray }}
    {{- if .internal }}{{- $internal = append $internal . }}{{- else }}{{- $ports = append $ports . }}{{- end }}
    {{- end }}
    {{- $range := include "haptic.gatewayPorts" . | fromYaml }}
    {{- /* A rule without ports would admit all of them. */}}
    {{- if or $ports $range.protocols }}
    - ports:
        {{- with $ports }}
        {{- include "haptic.policyPorts" (list $haproxy .) | trim | nindent 8 }}
        {{- end }}
        {{- range $protocol := $range.protocols }}
        {{- if $policies.haproxy.listGatewayPorts }}
        {{- range untilStep (int $range.first) (int (add1 $range.last)) 1 }}
        - {port: {{ . }}, protocol: {{ $protocol }}}
        {{- end }}
        {{- else }}
        - {port: {{ $range.first }}, endPort: {{ $range.last }}, protocol: {{ $protocol }}}
        {{- end }}
        {{- end }}
      {{- with $policies.haproxy.from }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- range $internal }}
    - ports:
        {{- include "haptic.policyPorts" (list $haproxy (list .)) | trim | nindent 8 }}
      {{- with $monitoring }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    # The agent's API, which requires a controller's certificate. No selector matches a pod on the host network.
    - ports: [{port: 5555, protocol: TCP}]
      {{- if not $controllerOnHost }}
      from:
        - podSelector:
            matchLabels:
              {{- include "haptic.selector" (list . "controller") | nindent 14 }}
      {{- end }}
    # Kubelet probes. Prometheus also scrapes the agent's metrics on this port.
    - ports: [{port: 5557, protocol: TCP}]
    {{- if .Values.metrics.haproxy.enabled }}
    - ports:
        {{- $metrics := dict "name" "metrics" "port" .Values.metrics.haproxy.port }}
        {{- include "haptic.policyPorts" (list $haproxy (list $metrics)) | trim | nindent 8 }}
      {{- with $monitoring }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- with $policies.haproxy.extraIngress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
