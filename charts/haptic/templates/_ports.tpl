{{- /* The ports of the HAProxy pods. The container, the Service and the NetworkPolicy are built from the same list. */ -}}

{{- /*
The ports that carry traffic, as a list. Each entry has name, protocol, port, servicePort, an optional nodePort,
hostPort and internal, and `paths`, which names the value that each field comes from.
*/ -}}
{{- define "haptic.trafficPorts" -}}
{{- $haproxy := .Values.haproxy -}}
{{- $ports := list -}}
{{- if $haproxy.ports.http -}}
{{- $ports = append $ports (include "haptic.webPort" (list $haproxy "http" "http" "TCP") | fromYaml) -}}
{{- else if has "base" .Values.libraries -}}
{{- fail "haproxy.ports.http: the library `base` needs this port; set it, or remove the library" -}}
{{- end -}}
{{- if has "ssl" .Values.libraries -}}
{{- $ports = append $ports (include "haptic.webPort" (list $haproxy "https" "https" "TCP") | fromYaml) -}}
{{- end -}}
{{- if ($haproxy.http3).enabled -}}
{{- if not (has "ssl" .Values.libraries) -}}
{{- fail "haproxy.http3.enabled: HTTP/3 needs the library `ssl`; add it to libraries" -}}
{{- end -}}
{{- $ports = append $ports (include "haptic.webPort" (list $haproxy "http3" "https" "UDP") | fromYaml) -}}
{{- end -}}
{{- range $group := list "tcpServices" "extraPorts" -}}
{{- range $name, $given := get $haproxy $group | default dict -}}
{{- $path := printf "haproxy.%s.%s" $group $name -}}
{{- $port := dict "name" $name "protocol" ($given.protocol | default "TCP") "servicePort" $given.port -}}
{{- if $given.internal -}}{{- $_ := set $port "internal" true -}}{{- end -}}
{{- $paths := dict "name" $path -}}
{{- range $field := list "port" "servicePort" "nodePort" "hostPort" -}}
{{- $_ := set $paths $field (printf "%s.%s" $path $field) -}}
{{- with get $given $field -}}{{- $_ := set $port $field . -}}{{- end -}}
{{- end -}}
{{- $ports = append $ports (set $port "paths" $paths) -}}
{{- end -}}
{{- end -}}
{{- include "haptic.checkPorts" (list . $ports) -}}
{{- toYaml $ports -}}
{{- end -}}

{{- /* (list HAPROXY NAME KEY PROTOCOL): a port that takes its numbers from the values with the key `http` or `https`. */ -}}
{{- define "haptic.webPort" -}}
{{- $haproxy := index . 0 -}}
{{- $key := index . 2 -}}
name: {{ index . 1 }}
protocol: {{ index . 3 }}
port: {{ get $haproxy.ports $key }}
servicePort: {{ get $haproxy.service.ports $key }}
nodePort: {{ get ($haproxy.service.nodePorts | default dict) $key }}
hostPort: {{ get ($haproxy.hostPorts | default dict) $key }}
paths:
  name: the chart
  port: haproxy.ports.{{ $key }}
  servicePort: haproxy.service.ports.{{ $key }}
  nodePort: haproxy.service.nodePorts.{{ $key }}
  hostPort: haproxy.hostPorts.{{ $key }}
{{- end -}}

{{- /* (list . PORTS): fails if two ports have the same name, or the same number and protocol. */ -}}
{{- define "haptic.checkPorts" -}}
{{- $values := (first .).Values -}}
{{- $names := dict "agent" "the chart" "probes" "the chart" "metrics" "the chart" -}}
{{- $numbers := dict "port 5555/TCP" "the agent" "port 5557/TCP" "the agent's probes" -}}
{{- if $values.metrics.haproxy.enabled -}}
{{- $metrics := printf "port %v/TCP" $values.metrics.haproxy.port -}}
{{- with get $numbers $metrics -}}
{{- fail (printf "metrics.haproxy.port: %s is already used by %s; choose another port" $metrics .) -}}
{{- end -}}
{{- $_ := set $numbers $metrics "metrics.haproxy.port" -}}
{{- end -}}
{{- range $port := last . -}}
{{- with get $names $port.name -}}
{{- fail (printf "%s: the port name `%s` is already used by %s; choose another name" $port.paths.name $port.name .) -}}
{{- end -}}
{{- $_ := set $names $port.name $port.paths.name -}}
{{- range $field := concat (list "port" "hostPort") (ternary (list "servicePort" "nodePort") list $values.haproxy.service.enabled) -}}
{{- with get $port $field -}}
{{- $number := printf "%s %v/%s" $field . $port.protocol -}}
{{- with get $numbers $number -}}
{{- fail (printf "%s: %s is already used by %s; choose another port" (get $port.paths $field) $number .) -}}
{{- end -}}
{{- $_ := set $numbers $number (get $port.paths $field) -}}
{{- end -}}
{{- end -}}
{{- if and $values.haproxy.hostNetwork $port.hostPort (ne (int $port.hostPort) (int $port.port)) -}}
{{- fail (printf "%s: with haproxy.hostNetwork, HAProxy binds the node's ports itself; set %s instead" $port.paths.hostPort $port.paths.port) -}}
{{- end -}}
{{- end -}}
{{- include "haptic.checkGatewayPorts" (list (first .) $numbers) -}}
{{- end -}}

{{- /*
The watch from which the libraries read the ports of old and new HAProxy pods. It needs no permission beyond those for
discovery, because nothing looks up a pod by name.
*/ -}}
{{- define "haptic.podWatch" -}}
{{- $labels := list -}}
{{- range $name, $value := include "haptic.selector" (list . "haproxy") | fromYaml -}}
{{- $labels = append $labels (printf "%s=%v" $name $value) -}}
{{- end -}}
apiVersion: v1
resources: pods
namespaces: [{{ quote .Release.Namespace }}]
labelSelector: {{ join "," $labels }}
indexBy: [metadata.namespace]
ignoreFields: [status]
{{- end -}}

{{- /* The HTTPS port that clients connect to, for redirects and Alt-Svc. */ -}}
{{- define "haptic.publicHttpsPort" -}}
{{- $haproxy := .Values.haproxy -}}
{{- if $haproxy.service.enabled -}}
{{- $haproxy.service.ports.https -}}
{{- else -}}
{{- ($haproxy.hostPorts).https | default $haproxy.ports.https -}}
{{- end -}}
{{- end -}}

{{- /*
(list . PORTS): fails an upgrade that would add a port whose number is also used with the other protocol. Without
server-side apply, Helm merges ports by number alone, which would for example turn the HTTPS port into a UDP port.
*/ -}}
{{- define "haptic.checkPortMerge" -}}
{{- $root := first . -}}
{{- $ports := last . -}}
{{- $name := printf "%s-haproxy" (include "haptic.fullname" $root) -}}
{{- range $target := list (list "v1" "Service" "servicePort") (list "apps/v1" $root.Values.haproxy.kind "port") -}}
{{- $field := last $target -}}
{{- $seen := dict -}}
{{- range $port := $ports -}}
{{- $number := get $port $field | int -}}
{{- if hasKey $seen (toString $number) -}}
{{- with lookup (first $target) (index $target 1) $root.Release.Namespace $name -}}
{{- $safe := false -}}
{{- range .metadata.managedFields -}}
{{- $safe = or $safe (and (hasPrefix "helm" .manager) (eq .operation "Apply")) -}}
{{- end -}}
{{- $live := .spec.ports -}}
{{- with .spec.template -}}{{- $live = (first .spec.containers).ports -}}{{- end -}}
{{- $protocols := dict -}}
{{- range $live -}}
{{- if eq (int (.port | default .containerPort)) $number -}}{{- $_ := set $protocols .protocol true -}}{{- end -}}
{{- end -}}
{{- if not (or $safe (and $protocols.TCP $protocols.UDP)) -}}
{{- fail (printf "%s: this release does not use server-side apply, so Helm would merge the TCP and UDP ports %d into one; pipe `helm template --show-only templates/haproxy.yaml` with the new values into `kubectl apply --server-side --force-conflicts -f -`, and upgrade again" (ternary "haproxy.http3.enabled" $port.paths.name (eq $port.paths.name "the chart")) $number) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $_ := set $seen (toString $number) true -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /*
(list . NAME SERVICE): the externalTrafficPolicy of a load balancer whose values have none. `Local` keeps the client's
address. An existing load balancer keeps its policy: after a change to `Local`, nodes without a pod drop its connections
until it has a new health check.
*/ -}}
{{- define "haptic.defaultTrafficPolicy" -}}
{{- $live := (lookup "v1" "Service" (first .).Release.Namespace (index . 1)).spec | default dict -}}
{{- if eq ($live.type | default "") "LoadBalancer" -}}
{{- $live.externalTrafficPolicy -}}
{{- else if include "haptic.needsClusterTraffic" (last .).annotations -}}
Cluster
{{- else -}}
Local
{{- end -}}
{{- end -}}

{{- /*
Renders "true" for the annotations of an AWS load balancer that sends the PROXY header to nodes. It also sends it in
health checks, which kube-proxy's port for `Local` rejects.
*/ -}}
{{- define "haptic.needsClusterTraffic" -}}
{{- $all := . | default dict -}}
{{- $aws := "service.beta.kubernetes.io/aws-load-balancer" -}}
{{- $sendsHeader := or (get $all (printf "%s-proxy-protocol" $aws))
      (contains "proxy_protocol_v2.enabled=true" (get $all (printf "%s-target-group-attributes" $aws))) -}}
{{- $targetsPods := or (eq (get $all (printf "%s-nlb-target-type" $aws)) "ip") (eq (get $all (printf "%s-type" $aws)) "nlb-ip") -}}
{{- if and $sendsHeader (not $targetsPods) -}}true{{- end -}}
{{- end -}}

{{- /* (list . NAME SERVICE PORTS): a Service for the HAProxy pods. */ -}}
{{- define "haptic.haproxyService" -}}
{{- $root := index . 0 -}}
{{- $service := index . 2 -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ index . 1 }}
  namespace: {{ $root.Release.Namespace }}
  {{- include "haptic.metadata" (list $root "haproxy" $service) | nindent 2 }}
spec:
  type: {{ $service.type | default "ClusterIP" }}
  selector:
    {{- include "haptic.selector" (list $root "haproxy") | nindent 4 }}
  {{- $spec := $service.spec | default dict }}
  {{- /* The API server rejects this field for a Service that has no external address. */}}
  {{- if and (eq ($service.type | default "ClusterIP") "ClusterIP") (not $spec.externalIPs) }}
  {{- $spec = omit $spec "externalTrafficPolicy" }}
  {{- else if and (eq ($service.type | default "") "LoadBalancer") (not $spec.externalTrafficPolicy) }}
  {{- $policy := include "haptic.defaultTrafficPolicy" (list $root (index . 1) $service) }}
  {{- $spec = set (deepCopy $spec) "externalTrafficPolicy" $policy }}
  {{- end }}
  {{- with $spec }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  ports:
    {{- range last . }}
    - name: {{ .name | quote }}
      port: {{ .servicePort }}
      targetPort: {{ .name | quote }}
      {{- if ne .protocol "TCP" }}
      protocol: {{ .protocol }}
      {{- end }}
      {{- with get ($root.Values.haproxy.service.appProtocols | default dict) .name }}
      appProtocol: {{ quote . }}
      {{- end }}
      {{- with .nodePort }}
      nodePort: {{ . }}
      {{- end }}
    {{- end }}
{{- end -}}
