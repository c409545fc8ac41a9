suite: forwarding
templates: [broker/workload.yaml]
set:
  database.existingSecret: queen-db-app
tests:
  - it: is on by default
    asserts:
      - notContains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_FORWARDING}, any: true}
  - it: can be switched off
    set:
      broker.forwarding: false
    asserts:
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_FORWARDING, value: "0"}}
