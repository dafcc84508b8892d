{{- range .Values.extraObjects }}
---
{{- /* Helm cannot evaluate a library that has Jinja expressions, unless they are in Helm's string literals. */}}
{{- $unescaped := regexReplaceAll "`[^`]*`|\\{\\{-?\\s*\\\\\"[^\"]*\"" (toJson .) "" }}
{{- if and (kindIs "map" .) (eq (toString .kind) "HAProxyTemplateLibrary") (regexMatch `\{\{[-+]?\s*[a-z][a-z0-9]*[_.(\[]` $unescaped) }}
{{ tpl (toYaml (omit . "spec")) $ }}
{{ toYaml (pick . "spec") }}
{{- else }}
{{ tpl (toYaml .) $ }}
{{- end }}
{{- end }}
