# The trial database on a volume, with network policies and the smallest brokers.
postgresql:
  trial: true
  volume:
    size: 1Gi
broker:
  resources:
    limits:
      memory: 256Mi
networkPolicy:
  enabled: true
