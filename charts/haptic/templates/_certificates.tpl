{{- /* (list . SECRETS) */ -}}
{{- define "haptic.certificateArguments" -}}
{{- $root := first . -}}
{{- $secrets := last . -}}
{{- $certificates := $root.Values.certificates -}}
{{- if eq $certificates.mode "controller" -}}
- --issue-certificates
- --authority-secret={{ $secrets.authority }}
- --controller-secret={{ $secrets.controller }}
- --agent-secret={{ $secrets.agent }}
{{- if $root.Values.webhook.enabled }}
- --webhook-secret={{ $secrets.webhook }}
- --webhook-service={{ include "haptic.fullname" $root }}-webhook
- --webhook-configuration={{ include "haptic.webhookConfiguration" $root }}
{{- end }}
- --certificate-lifetime={{ $certificates.lifetime }}
- --authority-lifetime={{ $certificates.authorityLifetime }}
{{- end -}}
{{- end -}}

{{- define "haptic.webhookArguments" -}}
{{- if .Values.webhook.enabled -}}
- --webhook-listen=[::]:{{ .Values.webhook.port }}
- --webhook-tls=/webhook-tls
- --webhook-token-for={{ include "haptic.webhookConfiguration" . }}
{{- end -}}
{{- end -}}

{{- /* The webhook configuration is cluster-scoped, so its name includes the namespace. */ -}}
{{- define "haptic.webhookConfiguration" -}}
{{- include "haptic.fullname" . }}-{{ .Release.Namespace -}}
{{- end -}}
