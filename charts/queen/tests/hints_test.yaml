suite: hints
templates: [broker/workload.yaml, sweeper/deployment.yaml, maintainer/deployment.yaml]
set:
  database.existingSecret: queen-db-app
tests:
  - it: points brokers and sweepers at the headless Service
    templates: [broker/workload.yaml, sweeper/deployment.yaml]
    asserts:
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_MESH_PEERS, value: RELEASE-NAME-queen-hints}}
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: QUEEN_SYNC_SECRET, valueFrom: {secretKeyRef: {name: RELEASE-NAME-queen-hints, key: gossip-key}}}
      - equal: {path: "spec.template.metadata.labels['queen-hints']", value: "true"}
  - it: excludes maintainers
    template: maintainer/deployment.yaml
    asserts:
      - notContains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_MESH_PEERS}, any: true}
      - notExists: {path: "spec.template.metadata.labels['queen-hints']"}
      - lengthEqual: {path: "spec.template.spec.containers[0].ports", count: 1}
  - it: supports another port
    template: broker/workload.yaml
    set:
      hints.port: 7000
    asserts:
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_MESH_PORT, value: "7000"}}
      - contains: {path: "spec.template.spec.containers[0].ports", content: {name: hints-udp, containerPort: 7000, protocol: UDP}}
  - it: can be disabled
    template: broker/workload.yaml
    set:
      hints.enabled: false
    asserts:
      - notContains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_MESH_PEERS}, any: true}
      - notContains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_SYNC_SECRET}, any: true}
