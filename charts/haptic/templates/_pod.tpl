{{- /* Settings shared by the controller and HAProxy pods. By default they meet the `restricted` Pod Security Standard. */ -}}

{{- /* (list . COMPONENT WORKLOAD): pod metadata. It has no version label, so a chart upgrade alone restarts no pods. */ -}}
{{- define "haptic.podMetadata" -}}
{{- $root := first . -}}
{{- $workload := last . -}}
labels:
  {{- include "haptic.selector" (list $root (index . 1)) | nindent 2 }}
  {{- with merge (dict) $workload.podLabels $root.Values.commonLabels }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with merge (dict) $workload.podAnnotations $root.Values.commonAnnotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- /* (list . COMPONENT WORKLOAD): image pull secrets and scheduling constraints. */ -}}
{{- define "haptic.scheduling" -}}
{{- $root := index . 0 -}}
{{- $workload := index . 2 -}}
{{- with $root.Values.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $workload.priorityClassName }}
priorityClassName: {{ . }}
{{- end }}
{{- with $workload.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $workload.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $workload.affinity }}
affinity:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- if $workload.topologySpreadConstraints }}
topologySpreadConstraints:
  {{- toYaml $workload.topologySpreadConstraints | nindent 2 }}
{{- else if $workload.spread }}
topologySpreadConstraints:
  {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
  - maxSkew: 1
    topologyKey: {{ . }}
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels:
        {{- include "haptic.selector" (list $root (index $ 1)) | nindent 8 }}
    {{- if ne ($workload.kind | default "") "DaemonSet" }}
    # Old pods do not count, or a rollout could leave all new pods in one place.
    matchLabelKeys: [pod-template-hash]
    {{- end }}
  {{- end }}
{{- end }}
{{- end -}}

{{- /* The pod security context. It sets fixed user and group IDs unless the platform assigns them. */ -}}
{{- define "haptic.podSecurity" -}}
securityContext:
  runAsNonRoot: true
  {{- if not .Values.platformChoosesUser }}
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  {{- end }}
  seccompProfile:
    type: RuntimeDefault
{{- end -}}

{{- define "haptic.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end -}}

{{- /* Kubernetes cannot grant a capability to a non-root process, so HAProxy runs as root with this one capability. */ -}}
{{- define "haptic.privilegedPortsSecurity" -}}
securityContext:
  runAsNonRoot: false
  runAsUser: 0
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
    add: [NET_BIND_SERVICE]
{{- end -}}

{{- /* (list . COMPONENT WORKLOAD): the PodDisruptionBudget for a workload with more than one pod. */ -}}
{{- define "haptic.disruptionBudget" -}}
{{- $root := index . 0 -}}
{{- $workload := index . 2 -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "haptic.fullname" $root }}-{{ index . 1 }}
  namespace: {{ $root.Release.Namespace }}
  {{- include "haptic.metadata" (list $root (index . 1)) | nindent 2 }}
spec:
  maxUnavailable: {{ $workload.disruptionBudget.maxUnavailable }}
  # Unready pods must not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "haptic.selector" (list $root (index . 1)) | nindent 6 }}
{{- end -}}
