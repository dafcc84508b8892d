{{- /*
Rejects an upgrade that would interrupt traffic, before Helm changes any object. The checks read the cluster, so they
do nothing in `helm template`.
*/ -}}
{{- define "haptic.checkUpgrade" -}}
{{- if .Release.IsUpgrade -}}
{{- $fullname := include "haptic.fullname" . -}}
{{- $config := lookup "haptic.rs/v1alpha1" "HAProxyTemplateConfig" .Release.Namespace $fullname -}}
{{- $settings := dig "spec" "extraContext" dict $config -}}
{{- include "haptic.checkWorkloads" . -}}
{{- $ingress := .Values.ingressClass -}}
{{- include "haptic.checkClasses" (list . (dict
      "apiVersion" "networking.k8s.io/v1" "kind" "IngressClass" "field" "controller" "served" "Ingresses"
      "create" $ingress.create "name" $ingress.name "namePath" "ingressClass.name" "controller" $ingress.controller
      "controllerPath" "ingressClass.controller" "previous" $settings.ingress_controller)) -}}
{{- if include "haptic.servesGatewayClasses" . -}}
{{- $gateway := .Values.gateway -}}
{{- include "haptic.checkClasses" (list . (dict
      "apiVersion" "gateway.networking.k8s.io/v1" "kind" "GatewayClass" "field" "controllerName" "served" "Gateways"
      "create" $gateway.createClass "name" $gateway.className "namePath" "gateway.className" "controller" $gateway.controller
      "controllerPath" "gateway.controller" "previous" $settings.gateway_controller)) -}}
{{- include "haptic.checkAssignedGatewayPorts" (list . $settings) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /* (list . MESSAGE): fails unless the interruption is allowed. */ -}}
{{- define "haptic.rejectInterruption" -}}
{{- if not (first .).Values.allowInterruption -}}
{{- fail (printf "%s. To accept the interruption instead, set allowInterruption=true for this upgrade" (last .)) -}}
{{- end -}}
{{- end -}}

{{- /* (list . OBJECT): renders "own" for an object of this release, "foreign" for one of another, and otherwise nothing. */ -}}
{{- define "haptic.ownership" -}}
{{- $release := (first .).Release -}}
{{- $annotations := (last .).metadata.annotations | default dict -}}
{{- with get $annotations "meta.helm.sh/release-name" -}}
{{- and (eq . $release.Name) (eq (get $annotations "meta.helm.sh/release-namespace") $release.Namespace) | ternary "own" "foreign" -}}
{{- end -}}
{{- end -}}

{{- /* (list . OBJECT): renders "true" if Helm deletes the object once the chart no longer renders it. */ -}}
{{- define "haptic.isDeletedWithRelease" -}}
{{- $isKept := eq (dig "metadata" "annotations" "helm.sh/resource-policy" "" (last .)) "keep" -}}
{{- if and (eq (include "haptic.ownership" .) "own") (not $isKept) -}}true{{- end -}}
{{- end -}}

{{- /* Checks the name, kind, selector and ports of the HAProxy workload. */ -}}
{{- define "haptic.checkWorkloads" -}}
{{- $namespace := .Release.Namespace -}}
{{- $name := printf "%s-haproxy" (include "haptic.fullname" .) -}}
{{- $selector := include "haptic.selector" (list . "haproxy") | fromYaml -}}
{{- range $kind := list "Deployment" "DaemonSet" -}}
{{- range $live := (lookup "apps/v1" $kind $namespace "").items -}}
{{- $labels := $live.spec.selector.matchLabels | default dict -}}
{{- if and (eq (get $labels "app.kubernetes.io/component") "haproxy") (eq (include "haptic.ownership" (list $ $live)) "own") -}}
{{- $object := printf "%s/%s" (lower $kind) $live.metadata.name -}}
{{- $isDeleted := include "haptic.isDeletedWithRelease" (list $ $live) -}}
{{- if ne $live.metadata.name $name -}}
{{- if $isDeleted -}}
{{- include "haptic.rejectInterruption" (list $ (printf "fullnameOverride, nameOverride: Helm would delete %s and its Service, with the load balancer's address; keep the name, or install a second release and move the clients to it" $object)) -}}
{{- end -}}
{{- else if ne (toJson $labels) (toJson $selector) -}}
{{- fail (printf "nameOverride: the Services would select no pod, because the selector of %s is immutable; keep the name `%s`, or install a second release and move the clients to it" $object (get $labels "app.kubernetes.io/name")) -}}
{{- else -}}
{{- if and (ne $kind $.Values.haproxy.kind) $isDeleted -}}
{{- include "haptic.rejectInterruption" (list $ (printf "haproxy.kind: Helm would delete %s before the new pods are ready; run `kubectl --namespace %s annotate %s helm.sh/resource-policy=keep`, upgrade, and then delete it" $object $namespace $object)) -}}
{{- end -}}
{{- include "haptic.checkPortChanges" (list $ $live) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /*
(list . WORKLOAD): rejects the changes of ports that the libraries cannot cover by listening on the old and the new number.
*/ -}}
{{- define "haptic.checkPortChanges" -}}
{{- $root := first . -}}
{{- $haproxy := $root.Values.haproxy -}}
{{- $container := first (last .).spec.template.spec.containers -}}
{{- $isPrivileged := and $haproxy.bindPrivilegedPorts (has "NET_BIND_SERVICE" (dig "securityContext" "capabilities" "add" list $container)) -}}
{{- $ports := include "haptic.trafficPorts" $root | fromYamlArray -}}
{{- if $root.Values.metrics.haproxy.enabled -}}
{{- $ports = append $ports (dict "name" "metrics" "protocol" "TCP" "port" $root.Values.metrics.haproxy.port "paths" (dict "port" "metrics.haproxy.port")) -}}
{{- end -}}
{{- range $port := $ports -}}
{{- range $live := $container.ports -}}
{{- $number := int $live.containerPort -}}
{{- if and (ne $live.name $port.name) (eq $number (int $port.port)) (eq $live.protocol $port.protocol) -}}
{{- include "haptic.rejectInterruption" (list $root (printf "%s: the running pods use port %d for `%s`, so connections would fail or reach the wrong listener; choose another port, or free this one in an upgrade of its own" $port.paths.port $number $live.name)) -}}
{{- end -}}
{{- /* Clients of a port on the host network see its number change in any case. */ -}}
{{- $isForwarded := or $haproxy.service.enabled (not $haproxy.hostNetwork) -}}
{{- if and (eq $live.name $port.name) (ne $number (int $port.port)) (lt $number 1024) $isForwarded (not $isPrivileged) -}}
{{- include "haptic.rejectInterruption" (list $root (printf "%s: port %d can stay open during the rollout only if old and new pods have haproxy.bindPrivilegedPorts; set it before you change the port, and remove it afterwards" $port.paths.port $number)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /*
(list . CLASS): checks that the release still serves its IngressClasses or GatewayClasses. A class's controller name is
immutable, and Helm would change the configuration although the class's update fails.
*/ -}}
{{- define "haptic.checkClasses" -}}
{{- $root := first . -}}
{{- $class := last . -}}
{{- $isRenamed := and $class.previous (ne (toString $class.previous) $class.controller) -}}
{{- if or $class.create $isRenamed -}}
{{- range $live := (lookup $class.apiVersion $class.kind "" "").items -}}
{{- $object := printf "%s/%s" (lower $class.kind) $live.metadata.name -}}
{{- $controller := get $live.spec $class.field -}}
{{- $namespace := dig "metadata" "annotations" "haptic.rs/controller-namespace" $root.Release.Namespace $live -}}
{{- $isForeign := or (eq (include "haptic.ownership" (list $root $live)) "foreign") (ne $namespace $root.Release.Namespace) -}}
{{- if and $class.create (eq $live.metadata.name $class.name) -}}
{{- if ne $controller $class.controller -}}
{{- fail (printf "%s: the controller name of %s is immutable; keep `%s`, or run `kubectl delete %s` and upgrade at once. Its %s are not served in between" $class.controllerPath $object $controller $object $class.served) -}}
{{- end -}}
{{- else if and $isRenamed (eq $controller (toString $class.previous)) (not $isForeign) -}}
{{- include "haptic.rejectInterruption" (list $root (printf "%s: the %s of %s would no longer be served; keep `%s`, or install a second release with the new name and move them to its class" $class.controllerPath $class.served $object $controller)) -}}
{{- else if and $class.create (include "haptic.isDeletedWithRelease" (list $root $live)) -}}
{{- include "haptic.rejectInterruption" (list $root (printf "%s: Helm would delete %s, whose %s would no longer be served; run `kubectl annotate %s helm.sh/resource-policy=keep` to serve both classes" $class.namePath $object $class.served $object)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /* (list . SETTINGS): rejects a new range that would move a Gateway's pod port, because HAProxy and the Service do not change at once. */ -}}
{{- define "haptic.checkAssignedGatewayPorts" -}}
{{- $root := first . -}}
{{- $previous := (last .).gateway_ports -}}
{{- with $range := include "haptic.gatewayPorts" $root | fromYaml -}}
{{- if and $previous (or (gt (int $range.first) (int $previous.first)) (lt (int $range.last) (sub (add $previous.first $previous.count) 1))) -}}
{{- range $service := (lookup "v1" "Service" $root.Release.Namespace "").items -}}
{{- $gateway := dig "metadata" "annotations" "haptic.rs/gateway" "" $service -}}
{{- range $service.spec.ports -}}
{{- if and $gateway (or (lt (int .targetPort) (int $range.first)) (gt (int .targetPort) (int $range.last))) -}}
{{- include "haptic.rejectInterruption" (list $root (printf "gateway.ports: Gateway %s would refuse connections while it moves from pod port %d; choose a range that contains that port" $gateway (int .targetPort))) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /*
(list WORKLOAD PORTS): the NetworkPolicy entries for PORTS. If the upgrade changes a number, the one that the running
WORKLOAD has is included until the next upgrade.
*/ -}}
{{- define "haptic.policyPorts" -}}
{{- $ports := last . -}}
{{- range $ports }}
- {port: {{ .port }}, protocol: {{ .protocol | default "TCP" }}}
{{- end -}}
{{- with first . -}}
{{- range $live := (first .spec.template.spec.containers).ports -}}
{{- range $ports -}}
{{- if and (eq .name $live.name) (ne (int .port) (int $live.containerPort)) }}
- {port: {{ $live.containerPort }}, protocol: {{ $live.protocol }}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
