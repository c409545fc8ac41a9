{{/* The Secret with the brokers' certificate, or empty if they serve plain HTTP. */}}
{{- define "queen.tls" -}}
{{- .Values.tls.existingSecret | default "" -}}
{{- end -}}

{{/* The Secret with the authorities of client certificates, or empty if clients need none. */}}
{{- define "queen.tls.clientCA" -}}
{{- .Values.tls.clientCASecret.name | default "" -}}
{{- end -}}

{{- define "queen.scheme" -}}
http{{ if include "queen.tls" . }}s{{ end }}
{{- end -}}

{{/* The name that the test and a gateway expect in the brokers' certificate. */}}
{{- define "queen.tls.serverName" -}}
{{- .Values.tls.serverName | default (printf "%s.%s.svc" (include "queen.service.name" (dict "root" . "name" "broker")) .Release.Namespace) -}}
{{- end -}}

{{- define "queen.env.tls" -}}
{{- if include "queen.tls" . }}
- name: QUEEN_TLS_CERT
  value: /etc/queen/tls/tls.crt
- name: QUEEN_TLS_KEY
  value: /etc/queen/tls/tls.key
{{- if include "queen.tls.clientCA" . }}
- name: QUEEN_TLS_CLIENT_CA
  value: /etc/queen/client-ca/ca.crt
{{- end }}
{{- end }}
{{- end -}}

{{/*
The volumes and mounts of a pod's certificates and credentials, as JSON. Each is a folder in /etc/queen.
None uses subPath, because Kubernetes would then not update the files when the Secret changes.
*/}}
{{- define "queen.certificates" -}}
{{- $values := .root.Values -}}
{{- $pair := dict "tls.crt" "tls.crt" "tls.key" "tls.key" -}}
{{- $folders := list -}}
{{- if eq .name "broker" -}}
{{- $clientCA := $values.tls.clientCASecret | default dict -}}
{{- $jwksCA := $values.auth.jwks.caSecret | default dict -}}
{{- $webhookCA := and (include "queen.webhooks.allow" .root) $values.webhooks.caSecret | default dict -}}
{{- $sqsKeys := and (include "queen.sqs.port" .root) $values.sqs.keysSecret | default dict -}}
{{- $folders = list
  (dict "name" "tls" "secret" (include "queen.tls" .root) "files" $pair)
  (dict "name" "client-ca" "secret" $clientCA.name "files" (dict "ca.crt" ($clientCA.key | default "ca.crt")))
  (dict "name" "webhook-ca" "secret" $webhookCA.name "files" (dict "ca.crt" ($webhookCA.key | default "ca.crt")))
  (dict "name" "webhook-client" "secret" (and (include "queen.webhooks.allow" .root) $values.webhooks.clientCertSecret) "files" $pair)
  (dict "name" "sqs-keys" "secret" $sqsKeys.name "files" (dict "keys.json" ($sqsKeys.key | default "keys.json")))
  (dict "name" "jwks-ca" "secret" $jwksCA.name "files" (dict "ca.crt" ($jwksCA.key | default "ca.crt"))) -}}
{{- else if eq .name "check" -}}
{{- /* The test trusts the brokers' own certificate, which works with any issuer. It does not get their key. */ -}}
{{- $folders = list
  (dict "name" "tls" "secret" (include "queen.tls" .root) "files" (pick $pair "tls.crt"))
  (dict "name" "client" "secret" $values.tests.clientCertSecret "files" $pair) -}}
{{- end -}}
{{- if ne .name "check" }}{{ $folders = concat $folders (include "queen.database.folders" . | fromJsonArray) }}{{ end -}}
{{- $volumes := list -}}
{{- $mounts := list -}}
{{- range $folders -}}
{{- if .secret -}}
{{- $items := list -}}
{{- range $path, $key := .files }}{{ $items = append $items (dict "key" $key "path" $path) }}{{ end -}}
{{- $volumes = append $volumes (dict "name" (print "queen-" .name) "secret" (dict "secretName" .secret "items" $items)) -}}
{{- $mounts = append $mounts (dict "name" (print "queen-" .name) "mountPath" (print "/etc/queen/" .name) "readOnly" true) -}}
{{- end -}}
{{- end -}}
{{- toJson (dict "volumes" $volumes "mounts" $mounts) -}}
{{- end -}}

{{- define "queen.guard.tls" -}}
{{- range $value, $given := dict "tls.clientCASecret.name" (include "queen.tls.clientCA" .) "tls.serverName" .Values.tls.serverName
  "tests.clientCertSecret" .Values.tests.clientCertSecret "gateway.backendTLS.caCertificateRefs" .Values.gateway.backendTLS.caCertificateRefs -}}
{{- if and $given (not (include "queen.tls" $)) -}}
{{- fail (printf "\n\n%s is set, but the brokers serve plain HTTP. Set tls.existingSecret to a secret with tls.crt and tls.key.\n" $value) -}}
{{- end -}}
{{- end -}}
{{- end -}}
