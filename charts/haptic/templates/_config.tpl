{{- /* The HAProxyTemplateConfig with its libraries and plugins. Helm never evaluates the text of a haptic template. */ -}}

{{- /* The names of the enabled libraries. `tcp` and `metrics` follow the values that also open their ports. */ -}}
{{- define "haptic.libraryNames" -}}
{{- $names := without .Values.libraries "metrics" -}}
{{- $annotations := include "haptic.annotationLibraries" . | fromYamlArray -}}
{{- range concat $annotations (include "haptic.gatewayLibraries" . | fromYamlArray) | uniq -}}
{{- $names = append (without $names .) . -}}
{{- end -}}
{{- /* `routing` loads `ingress`, whose watches need permissions. */ -}}
{{- $referenced := list -}}
{{- range .Values.config.libraryRefs -}}{{- $referenced = append $referenced .name -}}{{- end -}}
{{- if and (has "routing" $names) (not (has "ingress" (concat $names $referenced))) -}}
{{- $names = append $names "ingress" -}}
{{- end -}}
{{- if .Values.haproxy.tcpServices -}}
{{- if not (has "ingress" .Values.libraries) -}}
{{- fail "haproxy.tcpServices: TCP services need the library `ingress`; add it to libraries" -}}
{{- end -}}
{{- $names = append $names "tcp" | uniq -}}
{{- end -}}
{{- if .Values.metrics.haproxy.enabled -}}
{{- $names = append $names "metrics" -}}
{{- end -}}
{{- toYaml $names -}}
{{- end -}}

{{- /* (list . NAME): the libraries that one requires, except for those that the value `libraries` must list. */ -}}
{{- define "haptic.libraryParts" -}}
{{- $library := (first .).Files.Get (printf "libraries/%s.yaml" (last .)) | fromYaml -}}
{{- without $library.spec.requires.libraries "base" "ingress" | toYaml -}}
{{- end -}}

{{- /* The enabled libraries, as a list of objects. The controller has its own copy, so these only determine RBAC and the webhook. */ -}}
{{- define "haptic.libraries" -}}
libraries:
{{- range include "haptic.libraryNames" . | fromYamlArray }}
{{- $text := $.Files.Get (printf "libraries/%s.yaml" .) }}
{{- if not $text }}
{{- fail (printf "libraries: the chart has no library `%s`; add your own libraries to config.libraryRefs" .) }}
{{- end }}
{{- list ($text | fromYaml) | toYaml | nindent 0 }}
{{- end }}
{{- end -}}

{{- /* Fails if the pods' HAProxy is too old for the bundled libraries. The controller would reject every pod. */ -}}
{{- define "haptic.checkHaproxyVersion" -}}
{{- $names := include "haptic.libraryNames" . | fromYamlArray -}}
{{- range .Values.config.libraryRefs -}}
{{- if .bundled -}}{{- $names = append $names .name -}}{{- end -}}
{{- end -}}
{{- $names = without $names "service-servers" -}}
{{- if and $names (semverCompare "<3.2" .Values.haproxy.version) -}}
{{- fail (printf "haproxy.version: the library `%s` needs HAProxy 3.2 or later, not %s; set haproxy.version to \"3.4\" or \"3.2\". In a running release, do that with its installed chart first" (first $names) .Values.haproxy.version) -}}
{{- end -}}
{{- end -}}

{{- /*
The watch for the ConfigMaps with address lists, unless the library `gateway` or the values have one. It covers the
namespaces whose Secrets the controller reads, so that a release that is limited to namespaces stays so.
*/ -}}
{{- define "haptic.configMapWatch" -}}
{{- $names := include "haptic.libraryNames" . | fromYamlArray -}}
{{- $given := .Values.config.watchedResources | default dict -}}
{{- if and (has "ingress" $names) (has "ssl" $names) (not (has "gateway" $names)) (not $given.configmaps) -}}
{{- $watch := dict "apiVersion" "v1" "resources" "configmaps" "store" "on-demand" -}}
{{- with ($given.secrets).namespaces -}}{{- $_ := set $watch "namespaces" . -}}{{- end -}}
{{- toYaml $watch -}}
{{- end -}}
{{- end -}}

{{- /* The config of the plugin `route-rules` as JSON. It is empty without a rule. */ -}}
{{- define "haptic.ruleConfig" -}}
{{- $given := .Values.routeRules | default dict -}}
{{- $config := dict -}}
{{- range $field := list "rules" "configRules" -}}
{{- $rules := list -}}
{{- range get $given $field | default list -}}{{- $rules = append $rules (omit . "mode") -}}{{- end -}}
{{- with $rules -}}{{- $_ := set $config $field . -}}{{- end -}}
{{- end -}}
{{- if $config -}}
{{- with $given.variables -}}{{- $_ := set $config "variables" . -}}{{- end -}}
{{- toJson $config -}}
{{- else if or $given.exceptions $given.tests -}}
{{- fail "routeRules: exceptions and tests need a rule; add one, or remove them" -}}
{{- end -}}
{{- end -}}

{{- /* The entry in `validators` for `routeRules`. */ -}}
{{- define "haptic.ruleValidator" -}}
{{- $given := .Values.routeRules -}}
{{- $mode := $given.mode | default "Enforce" -}}
{{- $entry := dict "plugin" "route-rules" "mode" $mode -}}
{{- if $given.rules -}}{{- $_ := set $entry "routes" "v1" -}}{{- end -}}
{{- if regexMatch "[aA]nnotations" (include "haptic.ruleConfig" .) -}}{{- $_ := set $entry "annotations" (list "*") -}}{{- end -}}
{{- range $field := list "exceptions" "tests" -}}
{{- with get $given $field -}}{{- $_ := set $entry $field . -}}{{- end -}}
{{- end -}}
{{- $modes := dict -}}
{{- range concat ($given.rules | default list) ($given.configRules | default list) -}}
{{- $_ := set $modes .name (.mode | default $mode) -}}
{{- end -}}
{{- $_ := set $entry "rules" $modes -}}
{{- toJson $entry -}}
{{- end -}}

{{- /* The watch for the Namespaces whose labels or annotations a route rule reads, unless there is one. */ -}}
{{- define "haptic.namespaceWatch" -}}
{{- $reads := regexMatch "namespace(Labels|Annotations)" (include "haptic.ruleConfig" .) -}}
{{- $exists := or (has "gateway" (include "haptic.libraryNames" . | fromYamlArray)) (.Values.config.watchedResources).namespaces -}}
{{- if and $reads (not $exists) -}}
{{- dict "apiVersion" "v1" "resources" "namespaces" "indexBy" (list "metadata.name") | toYaml -}}
{{- end -}}
{{- end -}}

{{- /* All watched resources by name. Later libraries replace whole entries, and the configuration is applied last. */ -}}
{{- define "haptic.watchedResources" -}}
{{- $watched := dict -}}
{{- range (include "haptic.libraries" . | fromYaml).libraries -}}
{{- range $name, $resource := .spec.watchedResources -}}
{{- $_ := set $watched $name $resource -}}
{{- end -}}
{{- end -}}
{{- range $name, $resource := .Values.config.watchedResources -}}
{{- $_ := set $watched $name $resource -}}
{{- end -}}
{{- with include "haptic.configMapWatch" . | fromYaml -}}{{- $_ := set $watched "configmaps" . -}}{{- end -}}
{{- with include "haptic.namespaceWatch" . | fromYaml -}}{{- $_ := set $watched "namespaces" . -}}{{- end -}}
{{- range .Values.config.libraryRefs -}}
{{- if and (eq .name "ingress") $watched.ingresses (not $watched.haptic_routepolicies) -}}
{{- fail "config.watchedResources.haptic_routepolicies: the library `ingress` in config.libraryRefs needs access to RoutePolicies; copy this watch from `haptic library show ingress`, or list `ingress` in libraries instead" -}}
{{- end -}}
{{- end -}}
{{- /* RoutePolicies are watched only where their targets are, so that a release that is limited to namespaces stays so. */ -}}
{{- if and $watched.haptic_routepolicies (not (.Values.config.watchedResources).haptic_routepolicies) -}}
{{- $namespaces := list -}}
{{- range pick $watched "ingresses" "gateways" "listenersets" "httproutes" "grpcroutes" "tlsroutes" "tcproutes" -}}
{{- $namespaces = concat $namespaces (.namespaces | default (list "")) -}}
{{- end -}}
{{- if not (has "" $namespaces) -}}
{{- $_ := set $watched.haptic_routepolicies "namespaces" (uniq $namespaces | sortAlpha) -}}
{{- end -}}
{{- end -}}
{{- toYaml $watched -}}
{{- end -}}

{{- /*
The resources that the webhook validates, keyed by RESOURCE.GROUP. Each entry lists all versions and namespaces of the
resource. No namespaces means all namespaces. It is `strict` unless all its watches have `lenientAdmission`.
*/ -}}
{{- define "haptic.checkedKinds" -}}
{{- $kinds := dict -}}
{{- range include "haptic.watchedResources" . | fromYaml -}}
{{- if .enableValidationWebhook -}}
{{- $resource := . -}}
{{- range .apiVersions | default (list .apiVersion) -}}
{{- $group := ternary (splitList "/" . | first) "" (contains "/" .) -}}
{{- $name := printf "%s.%s" $resource.resources ($group | default "core") -}}
{{- $kind := get $kinds $name | default (dict "group" $group "resource" $resource.resources "versions" list "namespaces" dict) -}}
{{- $_ := set $kind "versions" (append $kind.versions (splitList "/" . | last) | uniq) -}}
{{- if not (kindIs "map" $resource.lenientAdmission) -}}{{- $_ := set $kind "strict" true -}}{{- end -}}
{{- if not $resource.namespaces -}}{{- $_ := set $kind "everywhere" true -}}{{- end -}}
{{- range $resource.namespaces -}}{{- $_ := set $kind.namespaces . true -}}{{- end -}}
{{- if $kind.everywhere -}}{{- $_ := set $kind "namespaces" dict -}}{{- end -}}
{{- $_ := set $kinds $name $kind -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toYaml $kinds -}}
{{- end -}}

{{- /* The specs of the enabled plugins, by name. The library `ingress-nginx` translates snippets with `nginx`. */ -}}
{{- define "haptic.plugins" -}}
{{- $plugins := dict -}}
{{- $given := deepCopy (.Values.plugins | default dict) -}}
{{- if and (has "ingress-nginx" .Values.libraries) (not (hasKey ($given.nginx | default dict) "enabled")) -}}
{{- $_ := set $given "nginx" (set ($given.nginx | default dict) "enabled" true) -}}
{{- end -}}
{{- with include "haptic.ruleConfig" . -}}
{{- $own := get $given "route-rules" | default dict -}}
{{- if or ($own.spec).config ($own.spec).module $own.validators -}}
{{- fail "plugins.route-rules: routeRules configures this plugin too; keep only its spec.limits here" -}}
{{- end -}}
{{- $spec := dict "config" (fromJson .) "limits" (dict "timeout" "10s" "outputBytes" "32Mi") -}}
{{- $_ := set $given "route-rules" (dict "enabled" true "spec" (merge ($own.spec | default dict) $spec)) -}}
{{- end -}}
{{- range $name, $plugin := $given -}}
{{- if or $plugin.enabled (and (eq $name "spoe") $.Values.spoe.engines) -}}
{{- $spec := $plugin.spec | default dict | deepCopy -}}
{{- if not $spec.module -}}
{{- $_ := set $spec "module" (dict "builtin" (dict "name" $name)) -}}
{{- end -}}
{{- $_ := set $plugins $name $spec -}}
{{- end -}}
{{- end -}}
{{- toYaml $plugins -}}
{{- end -}}

{{- /* Ports come from the same values as the container ports, so that the two cannot differ. */ -}}
{{- define "haptic.extraContext" -}}
{{- $given := .Values.config.extraContext | default dict -}}
{{- range $key, $value := dict "http_port" "haproxy.ports.http" "https_port" "haproxy.ports.https" "metrics_port" "metrics.haproxy.port" -}}
{{- if hasKey $given $key -}}
{{- fail (printf "config.extraContext.%s: set %s instead, which also configures the pods and the Service" $key $value) -}}
{{- end -}}
{{- end -}}
{{- $own := dict "http_port" (.Values.haproxy.ports.http | int) "ingress_controller" .Values.ingressClass.controller -}}
{{- if has "ssl" .Values.libraries -}}
{{- $_ := set $own "https_port" (.Values.haproxy.ports.https | int) -}}
{{- end -}}
{{- if .Values.metrics.haproxy.enabled -}}
{{- $_ := set $own "metrics_port" (.Values.metrics.haproxy.port | int) -}}
{{- with include "haptic.metricsLoopback" (list . .Values.haproxy) -}}
{{- $_ := set $own "metrics_address" ($given.metrics_address | default .) -}}
{{- end -}}
{{- if not .Values.metrics.haproxy.perServer -}}{{- $_ := set $own "metrics_per_server" false -}}{{- end -}}
{{- end -}}
{{- $_ := set $own "public_https_port" (include "haptic.publicHttpsPort" . | int) -}}
{{- if and (kindIs "map" $given.http3) (hasKey $given.http3 "enabled") -}}
{{- fail "config.extraContext.http3.enabled: set haproxy.http3.enabled instead, which also configures the pods and the Service" -}}
{{- end -}}
{{- if (.Values.haproxy.http3).enabled -}}
{{- $_ := set $own "http3" (dict "enabled" true) -}}
{{- end -}}
{{- if (.Values.haproxy.tracing).otlpEndpoint -}}
{{- $tracing := .Values.haproxy.tracing -}}
{{- $settings := dict "enabled" true "sample_percent" (dig "samplePercent" 100 $tracing) "trusted_sources" ($tracing.trustedSources | default list) -}}
{{- /* `merge` would replace a given false or 0. */ -}}
{{- range $key, $value := $given.request_tracing -}}{{- $_ := set $settings $key $value -}}{{- end -}}
{{- $_ := set $own "request_tracing" $settings -}}
{{- end -}}
{{- with (.Values.requestChecks).allowedUrls -}}
{{- if hasKey $given "request_checks" -}}
{{- fail "config.extraContext.request_checks: requestChecks.allowedUrls sets it too; remove one of them" -}}
{{- end -}}
{{- $_ := set $own "request_checks" (dict "allowed_urls" .) -}}
{{- end -}}
{{- $services := dict -}}
{{- range $name, $service := .Values.haproxy.tcpServices -}}
{{- if and (kindIs "map" $given.tcp_services) (hasKey $given.tcp_services $name) -}}
{{- fail (printf "config.extraContext.tcp_services.%s: haproxy.tcpServices.%s has the same name; remove one of them" $name $name) -}}
{{- end -}}
{{- $backend := $service.backend -}}
{{- $_ := set $services $name (dict "port" $service.port "namespace" $backend.namespace "service" $backend.name
      "service_port" $backend.port "send_proxy" ($service.sendProxy | default false)) -}}
{{- range $value, $field := dict "allowList" "allow_list" "denyList" "deny_list" "connectionLimit" "connection_limit" -}}
{{- if not (kindIs "invalid" (get $service $value)) | and (hasKey $service $value) -}}
{{- $_ := set (get $services $name) $field (get $service $value) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- with $services -}}{{- $_ := set $own "tcp_services" . -}}{{- end -}}
{{- range $key, $value := include "haptic.gatewayContext" . | fromYaml -}}{{- $_ := set $own $key $value -}}{{- end -}}
{{- merge (deepCopy $given) $own | toYaml -}}
{{- end -}}

{{- define "haptic.spec" -}}
{{- $fullname := include "haptic.fullname" . -}}
{{- include "haptic.addGatewayServices" . -}}
{{- $spec := deepCopy .Values.config -}}
{{- $_ := set $spec "podSelector" (dict "matchLabels" (include "haptic.selector" (list . "haproxy") | fromYaml)) -}}
{{- $_ := set $spec "credentialsSecretRef" (dict "name" (include "haptic.secrets" . | fromYaml).controller) -}}
{{- $refs := list -}}
{{- range (include "haptic.libraries" . | fromYaml).libraries -}}
{{- $refs = append $refs (dict "name" .metadata.name "bundled" true) -}}
{{- end -}}
{{- with concat $refs ($spec.libraryRefs | default list) -}}{{- $_ := set $spec "libraryRefs" . -}}{{- end -}}
{{- $_ := set $spec "extraContext" (include "haptic.extraContext" . | fromYaml) -}}
{{- if (($spec.watchedResources).ingresses).namespaces -}}
{{- $policies := (include "haptic.watchedResources" . | fromYaml).haptic_routepolicies -}}
{{- if ($policies).namespaces -}}{{- $_ := set $spec.watchedResources "haptic_routepolicies" $policies -}}{{- end -}}
{{- end -}}
{{- with include "haptic.configMapWatch" . | fromYaml -}}
{{- $_ := set $spec "watchedResources" (merge ($spec.watchedResources | default dict) (dict "configmaps" .)) -}}
{{- end -}}
{{- with include "haptic.namespaceWatch" . | fromYaml -}}
{{- $_ := set $spec "watchedResources" (merge ($spec.watchedResources | default dict) (dict "namespaces" .)) -}}
{{- end -}}
{{- if has "base" .Values.libraries -}}
{{- $pods := dict "haptic_pods" (include "haptic.podWatch" . | fromYaml) -}}
{{- $_ := set $spec "watchedResources" (merge ($spec.watchedResources | default dict) $pods) -}}
{{- end -}}
{{- /* Plugins are sorted by name. */ -}}
{{- $plugins := list -}}
{{- $validators := list -}}
{{- range $name, $_ := include "haptic.plugins" . | fromYaml -}}
{{- $plugins = append $plugins (dict "name" $name) -}}
{{- range dig $name "validators" list ($.Values.plugins | default dict) -}}
{{- $validators = append $validators (merge (dict "plugin" $name) .) -}}
{{- end -}}
{{- end -}}
{{- if include "haptic.ruleConfig" . -}}
{{- $validators = append $validators (include "haptic.ruleValidator" . | fromJson) -}}
{{- end -}}
{{- /* Omit empty lists, which Helm would print as null. */ -}}
{{- with concat $plugins ($spec.plugins | default list) -}}{{- $_ := set $spec "plugins" . -}}{{- end -}}
{{- with concat $validators ($spec.validators | default list) -}}{{- $_ := set $spec "validators" . -}}{{- end -}}
{{- /* Controller settings that other objects in the chart depend on. */ -}}
{{- $controller := $spec.controller | default dict -}}
{{- $election := $controller.leaderElection | default dict -}}
{{- $_ := set $controller "leaderElection" (merge $election (dict "leaseName" (include "haptic.leaseName" .))) -}}
{{- if and .Values.haproxy.service.enabled .Values.ingressStatus.fromService -}}
{{- $status := $controller.ingressStatus | default dict -}}
{{- $_ := set $controller "ingressStatus" (merge $status (dict "publishService" (dict "name" (printf "%s-haproxy" $fullname)))) -}}
{{- else if and .Values.ingressStatus.fromService (not $controller.ingressStatus) (or .Values.haproxy.hostNetwork .Values.haproxy.hostPorts) -}}
{{- $_ := set $controller "ingressStatus" (dict "publishNodes" true) -}}
{{- end -}}
{{- $_ := set $spec "controller" $controller -}}
{{- include "haptic.addPodPorts" (list . $spec) -}}
{{- include "haptic.addSpoe" (list . $spec) -}}
{{- toYaml $spec -}}
{{- end -}}

{{- /* (list . SPEC): declares the pods' ports, so that an operator's `bind` line on another port gets a warning. */ -}}
{{- define "haptic.addPodPorts" -}}
{{- $root := first . -}}
{{- $given := $root.Values.config -}}
{{- if and (or $given.haproxyConfig $given.templateSnippets $given.libraryRefs) (not $root.Values.haproxy.hostNetwork) -}}
{{- $ports := list -}}
{{- range include "haptic.trafficPorts" $root | fromYamlArray -}}
{{- $ports = append $ports (pick . "port" "protocol") -}}
{{- end -}}
{{- if $root.Values.metrics.haproxy.enabled -}}
{{- $ports = append $ports (dict "port" $root.Values.metrics.haproxy.port "protocol" "TCP") -}}
{{- end -}}
{{- $_ := set (last .) "haproxyPod" (merge ((last .).haproxyPod | default dict) (dict "ports" $ports)) -}}
{{- end -}}
{{- end -}}

{{- define "haptic.leaseName" -}}
{{- dig "controller" "leaderElection" "leaseName" (printf "%s-leader" (include "haptic.fullname" .)) .Values.config -}}
{{- end -}}

{{- /*
(list . SPEC): adds each SPOE engine's configuration file, a filter in every frontend, and a backend for its agents.

When a filter loads a file, HAProxy changes to that file's directory and stays there, which breaks relative paths in all
later lines. The filter is therefore the last line of a frontend, and a second `global` section resets the path.
It uses the directory in which HAProxy started, which also holds if a library has loaded an SPOE file before.
*/ -}}
{{- define "haptic.addSpoe" -}}
{{- $root := first . -}}
{{- $spec := last . -}}
{{- range $name, $engine := $root.Values.spoe.engines -}}
{{- $file := printf "spoe-%s.conf" $name -}}
{{- $_ := set $spec "files" (merge (dict $file (dict "template" $engine.config "reloadOnChange" true)) ($spec.files | default dict)) -}}
{{- $resetPath := dict "template" "global\n  default-path current\n" -}}
{{- $filter := dict "template" (printf "filter spoe engine %s config general/%s\n" $name $file) -}}
{{- $snippets := dict
      "sections/20-spoe" (dict "template" (include "haptic.spoeBackend" (list $name $engine)))
      "frontend-http/99-spoe" $filter
      "frontends/00-spoe" $resetPath -}}
{{- if has "ssl" $root.Values.libraries -}}
{{- $_ := set $snippets "frontend-https/99-spoe" $filter -}}
{{- $_ := set $snippets "frontends/51-spoe" $resetPath -}}
{{- end -}}
{{- $_ := set $spec "templateSnippets" (merge $snippets ($spec.templateSnippets | default dict)) -}}
{{- end -}}
{{- end -}}

{{- define "haptic.spoeBackend" -}}
{{- $engine := last . -}}
defaults haptic-spoe
  timeout connect {{ $engine.connectTimeout | default "1s" }}
  timeout server {{ $engine.serverTimeout | default "1m" }}
  default-server check init-addr last,libc,none

backend spoe-{{ first . }} from haptic-spoe
  {{ `{% if haproxy.at_least(3, 1) %}` }}
  mode spop
  {{ `{% else %}` }}
  mode tcp
  {{ `{% endif %}` }}
  {{ `{% if dns_servers %}` }}
  default-server resolvers haptic
  {{ `{% endif %}` }}
  {{- range $index, $address := $engine.agents }}
  server agent{{ add1 $index }} {{ $address }}
  {{- end }}
{{ end -}}
