kind: QueueDefaults   # the recommended set
config:
  retryLimit: 10
  retryDelay: 2000
  retryBackoff: 2
  maxDeliveries: 5
  retentionEnabled: true
  completedRetentionSeconds: 604800
---
name: orders          # kind: Queue is the default
namespace: shop
config:               # the queue options, in their own units
  leaseTime: 60
---
kind: ConsumerGroup
name: billing
queue: orders
start-at: beginning   # or end, or a time
limits:
  partitionRatePerSecond: 5
