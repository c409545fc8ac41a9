{{/* The pod template of every service. */}}
{{- define "queen.pod" -}}
metadata:
  labels:
    {{- include "queen.podLabels" . | nindent 4 }}
  {{- $annotations := include "queen.generated.checksums" . | fromJson }}
  {{- if include "queen.database.inline" .root }}
  {{- $_ := set $annotations "checksum/database" (include "queen.database.data" .root | sha256sum) }}
  {{- end }}
  {{- with merge $annotations (.set.podAnnotations | default dict) (.root.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  serviceAccountName: {{ include "queen.serviceAccountName" .root | quote }}
  {{- include "queen.pod.common" . | nindent 2 }}
  terminationGracePeriodSeconds: {{ include "queen.gracePeriod" . }}
  topologySpreadConstraints:
    {{- include "queen.spread" . | nindent 4 }}
  {{- with .set.affinity }}
  affinity:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with include "queen.initContainers" . | fromYamlArray }}
  initContainers:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  containers:
    - name: {{ .name }}
      {{- include "queen.container" . | nindent 6 }}
    {{- if and .set.extraContainers (not (include "queen.nativeSidecars" .)) }}
    {{- toYaml .set.extraContainers | nindent 4 }}
    {{- end }}
  {{- with concat (include "queen.certificates" . | fromJson).volumes (.set.extraVolumes | default list) }}
  volumes:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end -}}

{{/* Whether extra containers run as native sidecars, which Kubernetes enables by default from 1.29. */}}
{{- define "queen.nativeSidecars" -}}
{{- if dig "nativeSidecars" (semverCompare ">=1.29.0-0" .root.Capabilities.KubeVersion.Version) .set }}true{{ end -}}
{{- end -}}

{{/*
The init containers, followed by the native sidecars. Kubernetes starts a native sidecar before
the main container and stops it after that container has exited.
*/}}
{{- define "queen.initContainers" -}}
{{- $containers := .set.initContainers | default list -}}
{{- if include "queen.nativeSidecars" . -}}
{{- range .set.extraContainers -}}
{{- $containers = append $containers (set (deepCopy .) "restartPolicy" "Always") -}}
{{- end -}}
{{- end -}}
{{- toYaml $containers -}}
{{- end -}}

{{/* Settings shared by all pods. */}}
{{- define "queen.pod.common" -}}
automountServiceAccountToken: {{ .root.Values.serviceAccount.automount }}
enableServiceLinks: false
securityContext:
  {{- toYaml (include "queen.podSecurity" . | fromJson) | nindent 2 }}
{{- with include "queen.pullSecrets" .root | fromYamlArray }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .set.priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
{{- with .set.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .set.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .set.hostAliases }}
hostAliases:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .set.dnsConfig }}
dnsConfig:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* The volume must belong to the group that the process runs as. */}}
{{- define "queen.podSecurity" -}}
{{- $context := deepCopy (.set.podSecurityContext | default dict) -}}
{{- if and (eq (include "queen.kind" .) "StatefulSet") (not (hasKey $context "fsGroup")) (hasKey $context "runAsGroup") -}}
{{- $_ := set $context "fsGroup" $context.runAsGroup -}}
{{- $_ := set $context "fsGroupChangePolicy" "OnRootMismatch" -}}
{{- end -}}
{{- toJson $context -}}
{{- end -}}

{{- define "queen.container" -}}
image: {{ include "queen.image" . }}
imagePullPolicy: {{ .root.Values.image.pullPolicy }}
securityContext:
  {{- toYaml (.set.securityContext | default dict) | nindent 2 }}
env:
  {{- include "queen.env" . | trim | nindent 2 }}
{{- with .set.extraEnvFrom }}
envFrom:
  {{- toYaml . | nindent 2 }}
{{- end }}
ports:
  {{- if eq .name "broker" }}
  - name: http
    containerPort: 6632
    protocol: TCP
  {{- with include "queen.sqs.port" .root }}
  - name: sqs
    containerPort: {{ . }}
    protocol: TCP
  {{- end }}
  {{- end }}
  - name: ops
    containerPort: {{ include "queen.opsPort" . }}
    protocol: TCP
  {{- if and .root.Values.hints.enabled (ne .name "maintainer") }}
  - name: hints-tcp
    containerPort: {{ int .root.Values.hints.port }}
    protocol: TCP
  - name: hints-udp
    containerPort: {{ int .root.Values.hints.port }}
    protocol: UDP
  {{- end }}
{{- range $probe, $path := dict "startup" "/live" "readiness" "/ready" "liveness" "/live" }}
{{ $probe }}Probe:
  httpGet:
    path: {{ $path }}
    port: ops
  {{- toYaml (get $.set.probes $probe) | nindent 2 }}
{{- end }}
{{- with .set.lifecycle }}
lifecycle:
  {{- toYaml . | nindent 2 }}
{{- end }}
resources:
  {{- toYaml (.set.resources | default dict) | nindent 2 }}
{{- with include "queen.mounts" . | fromYamlArray }}
volumeMounts:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "queen.mounts" -}}
{{- $mounts := concat (include "queen.certificates" . | fromJson).mounts (.set.extraVolumeMounts | default list) -}}
{{- if eq (include "queen.kind" .) "StatefulSet" -}}
{{- $mounts = prepend $mounts (dict "name" "spool" "mountPath" .root.Values.spool.mountPath) -}}
{{- end -}}
{{- toYaml $mounts -}}
{{- end -}}

{{/*
A constraint without a selector gets the service's selector, matched by revision so that pods
being replaced by an update do not count.
*/}}
{{- define "queen.spread" -}}
{{- $selector := dict "matchLabels" (include "queen.selector" . | fromYaml) -}}
{{- $revision := ternary "controller-revision-hash" "pod-template-hash" (eq (include "queen.kind" .) "StatefulSet") -}}
{{- $constraints := list -}}
{{- range .set.topologySpreadConstraints -}}
{{- $one := deepCopy . -}}
{{- if not (hasKey $one "labelSelector") -}}
{{- $_ := set $one "labelSelector" $selector -}}
{{- $_ := set $one "matchLabelKeys" (list $revision) -}}
{{- end -}}
{{- $constraints = append $constraints $one -}}
{{- end -}}
{{- toYaml $constraints -}}
{{- end -}}
