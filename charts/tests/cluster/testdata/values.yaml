# The resource requests fit a node with two processors. The number of brokers is fixed, because
# separate steps test autoscaling. All other values are the chart's defaults.
broker:
  autoscaling:
    enabled: false
  resources:
    requests:
      cpu: 50m
      memory: 64Mi
maintainer:
  resources:
    requests:
      cpu: 10m
sweeper:
  resources:
    requests:
      cpu: 10m
