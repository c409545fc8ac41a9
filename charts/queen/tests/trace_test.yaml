suite: trace propagation
templates: [broker/workload.yaml]
set:
  database.existingSecret: queen-db-app
tests:
  - it: is off by default
    asserts:
      - notContains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_PROPAGATE_TRACE}, any: true}
  - it: can be switched on
    set:
      broker.propagateTrace: true
    asserts:
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_PROPAGATE_TRACE, value: "true"}}
