{{- if and (include "queen.trial" .) (not .Values.postgresql.existingSecret) -}}
{{- /* The server reads the password only when it creates its data, so upgrades must keep it. */ -}}
{{- $found := lookup "v1" "Secret" .Release.Namespace (include "queen.trial.name" .) | default dict -}}
apiVersion: v1
kind: Secret
metadata:
  {{- include "queen.metadata" (dict "root" . "name" "postgresql") | nindent 2 }}
type: Opaque
data:
  password: {{ dig "data" "password" "" $found | default (randAlphaNum 32 | b64enc) | quote }}
{{- end }}
