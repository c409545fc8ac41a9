{{/* The warnings that NOTES.txt prints, as a JSON list. */}}
{{- define "queen.warnings" -}}
{{- $list := list -}}
{{- with .Values.database -}}
{{- $url := .url | default "" -}}
{{- if or .url .password -}}
{{- $list = append $list "The database password is in the values, so Helm stores it in the release.\nMove it to a secret and set database.existingSecret." -}}
{{- end -}}
{{- if or (regexMatch "(pooler|pgbouncer|pgcat)" (print $url .host)) (regexMatch ":6432([/?]|$)" $url) (eq (int .port) 6432) -}}
{{- $list = append $list "The database seems to be behind a pooler. It must use session mode. Transaction pooling\nbreaks the locks of the schema and of retention, and prepared statements." -}}
{{- end -}}
{{- if or (and .host (not .tls.enabled)) (and .url (not (regexMatch "sslmode=(require|verify-ca|verify-full)" $url))) -}}
{{- $list = append $list "Connections to PostgreSQL are not required to use TLS. Set database.tls.enabled, or\nsslmode=verify-full in the URL." -}}
{{- end -}}
{{- if and .host .tls.enabled (not .tls.verify) (not .tls.caSecret.name) -}}
{{- $list = append $list "PostgreSQL's certificate is not verified. Set database.tls.caSecret to its authority." -}}
{{- end -}}
{{- end -}}
{{- if and .Values.schema.job.database.existingSecret (not .Values.schema.runtimeRole) -}}
{{- $list = append $list "The schema job has its own credentials, but no runtime role is set\n(schema.runtimeRole): the services may lack the privileges that they need." -}}
{{- end -}}
{{- if not .Values.maintainer.enabled -}}
{{- $list = append $list "There is no maintainer (maintainer.enabled): nothing is ever deleted." -}}
{{- end -}}
{{- if not .Values.sweeper.enabled -}}
{{- $list = append $list "There is no sweeper (sweeper.enabled): timers wait, and expired keys stay." -}}
{{- end -}}
{{- range $value, $on := dict "auth.enabled" .Values.auth.enabled "tenancy.header" .Values.tenancy.header -}}
{{- if $on -}}
{{- $list = append $list (printf "%s needs a broker that supports it. Version 0.1.0 exits at startup." $value) -}}
{{- end -}}
{{- end -}}
{{- if .Values.encryption.existingSecret -}}
{{- $list = append $list "encryption.existingSecret needs a broker that supports it. Version 0.1.0 stores plain text." -}}
{{- end -}}
{{- if .Values.spool.enabled -}}
{{- $list = append $list "spool.enabled needs a broker that supports it. Version 0.1.0 does not use the volume." -}}
{{- if .Values.broker.autoscaling.enabled -}}
{{- $list = append $list "Brokers with a spool are autoscaled (broker.autoscaling.enabled). Messages on the volume of\na removed broker are delivered only when that broker returns." -}}
{{- end -}}
{{- end -}}
{{- if and .Values.ingress.enabled (not .Values.ingress.tls) -}}
{{- $list = append $list "The Ingress has no TLS (ingress.tls)." -}}
{{- end -}}
{{- toJson $list -}}
{{- end -}}
