{{- if include "queen.trial" . -}}
{{- $trial := .Values.postgresql -}}
{{- /* Replacing the pod can delete the data, so it has no version label and few shared settings. */ -}}
{{- $set := pick (include "queen.settings" (dict "root" . "name" "") | fromJson) "nodeSelector" "tolerations" "priorityClassName" -}}
{{- $_ := set $set "podSecurityContext" $trial.podSecurityContext -}}
{{- $ctx := dict "root" . "name" "postgresql" "set" $set -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "queen.metadata" (merge (dict "annotations" (dict "kubernetes.io/description" "Trial database of Queen. Not for production.")) $ctx) | nindent 2 }}
spec:
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      {{- include "queen.selector" $ctx | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "queen.selector" $ctx | fromYaml) (.Values.commonLabels | default dict) | toYaml | nindent 8 }}
      {{- /* The server reads its password when it creates its data. With a cluster, the password is kept. */}}
      {{- if not (or $trial.existingSecret (lookup "v1" "Secret" .Release.Namespace "")) }}
      annotations:
        {{- include "queen.generated.checksums" $ctx | fromJson | toYaml | nindent 8 }}
      {{- end }}
    spec:
      {{- include "queen.pod.common" $ctx | nindent 6 }}
      containers:
        - name: postgresql
          image: {{ include "queen.image.reference" (dict "root" . "image" $trial.image "registry" $trial.image.registry "tag" "latest") }}
          imagePullPolicy: {{ $trial.image.pullPolicy }}
          args: [-c, max_connections={{ include "queen.trial.maxConnections" . }}]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          env:
            - name: POSTGRES_PASSWORD
              {{- include "queen.trial.password" . | nindent 14 }}
            {{- /* initdb must own its folder, and the root of a volume belongs to root. */}}
            - name: PGDATA
              value: /var/lib/postgresql/data/server
          ports:
            - name: postgresql
              containerPort: 5432
              protocol: TCP
          {{- /* The probe uses TCP, because the image first starts a server without it for its setup. */}}
          readinessProbe:
            exec:
              command: [pg_isready, --host=127.0.0.1, --username=postgres]
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 15
          resources:
            {{- toYaml ($trial.resources | default dict) | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/postgresql/data
            - name: run
              mountPath: /var/run/postgresql
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: data
          {{- if $trial.volume.size }}
          persistentVolumeClaim:
            claimName: {{ include "queen.trial.name" . | quote }}
          {{- else }}
          emptyDir: {}
          {{- end }}
        - name: run
          emptyDir: {}
        - name: tmp
          emptyDir: {}
{{- end }}
