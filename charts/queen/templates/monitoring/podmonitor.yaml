{{- with .Values.monitoring.podMonitor -}}
{{- if .enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "queen.metadata" (dict "root" $ "as" (printf "%s-workers" (include "queen.fullname" $)) "labels" .labels "annotations" .annotations) | nindent 2 }}
spec:
  podMetricsEndpoints:
    {{- include "queen.endpoint" (dict "root" $ "monitor" .) | nindent 4 }}
  namespaceSelector:
    matchNames:
      - {{ $.Release.Namespace | quote }}
  selector:
    matchLabels:
      {{- include "queen.selector" (dict "root" $) | nindent 6 }}
    matchExpressions:
      - key: app.kubernetes.io/component
        operator: In
        values: [maintainer, sweeper]
{{- end }}
{{- end }}
