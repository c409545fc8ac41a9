suite: maximum age of traces
templates: [maintainer/deployment.yaml]
set:
  database.existingSecret: queen-db-app
tests:
  - it: is off by default
    asserts:
      - notContains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_TRACE_RETENTION_DAYS}, any: true}
  - it: can be set
    set:
      maintainer.traceRetentionDays: 7
    asserts:
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_TRACE_RETENTION_DAYS, value: "7"}}
