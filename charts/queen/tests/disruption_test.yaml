suite: disruption
templates: [broker/pdb.yaml, maintainer/pdb.yaml, sweeper/pdb.yaml]
set:
  database.existingSecret: queen-db-app
tests:
  - it: allows one unavailable pod per service
    asserts:
      - isKind: {of: PodDisruptionBudget}
      - equal: {path: spec.maxUnavailable, value: 1}
      - notExists: {path: spec.minAvailable}
      - equal: {path: spec.unhealthyPodEvictionPolicy, value: AlwaysAllow}
  - it: uses the autoscaler's minimum as the number of pods
    template: broker/pdb.yaml
    set:
      broker.autoscaling.minReplicas: 1
    asserts:
      - hasDocuments: {count: 0}
  - it: accepts a percentage
    template: broker/pdb.yaml
    set:
      broker.pdb.maxUnavailable: 34%
    asserts:
      - equal: {path: spec.maxUnavailable, value: 34%}
  - it: can be disabled
    template: sweeper/pdb.yaml
    set:
      sweeper.pdb.enabled: false
    asserts:
      - hasDocuments: {count: 0}
  - it: replaces maxUnavailable with minAvailable
    template: broker/pdb.yaml
    set:
      broker.pdb.minAvailable: 50%
    asserts:
      - equal: {path: spec.minAvailable, value: 50%}
      - notExists: {path: spec.maxUnavailable}
  - it: accepts a minAvailable of 0, also for a single pod
    template: broker/pdb.yaml
    set:
      broker: {replicas: 1, pdb: {minAvailable: 0}}
    asserts:
      - equal: {path: spec.minAvailable, value: 0}
