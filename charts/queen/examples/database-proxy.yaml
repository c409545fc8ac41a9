# Values for a database behind a proxy in every pod, here the Cloud SQL Auth Proxy. The schema job
# needs Kubernetes 1.29 to run it.
database:
  # The proxy encrypts the connection from here on. The secret has the password.
  host: 127.0.0.1
  name: queen
  user: queen
  existingSecret: queen-db

schema:
  mode: job

# The job has its own service account, queen-schema. Allow both accounts to use this identity.
serviceAccount:
  annotations:
    iam.gke.io/gcp-service-account: queen@PROJECT.iam.gserviceaccount.com

defaults:
  # The proxy starts before the service and stops after it. The services wait until it listens.
  extraContainers:
    - name: proxy
      image: gcr.io/cloud-sql-connectors/cloud-sql-proxy:2.14.1
      args: [--port=5432, "PROJECT:REGION:INSTANCE"]
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
      resources:
        requests:
          cpu: 100m
          memory: 64Mi
        limits:
          memory: 256Mi
