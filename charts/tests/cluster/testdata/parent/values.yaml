# Helm passes all of global to every dependency, including the keys that are meant for others.
global:
  imagePullSecrets: [shop-registry]
  environment: staging
  shop:
    currency: EUR

queen:
  enabled: true
  postgresql:
    trial: true
  broker:
    autoscaling:
      enabled: false
    replicas: 1
    resources:
      requests:
        cpu: 50m
      limits:
        memory: 256Mi
  maintainer:
    replicas: 1
  sweeper:
    replicas: 1
