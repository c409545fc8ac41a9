{{- $keys := include "queen.auth" . | fromJson -}}
{{- if $keys.generated -}}
{{- /* A new secret would invalidate every token, so upgrades keep it. 64 characters are enough for HS512. */ -}}
{{- $key := .Values.auth.secretKeys.secret -}}
{{- $found := lookup "v1" "Secret" .Release.Namespace $keys.secret | default dict -}}
apiVersion: v1
kind: Secret
metadata:
  {{- include "queen.metadata" (dict "root" . "as" $keys.secret) | nindent 2 }}
type: Opaque
data:
  {{ $key | quote }}: {{ dig "data" $key "" $found | default (randAlphaNum 64 | b64enc) | quote }}
{{- end }}
