suite: shutdown
templates: [broker/workload.yaml, maintainer/deployment.yaml, sweeper/deployment.yaml]
set:
  database.existingSecret: queen-db-app
tests:
  - it: gives a broker the delay, the drain and a margin
    template: broker/workload.yaml
    asserts:
      - equal: {path: spec.template.spec.terminationGracePeriodSeconds, value: 40}
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_SHUTDOWN_DELAY_MS, value: "5000"}}
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_SHUTDOWN_TIMEOUT_MS, value: "25000"}}
  - it: gives maintainers no shutdown delay
    template: maintainer/deployment.yaml
    asserts:
      - equal: {path: spec.template.spec.terminationGracePeriodSeconds, value: 35}
      - notContains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_SHUTDOWN_DELAY_MS}, any: true}
  - it: derives the grace period from the drain time
    template: broker/workload.yaml
    set:
      broker.shutdown: {delaySeconds: 20, timeoutSeconds: 60, marginSeconds: 5}
    asserts:
      - equal: {path: spec.template.spec.terminationGracePeriodSeconds, value: 85}
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_SHUTDOWN_DELAY_MS, value: "20000"}}
  - it: accepts a grace period that is long enough
    template: broker/workload.yaml
    set:
      broker.terminationGracePeriodSeconds: 300
    asserts:
      - equal: {path: spec.template.spec.terminationGracePeriodSeconds, value: 300}
