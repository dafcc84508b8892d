{{- if .Values.webhook.enabled }}
{{- $fullname := include "haptic.fullname" . }}
{{- $secrets := include "haptic.secrets" . | fromYaml }}
{{- $webhook := .Values.webhook }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}-webhook
  namespace: {{ .Release.Namespace }}
  {{- include "haptic.metadata" (list . "controller") | nindent 2 }}
spec:
  selector:
    {{- include "haptic.selector" (list . "controller") | nindent 4 }}
  ports:
    - {name: webhook, port: 443, targetPort: webhook}
{{- $checked := include "haptic.checkedKinds" . | fromYaml }}
{{- if not $checked }}
{{- fail "webhook.enabled: no watched resource has enableValidationWebhook; set it in config.watchedResources, or disable the webhook" }}
{{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: {{ include "haptic.webhookConfiguration" . }}
  {{- /* Otherwise AKS takes ownership of namespaceSelector, and upgrades with server-side apply conflict with it. */}}
  {{- $annotations := dict "admissions.enforcer/disabled" "true" }}
  {{- if eq .Values.certificates.mode "cert-manager" }}
  {{- $_ := set $annotations "cert-manager.io/inject-ca-from" (printf "%s/%s" .Release.Namespace $secrets.webhook) }}
  {{- end }}
  {{- include "haptic.metadata" (list . "controller" (dict "labels" .Values.webhook.labels "annotations" (merge $annotations (.Values.webhook.annotations | default dict)))) | nindent 2 }}
webhooks:
{{- range $name, $kind := $checked }}
{{- /* Deletions have a webhook that ignores failures, so that a namespace can be deleted while no controller runs. */}}
{{- range $purpose := ternary (list "writes" "deletions") (list "lenient") (hasKey $kind "strict") }}
  - name: {{ if eq $purpose "deletions" }}deletion.{{ end }}{{ $name }}.haptic.rs
    admissionReviewVersions: [v1]
    clientConfig:
      {{- if and (eq $.Values.certificates.mode "existing") $.Values.certificates.existing.webhookAuthority }}
      caBundle: {{ $.Values.certificates.existing.webhookAuthority | b64enc }}
      {{- end }}
      service:
        name: {{ $fullname }}-webhook
        namespace: {{ $.Release.Namespace }}
        path: /validate
        port: 443
    failurePolicy: {{ if eq $purpose "writes" }}{{ $webhook.failurePolicy }}{{ else }}Ignore{{ end }}
    matchPolicy: Equivalent
    sideEffects: None
    timeoutSeconds: {{ $webhook.timeoutSeconds }}
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: NotIn
          values: {{ concat (list $.Release.Namespace "kube-system") $webhook.excludedNamespaces | uniq | toJson }}
        {{- with $kind.namespaces }}
        - key: kubernetes.io/metadata.name
          operator: In
          values: {{ keys . | sortAlpha | toJson }}
        {{- end }}
        {{- with $webhook.namespaceExpressions }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- with $webhook.objectSelector }}
    objectSelector:
      {{- toYaml . | nindent 6 }}
    {{- end }}
    {{- $matchesClass := and (eq $name "ingresses.networking.k8s.io") $webhook.matchIngressClass (has "ingress" $.Values.libraries) }}
    {{- if or $kind.strict $matchesClass }}
    matchConditions:
      {{- /* An update of an object that is being deleted may remove its finalizers. */}}
      {{- $isDeletion := `request.operation == "DELETE" || (oldObject != null && has(oldObject.metadata.deletionTimestamp))` }}
      {{- if eq $purpose "writes" }}
      - name: no-deletion
        expression: {{ printf "!(%s)" $isDeletion | quote }}
      {{- else if eq $purpose "deletions" }}
      - name: deletion
        expression: {{ quote $isDeletion }}
      {{- end }}
      {{- if $matchesClass }}
      {{- $classes := concat (list $.Values.ingressClass.name) ($webhook.extraIngressClasses | default list) }}
      {{- if $.Values.ingressClass.default }}
      {{- $classes = append $classes "" }}
      {{- end }}
      # As in the `ingress` library, the field overrides the annotation. Checking both objects covers deletions and class
      # changes in either direction.
      - name: ingress-class
        expression: |-
          [object, oldObject].exists(ingress, ingress != null &&
            ingress.?spec.?ingressClassName
              .or(ingress.metadata.?annotations[?"kubernetes.io/ingress.class"])
              .orValue("") in {{ $classes | uniq | toJson }})
      {{- end }}
    {{- end }}
    rules:
      - apiGroups: [{{ $kind.group | quote }}]
        apiVersions: {{ toJson $kind.versions }}
        resources: [{{ $kind.resource | quote }}]
        operations: {{ ternary "[UPDATE, DELETE]" "[CREATE, UPDATE]" (eq $purpose "deletions") }}
        scope: "*"
{{- end }}
{{- end }}
---
# The controllers fill this with the webhooks of {{ include "haptic.webhookConfiguration" . }}, and put a random token into their paths.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: {{ include "haptic.webhookConfiguration" . }}-token
  {{- include "haptic.metadata" (list . "controller" (dict "labels" .Values.webhook.labels "annotations" (dict "admissions.enforcer/disabled" "true"))) | nindent 2 }}
{{- end }}
