{{- with .Values.ingress -}}
{{- if .enabled -}}
{{- $service := include "queen.service.name" (dict "root" $ "name" "broker") -}}
{{- $annotations := include "queen.ingress.annotations" $ | fromYaml -}}
{{- include "queen.overlay" (dict "base" $annotations "over" .annotations) -}}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "queen.metadata" (dict "root" $ "name" "broker" "labels" .labels "annotations" $annotations) | nindent 2 }}
spec:
  {{- with .className }}
  ingressClassName: {{ . | quote }}
  {{- end }}
  {{- with .tls }}
  tls:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    {{- range .hosts }}
    - {{ with .host }}host: {{ . | quote }}
      {{ end }}http:
        paths:
          {{- range .paths | default (include "queen.publicPaths" $ | fromYamlArray) }}
          - path: {{ .path }}
            pathType: {{ .pathType }}
            backend:
              service:
                name: {{ $service }}
                port:
                  name: http
          {{- end }}
    {{- end }}
{{- end }}
{{- end }}
