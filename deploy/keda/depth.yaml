# Scales the Deployment "billing" by the number of partitions in which the consumer group "billing"
# has work in the queue "orders". KEDA asks a broker directly. See docs/kubernetes.md.
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: billing
spec:
  scaleTargetRef:
    name: billing
  minReplicaCount: 0
  maxReplicaCount: 50
  pollingInterval: 15
  triggers:
    - type: metrics-api
      metadata:
        url: http://queen-broker.queen:6632/api/v1/resources/queues/orders/depth?group=billing&includePartitions=false
        valueLocation: partitionsWithWork
        # The number of partitions that one pod works on at once.
        targetValue: "4"
        # If brokers require tokens, also uncomment authenticationRef and the object below.
        # authMode: bearer
      # authenticationRef:
      #   name: queen-reader
# ---
# apiVersion: keda.sh/v1alpha1
# kind: TriggerAuthentication
# metadata:
#   name: queen-reader
# spec:
#   secretTargetRef:
#     # A Secret that holds a token with the role read-only.
#     - {parameter: token, name: queen-reader, key: token}
