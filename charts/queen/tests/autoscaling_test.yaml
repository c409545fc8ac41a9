suite: autoscaling
templates: [broker/hpa.yaml, sweeper/hpa.yaml, broker/workload.yaml, sweeper/deployment.yaml]
set:
  database.existingSecret: queen-db-app
tests:
  - it: scales brokers by CPU use
    template: broker/hpa.yaml
    asserts:
      - isKind: {of: HorizontalPodAutoscaler}
      - isAPIVersion: {of: autoscaling/v2}
      - equal: {path: spec.minReplicas, value: 2}
      - equal: {path: spec.maxReplicas, value: 3}
      - equal: {path: "spec.metrics[0].resource", value: {name: cpu, target: {type: Utilization, averageUtilization: 75}}}
      - lengthEqual: {path: spec.metrics, count: 1}
  - it: scales brokers down slowly
    template: broker/hpa.yaml
    asserts:
      - equal: {path: spec.behavior.scaleDown.stabilizationWindowSeconds, value: 600}
      - equal: {path: spec.behavior.scaleDown.policies, value: [{type: Pods, value: 1, periodSeconds: 120}]}
  - it: sets the number of brokers when autoscaling is off
    template: broker/workload.yaml
    set:
      broker.autoscaling.enabled: false
      broker.replicas: 3
    asserts:
      - equal: {path: spec.replicas, value: 3}
  - it: targets the StatefulSet when brokers have a spool
    template: broker/hpa.yaml
    set:
      spool.enabled: true
      spool.volume.size: 1Gi
    asserts:
      - equal: {path: spec.scaleTargetRef, value: {apiVersion: apps/v1, kind: StatefulSet, name: RELEASE-NAME-queen-broker}}
  - it: can also scale by parked pops
    template: broker/hpa.yaml
    set:
      broker.autoscaling.targetParkedPops: 5000
    asserts:
      - contains: {path: spec.metrics, content: {type: Pods, pods: {metric: {name: queen_pop_parked}, target: {type: AverageValue, averageValue: "5000"}}}}
  - it: adds memory and custom metrics
    template: broker/hpa.yaml
    set:
      broker.autoscaling.targetMemoryPercent: 80
      broker.autoscaling.metrics:
        - {type: External, external: {metric: {name: lag}, target: {type: Value, value: "1"}}}
    asserts:
      - lengthEqual: {path: spec.metrics, count: 3}
      - equal: {path: "spec.metrics[2].external.metric.name", value: lag}
  - it: does not scale sweepers by default
    template: sweeper/hpa.yaml
    asserts:
      - hasDocuments: {count: 0}
  - it: scales sweepers when enabled
    template: sweeper/hpa.yaml
    set:
      sweeper.autoscaling.enabled: true
      sweeper.autoscaling.maxReplicas: 3
    asserts:
      - equal: {path: spec.scaleTargetRef.name, value: RELEASE-NAME-queen-sweeper}
      - equal: {path: spec.maxReplicas, value: 3}
  - it: stops all brokers with 0 replicas, whatever the autoscaler's minimum
    set:
      broker.replicas: 0
      broker.autoscaling.minReplicas: 2
    asserts:
      - {template: broker/workload.yaml, equal: {path: spec.replicas, value: 0}}
      - {template: broker/hpa.yaml, hasDocuments: {count: 0}}
  - it: stops all sweepers with 0 replicas
    set:
      sweeper: {replicas: 0, autoscaling: {enabled: true}}
    asserts:
      - {template: sweeper/deployment.yaml, equal: {path: spec.replicas, value: 0}}
      - {template: sweeper/hpa.yaml, hasDocuments: {count: 0}}
