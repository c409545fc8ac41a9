suite: probes
templates: [broker/workload.yaml, maintainer/deployment.yaml, sweeper/deployment.yaml]
set:
  database.existingSecret: queen-db-app
tests:
  - it: probes readiness and liveness on the operations port
    asserts:
      - equal: {path: "spec.template.spec.containers[0].readinessProbe.httpGet", value: {path: /ready, port: ops}}
      - equal: {path: "spec.template.spec.containers[0].livenessProbe.httpGet", value: {path: /live, port: ops}}
      - equal: {path: "spec.template.spec.containers[0].startupProbe.httpGet", value: {path: /live, port: ops}}
  - it: waits a day for the database
    asserts:
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_BOOT_DB_WAIT_MS, value: "86400000"}}
  - it: uses a startup probe instead of initial delays
    asserts:
      - notExists: {path: "spec.template.spec.containers[0].readinessProbe.initialDelaySeconds"}
      - notExists: {path: "spec.template.spec.containers[0].livenessProbe.initialDelaySeconds"}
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
  - it: rejects a custom path
    set:
      defaults.probes.liveness.httpGet.path: /health
    template: broker/workload.yaml
    asserts:
      - failedTemplate: {errorPattern: "additional properties 'httpGet' not allowed"}
