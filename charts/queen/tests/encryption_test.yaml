suite: encryption keys
templates: [broker/workload.yaml, maintainer/deployment.yaml, sweeper/deployment.yaml]
set:
  database.existingSecret: queen-db-app
  encryption: {existingSecret: keys, secretKey: second, oldKeysSecretKey: first}
tests:
  - it: reach brokers and sweepers
    templates: [broker/workload.yaml, sweeper/deployment.yaml]
    asserts:
      - contains:
          path: &env spec.template.spec.containers[0].env
          content: {name: QUEEN_ENCRYPTION_KEY, valueFrom: {secretKeyRef: {name: keys, key: second}}}
      - &old
        contains: {path: *env, content: {name: QUEEN_ENCRYPTION_OLD_KEYS, valueFrom: {secretKeyRef: {name: keys, key: first}}}}
  - it: do not reach maintainers
    template: maintainer/deployment.yaml
    asserts:
      - &noKey
        notContains: {path: *env, content: {name: QUEEN_ENCRYPTION_KEY}, any: true}
      - notContains: {path: *env, content: {name: QUEEN_ENCRYPTION_OLD_KEYS}, any: true}
  - it: can be for decryption only
    set: {encryption.secretKey: ""}
    template: broker/workload.yaml
    asserts: [*old, *noKey]
