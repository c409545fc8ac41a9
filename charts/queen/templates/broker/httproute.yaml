{{- with .Values.gateway -}}
{{- if .enabled -}}
{{- $ctx := dict "root" $ "name" "broker" "labels" .labels "annotations" .annotations -}}
{{- range $index, $route := include "queen.routes" $ | fromYamlArray }}
{{- if $index }}{{ $_ := set $ctx "as" (printf "%s-%d" (include "queen.service.name" $ctx) (add1 $index)) }}{{ end }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  {{- include "queen.metadata" $ctx | nindent 2 }}
spec:
  parentRefs:
    {{- toYaml $.Values.gateway.parentRefs | nindent 4 }}
  {{- with $route.hostnames }}
  hostnames:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    {{- range $route.rules }}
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
{{- end }}
