{{- with (include "queen.generated" . | fromJson).auth -}}
apiVersion: v1
kind: Secret
metadata:
  {{- include "queen.metadata" (dict "root" $ "as" (include "queen.auth" $ | fromJson).secret) | nindent 2 }}
type: Opaque
data:
  {{ $.Values.auth.secretKeys.secret | quote }}: {{ . | quote }}
{{- end }}
