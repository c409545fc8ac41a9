{{- if include "queen.trial" . -}}
{{- $ctx := dict "root" . "name" "postgresql" -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "queen.metadata" $ctx | nindent 2 }}
spec:
  type: ClusterIP
  ports:
    - name: postgresql
      port: 5432
      targetPort: postgresql
      protocol: TCP
  selector:
    {{- include "queen.selector" $ctx | nindent 4 }}
{{- end }}
