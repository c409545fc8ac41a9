suite: schema
templates: [schema/job.yaml, schema/serviceaccount.yaml, broker/workload.yaml, maintainer/deployment.yaml, sweeper/deployment.yaml]
set:
  database.existingSecret: queen-db-app
tests:
  - it: is applied by brokers by default
    template: broker/workload.yaml
    asserts:
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_APPLY_SCHEMA, value: "true"}}
  - it: creates no job by default
    templates: [schema/job.yaml, schema/serviceaccount.yaml]
    asserts:
      - hasDocuments: {count: 0}
  - it: is never applied by maintainers or sweepers
    templates: [maintainer/deployment.yaml, sweeper/deployment.yaml]
    asserts:
      - notContains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_APPLY_SCHEMA}, any: true}
  - it: runs a job before installations and upgrades
    template: schema/job.yaml
    set:
      schema.mode: job
    asserts:
      - isKind: {of: Job}
      - equal: {path: "metadata.annotations['helm.sh/hook']", value: "pre-install,pre-upgrade"}
      - equal: {path: "metadata.annotations['helm.sh/hook-delete-policy']", value: "before-hook-creation,hook-succeeded"}
      - equal: {path: "spec.template.spec.containers[0].args", value: [migrate]}
      - equal: {path: spec.template.spec.restartPolicy, value: Never}
      - equal: {path: spec.backoffLimit, value: 3}
      - equal: {path: spec.activeDeadlineSeconds, value: 900}
  - it: creates the job's service account before the job
    template: schema/serviceaccount.yaml
    set:
      schema.mode: job
    asserts:
      - equal: {path: metadata.name, value: RELEASE-NAME-queen-schema}
      - equal: {path: "metadata.annotations['helm.sh/hook-weight']", value: "-10"}
  - it: gives the job credentials of its own
    template: schema/job.yaml
    set:
      schema: {mode: job, runtimeRole: [app, reader], job: {database: {existingSecret: owner, secretKeys: {uri: dsn}}}}
    asserts:
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: PG_URL_FILE, value: /etc/queen/database-login/uri}
      - contains:
          path: spec.template.spec.volumes
          content: {name: queen-database-login, secret: {secretName: owner, items: [{key: dsn, path: uri}]}}
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_RUNTIME_ROLE, value: "app,reader"}}
  - it: does not give the job's credentials to brokers
    template: broker/workload.yaml
    set:
      schema: {mode: job, job: {database: {existingSecret: owner}}}
    asserts:
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_APPLY_SCHEMA, value: "false"}}
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: PG_URL_FILE, value: /etc/queen/database-login/uri}
      - contains:
          path: spec.template.spec.volumes
          content: {name: queen-database-login, secret: {secretName: queen-db-app, items: [{key: uri, path: uri}]}}
  - it: is not applied in mode none
    template: broker/workload.yaml
    set:
      schema.mode: none
    asserts:
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: QUEEN_APPLY_SCHEMA, value: "false"}}
