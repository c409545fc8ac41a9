{{- with (include "queen.generated" . | fromJson).trial -}}
apiVersion: v1
kind: Secret
metadata:
  {{- include "queen.metadata" (dict "root" $ "name" "postgresql") | nindent 2 }}
type: Opaque
data:
  password: {{ . | quote }}
{{- end }}
