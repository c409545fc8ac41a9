{{- if and (eq .Values.schema.mode "job") .Values.serviceAccount.create -}}
{{- $hook := include "queen.schema.annotations" (dict "weight" -10) | fromYaml -}}
{{- /* A database proxy gets its cloud identity from these annotations. */ -}}
{{- $hook = merge $hook (.Values.serviceAccount.annotations | default dict) -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "queen.metadata" (dict "root" . "name" "schema" "annotations" $hook) | nindent 2 }}
automountServiceAccountToken: false
{{- end }}
