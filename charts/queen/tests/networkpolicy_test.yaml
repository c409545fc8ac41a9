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
  - it: takes the port of traces from the endpoint
    set:
      telemetry.endpoint: http://collector:4317
    documentSelector: {path: metadata.name, value: RELEASE-NAME-queen-maintainer}
    asserts:
      - equal: {path: "spec.egress[2].ports", value: [{port: 4317, protocol: TCP}]}
