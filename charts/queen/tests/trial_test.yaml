suite: trial database
templates: [postgresql/deployment.yaml, postgresql/secret.yaml, postgresql/service.yaml, postgresql/claim.yaml, maintainer/deployment.yaml]
release: {name: queen, namespace: shop}
set:
  postgresql.trial: true
tests:
  - it: is off by default
    templates: [postgresql/deployment.yaml, postgresql/secret.yaml, postgresql/service.yaml, postgresql/claim.yaml]
    set:
      postgresql.trial: false
      database.existingSecret: queen-db-app
    asserts:
      - hasDocuments: {count: 0}
  - it: runs the official image without a persistent volume
    set:
      image.registry: queen.example.com
    asserts:
      - {template: postgresql/deployment.yaml, equal: {path: "spec.template.spec.containers[0].image", value: "postgres:17"}}
      - {template: postgresql/deployment.yaml, contains: {path: spec.template.spec.volumes, content: {name: data, emptyDir: {}}}}
      - {template: postgresql/claim.yaml, hasDocuments: {count: 0}}
  - it: runs another image on a persistent volume
    set:
      postgresql: {image: {registry: mirror.example.com, repository: pg, tag: 18}, volume: {size: 2Gi}}
    asserts:
      - {template: postgresql/deployment.yaml, equal: {path: "spec.template.spec.containers[0].image", value: "mirror.example.com/pg:18"}}
      - {template: postgresql/deployment.yaml, contains: {path: spec.template.spec.volumes, content: {name: data, persistentVolumeClaim: {claimName: queen-postgresql}}}}
      - {template: postgresql/claim.yaml, equal: {path: spec.resources.requests.storage, value: 2Gi}}
  - it: keeps its pod when Queen's version changes
    template: postgresql/deployment.yaml
    chart: {version: 7.7.7, appVersion: 7.7.7}
    kubernetesProvider:
      scheme:
        v1/Secret: {gvr: {version: v1, resource: secrets}, namespaced: true}
      objects:
        - {apiVersion: v1, kind: Secret, metadata: {name: queen-postgresql, namespace: shop}, data: {password: a2VwdA==}}
    asserts:
      - equal:
          path: spec.template.metadata
          value: {labels: {app.kubernetes.io/name: queen, app.kubernetes.io/instance: queen, app.kubernetes.io/component: postgresql}}
  - it: gives the server and the services the same password
    set:
      postgresql.existingSecret: mine
    asserts:
      - {template: postgresql/secret.yaml, hasDocuments: {count: 0}}
      - template: postgresql/deployment.yaml
        contains: {path: "spec.template.spec.containers[0].env", content: {name: POSTGRES_PASSWORD, valueFrom: {secretKeyRef: {name: mine, key: password}}}}
      - template: maintainer/deployment.yaml
        contains: {path: "spec.template.spec.containers[0].env", content: {name: PG_PASSWORD, valueFrom: {secretKeyRef: {name: mine, key: password}}}}
      - template: maintainer/deployment.yaml
        contains: {path: "spec.template.spec.containers[0].env", content: {name: PG_HOST, value: queen-postgresql}}
  - it: keeps the generated password on upgrades
    template: postgresql/secret.yaml
    kubernetesProvider:
      scheme:
        v1/Secret: {gvr: {version: v1, resource: secrets}, namespaced: true}
      objects:
        - {apiVersion: v1, kind: Secret, metadata: {name: queen-postgresql, namespace: shop}, data: {password: a2VwdA==}}
    asserts:
      - equal: {path: data.password, value: a2VwdA==}
