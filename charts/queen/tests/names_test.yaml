suite: names
templates: [broker/workload.yaml, broker/service.yaml, secret-hints.yaml, serviceaccount.yaml]
# Kubernetes requires strings for names and labels, but a name may consist of digits.
release:
  name: "123"
  namespace: "456"
set:
  fullnameOverride: queen
  database: {existingSecret: "11", secretKeys: {uri: "12"}}
tests:
  - it: renders labels and namespaces as strings
    asserts:
      - equal: {path: metadata.namespace, value: "456"}
      - equal: {path: 'metadata.labels["app.kubernetes.io/instance"]', value: "123"}
  - it: renders selectors as strings
    template: broker/service.yaml
    asserts:
      - equal: {path: 'spec.selector["app.kubernetes.io/instance"]', value: "123"}
  - it: renders secret names and keys as strings
    template: broker/workload.yaml
    asserts:
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: PG_URL_FILE, value: /etc/queen/database-login/uri}
      - contains:
          path: spec.template.spec.volumes
          content: {name: queen-database-login, secret: {secretName: "11", items: [{key: "12", path: uri}]}}
  - it: renders object names as strings
    template: serviceaccount.yaml
    set:
      serviceAccount.name: "13"
    asserts:
      - equal: {path: metadata.name, value: "13"}
  - it: rejects a release name that is invalid for Services
    template: broker/workload.yaml
    set:
      fullnameOverride: ""
    asserts:
      - failedTemplate: {errorPattern: 'named after "123-queen".*Set fullnameOverride'}
  - it: rejects a release name with a dot
    template: broker/workload.yaml
    release: {name: queen.v1}
    set:
      fullnameOverride: ""
    asserts:
      - failedTemplate: {errorPattern: 'named after "queen.v1"'}
