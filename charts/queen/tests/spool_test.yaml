suite: spool
templates: [broker/workload.yaml, broker/service.yaml, broker/hpa.yaml, broker/ingress.yaml, service-hints.yaml]
set:
  database.existingSecret: queen-db-app
tests:
  - it: keeps the StatefulSet's Service when hints are off
    template: service-hints.yaml
    set:
      spool: {enabled: true, volume: {size: 5Gi}}
      hints.enabled: false
    asserts:
      - equal: {path: metadata.name, value: RELEASE-NAME-queen-hints}
      - equal: {path: spec.clusterIP, value: None}
      - notExists: {path: spec.ports}
  - it: creates no headless Service without hints or a spool
    template: service-hints.yaml
    set:
      hints.enabled: false
    asserts:
      - hasDocuments: {count: 0}
  - it: runs brokers as a Deployment by default
    template: broker/workload.yaml
    asserts:
      - isKind: {of: Deployment}
      - notExists: {path: spec.volumeClaimTemplates}
      - notContains: {path: "spec.template.spec.containers[0].env", content: {name: FILE_BUFFER_DIR}, any: true}
  - it: gives each broker a volume in a parallel StatefulSet
    template: broker/workload.yaml
    set:
      spool: {enabled: true, volume: {size: 5Gi, storageClassName: fast}}
    asserts:
      - isKind: {of: StatefulSet}
      - equal: {path: spec.podManagementPolicy, value: Parallel}
      - equal: {path: spec.serviceName, value: RELEASE-NAME-queen-hints}
      - equal: {path: "spec.volumeClaimTemplates[0].spec.resources.requests.storage", value: 5Gi}
      - equal: {path: "spec.volumeClaimTemplates[0].spec.storageClassName", value: fast}
      - equal: {path: "spec.volumeClaimTemplates[0].spec.accessModes", value: [ReadWriteOnce]}
      - contains: {path: "spec.template.spec.containers[0].volumeMounts", content: {name: spool, mountPath: /var/lib/queen/buffers}}
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: FILE_BUFFER_DIR, value: /var/lib/queen/buffers}}
      - contains: {path: "spec.template.spec.containers[0].env", content: {name: FILE_BUFFER_MAX_BYTES, value: "4294967296"}}
      - equal: {path: spec.template.spec.securityContext.fsGroup, value: 65532}
  - it: retains volumes by default
    template: broker/workload.yaml
    set:
      spool: {enabled: true, volume: {size: 5Gi}}
    asserts:
      - equal: {path: spec.persistentVolumeClaimRetentionPolicy, value: {whenDeleted: Retain, whenScaled: Retain}}
  - it: keeps clients with one broker and removes no broker
    set:
      spool: {enabled: true, volume: {size: 5Gi}}
      ingress: {enabled: true}
    asserts:
      - {template: broker/service.yaml, equal: {path: spec.sessionAffinity, value: ClientIP}}
      - {template: broker/ingress.yaml, exists: {path: "metadata.annotations['nginx.ingress.kubernetes.io/upstream-hash-by']"}}
      - {template: broker/hpa.yaml, equal: {path: spec.behavior.scaleDown.selectPolicy, value: Disabled}}
  - it: lets values override both
    set:
      spool: {enabled: true, volume: {size: 5Gi}}
      service.sessionAffinity.enabled: false
      broker.autoscaling.behavior.scaleDown.selectPolicy: Max
    asserts:
      - {template: broker/service.yaml, notExists: {path: spec.sessionAffinity}}
      - {template: broker/hpa.yaml, equal: {path: spec.behavior.scaleDown.selectPolicy, value: Max}}
  - it: does neither without a spool
    asserts:
      - {template: broker/service.yaml, notExists: {path: spec.sessionAffinity}}
      - {template: broker/hpa.yaml, notExists: {path: spec.behavior.scaleDown.selectPolicy}}
