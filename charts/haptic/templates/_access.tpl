{{- /*
The controller's RBAC rules. A test checks that they match the output of `haptic rbac` for the rendered configuration.
The rules have no wildcards and grant only what the configuration needs.

"haptic.grants" maps each scope (a namespace, or "" for cluster-wide) to a map from "GROUP|RESOURCE|NAME" to verbs. NAME
is a comma-separated list of resource names, or empty for all objects.
*/ -}}

{{- define "haptic.grants" -}}
{{- $own := .Release.Namespace -}}
{{- $fullname := include "haptic.fullname" . -}}
{{- $spec := include "haptic.spec" . | fromYaml -}}
{{- $watch := list "list" "watch" -}}
{{- $read := list "get" "list" "watch" -}}
{{- $cluster := dict "apiextensions.k8s.io|customresourcedefinitions|" (list "list" "watch") -}}
{{- $releaseGrants := dict "|pods|" $watch "|pods/status|" (list "patch") "events.k8s.io|events|" (list "create" "patch") -}}
{{- $_ := set $releaseGrants "haptic.rs|haproxytemplatelibraries|" $read -}}
{{- $_ := set $releaseGrants "haptic.rs|haproxyplugins|" $read -}}
{{- range list "haproxycfgs" "haproxycrtlistfiles" "haproxygeneralfiles" "haproxymapfiles" -}}
{{- $_ := set $releaseGrants (printf "haptic.rs|%s|" .) (list "create" "delete" "list" "patch") -}}
{{- end -}}
{{- range list "haproxycfgs" "haproxyplugins" "haproxytemplatelibraries" -}}
{{- $_ := set $releaseGrants (printf "haptic.rs|%s/status|" .) (list "patch") -}}
{{- end -}}
{{- $_ := set $releaseGrants (printf "haptic.rs|haproxytemplateconfigs|%s" $fullname) $read -}}
{{- $_ := set $releaseGrants (printf "haptic.rs|haproxytemplateconfigs/status|%s" $fullname) (list "patch") -}}
{{- $_ := set $releaseGrants (printf "haptic.rs|haproxytemplateconfigs/finalizers|%s" $fullname) (list "update") -}}
{{- $_ := set $releaseGrants "coordination.k8s.io|leases|" (list "create") -}}
{{- $_ := set $releaseGrants (printf "coordination.k8s.io|leases|%s" (include "haptic.leaseName" .)) (list "get" "update" "watch") -}}
{{- $_ := set $releaseGrants (printf "|secrets|%s" $spec.credentialsSecretRef.name) $watch -}}
{{- $retained := list (printf "%s-retained" $fullname) -}}
{{- range until 16 -}}{{- $retained = append $retained (printf "%s-retained-%d" $fullname .) -}}{{- end -}}
{{- range $section, $count := dict "config" 4 "plugins" 32 "last-good" 16 -}}
{{- range until $count -}}{{- $retained = append $retained (printf "%s-retained-%s-%d" $fullname $section .) -}}{{- end -}}
{{- end -}}
{{- $retained = append $retained (printf "%s-retained-objects" $fullname) -}}
{{- $_ := set $releaseGrants (printf "|secrets|%s" (join "," $retained)) (list "create" "delete" "get" "patch") -}}
{{- range include "haptic.plugins" . | fromYaml -}}
{{- range prepend (dig "request" "data" list .) .module -}}
{{- with dig "oci" "pullSecret" "" . -}}{{- $_ := set $releaseGrants (printf "|secrets|%s" .) $watch -}}{{- end -}}
{{- with .credentialsSecret -}}{{- $_ := set $releaseGrants (printf "|secrets|%s" .) $watch -}}{{- end -}}
{{- with dig "configMap" "name" "" . -}}{{- $_ := set $releaseGrants (printf "|configmaps|%s" .) $watch -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- if .Values.webhook.enabled -}}
{{- $source := printf "admissionregistration.k8s.io|validatingwebhookconfigurations|%s" (include "haptic.webhookConfiguration" .) -}}
{{- $_ := set $cluster $source (ternary (list "get" "patch") (list "get") (eq .Values.certificates.mode "controller")) -}}
{{- $_ := set $cluster (printf "%s-token" $source) (list "get" "patch") -}}
{{- end -}}
{{- if eq .Values.certificates.mode "controller" -}}
{{- $secrets := include "haptic.secrets" . | fromYaml -}}
{{- range ternary (list "authority" "controller" "agent" "webhook") (list "authority" "controller" "agent") .Values.webhook.enabled -}}
{{- $_ := set $releaseGrants (printf "|secrets|%s" (get $secrets .)) (list "create" "get" "list" "patch" "update" "watch") -}}
{{- end -}}
{{- end -}}
{{- $scopes := dict "" $cluster $own $releaseGrants -}}
{{- $ingressStatus := dig "controller" "ingressStatus" (dict) $spec -}}
{{- $watched := include "haptic.watchedResources" . | fromYaml -}}
{{- $clusterScoped := include "haptic.clusterScopedResources" . | fromYamlArray -}}
{{- $hasWebhook := false -}}
{{- $clusterWide := false -}}
{{- range $watched -}}
{{- if .enableValidationWebhook -}}{{- $hasWebhook = true -}}{{- end -}}
{{- $resource := . -}}
{{- range .apiVersions | default (list .apiVersion) -}}
{{- $group := ternary (splitList "/" . | first) "" (contains "/" .) -}}
{{- if not (or $resource.namespaces (has (printf "%s/%s" $group $resource.resources) $clusterScoped)) -}}
{{- $clusterWide = true -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- range $watched -}}
{{- include "haptic.grantWatch" (list $scopes . (gt (len $ingressStatus) 0) $hasWebhook $clusterWide) -}}
{{- end -}}
{{- range include "haptic.ownedResources" . | fromYaml -}}
{{- $rules := get $scopes (ternary "" $own (eq (.scope | default "") "Cluster")) -}}
{{- $key := printf "%s|%s|" (ternary (splitList "/" .apiVersion | first) "" (contains "/" .apiVersion)) .resources -}}
{{- $_ := set $rules $key (concat (list "create" "delete" "get" "list" "patch") (get $rules $key | default list) | uniq | sortAlpha) -}}
{{- end -}}
{{- if $ingressStatus.publishNodes -}}
{{- $_ := set $cluster "|nodes|" (concat (list "get") (get $cluster "|nodes|" | default list) | uniq | sortAlpha) -}}
{{- end -}}
{{- with $ingressStatus.publishService -}}
{{- $namespace := .namespace | default $own -}}
{{- if not (hasKey $scopes $namespace) -}}{{- $_ := set $scopes $namespace dict -}}{{- end -}}
{{- $key := printf "|services|%s" .name -}}
{{- $rules := get $scopes $namespace -}}
{{- $_ := set $rules $key (concat (list "get") (get $rules $key | default list) | uniq | sortAlpha) -}}
{{- end -}}
{{- /* YAML limits a key to 1,024 characters. */ -}}
{{- toJson $scopes -}}
{{- end -}}

{{- /* The merged ownedResources of the libraries and the configuration. */ -}}
{{- define "haptic.ownedResources" -}}
{{- $owned := dict -}}
{{- range (include "haptic.libraries" . | fromYaml).libraries -}}
{{- range $name, $resource := .spec.ownedResources -}}{{- $_ := set $owned $name $resource -}}{{- end -}}
{{- end -}}
{{- range $name, $resource := .Values.config.ownedResources -}}{{- $_ := set $owned $name $resource -}}{{- end -}}
{{- toYaml $owned -}}
{{- end -}}

{{- /*
(list SCOPES RESOURCE INGRESS_STATUS HAS_WEBHOOK CLUSTER_WIDE): grants read access to one watched resource, and
permission to create Events in its namespaces. `get` is needed for on-demand stores, before writing a status, and when
the admission webhook may have to fetch an object that is not in its cache yet.
*/ -}}
{{- define "haptic.grantWatch" -}}
{{- $scopes := index . 0 -}}
{{- $resource := index . 1 -}}
{{- $withStatus := index . 2 -}}
{{- $hasWebhook := index . 3 -}}
{{- $clusterWide := index . 4 -}}
{{- $index := list -}}
{{- range $resource.indexBy -}}
{{- $index = append $index (regexReplaceAll "[^a-zA-Z0-9]+" . "." | trimAll ".") -}}
{{- end -}}
{{- $byNames := or (not $index) (eq (join " " $index) "metadata.namespace metadata.name") -}}
{{- $name := "" -}}
{{- range splitList "," ($resource.fieldSelector | default "") -}}
{{- $requirement := trim . | replace "==" "=" -}}
{{- if hasPrefix "metadata.name=" $requirement -}}{{- $name = trimPrefix "metadata.name=" $requirement | trim -}}{{- end -}}
{{- end -}}
{{- $versions := $resource.apiVersions | default (list $resource.apiVersion) -}}
{{- range $version := $versions -}}
{{- $group := ternary (splitList "/" $version | first) "" (contains "/" $version) -}}
{{- /* An admission request may use another version than the templates do. The CRD shows whether the fields differ. */ -}}
{{- if and $resource.enableValidationWebhook (gt (len $versions) 1) (contains "." $group) -}}
{{- $definition := printf "apiextensions.k8s.io|customresourcedefinitions|%s.%s" $resource.resources $group -}}
{{- $_ := set (get $scopes "") $definition (list "get") -}}
{{- end -}}
{{- $kind := printf "%s/%s" $group $resource.resources -}}
{{- $clusterScoped := has $kind (include "haptic.clusterScopedResources" . | fromYamlArray) -}}
{{- $listsAddresses := and $withStatus (or $resource.addressList (eq $kind "networking.k8s.io/ingresses")) -}}
{{- $writesStatus := or $listsAddresses (kindIs "map" $resource.status) -}}
{{- $verbs := list "list" "watch" -}}
{{- if or $writesStatus (eq ($resource.store | default "") "on-demand") $resource.onDemandAbove (and $hasWebhook $byNames (not $clusterScoped)) -}}
{{- $verbs = prepend $verbs "get" -}}
{{- end -}}
{{- range ternary (list "") ($resource.namespaces | default (list "")) $clusterScoped -}}
{{- if not (hasKey $scopes .) -}}{{- $_ := set $scopes . dict -}}{{- end -}}
{{- $rules := get $scopes . -}}
{{- $key := printf "%s|%s|%s" $group $resource.resources $name -}}
{{- $_ := set $rules $key (concat $verbs (get $rules $key | default list) | uniq | sortAlpha) -}}
{{- /* Events for cluster-scoped objects go to `default`, unless Events are already granted cluster-wide. */ -}}
{{- $eventScope := ternary (ternary "" "default" $clusterWide) . $clusterScoped -}}
{{- if not (hasKey $scopes $eventScope) -}}{{- $_ := set $scopes $eventScope dict -}}{{- end -}}
{{- $_ := set (get $scopes $eventScope) "events.k8s.io|events|" (list "create" "patch") -}}
{{- if $writesStatus -}}
{{- $_ := set $rules (printf "%s|%s/status|%s" $group $resource.resources $name) (list "patch") -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- /* Cluster-scoped resources. A Role cannot grant access to them, so `namespaces` does not restrict them. */ -}}
{{- define "haptic.clusterScopedResources" -}}
- /namespaces
- /nodes
- /persistentvolumes
- admissionregistration.k8s.io/mutatingwebhookconfigurations
- admissionregistration.k8s.io/validatingwebhookconfigurations
- apiextensions.k8s.io/customresourcedefinitions
- certificates.k8s.io/certificatesigningrequests
- certificates.k8s.io/clustertrustbundles
- gateway.networking.k8s.io/gatewayclasses
- networking.k8s.io/ingressclasses
- networking.k8s.io/ipaddresses
- scheduling.k8s.io/priorityclasses
- storage.k8s.io/storageclasses
{{- end -}}

{{- /* Renders the grants of one scope as RBAC rules. */ -}}
{{- define "haptic.rules" -}}
rules:
{{- range $key, $verbs := . }}
{{- $parts := splitList "|" $key }}
- apiGroups: [{{ index $parts 0 | quote }}]
  resources: [{{ index $parts 1 | quote }}]
  {{- with index $parts 2 }}
  resourceNames: {{ splitList "," . | toJson }}
  {{- end }}
  verbs: {{ toJson $verbs }}
{{- end }}
{{- end -}}
