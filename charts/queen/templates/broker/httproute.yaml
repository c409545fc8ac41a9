{{- with .Values.gateway -}}
{{- if .enabled -}}
{{- $ctx := dict "root" $ "name" "broker" "labels" .labels "annotations" .annotations -}}
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  {{- include "queen.metadata" $ctx | nindent 2 }}
spec:
  parentRefs:
    {{- toYaml .parentRefs | nindent 4 }}
  {{- with .hostnames }}
  hostnames:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    {{- range include "queen.route.rules" $ | fromJsonArray }}
    - matches:
        {{- toYaml . | nindent 8 }}
      {{- with $.Values.gateway.filters }}
      filters:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      timeouts:
        request: {{ int $.Values.gateway.timeoutSeconds }}s
        backendRequest: {{ int $.Values.gateway.timeoutSeconds }}s
      backendRefs:
        - name: {{ include "queen.service.name" $ctx }}
          port: {{ int $.Values.service.port }}
    {{- end }}
{{- end }}
{{- end }}
