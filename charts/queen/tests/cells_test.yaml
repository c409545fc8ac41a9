suite: cells
set:
  database.existingSecret: queen-db-app
  gateway: {enabled: true, parentRefs: [{name: public}]}
tests:
  - it: labels the brokers' series before the user's relabelings
    template: monitoring/servicemonitor.yaml
    set:
      cell: b
      monitoring.serviceMonitor: {enabled: true, relabelings: [{action: labeldrop, regex: pod_ip}]}
    asserts:
      - equal:
          path: spec.endpoints[0].relabelings
          value: [{action: replace, targetLabel: cell, replacement: b}, {action: labeldrop, regex: pod_ip}]
  - it: labels the other services' series, also with a number
    template: monitoring/podmonitor.yaml
    set: {cell: 0, monitoring.podMonitor.enabled: true}
    asserts:
      - equal: {path: "spec.podMetricsEndpoints[0].relabelings[0].replacement", value: "0"}
      - equal: {path: "metadata.labels['queen-cell']", value: "0"}
      - notExists: {path: "spec.selector.matchLabels['queen-cell']"}
  - it: adds the tenant to the user's matches
    template: broker/httproute.yaml
    set:
      gateway.tenants: [00000000-0000-0000-0000-000000000002]
      gateway.matches: [{path: {value: /api}, headers: [{name: x-region, value: eu}]}]
    asserts:
      - equal:
          path: spec.rules[0].matches
          value:
            - path: {value: /api}
              headers:
                - {name: x-region, value: eu}
                - {type: Exact, name: x-queen-tenant, value: 00000000-0000-0000-0000-000000000002}
