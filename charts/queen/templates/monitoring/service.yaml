{{- if .Values.monitoring.serviceMonitor.enabled -}}
{{- /* This is a separate Service, so that the client Service does not expose the operations port. */ -}}
{{- $ctx := dict "root" . "name" "broker" -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "queen.metadata" (merge (dict "as" (printf "%s-metrics" (include "queen.service.name" $ctx)) "labels" (dict "queen-metrics" "true")) $ctx) | nindent 2 }}
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - name: ops
      port: {{ include "queen.opsPort" $ctx }}
      targetPort: ops
      protocol: TCP
  selector:
    {{- include "queen.selector" $ctx | nindent 4 }}
{{- end }}
