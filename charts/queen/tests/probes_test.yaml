suite: probes
templates: [broker/workload.yaml, maintainer/deployment.yaml, sweeper/deployment.yaml]
set:
  database.existingSecret: queen-db-app
tests:
  - it: waits a day for the database
    asserts:
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_BOOT_DB_WAIT_MS, value: "86400000"}}
  - it: merges a service's probe timings with the defaults
    set:
      broker.probes.readiness.periodSeconds: 2
    template: broker/workload.yaml
    asserts:
      - equal: {path: "spec.template.spec.containers[0].readinessProbe.periodSeconds", value: 2}
      - equal: {path: "spec.template.spec.containers[0].readinessProbe.failureThreshold", value: 2}
  - it: does not apply one service's timings to the others
    set:
      broker.probes.readiness.periodSeconds: 2
    template: sweeper/deployment.yaml
    asserts:
      - equal: {path: "spec.template.spec.containers[0].readinessProbe.periodSeconds", value: 5}
