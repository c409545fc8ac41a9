{{- with .Values.monitoring.prometheusRule -}}
{{- if .enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "queen.metadata" (dict "root" $ "as" (include "queen.fullname" $) "labels" .labels "annotations" .annotations) | nindent 2 }}
spec:
  {{- include "queen.alerts" $ | nindent 2 }}
{{- end }}
{{- end }}
