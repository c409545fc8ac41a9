suite: values that set one variable
templates: [broker/workload.yaml, maintainer/deployment.yaml]
set:
  database.existingSecret: queen-db-app
tests:
  - it: leave the services their own defaults
    asserts:
      - notContains: {path: &env "spec.template.spec.containers[0].env", content: {name: QUEEN_DASHBOARD}, any: true}
      - notContains: {path: *env, content: {name: QUEEN_FORWARDING}, any: true}
      - notContains: {path: *env, content: {name: QUEEN_PROPAGATE_TRACE}, any: true}
      - notContains: {path: *env, content: {name: QUEEN_TRACE_RETENTION_DAYS}, any: true}
  - it: switch the dashboard off
    set: {broker.dashboard: false}
    asserts:
      - {template: broker/workload.yaml, contains: {path: *env, content: {name: QUEEN_DASHBOARD, value: "false"}}}
  - it: switch forwarding off
    set: {broker.forwarding: false}
    asserts:
      - {template: broker/workload.yaml, contains: {path: *env, content: {name: QUEEN_FORWARDING, value: "0"}}}
  - it: switch trace propagation on
    set: {broker.propagateTrace: true}
    asserts:
      - {template: broker/workload.yaml, contains: {path: *env, content: {name: QUEEN_PROPAGATE_TRACE, value: "true"}}}
  - it: set the maximum age of traces
    set: {maintainer.traceRetentionDays: 7}
    asserts:
      - {template: maintainer/deployment.yaml, contains: {path: *env, content: {name: QUEEN_TRACE_RETENTION_DAYS, value: "7"}}}
