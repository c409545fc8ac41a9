{{- if .Values.tests.enabled -}}
{{- /* The test only calls the brokers, so it needs none of their sidecars and volumes. */ -}}
{{- $set := include "queen.settings" (dict "root" . "name" "") | fromJson -}}
{{- $ctx := dict "root" . "name" "check" "set" $set -}}
{{- /* The pod is kept until the next test, so that its report can be read. */ -}}
{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation" -}}
apiVersion: v1
kind: Pod
metadata:
  {{- include "queen.metadata" (merge (dict "annotations" (merge $hook (.Values.tests.podAnnotations | default dict))) $ctx) | nindent 2 }}
spec:
  restartPolicy: Never
  serviceAccountName: {{ include "queen.serviceAccountName" . | quote }}
  {{- include "queen.pod.common" $ctx | nindent 2 }}
  containers:
    - name: check
      image: {{ include "queen.image" $ctx }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args:
        - check
        - {{ include "queen.scheme" . }}://{{ include "queen.service.name" (dict "root" . "name" "broker") }}:{{ int .Values.service.port }}
      {{- with include "queen.check.env" . | trim }}
      env:
        {{- . | nindent 8 }}
      {{- end }}
      securityContext:
        {{- toYaml ($set.securityContext | default dict) | nindent 8 }}
      resources:
        {{- toYaml (.Values.tests.resources | default dict) | nindent 8 }}
  {{- $certificates := include "queen.certificates" $ctx | fromJson }}
  {{- if $certificates.volumes }}
      volumeMounts:
        {{- toYaml $certificates.mounts | nindent 8 }}
  volumes:
    {{- toYaml $certificates.volumes | nindent 4 }}
  {{- end }}
{{- end }}
