{{- $fullname := include "haptic.fullname" . }}
{{- $secrets := include "haptic.secrets" . | fromYaml }}
{{- $namespace := .Release.Namespace }}
{{- if eq .Values.certificates.mode "controller" }}
{{- /* The controller fills and renews these Secrets. The chart creates them so that Helm deletes them on uninstall. */ -}}
{{- range ternary (list "authority" "controller" "agent" "webhook") (list "authority" "controller" "agent") .Values.webhook.enabled }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ get $secrets . }}
  namespace: {{ $namespace }}
  {{- include "haptic.metadata" (list $ "controller") | nindent 2 }}
type: Opaque
{{- end }}
{{- else if eq .Values.certificates.mode "cert-manager" }}
{{- $manager := .Values.certificates.certManager }}
{{- $issuer := $manager.issuerRef }}
{{- if not $issuer.name }}
{{- $issuer = dict "name" (printf "%s-authority" $fullname) "kind" "Issuer" "group" "cert-manager.io" }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $fullname }}-self-signed
  namespace: {{ $namespace }}
  {{- include "haptic.metadata" (list . "controller") | nindent 2 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $fullname }}-authority
  namespace: {{ $namespace }}
  {{- include "haptic.metadata" (list . "controller") | nindent 2 }}
spec:
  secretName: {{ $secrets.authority }}
  isCA: true
  commonName: haptic
  duration: {{ $manager.authorityDuration }}
  # The other certificates are renewed at different times, and with a new key of the CA they would reject each other.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef: {name: {{ $fullname }}-self-signed, kind: Issuer, group: cert-manager.io}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $fullname }}-authority
  namespace: {{ $namespace }}
  {{- include "haptic.metadata" (list . "controller") | nindent 2 }}
spec:
  ca:
    secretName: {{ $secrets.authority }}
{{- end }}
{{- $service := printf "%s-webhook.%s.svc" $fullname $namespace }}
{{- $leaves := list
      (dict "name" $secrets.controller "usage" "client auth" "dnsNames" (list "haptic-controller"))
      (dict "name" $secrets.agent "usage" "server auth" "dnsNames" (list "haptic-agent")) }}
{{- if .Values.webhook.enabled }}
{{- $leaves = append $leaves (dict "name" $secrets.webhook "usage" "server auth" "dnsNames" (list $service (printf "%s.cluster.local" $service))) }}
{{- end }}
{{- range $leaves }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ .name }}
  namespace: {{ $namespace }}
  {{- include "haptic.metadata" (list $ "controller") | nindent 2 }}
spec:
  secretName: {{ .name }}
  duration: {{ $manager.duration }}
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  # The controller and agents verify these names during mTLS, so neither can impersonate the other.
  dnsNames: {{ toJson .dnsNames }}
  usages: [digital signature, {{ .usage }}]
  issuerRef:
    {{- toYaml $issuer | nindent 4 }}
{{- end }}
{{- end }}
