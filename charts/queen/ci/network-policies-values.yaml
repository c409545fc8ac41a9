# Network policies that name every allowed peer.
database:
  existingSecret: queen-db-app
schema:
  mode: job
networkPolicy:
  enabled: true
  clients:
    - namespaceSelector:
        matchLabels:
          queen-client: "true"
  database:
    to:
      - podSelector:
          matchLabels:
            cnpg.io/cluster: queen-db
  otlp:
    to:
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: observability
telemetry:
  endpoint: http://collector.observability:4318
