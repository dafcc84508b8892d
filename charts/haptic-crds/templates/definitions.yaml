{{- /* The CRDs are templates because Helm never upgrades what is in the `crds` directory. */ -}}
{{- $files := .Files.Glob "definitions/*.yaml" }}
{{- if not $files }}
{{- fail "the directory `definitions` has no CRDs; install from a complete copy of the chart" }}
{{- end }}
{{- range $path, $_ := $files }}
{{- $definition := $.Files.Get $path | fromYaml }}
{{- $labels := dict "app.kubernetes.io/name" "haptic" "app.kubernetes.io/managed-by" $.Release.Service
      "helm.sh/chart" (printf "%s-%s" $.Chart.Name $.Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_.") }}
{{- $annotations := $.Values.annotations | default dict | deepCopy }}
{{- if $.Values.keep }}
{{- $annotations = set $annotations "helm.sh/resource-policy" "keep" }}
{{- end }}
{{- $_ := set $definition.metadata "labels" (merge $labels ($definition.metadata.labels | default dict) ($.Values.labels | default dict)) }}
{{- with $annotations }}
{{- $_ := set $definition.metadata "annotations" . }}
{{- end }}
---
{{ toYaml $definition }}
{{- end }}
