{{- if and (include "queen.trial" .) .Values.postgresql.volume.size -}}
{{- /* The claim belongs to the release, so that the data is deleted together with its password. */ -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "queen.metadata" (dict "root" . "name" "postgresql") | nindent 2 }}
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.postgresql.volume.storageClassName }}
  storageClassName: {{ . | quote }}
  {{- end }}
  resources:
    requests:
      storage: {{ .Values.postgresql.volume.size | quote }}
{{- end }}
