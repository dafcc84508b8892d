{{- /*
The libraries that implement annotations, in load order.

They load with `base` and `ingress`. If the configuration refers to a library with one of their names, such as a copy,
the controller adds the others.
*/ -}}
{{- define "haptic.annotationLibraries" -}}
{{- $listed := .Values.libraries -}}
{{- $names := append (include "haptic.libraryParts" (list . "annotations") | fromYamlArray) "annotations" -}}
{{- $vocabularies := list "ingress-nginx" "haproxytech" "haproxy-ingress" -}}
{{- /* The subject of errors. It stays empty while no value asks for the libraries. */ -}}
{{- $subject := "" -}}
{{- range concat (without $names "routing") $vocabularies -}}
{{- if has . $listed -}}{{- $subject = printf "libraries: `%s`" . -}}{{- end -}}
{{- end -}}
{{- $isImplied := and (has "base" $listed) (has "ingress" $listed) -}}
{{- range .Values.config.libraryRefs -}}
{{- if has .name $names -}}{{- $isImplied = false -}}{{- end -}}
{{- end -}}
{{- if or $subject $isImplied -}}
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
