{{/* The port of the SQS API, in the pods and in the Service, or empty if it is off. */}}
{{- define "queen.sqs.port" -}}
{{- if .Values.sqs.enabled }}{{ .Values.sqs.port | default 9324 | int }}{{ end -}}
{{- end -}}

{{- define "queen.env.sqs" -}}
{{- with include "queen.sqs.port" . }}
- name: QUEEN_SQS_PORT
  value: {{ quote . }}
{{- range $name, $value := dict "QUEEN_SQS_URL" $.Values.sqs.url "QUEEN_SQS_REGION" $.Values.sqs.region "QUEEN_SQS_LONG_DELAYS" $.Values.sqs.longDelays }}
{{- if $value }}
- name: {{ $name }}
  value: {{ quote $value }}
{{- end }}
{{- end }}
{{- if $.Values.sqs.keysSecret.name }}
- name: QUEEN_SQS_KEYS_FILE
  value: /etc/queen/sqs-keys/keys.json
{{- end }}
{{- end }}
{{- end -}}

{{- define "queen.guard.sqs" -}}
{{- with $port := include "queen.sqs.port" . | int -}}
{{- $taken := dict "the brokers' port for the native API" 6632 "the brokers' port for operations" 6640 "service.port" $.Values.service.port -}}
{{- if $.Values.hints.enabled }}{{ $_ := set $taken "hints.port" $.Values.hints.port }}{{ end -}}
{{- range $what, $other := $taken -}}
{{- if eq $port (int $other) -}}
{{- fail (printf "\n\nsqs.port is %d, which is also %s. Set sqs.port to an unused port.\n" $port $what) -}}
{{- end -}}
{{- end -}}
{{- if and (or (include "queen.tokens" $) $.Values.tenancy.header) (not $.Values.sqs.keysSecret.name) -}}
{{- fail "\n\nsqs.enabled is set with authentication or tenancy, but without access keys, so brokers would not start. SQS clients get their role and tenant from a key. Create a secret with the keys file, and name it:\n    kubectl create secret generic queen-sqs-keys --from-file=keys.json\n    --set sqs.keysSecret.name=queen-sqs-keys\nFor brokers that serve everyone, set auth.enabled=false instead.\n" -}}
{{- end -}}
{{- end -}}
{{- end -}}
