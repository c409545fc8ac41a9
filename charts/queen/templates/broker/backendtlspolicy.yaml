{{- if and .Values.gateway.enabled (include "queen.tls" .) (dig "backendTLS" "enabled" true .Values.gateway) -}}
{{- $ctx := dict "root" . "name" "broker" "labels" .Values.gateway.labels -}}
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata:
  {{- include "queen.metadata" $ctx | nindent 2 }}
spec:
  targetRefs:
    - group: ""
      kind: Service
      name: {{ include "queen.service.name" $ctx }}
  validation:
    hostname: {{ include "queen.tls.serverName" . | quote }}
    {{- with .Values.gateway.backendTLS.caCertificateRefs }}
    caCertificateRefs:
      {{- toYaml . | nindent 6 }}
    {{- else }}
    wellKnownCACertificates: System
    {{- end }}
{{- end }}
