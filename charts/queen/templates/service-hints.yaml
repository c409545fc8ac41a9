{{- if or .Values.hints.enabled .Values.spool.enabled -}}
{{- /*
The Service includes unready pods, because they must find each other during startup. Without
hints it only serves the StatefulSet, whose Service name cannot change.
*/ -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "queen.metadata" (dict "root" . "as" (include "queen.hints.name" .)) | nindent 2 }}
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  {{- if .Values.hints.enabled }}
  ports:
    - name: hints-tcp
      port: {{ int .Values.hints.port }}
      targetPort: hints-tcp
      protocol: TCP
    - name: hints-udp
      port: {{ int .Values.hints.port }}
      targetPort: hints-udp
      protocol: UDP
  {{- end }}
  selector:
    {{- include "queen.selector" (dict "root" .) | nindent 4 }}
    queen-hints: "true"
{{- end }}
