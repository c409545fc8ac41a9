{{/*
Annotations of the objects that exist only while the schema job runs. The weights set their
order.
*/}}
{{- define "queen.schema.annotations" -}}
helm.sh/hook: pre-install,pre-upgrade
helm.sh/hook-weight: {{ .weight | quote }}
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end -}}

{{- define "queen.schema.serviceAccountName" -}}
{{- if .Values.serviceAccount.create -}}
{{- printf "%s-schema" (include "queen.fullname" .) -}}
{{- else -}}
{{- include "queen.serviceAccountName" . -}}
{{- end -}}
{{- end -}}

{{/* A migration needs one connection to inspect the schema, and one to hold the lock and apply it. */}}
{{- define "queen.schema.poolSize" -}}2{{- end -}}

{{- define "queen.schema.env" -}}
{{- include "queen.env.database" . }}
- name: DB_POOL_SIZE
  value: {{ include "queen.schema.poolSize" . | quote }}
- name: QUEEN_BOOT_DB_WAIT_MS
  value: {{ mul (.set.databaseWaitSeconds | default 60) 1000 | quote }}
{{ include "queen.env.logging" .root }}
{{- include "queen.env.runtime" . }}
{{- with .root.Values.schema.runtimeRole }}
- name: QUEEN_RUNTIME_ROLE
  value: {{ include "queen.text" . | quote }}
{{- end }}
{{- end -}}

{{/* The settings of the schema job's pod, as JSON. Those of schema.job override the defaults. */}}
{{- define "queen.schema.settings" -}}
{{- $set := include "queen.settings" (dict "root" . "name" "") | fromJson -}}
{{- include "queen.overlay" (dict "base" $set "over" (pick .Values.schema.job
  "resources" "extraContainers" "initContainers" "extraVolumes" "extraVolumeMounts" "hostAliases")) -}}
{{- /* A job with an ordinary extra container would never finish, so it has native sidecars or none. */ -}}
{{- if not $set.nativeSidecars }}{{ $_ := unset $set "nativeSidecars" }}{{ end -}}
{{- toJson $set -}}
{{- end -}}

{{/* The test's credentials. Without a token, it signs its own with the brokers' shared secret. */}}
{{- define "queen.check.env" -}}
{{- $jwt := include "queen.auth.variables" . | fromJson -}}
{{- if .Values.tests.tokenSecret.name }}
- name: QUEEN_TOKEN
  {{- include "queen.env.secret" (dict "secret" .Values.tests.tokenSecret.name "key" (.Values.tests.tokenSecret.key | default "token")) | nindent 2 }}
{{- else if $jwt.JWT_SECRET }}
{{- /* The test fetches no public keys, and has no file for their authority. */}}
{{- range omit $jwt "JWT_JWKS_CA_CERT" }}
{{ toYaml (list .) }}
{{- end }}
{{- end }}
{{- if include "queen.tls" . }}
- name: QUEEN_CA_CERT
  value: /etc/queen/tls/tls.crt
- name: QUEEN_SERVER_NAME
  value: {{ include "queen.tls.serverName" . | quote }}
{{- end }}
{{- if .Values.tests.clientCertSecret }}
- name: QUEEN_CLIENT_CERT
  value: /etc/queen/client/tls.crt
- name: QUEEN_CLIENT_KEY
  value: /etc/queen/client/tls.key
{{- end }}
{{- end -}}
