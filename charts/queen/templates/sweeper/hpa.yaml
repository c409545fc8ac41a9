{{- $ctx := dict "root" . "name" "sweeper" "set" (include "queen.settings" (dict "root" . "name" "sweeper") | fromJson) -}}
{{- if and $ctx.set.enabled $ctx.set.autoscaling.enabled }}
{{ include "queen.hpa" $ctx }}
{{- end }}
