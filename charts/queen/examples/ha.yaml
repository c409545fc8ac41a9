# An installation that survives the loss of a node or a zone without losing a message. It uses
# the three PostgreSQL servers of ha-cluster.yaml:
#
#   kubectl apply -f charts/queen/examples/ha-cluster.yaml
#   kubectl wait --for=condition=Ready --timeout=10m cluster/queen-db
#   helm install queen charts/queen --values charts/queen/examples/ha.yaml
#
# You can add observability.yaml and multi-tenant.yaml with further --values arguments.
database:
  # CloudNativePG creates this secret. Its URL names the primary's Service, so connections
  # follow a failover.
  existingSecret: queen-db-app
  # This matches ha-cluster.yaml. Rendering fails if the pools do not fit.
  maxConnections: 200
  tls:
    caSecret:
      # CloudNativePG's URL has no sslmode, so without a certificate authority the server would
      # not be verified.
      name: queen-db-ca

broker:
  # Without these, a message that crashes its consumer returns for ever, and none is ever deleted.
  queueDefaults:
    maxDeliveries: 5
    retentionEnabled: true
    completedRetentionSeconds: 604800
  # With three, one broker still serves while one is being updated and another loses its node.
  replicas: 3
  autoscaling:
    # Eight brokers plus one during an update use 153 of the 180 available connections. More
    # brokers add capacity only while PostgreSQL has some to spare, so enlarge the database first.
    maxReplicas: 8
  topologySpreadConstraints:
    # Unlike the default, this requires different nodes, so three brokers never share one. A
    # skew of 2 leaves room when a node is full.
    - maxSkew: 2
      topologyKey: kubernetes.io/hostname
      whenUnsatisfiable: DoNotSchedule
    # Zones are only preferred, so that the brokers of a failed zone can be scheduled elsewhere.
    - maxSkew: 1
      topologyKey: topology.kubernetes.io/zone
      whenUnsatisfiable: ScheduleAnyway
