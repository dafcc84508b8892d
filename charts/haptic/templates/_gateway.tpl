{{- /* Gateway API. Each definition renders nothing unless gateway.enabled is set. */ -}}

{{- /* The libraries that implement Gateway API, in load order. */ -}}
{{- define "haptic.gatewayLibraries" -}}
{{- if (.Values.gateway).enabled -}}
{{- range list "base" "ssl" "ingress" -}}
{{- if not (has . $.Values.libraries) -}}
{{- fail (printf "gateway.enabled: Gateway API needs the library `%s`; add it to libraries" .) -}}
{{- end -}}
{{- end -}}
{{- $parts := include "haptic.libraryParts" (list . "gateway") | fromYamlArray -}}
{{- concat (list (first $parts) "gateway") (rest $parts) | toYaml -}}
{{- else if has "gateway" .Values.libraries -}}
{{- fail "libraries: set gateway.enabled instead of listing `gateway`, which needs other libraries and settings" -}}
{{- end -}}
{{- end -}}

{{- /* The settings of those libraries. */ -}}
{{- define "haptic.gatewayContext" -}}
{{- if (.Values.gateway).enabled -}}
{{- $service := .Values.gateway.service -}}
{{- $given := .Values.config.extraContext | default dict -}}
{{- range $key, $value := dict "gateway_controller" "gateway.controller" "gateway_services" "gateway.service" "gateway_ports" "gateway.ports" -}}
{{- if hasKey $given $key -}}
{{- fail (printf "config.extraContext.%s: set %s instead, which also configures other objects of the chart" $key $value) -}}
{{- end -}}
{{- end -}}
{{- if and $service.aliases (not $service.enabled) -}}
{{- fail "gateway.service.aliases: an alias points to a Gateway's Service; set gateway.service.enabled, or disable the aliases" -}}
{{- end -}}
{{- range list "loadBalancerClass" "loadBalancerSourceRanges" -}}
{{- if and (get $service .) (has $service.type (list "ClusterIP" "NodePort")) -}}
{{- fail (printf "gateway.service.%s: a Service of the type %s has no load balancer; remove the value, or set gateway.service.type to LoadBalancer" . $service.type) -}}
{{- end -}}
{{- end -}}
{{- if and (gt (len ($service.ipFamilies | default list)) 1) (not (hasSuffix "DualStack" ($service.ipFamilyPolicy | default ""))) -}}
{{- fail "gateway.service.ipFamilies: two families need a dual-stack Service; set gateway.service.ipFamilyPolicy to PreferDualStack or RequireDualStack" -}}
{{- end -}}
{{- if and .Values.gateway.shared (hasKey $given "shared_gateways") -}}
{{- fail "config.extraContext.shared_gateways: gateway.shared sets it too; remove one of them" -}}
{{- end -}}
{{- include "haptic.checkBalancerType" . -}}
gateway_controller: {{ .Values.gateway.controller | quote }}
gateway_services:
  enabled: {{ $service.enabled }}
  type: {{ $service.type | default "LoadBalancer" }}
  selector: {{ include "haptic.selector" (list . "haproxy") | fromYaml | toJson }}
  annotations: {{ $service.annotations | default dict | toJson }}
  labels: {{ $service.labels | default dict | toJson }}
  external_traffic_policy: {{ $service.externalTrafficPolicy | default (include "haptic.inheritedTrafficPolicy" .) | quote }}
  aliases: {{ $service.aliases }}
  {{- $optional := dict "ip_family_policy" $service.ipFamilyPolicy "ip_families" $service.ipFamilies
        "load_balancer_class" $service.loadBalancerClass "source_ranges" $service.loadBalancerSourceRanges
        "inherited" (include "haptic.inheritedExposure" . | fromYaml) }}
  {{- range $key, $value := $optional }}
  {{- if $value }}
  {{ $key }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
{{- $udp := list }}
{{- range $port := .Values.haproxy.extraPorts | default dict }}
{{- $offset := sub (int (default dict $port).port) (int $.Values.gateway.ports.first) }}
{{- if and (eq ((default dict $port).protocol | default "TCP") "UDP") (ge $offset 0) (lt $offset (int64 $.Values.gateway.ports.count)) }}
{{- $udp = append $udp $port.port }}
{{- end }}
{{- end }}
gateway_ports: {{ toJson (merge (ternary dict (dict "udp_in_use" $udp) (empty $udp)) .Values.gateway.ports) }}
{{- with .Values.gateway.shared }}
shared_gateways: {{ toJson . }}
{{- end }}
{{- end -}}
{{- end -}}

{{- /*
Watches the Gateways' Services, because one that seems to be missing counts as new. Allows Services outside the release's
namespace if the Gateways get aliases. It changes the value `config`, from which both the configuration and the RBAC
rules are derived.
*/ -}}
{{- define "haptic.addGatewayServices" -}}
{{- $gateway := .Values.gateway -}}
{{- $config := .Values.config -}}
{{- $watch := ($config.watchedResources).services -}}
{{- if and ($gateway).enabled ($gateway).service.enabled ($watch).namespaces -}}
{{- $_ := set $watch "namespaces" (append $watch.namespaces .Release.Namespace | uniq) -}}
{{- end -}}
{{- if and ($gateway).enabled ($gateway).service.aliases -}}
{{- $services := dict "apiVersion" "v1" "resources" "services" "scope" "Cluster" -}}
{{- $_ := set $config "ownedResources" (merge ($config.ownedResources | default dict) (dict "services" $services)) -}}
{{- end -}}
{{- end -}}

{{- /*
The `first` and `last` pod port behind the Gateways' Services, and their `protocols`. Without Services, listeners bind
their own ports.
*/ -}}
{{- define "haptic.gatewayPorts" -}}
{{- if and (.Values.gateway).enabled (.Values.gateway).service.enabled -}}
{{- $ports := .Values.gateway.ports -}}
{{- $last := sub (add $ports.first $ports.count) 1 -}}
{{- if gt $last 65535 -}}
{{- fail (printf "gateway.ports: the range ends at %d, above 65535; lower `first` or `count`" $last) -}}
{{- end -}}
first: {{ int $ports.first }}
last: {{ $last }}
protocols: [TCP{{ if (.Values.haproxy.http3).enabled }}, UDP{{ end }}]
{{- end -}}
{{- end -}}

{{- /* (list . USED): fails if the range contains a TCP pod port of USED, which maps "port NUMBER/PROTOCOL" to its user. */ -}}
{{- define "haptic.checkGatewayPorts" -}}
{{- $used := last . -}}
{{- with $range := include "haptic.gatewayPorts" (first .) | fromYaml -}}
{{- range $port, $user := $used -}}
{{- $number := regexFind "[0-9]+" $port | int -}}
{{- if and (hasPrefix "port " $port) (eq (base $port) "TCP") (ge $number (int $range.first)) (le $number (int $range.last)) -}}
{{- fail (printf "gateway.ports: %s is already used by %s; choose another range" $port $user) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /* Renders "true" if the cluster serves GatewayClasses. */ -}}
{{- define "haptic.servesGatewayClasses" -}}
{{- if and (.Values.gateway).enabled (.Capabilities.APIVersions.Has "gateway.networking.k8s.io/v1/GatewayClass") -}}true{{- end -}}
{{- end -}}
