{{- /*
Keeps the Gateways of an internal installation internal. The controller applies these settings to new Services only,
because `helm template` cannot tell which Gateways already have a load balancer.
*/ -}}

{{- /* The setting `gateway_services.inherited`. It is empty if the Ingresses have a plain, public load balancer. */ -}}
{{- define "haptic.inheritedExposure" -}}
{{- $own := .Values.gateway.service -}}
{{- $inherited := dict -}}
{{- if and $own.enabled (ne (toString $own.inherit) "false") -}}
{{- $service := .Values.haproxy.service -}}
{{- if and $service.enabled (eq $service.type "LoadBalancer") -}}
{{- with ($service.spec).loadBalancerClass -}}{{- $_ := set $inherited "load_balancer_class" . -}}{{- end -}}
{{- with ($service.spec).loadBalancerSourceRanges -}}{{- $_ := set $inherited "source_ranges" . -}}{{- end -}}
{{- $annotations := include "haptic.restrictingAnnotations" $service.annotations | fromYaml -}}
{{- if (.Values.config.extraContext).proxy_protocol_sources -}}
{{- $annotations = merge $annotations (include "haptic.proxyAnnotations" $service.annotations | fromYaml) -}}
{{- end -}}
{{- with $annotations -}}{{- $_ := set $inherited "annotations" . -}}{{- end -}}
{{- end -}}
{{- $wantsBalancer := or $own.loadBalancerClass $own.loadBalancerSourceRanges
      (regexMatch "(?i)load-?balancer|metallb" (keys ($own.annotations | default dict) | join " ")) -}}
{{- $type := include "haptic.internalServiceType" . -}}
{{- if and $type (not $own.type) (not $wantsBalancer) -}}{{- $_ := set $inherited "type" $type -}}{{- end -}}
{{- end -}}
{{- toYaml $inherited -}}
{{- end -}}

{{- /* Renders "Cluster" if the Gateways' Services need that externalTrafficPolicy, or inherit it. */ -}}
{{- define "haptic.inheritedTrafficPolicy" -}}
{{- $own := .Values.gateway.service -}}
{{- $inherited := (include "haptic.inheritedExposure" . | fromYaml).annotations | default dict -}}
{{- $isInherited := and (ne (toString $own.inherit) "false") (eq ((.Values.haproxy.service.spec).externalTrafficPolicy | default "") "Cluster") -}}
{{- if or $isInherited (include "haptic.needsClusterTraffic" (mergeOverwrite $inherited ($own.annotations | default dict))) -}}
Cluster
{{- end -}}
{{- end -}}

{{- /* The type that exposes a Gateway no more than the Ingresses, or nothing if that is LoadBalancer. */ -}}
{{- define "haptic.internalServiceType" -}}
{{- $service := .Values.haproxy.service -}}
{{- if and $service.enabled (ne $service.type "LoadBalancer") -}}
{{- $service.type -}}
{{- else if or (not $service.enabled) .Values.haproxy.hostNetwork -}}
ClusterIP
{{- else if not (include "haptic.restrictingAnnotations" $service.annotations | fromYaml) -}}
{{- /* An unknown annotation that sounds internal may name something that two Services cannot share. */ -}}
{{- $type := "" -}}
{{- range $key, $value := $service.annotations -}}
{{- $sounds := regexMatch "(?i)^[^=]*(internal|private|intranet)[^=]*=|=(internal|private|intranet)$" (printf "%s=%s" $key $value) -}}
{{- if and $sounds (ne (lower $value) "false") (not (contains "external-dns" $key)) -}}{{- $type = "ClusterIP" -}}{{- end -}}
{{- end -}}
{{- $type -}}
{{- end -}}
{{- end -}}

{{- /*
Of a Service's annotations, those that restrict who reaches its load balancer, with those that select its implementation
and its network. Names and addresses belong to one Service, so they are never among them.
*/ -}}
{{- define "haptic.restrictingAnnotations" -}}
{{- $restricting := list
      "(load-?balancer[-/]internal|internal-load-balancer|oraclecloud.com/internal|-internal-vpc|-internal-subnetid)=.+"
      "(loadbalancer-private|disable-public-network)=.+"
      "(-scheme|load-balancer-type|-ip-type|-address-type|loadbalancer-network)=(internal|private|intranet)"
      "(/address-pool|-source-ranges|-allowed-ip-ranges|-allowed-service-tags|aws-load-balancer-security-groups)=.+" -}}
{{- $all := . | default dict -}}
{{- $found := dict -}}
{{- range $key, $value := $all -}}
{{- if and (regexMatch (printf "(?i)(%s)$" (join "|" $restricting)) (printf "%s=%s" $key (trim $value))) (ne (lower $value) "false") -}}
{{- $_ := set $found $key $value -}}
{{- end -}}
{{- end -}}
{{- /* The AWS Load Balancer Controller creates an internal load balancer unless the scheme is set. */ -}}
{{- $aws := "service.beta.kubernetes.io/aws-load-balancer" -}}
{{- $internalByDefault := and (has (get $all (printf "%s-type" $aws)) (list "external" "nlb-ip")) (not (hasKey $all (printf "%s-scheme" $aws))) -}}
{{- if or $found $internalByDefault -}}
{{- $found = merge $found (include "haptic.placingAnnotations" $all | fromYaml) -}}
{{- end -}}
{{- toYaml $found -}}
{{- end -}}

{{- /*
Of a Service's annotations, those that make its load balancer send the PROXY header. Those that select its implementation
and its network come with them, because the listeners accept the header only from that network.
*/ -}}
{{- define "haptic.proxyAnnotations" -}}
{{- $found := dict -}}
{{- range $key, $value := . -}}
{{- if and (regexMatch "(?i)proxy[-_]?protocol|ppv2" (printf "%s=%s" $key $value)) (ne (lower $value) "false") -}}
{{- $_ := set $found $key $value -}}
{{- end -}}
{{- end -}}
{{- if $found -}}
{{- $scheme := pick . "service.beta.kubernetes.io/aws-load-balancer-scheme" -}}
{{- $found = merge $found $scheme (include "haptic.placingAnnotations" . | fromYaml) -}}
{{- end -}}
{{- toYaml $found -}}
{{- end -}}

{{- /* Of a Service's annotations, those that select the implementation and the network of its load balancer. */ -}}
{{- define "haptic.placingAnnotations" -}}
{{- $placing := "(load-balancer-type|-nlb-target-type|[-/]subnets?1?|-allow-global-access|/l4-rbs|hetzner.cloud/(location|network-zone|use-private-ip)|-manage-backend-security-group-rules)$" -}}
{{- $found := dict -}}
{{- range $key, $value := . -}}
{{- if regexMatch $placing $key -}}{{- $_ := set $found $key $value -}}{{- end -}}
{{- end -}}
{{- toYaml $found -}}
{{- end -}}

{{- /*
Fails if Gateways get load balancers although the Ingresses have none, unless the values have `inherit`. With
`--reuse-values`, they can lack it and have a type that the operator never chose.
*/ -}}
{{- define "haptic.checkBalancerType" -}}
{{- $own := .Values.gateway.service -}}
{{- if and $own.enabled (not (hasKey $own "inherit")) (eq ($own.type | default "") "LoadBalancer") (include "haptic.internalServiceType" .) -}}
{{- fail "gateway.service.type: each new Gateway would get a load balancer that may be public, although the Ingresses have no public one; set gateway.service.type=\"\" to keep them internal, or confirm the type with gateway.service.inherit=true. Existing load balancers stay in both cases" -}}
{{- end -}}
{{- end -}}
