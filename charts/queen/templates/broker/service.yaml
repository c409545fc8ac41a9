{{- with .Values.service -}}
{{- $ctx := dict "root" $ "name" "broker" "labels" .labels "annotations" .annotations -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "queen.metadata" $ctx | nindent 2 }}
spec:
  type: {{ .type }}
  {{- with .loadBalancerClass }}
  loadBalancerClass: {{ . | quote }}
  {{- end }}
  {{- with .loadBalancerSourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  {{- with .trafficDistribution }}
  trafficDistribution: {{ . }}
  {{- end }}
  {{- if include "queen.affinity" $ }}
  sessionAffinity: ClientIP
  sessionAffinityConfig:
    clientIP:
      timeoutSeconds: {{ int .sessionAffinity.timeoutSeconds }}
  {{- end }}
  ports:
    - name: http
      port: {{ int .port }}
      targetPort: http
      protocol: TCP
      appProtocol: {{ include "queen.scheme" $ }}
      {{- with .nodePort }}
      nodePort: {{ int . }}
      {{- end }}
    {{- with include "queen.sqs.port" $ }}
    - name: sqs
      port: {{ . }}
      targetPort: sqs
      protocol: TCP
      appProtocol: {{ include "queen.scheme" $ }}
    {{- end }}
  selector:
    {{- include "queen.selector" $ctx | nindent 4 }}
{{- end }}
