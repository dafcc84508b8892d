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
{{- /* Otherwise the cluster autoscaler keeps every node that has a pod with an emptyDir on disk. */}}
{{- $evictable := dict "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" (ternary "data" "state" (eq (index . 1) "haproxy")) }}
{{- with merge (dict) $workload.podAnnotations $root.Values.commonAnnotations $evictable }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- /* (list . COMPONENT WORKLOAD): image pull secrets, the network and scheduling constraints. */ -}}
{{- define "haptic.scheduling" -}}
{{- $root := index . 0 -}}
{{- $workload := index . 2 -}}
{{- with $root.Values.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- if $workload.hostNetwork }}
hostNetwork: true
{{- end }}
{{- with $workload.dnsPolicy | default (and $workload.hostNetwork "ClusterFirstWithHostNet") }}
dnsPolicy: {{ . }}
{{- end }}
{{- range $field := list "dnsConfig" "hostAliases" "readinessGates" "runtimeClassName" "schedulerName" }}
{{- with get $workload $field }}
{{ toYaml (dict $field .) }}
{{- end }}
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

{{- /*
(list . WORKLOAD): the mode of mounted Secrets, whose files belong to root and to the pod's fsGroup. It is 0440, or 0444
if the pod may have no such group. In both cases, only the containers that mount the volume can read it.
*/ -}}
{{- define "haptic.secretMode" -}}
{{- $pod := include "haptic.securityWith" (list (first .) "haptic.podSecurity" (last .).podSecurityContext) | fromYaml -}}
{{- kindIs "invalid" $pod.securityContext.fsGroup | ternary 292 288 -}}
{{- end -}}

{{- define "haptic.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end -}}

{{- /* (list . TEMPLATE OVERRIDES): the security context of TEMPLATE, in which OVERRIDES replaces whole fields. */ -}}
{{- define "haptic.securityWith" -}}
{{- $context := (include (index . 1) (first .) | fromYaml).securityContext -}}
{{- range $field, $value := last . -}}{{- $_ := set $context $field $value -}}{{- end -}}
{{- toYaml (dict "securityContext" $context) -}}
{{- end -}}

{{- /*
(list ROOT WORKLOAD): the loopback address if the workload's metrics must stay on the node, and otherwise nothing. Metrics name
routes and have no authentication, and no NetworkPolicy covers the host network.
*/ -}}
{{- define "haptic.metricsLoopback" -}}
{{- if and (last .).hostNetwork (not (first .).Values.metrics.onHostNetwork) -}}127.0.0.1{{- end -}}
{{- end -}}

{{- /* (list WORKLOAD HOST LIVENESS_PATH STARTUP_SECONDS): the probes of the main container. An empty host is the pod's address. */ -}}
{{- define "haptic.probes" -}}
{{- $isAlive := dict "path" (index . 2) "port" "probes" -}}
{{- $isReady := dict "path" "/readyz" "port" "probes" -}}
{{- with index . 1 -}}
{{- $_ := set $isAlive "host" . -}}
{{- $_ := set $isReady "host" . -}}
{{- end -}}
{{- $probes := dict
      "startupProbe" (dict "httpGet" $isAlive "periodSeconds" 1 "failureThreshold" (last .))
      "livenessProbe" (dict "httpGet" $isAlive "periodSeconds" 10)
      "readinessProbe" (dict "httpGet" $isReady "periodSeconds" 1) -}}
{{- range $name, $probe := $probes -}}{{- $_ := mergeOverwrite $probe (get (first $) $name | default dict) -}}{{- end -}}
{{- toYaml $probes -}}
{{- end -}}

{{- /*
(list WORKLOAD HAS_HOST_PORTS): how pods are replaced. A new one becomes ready before an old one is removed, unless they
bind host ports, which two pods on one node cannot share.
*/ -}}
{{- define "haptic.rollout" -}}
{{- $workload := first . -}}
{{- $steps := ternary (dict "maxUnavailable" 1 "maxSurge" 0) (dict "maxUnavailable" 0 "maxSurge" 1) (not (empty (last .))) -}}
{{ ternary "updateStrategy" "strategy" (eq ($workload.kind | default "") "DaemonSet") }}:
  {{- $workload.strategy | default (dict "rollingUpdate" $steps) | toYaml | nindent 2 }}
{{- with $workload.minReadySeconds }}
minReadySeconds: {{ . }}
{{- end }}
{{- if and $workload.progressDeadlineSeconds (ne ($workload.kind | default "") "DaemonSet") }}
progressDeadlineSeconds: {{ $workload.progressDeadlineSeconds }}
{{- end }}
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
  {{- $field := ternary "minAvailable" "maxUnavailable" (hasKey $workload.disruptionBudget "minAvailable") }}
  {{ $field }}: {{ get $workload.disruptionBudget $field }}
  # Unready pods must not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "haptic.selector" (list $root (index . 1)) | nindent 6 }}
{{- end -}}
