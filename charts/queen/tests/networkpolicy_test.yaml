suite: network policies
templates: [networkpolicy.yaml]
set:
  database.existingSecret: queen-db-app
  networkPolicy.enabled: true
tests:
  - it: creates no policy by default
    set:
      networkPolicy.enabled: false
    asserts:
      - hasDocuments: {count: 0}
  - it: creates a policy for each service and for the test
    asserts:
      - hasDocuments: {count: 4}
      - isKind: {of: NetworkPolicy}
      - equal: {path: spec.policyTypes, value: [Ingress, Egress]}
  - it: creates the schema job's policy before the job
    set:
      schema.mode: job
    documentSelector: {path: metadata.name, value: RELEASE-NAME-queen-schema}
    asserts:
      - equal: {path: "metadata.annotations['helm.sh/hook-weight']", value: "-10"}
      - notExists: {path: spec.ingress}
  - it: allows TCP and UDP hints only between brokers and sweepers
    documentSelector: {path: metadata.name, value: RELEASE-NAME-queen-sweeper}
    asserts:
      - contains:
          path: spec.ingress
          content:
            from: [{podSelector: {matchLabels: {app.kubernetes.io/name: queen, app.kubernetes.io/instance: RELEASE-NAME, queen-hints: "true"}}}]
            ports: [{port: 6633, protocol: TCP}, {port: 6633, protocol: UDP}]
  - it: allows no hints to maintainers
    documentSelector: {path: metadata.name, value: RELEASE-NAME-queen-maintainer}
    asserts:
      - lengthEqual: {path: spec.ingress, count: 1}
      - lengthEqual: {path: spec.egress, count: 2}
  - it: takes the port of PostgreSQL from the database
    set:
      database: {host: db, port: 5433, name: d, user: u}
    documentSelector: {path: metadata.name, value: RELEASE-NAME-queen-maintainer}
    asserts:
      - equal: {path: "spec.egress[1].ports", value: [{port: 5433, protocol: TCP}]}
  - it: takes the port of traces from the endpoint
    set:
      telemetry.endpoint: http://collector:4317
    documentSelector: {path: metadata.name, value: RELEASE-NAME-queen-maintainer}
    asserts:
      - equal: {path: "spec.egress[2].ports", value: [{port: 4317, protocol: TCP}]}
