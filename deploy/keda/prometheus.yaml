# Does the same as depth.yaml from the maintainers' gauge. Apply only one of the two files.
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: billing
spec:
  scaleTargetRef:
    name: billing
  # A group has no series before its first pop, so at least one pod must run.
  minReplicaCount: 1
  maxReplicaCount: 50
  triggers:
    - type: prometheus
      metadata:
        serverAddress: http://prometheus-operated.monitoring:9090
        # Every maintainer exports the same number, hence max. With several cells, also select the label cell.
        query: max(queen_consumer_group_lag_partitions{queue="orders", group="billing"})
        # The number of partitions, or of unordered messages, that one pod works on at once.
        threshold: "4"
