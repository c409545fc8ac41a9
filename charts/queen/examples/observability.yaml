# Metrics, alerts, dashboards and traces. Use this file on top of another:
#
#   helm upgrade --install queen charts/queen \
#     --values charts/queen/examples/ha.yaml --values charts/queen/examples/observability.yaml
#
# Install the Prometheus operator's custom resource definitions first. Your Prometheus must also
# select these objects. For example, kube-prometheus-stack requires the label `release: <its
# release>` by default. prometheus-grafana.yaml is a small Prometheus and Grafana that select
# everything in their namespace.
database:
  existingSecret: queen-db-app

monitoring:
  # Brokers are scraped through a separate Service, so clients cannot reach the operations port.
  serviceMonitor:
    enabled: true
    # Each scrape makes one database call.
    interval: 30s
    # labels: {release: monitoring}
  # Maintainers and sweepers have no Service.
  podMonitor:
    enabled: true
    interval: 30s
    # labels: {release: monitoring}
  # Every alert has a `runbook` annotation that lists what to check and do.
  prometheusRule:
    enabled: true
    # labels: {release: monitoring}
  # These are ConfigMaps with the label that the sidecar of Grafana's chart selects.
  dashboards:
    enabled: true
    annotations:
      grafana_folder: Queen

telemetry:
  # Any OpenTelemetry collector works. Unsampled requests cost almost nothing.
  endpoint: http://otel-collector.observability:4318
  # Sample 1% of requests, and every request that the caller samples. A busy broker serves
  # thousands per second.
  sampler: parentbased_traceidratio
  samplerRatio: 0.01
  resourceAttributes:
    deployment.environment.name: production
