{{/* The Deployment or StatefulSet of the running brokers, as JSON; empty if there is none or no cluster. */}}
{{- define "queen.running" -}}
{{- $name := include "queen.service.name" (dict "root" . "name" "broker") -}}
{{- lookup "apps/v1" "Deployment" .Release.Namespace $name | default (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) | toJson -}}
{{- end -}}

{{/* The values of their variables by name, as JSON. */}}
{{- define "queen.running.variables" -}}
{{- $variables := dict -}}
{{- range dig "spec" "template" "spec" "containers" list (include "queen.running" . | fromJson) -}}
{{- if eq .name "broker" }}{{ range .env }}{{ $_ := set $variables .name .value }}{{ end }}{{ end -}}
{{- end -}}
{{- toJson $variables -}}
{{- end -}}

{{/*
Not empty if brokers of this release are installed. An upgrade can also be the first installation,
as when a parent enables this chart. Without a cluster, every upgrade is taken to have brokers.
*/}}
{{- define "queen.upgrading" -}}
{{- if or (include "queen.running" . | fromJson) (and .Release.IsUpgrade (not (lookup "v1" "Secret" .Release.Namespace ""))) }}true{{ end -}}
{{- end -}}

{{/*
Not empty if the values include the defaults of chart 0.4.0, as after --reuse-values or in a copy of
its values.yaml. A template cannot tell those from the user's own, so a false among them is no choice.
The sign is a default that has changed and not a key that is new, because a dependency gets its new keys.
*/}}
{{- define "queen.oldDefaults" -}}
{{- if has "/metrics/prometheus" (.Values.auth.skipPaths | default list) }}true{{ end -}}
{{- end -}}

{{/*
Not empty if a proxy authenticates the clients of the running brokers in place of tokens, and the values keep that proxy.
Its clients have no tokens, so the default of auth.enabled would reject them all.
*/}}
{{- define "queen.keepsProxy" -}}
{{- if .Values.tenancy.header -}}
{{- $running := include "queen.running.variables" . | fromJson -}}
{{- if and (eq (toString $running.QUEEN_TENANCY_HEADER) "true") (ne (toString $running.JWT_ENABLED) "true") }}true{{ end -}}
{{- end -}}
{{- end -}}

{{- define "queen.guard.upgrade" -}}
{{- $running := include "queen.running.variables" . | fromJson -}}
{{- if include "queen.oldDefaults" . -}}
{{- $reset := "with --reset-then-reuse-values in place of --reuse-values, and without /metrics/prometheus in auth.skipPaths" -}}
{{- if not (include "queen.tokens" .) -}}
{{- fail (printf "\n\nauth.enabled=false may be the default of chart 0.4.0 and not your choice: set auth.enabled=true to require tokens, or to serve everyone set auth.enabled=false %s.\n" $reset) -}}
{{- end -}}
{{- if and (eq (include "queen.database.tls" .) "false") (not (regexMatch `^(localhost$|127\.|::1$|/)` .Values.database.host)) -}}
{{- fail (printf "\n\ndatabase.tls.enabled=false may be the default of chart 0.4.0 and not your choice: set database.tls.enabled=true, or to connect in the clear set database.tls.enabled=false %s.\n" $reset) -}}
{{- end -}}
{{- end -}}
{{- if and (kindIs "invalid" .Values.auth.enabled) (include "queen.tokens" .) (include "queen.upgrading" .) (ne (toString $running.JWT_ENABLED) "true") -}}
{{- fail (printf "\n\n%s: set auth.enabled=true and give every client a token, or auth.enabled=false to serve everyone.\n"
  (ternary "Without a cluster, Helm cannot see whether the running brokers need a token" "The running brokers need no token, but the chart now requires one by default" (empty $running))) -}}
{{- end -}}
{{- end -}}
