{{/* Whether the release has its own PostgreSQL. */}}
{{- define "queen.trial" -}}
{{- if .Values.postgresql.trial }}true{{ end -}}
{{- end -}}

{{- define "queen.trial.name" -}}
{{- include "queen.service.name" (dict "root" . "name" "postgresql") -}}
{{- end -}}

{{/*
The trial server's max_connections. It does not follow database.maxConnections, because a change
would replace the pod and so delete its data.
*/}}
{{- define "queen.trial.maxConnections" -}}300{{- end -}}

{{- define "queen.trial.password" -}}
{{- include "queen.env.secret" (dict "secret" (.Values.postgresql.existingSecret | default (include "queen.trial.name" .)) "key" "password") -}}
{{- end -}}

{{- define "queen.trial.env" }}
- name: PG_HOST
  value: {{ include "queen.trial.name" . | quote }}
- name: PG_PORT
  value: "5432"
- name: PG_DATABASE
  value: postgres
- name: PG_USER
  value: postgres
- name: PG_USE_SSL
  value: "false"
- name: PG_PASSWORD
  {{- include "queen.trial.password" . | nindent 2 }}
{{- end -}}

{{- define "queen.guard.trial" -}}
{{- $db := .Values.database -}}
{{- $external := list -}}
{{- range $name, $value := dict "database.existingSecret" $db.existingSecret "database.url" $db.url "database.host" $db.host
  "database.port" $db.port "database.name" $db.name "database.user" $db.user "database.password" $db.password
  "database.tls.enabled" $db.tls.enabled "database.tls.caSecret.name" $db.tls.caSecret.name "database.tls.clientCertSecret" $db.tls.clientCertSecret
  "schema.runtimeRole" .Values.schema.runtimeRole "schema.job.database.existingSecret" .Values.schema.job.database.existingSecret
  "networkPolicy.database.to" .Values.networkPolicy.database.to "networkPolicy.database.port" .Values.networkPolicy.database.port -}}
{{- if $value }}{{ $external = append $external $name }}{{ end -}}
{{- end -}}
{{- if $external -}}
{{- fail (printf "\n\npostgresql.trial is set together with settings for a database of your own: %s. Remove them to use the trial database, or set postgresql.trial=false to use yours.\n" (join ", " $external)) -}}
{{- end -}}
{{- if eq .Values.schema.mode "job" -}}
{{- fail "\n\npostgresql.trial is set with schema.mode=job, but the job runs before Helm creates the trial database. Set schema.mode=boot.\n" -}}
{{- end -}}
{{- $most := include "queen.trial.maxConnections" . | int -}}
{{- if gt (int $db.maxConnections) $most -}}
{{- fail (printf "\n\ndatabase.maxConnections is %d, but the server of postgresql.trial allows %d connections. Lower it, or use a database of your own.\n" (int $db.maxConnections) $most) -}}
{{- end -}}
{{- end -}}
