{{- /*
The libraries that implement annotations, in load order.

The default of nativeAnnotations is off with a custom main template, which may not call their hooks, and if the
configuration refers to a library with one of their names.
*/ -}}
{{- define "haptic.annotationLibraries" -}}
{{- $listed := .Values.libraries -}}
{{- $native := .Values.nativeAnnotations -}}
{{- $names := append (include "haptic.libraryParts" (list . "annotations") | fromYamlArray) "annotations" -}}
{{- $vocabularies := list "ingress-nginx" "haproxytech" "haproxy-ingress" -}}
{{- /* The subject of errors. It stays empty while no value asks for the libraries. */ -}}
{{- $subject := "" -}}
{{- range concat (without $names "routing") $vocabularies -}}
{{- if has . $listed -}}{{- $subject = printf "libraries: `%s`" . -}}{{- end -}}
{{- end -}}
{{- if kindIs "bool" $native -}}
{{- if and $subject (not $native) -}}
{{- fail (printf "%s includes the native annotations; remove it, or unset nativeAnnotations" $subject) -}}
{{- end -}}
{{- if $native -}}{{- $subject = $subject | default "nativeAnnotations: `annotations`" -}}{{- end -}}
{{- else -}}
{{- $native = and (has "base" $listed) (has "ingress" $listed) (not .Values.config.haproxyConfig) -}}
{{- range .Values.config.libraryRefs -}}
{{- if has .name $names -}}{{- $native = false -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- if or $subject $native -}}
{{- range list "base" "ingress" -}}
{{- if not (has . $listed) -}}
{{- fail (printf "%s needs the library `%s`; add it to libraries" $subject .) -}}
{{- end -}}
{{- end -}}
{{- range $vocabularies -}}
{{- if has . $listed -}}{{- $names = append $names . -}}{{- end -}}
{{- end -}}
{{- toYaml $names -}}
{{- end -}}
{{- end -}}
