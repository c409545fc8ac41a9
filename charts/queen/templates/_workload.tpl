{{/* The Deployment of a service, or the StatefulSet of brokers that have a spool. */}}
{{- define "queen.workload" -}}
{{- $kind := include "queen.kind" . -}}
{{- $replicas := include "queen.replicas" . -}}
{{- $annotations := deepCopy (.set.annotations | default dict) -}}
{{- if and $replicas (.set.autoscaling).enabled }}{{ $_ := set $annotations "queen-replicas-in-manifest" "true" }}{{ end -}}
apiVersion: apps/v1
kind: {{ $kind }}
metadata:
  {{- include "queen.metadata" (merge (dict "labels" .set.labels "annotations" $annotations) .) | nindent 2 }}
spec:
  {{- with $replicas }}
  replicas: {{ . }}
  {{- end }}
  revisionHistoryLimit: {{ int .set.revisionHistoryLimit }}
  {{- with .set.minReadySeconds }}
  minReadySeconds: {{ int . }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "queen.selector" . | nindent 6 }}
  {{- if eq $kind "StatefulSet" }}
  {{- include "queen.stateful" . | nindent 2 }}
  {{- else }}
  strategy:
    type: {{ .set.strategy.type }}
    {{- if eq .set.strategy.type "RollingUpdate" }}
    rollingUpdate:
      {{- toYaml .set.strategy.rollingUpdate | nindent 6 }}
    {{- end }}
  {{- end }}
  template:
    {{- include "queen.pod" . | nindent 4 }}
{{- end -}}

{{/*
The replicas of a workload, or nothing if the manifest must leave them to the autoscaler.

- An installation starts with the autoscaler's minimum, so that `helm install --wait` waits for it.
- An upgrade repeats the current number. If it left the field out, Helm would reset it to 1.
- Without a cluster (`helm template`, Argo CD), the current number is unknown, and a fixed one
  would undo the autoscaler's work at every sync. lookup then returns nothing, whereas a cluster
  returns a list object even if it is empty. Secrets are the kind that Helm itself must list.
- An autoscaled workload whose manifest never had the field does not get it, because a rollback
  would then remove it. The annotation tells the two cases apart.
*/}}
{{- define "queen.replicas" -}}
{{- $namespace := .root.Release.Namespace -}}
{{- $name := include "queen.service.name" . -}}
{{- $min := include "queen.minReplicas" . -}}
{{- if not (.set.autoscaling).enabled -}}
{{- $min -}}
{{- else -}}
{{- $live := lookup "apps/v1" (include "queen.kind" .) $namespace $name -}}
{{- if not $live -}}
{{- if lookup "v1" "Secret" $namespace "" }}{{ $min }}{{ end -}}
{{- else if or (dig "metadata" "annotations" "queen-replicas-in-manifest" "" $live) (not $live.spec.replicas)
  (not (lookup "autoscaling/v2" "HorizontalPodAutoscaler" $namespace $name)) -}}
{{- max $min (min $live.spec.replicas (include "queen.maxReplicas" .)) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Brokers can start in parallel, because the schema's lock serializes them. */}}
{{- define "queen.stateful" -}}
{{- with .root.Values.spool -}}
serviceName: {{ include "queen.hints.name" $.root }}
podManagementPolicy: Parallel
updateStrategy:
  type: RollingUpdate
persistentVolumeClaimRetentionPolicy:
  whenDeleted: {{ .volume.whenDeleted }}
  whenScaled: {{ .volume.whenScaled }}
volumeClaimTemplates:
  - metadata:
      name: spool
      labels:
        {{- include "queen.selector" $ | nindent 8 }}
      {{- with .volume.annotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      accessModes:
        {{- toYaml .volume.accessModes | nindent 8 }}
      {{- with .volume.storageClassName }}
      storageClassName: {{ . | quote }}
      {{- end }}
      resources:
        requests:
          storage: {{ .volume.size }}
{{- end }}
{{- end -}}

{{- define "queen.hpa" -}}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  {{- include "queen.metadata" . | nindent 2 }}
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: {{ include "queen.kind" . }}
    name: {{ include "queen.service.name" . }}
  minReplicas: {{ include "queen.minReplicas" . }}
  maxReplicas: {{ include "queen.maxReplicas" . }}
  metrics:
    {{- range $resource, $target := dict "cpu" .set.autoscaling.targetCPUPercent "memory" .set.autoscaling.targetMemoryPercent }}
    {{- with $target }}
    - type: Resource
      resource:
        name: {{ $resource }}
        target:
          type: Utilization
          averageUtilization: {{ int . }}
    {{- end }}
    {{- end }}
    {{- with get .set.autoscaling "targetParkedPops" }}
    - type: Pods
      pods:
        metric:
          name: queen_pop_parked
        target:
          type: AverageValue
          averageValue: {{ int . | quote }}
    {{- end }}
    {{- with get .set.autoscaling "targetLagMessages" }}
    - type: External
      external:
        metric:
          name: queen_consumer_group_lag_messages
        target:
          type: AverageValue
          averageValue: {{ int . | quote }}
    {{- end }}
    {{- with .set.autoscaling.metrics }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with .set.autoscaling.behavior }}
  behavior:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end -}}

{{/* A disruption budget for a single pod would only block the draining of its node, so it needs minAvailable. */}}
{{- define "queen.pdb" -}}
{{- $byMinimum := not (kindIs "invalid" .set.pdb.minAvailable) -}}
{{- if and .set.pdb.enabled (gt (include "queen.minReplicas" . | int) (ternary 0 1 $byMinimum)) -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "queen.metadata" . | nindent 2 }}
spec:
  {{- if $byMinimum }}
  minAvailable: {{ include "queen.text" .set.pdb.minAvailable }}
  {{- else }}
  maxUnavailable: {{ include "queen.text" (.set.pdb.maxUnavailable | default 1) }}
  {{- end }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "queen.selector" . | nindent 6 }}
{{- end -}}
{{- end -}}
