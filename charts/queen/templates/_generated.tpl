{{/*
The secrets that the chart generates, in base64, as JSON. Upgrades keep them, because a new one would
invalidate every token, split the mesh or lock the services out of the trial database. They are
computed once for each rendering, so that a Secret and the checksums of its pods agree.
*/}}
{{- define "queen.generated" -}}
{{- if not (hasKey . "queenGenerated") -}}
{{- $auth := include "queen.auth" . | fromJson -}}
{{- $values := dict -}}
{{- /* 64 characters are enough for HS512. */ -}}
{{- range $kind, $secret := dict
  "auth" (dict "used" $auth.generated "name" $auth.secret "key" .Values.auth.secretKeys.secret "length" 64)
  "hints" (dict "used" (and .Values.hints.enabled (not .Values.hints.existingSecret)) "name" (include "queen.hints.name" .)
    "key" .Values.hints.secretKey "length" 48)
  "trial" (dict "used" (and (include "queen.trial" .) (not .Values.postgresql.existingSecret)) "name" (include "queen.trial.name" .)
    "key" "password" "length" 32) -}}
{{- if $secret.used -}}
{{- $found := lookup "v1" "Secret" $.Release.Namespace $secret.name | default dict -}}
{{- $_ := set $values $kind (dig "data" $secret.key "" $found | default (randAlphaNum $secret.length | b64enc)) -}}
{{- end -}}
{{- end -}}
{{- $_ := set . "queenGenerated" $values -}}
{{- end -}}
{{- toJson .queenGenerated -}}
{{- end -}}

{{/*
The annotations that replace a service's pods when a generated secret that they read changes, as JSON.
The digest is not that of the secret itself, from which the mesh derives its key.
*/}}
{{- define "queen.generated.checksums" -}}
{{- $reads := get (dict "broker" (list "auth" "hints") "sweeper" (list "hints")) .name | default list -}}
{{- $sums := dict -}}
{{- range $kind, $value := include "queen.generated" .root | fromJson -}}
{{- if has $kind (append $reads "trial") }}{{ $_ := set $sums (print "checksum/" $kind) (print "checksum:" $value | sha256sum) }}{{ end -}}
{{- end -}}
{{- toJson $sums -}}
{{- end -}}
