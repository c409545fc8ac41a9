# One pod per service, without autoscaling.
database:
  existingSecret: queen-db-app
broker:
  replicas: 1
  autoscaling:
    enabled: false
maintainer:
  replicas: 1
sweeper:
  replicas: 1
