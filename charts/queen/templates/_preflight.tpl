{{/*
Not empty if this upgrade has brokers to check. `helm template` is no upgrade, because tools such as
Argo CD would also run the hook before a first installation, whose database may not exist yet.
*/}}
{{- define "queen.preflight.wanted" -}}
{{- $running := include "queen.running.variables" . | fromJson -}}
{{- $newTrial := and $running (include "queen.trial" .) (ne (toString $running.PG_HOST) (include "queen.trial.name" .)) -}}
{{- if and (ne (toString (.Values.preflight).enabled) "false") .Release.IsUpgrade (include "queen.upgrading" .) .Values.broker.replicas
  (not $newTrial) (not (include "queen.preflight.newRole" .)) }}true{{ end -}}
{{- end -}}

{{/* Not empty if the brokers change to a login that gets its privileges only from the schema job, which runs later. */}}
{{- define "queen.preflight.newRole" -}}
{{- $running := include "queen.running" . | fromJson -}}
{{- if and $running (eq .Values.schema.mode "job") .Values.schema.runtimeRole -}}
{{- $secret := "" -}}
{{- range $running.spec.template.spec.volumes }}{{ if eq .name "queen-database-login" }}{{ $secret = .secret.secretName }}{{ end }}{{ end -}}
{{- $user := (include "queen.running.variables" . | fromJson).PG_USER | default "" -}}
{{- if or (ne $secret (include "queen.database.secret" .)) (and .Values.database.user (ne $user .Values.database.user)) }}true{{ end -}}
{{- end -}}
{{- end -}}

{{/* Not empty if the brokers have ordinary extra containers, with which a job would never finish. */}}
{{- define "queen.preflight.blocked" -}}
{{- $set := include "queen.settings" (dict "root" . "name" "broker") | fromJson -}}
{{- if and $set.extraContainers (not (include "queen.nativeSidecars" (dict "root" . "set" $set))) }}true{{ end -}}
{{- end -}}

{{/* The hook's annotations. Its weights are below those of the schema job, which changes the database. */}}
{{- define "queen.preflight.annotations" -}}
helm.sh/hook: pre-upgrade
helm.sh/hook-weight: {{ quote . }}
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end -}}

{{/*
The new content of the secrets that the chart creates for the brokers, in base64 by their names, as JSON.
Helm writes them only after the hook, so the job reads them from a secret of its own.
*/}}
{{- define "queen.preflight.secrets" -}}
{{- $generated := include "queen.generated" . | fromJson -}}
{{- $secrets := dict -}}
{{- with $generated.auth }}{{ $_ := set $secrets (include "queen.auth" $ | fromJson).secret . }}{{ end -}}
{{- with $generated.hints }}{{ $_ := set $secrets (include "queen.hints.name" $) . }}{{ end -}}
{{- if include "queen.database.inline" . -}}
{{- $_ := set $secrets (include "queen.database.secret" .) (.Values.database.url | default .Values.database.password | toString | b64enc) -}}
{{- end -}}
{{- toJson $secrets -}}
{{- end -}}

{{/* The brokers' variables and volumes, with that secret in place of the chart's own, as JSON. */}}
{{- define "queen.preflight.inputs" -}}
{{- $own := include "queen.preflight.secrets" .root | fromJson -}}
{{- $copy := include "queen.service.name" (dict "root" .root "name" "preflight") -}}
{{- $env := include "queen.env" . | fromYamlArray -}}
{{- range $env -}}
{{- /* Helm prints the log, in which the list of all settings would hide the step. */ -}}
{{- if eq .name "LOG_LEVEL" }}{{ $_ := set . "value" "error" }}{{ end -}}
{{- with (.valueFrom).secretKeyRef -}}
{{- if hasKey $own .name }}{{ $_ := set . "key" .name }}{{ $_ := set . "name" $copy }}{{ end -}}
{{- end -}}
{{- end -}}
{{- with (.root.Values.preflight).confirm }}{{ $env = append $env (dict "name" "QUEEN_PREFLIGHT_CONFIRM" "value" (join "," .)) }}{{ end -}}
{{- $volumes := (include "queen.certificates" . | fromJson).volumes -}}
{{- range $volumes -}}
{{- with .secret -}}
{{- if hasKey $own .secretName }}{{ $_ := set (first .items) "key" .secretName }}{{ $_ := set . "secretName" $copy }}{{ end -}}
{{- end -}}
{{- end -}}
{{- if .root.Values.spool.enabled }}{{ $volumes = append $volumes (dict "name" "spool" "emptyDir" dict) }}{{ end -}}
{{- toJson (dict "env" $env "volumes" (concat $volumes (.set.extraVolumes | default list))) -}}
{{- end -}}
