{{- if eq .Values.schema.mode "job" -}}
{{- $job := .Values.schema.job -}}
{{- $set := include "queen.schema.settings" . | fromJson -}}
{{- $ctx := dict "root" . "name" "schema" "set" $set -}}
{{- $hook := include "queen.schema.annotations" (dict "weight" 0) | fromYaml -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "queen.metadata" (merge (dict "annotations" (merge $hook ($job.annotations | default dict))) $ctx) | nindent 2 }}
spec:
  backoffLimit: {{ int $job.backoffLimit }}
  activeDeadlineSeconds: {{ int $job.activeDeadlineSeconds }}
  template:
    metadata:
      labels:
        {{- include "queen.podLabels" $ctx | nindent 8 }}
      {{- with $job.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ include "queen.schema.serviceAccountName" . | quote }}
      {{- include "queen.pod.common" $ctx | nindent 6 }}
      {{- with include "queen.initContainers" $ctx | fromYamlArray }}
      initContainers:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: migrate
          image: {{ include "queen.image" $ctx }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [migrate]
          securityContext:
            {{- toYaml ($set.securityContext | default dict) | nindent 12 }}
          env:
            {{- include "queen.schema.env" $ctx | trim | nindent 12 }}
          resources:
            {{- toYaml ($job.resources | default dict) | nindent 12 }}
          {{- with include "queen.mounts" $ctx | fromYamlArray }}
          volumeMounts:
            {{- toYaml . | nindent 12 }}
          {{- end }}
      {{- with concat (include "queen.certificates" $ctx | fromJson).volumes ($set.extraVolumes | default list) }}
      volumes:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
