# Three PostgreSQL servers for ha.yaml, run by the CloudNativePG operator. This is not a values
# file.
#
#   kubectl apply -f charts/queen/examples/ha-cluster.yaml
#
# The operator creates the Secrets queen-db-app (host, port, dbname, user, password, uri) and
# queen-db-ca (ca.crt), and the Service queen-db-rw, which follows the primary.
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: queen-db
spec:
  instances: 3
  # Prefer a separate node for each server.
  affinity:
    enablePodAntiAffinity: true
    topologyKey: kubernetes.io/hostname
    podAntiAffinityType: preferred

  postgresql:
    synchronous:
      # A commit waits until one of the two standbys has it on disk, so a failover loses no
      # confirmed message. One standby may be down. If both are, writes wait, unless you set
      # `dataDurability: preferred`.
      method: any
      number: 1
      dataDurability: required
    parameters:
      # Keep this equal to the chart's database.maxConnections.
      max_connections: "200"
      # A quarter of the memory below.
      shared_buffers: 512MB
      # Queen confirms a push after its commit, so a weaker setting could lose confirmed
      # messages.
      synchronous_commit: "on"
      # With eight or more active transactions, a WAL flush waits 0.2 ms to include other
      # commits. This helps on network disks. On fast disks, compare it with 0.
      commit_delay: "200"
      commit_siblings: "8"
      # Fewer checkpoints mean fewer full-page writes. This size must fit in walStorage,
      # together with the WAL that is retained for an offline standby.
      max_wal_size: 4GB
      min_wal_size: 1GB
      checkpoint_timeout: 15min
      max_slot_wal_keep_size: 4GB
      # Partition and cursor rows are updated constantly, and their tables need a vacuum every
      # 500 dead rows. Check more often than once a minute, and use more workers.
      autovacuum_max_workers: "5"
      autovacuum_naptime: 15s

  bootstrap:
    initdb:
      database: queen
      owner: queen
      dataChecksums: true
      postInitApplicationSQL:
        # This lets maintainers report other roles' sessions and the WAL size for the dashboards
        # and alerts. It grants no access to data.
        - GRANT pg_monitor TO queen

  resources:
    requests:
      cpu: 500m
      memory: 2Gi
    limits:
      memory: 2Gi
  storage:
    size: 20Gi
    resizeInUseVolumes: true
  # A separate volume keeps unshipped WAL from filling the disk of the tables.
  walStorage:
    size: 10Gi

  # Replication is not a backup, because it also replicates a DELETE. Volume snapshots need only
  # a snapshot class. For point-in-time recovery, also archive the WAL with CloudNativePG's
  # barman-cloud plugin. deploy/runbooks describes dumps and restores.
  #
  # backup:
  #   volumeSnapshot:
  #     className: YOUR-SNAPSHOT-CLASS
  #     walClassName: YOUR-SNAPSHOT-CLASS
---
# This needs the Prometheus operator. Remove it if you have none.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: queen-db
spec:
  selector:
    matchLabels:
      cnpg.io/cluster: queen-db
  podMetricsEndpoints:
    - port: metrics
# ---
# apiVersion: postgresql.cnpg.io/v1
# kind: ScheduledBackup
# metadata:
#   name: queen-db
# spec:
#   cluster:
#     name: queen-db
#   method: volumeSnapshot
#   # Seconds come first. Every night at two.
#   schedule: "0 0 2 * * *"
