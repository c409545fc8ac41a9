{{- with .Values.monitoring.serviceMonitor -}}
{{- if .enabled -}}
{{- $ctx := dict "root" $ "name" "broker" "labels" .labels "annotations" .annotations -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "queen.metadata" $ctx | nindent 2 }}
spec:
  endpoints:
    {{- include "queen.endpoint" (dict "root" $ "monitor" .) | nindent 4 }}
  namespaceSelector:
    matchNames:
      - {{ $.Release.Namespace | quote }}
  selector:
    matchLabels:
      {{- include "queen.selector" $ctx | nindent 6 }}
      queen-metrics: "true"
{{- end }}
{{- end }}
