suite: monitoring
templates:
  - monitoring/servicemonitor.yaml
  - monitoring/service.yaml
  - monitoring/podmonitor.yaml
  - monitoring/prometheusrule.yaml
  - monitoring/dashboards.yaml
set:
  database.existingSecret: queen-db-app
tests:
  - it: needs no operator by default
    asserts:
      - hasDocuments: {count: 0}
  - it: scrapes brokers through a separate Service
    template: monitoring/servicemonitor.yaml
    set:
      monitoring.serviceMonitor: {enabled: true, interval: 15s, labels: {release: prometheus}}
    asserts:
      - isKind: {of: ServiceMonitor}
      - equal: {path: "spec.endpoints[0]", value: {port: ops, path: /metrics, interval: 15s}}
      - equal: {path: metadata.labels.release, value: prometheus}
      - equal: {path: "spec.selector.matchLabels['queen-metrics']", value: "true"}
  - it: creates the metrics Service
    template: monitoring/service.yaml
    set:
      monitoring.serviceMonitor.enabled: true
    asserts:
      - equal: {path: "metadata.labels['queen-metrics']", value: "true"}
      - equal: {path: "spec.ports[0].port", value: 6640}
      - equal: {path: spec.clusterIP, value: None}
  - it: scrapes maintainers and sweepers as pods
    template: monitoring/podmonitor.yaml
    set:
      monitoring.podMonitor.enabled: true
    asserts:
      - isKind: {of: PodMonitor}
      - equal: {path: "spec.podMetricsEndpoints[0]", value: {port: ops, path: /metrics}}
      - equal: {path: "spec.selector.matchExpressions[0].values", value: [maintainer, sweeper]}
  - it: does not render the templates in alerts
    template: monitoring/prometheusrule.yaml
    set:
      monitoring.prometheusRule.enabled: true
    asserts:
      - isKind: {of: PrometheusRule}
      - matchRegex: {path: "spec.groups[0].rules[0].annotations.summary", pattern: '\{\{ \$'}
  - it: creates a ConfigMap for each dashboard
    template: monitoring/dashboards.yaml
    set:
      monitoring.dashboards: {enabled: true, annotations: {grafana_folder: Queen}}
    asserts:
      - isKind: {of: ConfigMap}
      - equal: {path: metadata.labels.grafana_dashboard, value: "1"}
      - equal: {path: metadata.annotations.grafana_folder, value: Queen}
