{{- with (include "queen.generated" . | fromJson).hints -}}
apiVersion: v1
kind: Secret
metadata:
  {{- include "queen.metadata" (dict "root" $ "as" (include "queen.hints.name" $)) | nindent 2 }}
type: Opaque
data:
  {{ $.Values.hints.secretKey | quote }}: {{ . | quote }}
{{- end }}
