# The database of cell-b.yaml. It starts as a standby of ha-cluster.yaml, which explains the
# settings, and needs the same major version of PostgreSQL. This is not a values file.
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: queen-db-b
spec:
  instances: 3
  replica:
    # Setting this to false promotes the standby for good. Do so only when the split asks for it.
    enabled: true
    source: queen-db
  bootstrap:
    pg_basebackup:
      source: queen-db
      database: queen
      owner: queen
      # Without this, the promotion would change the password while the split is using it. The
      # first Cluster owns this secret, so copy it before you delete that one.
      secret:
        name: queen-db-app
  externalClusters:
    - name: queen-db
      connectionParameters:
        host: queen-db-rw
        user: streaming_replica
        dbname: postgres
        sslmode: verify-full
      sslKey: {name: queen-db-replication, key: tls.key}
      sslCert: {name: queen-db-replication, key: tls.crt}
      sslRootCert: {name: queen-db-ca, key: ca.crt}

  postgresql:
    synchronous:
      method: any
      number: 1
      dataDurability: required
    parameters:
      max_connections: "200"
      shared_buffers: 512MB
      synchronous_commit: "on"
      commit_delay: "200"
      commit_siblings: "8"
      max_wal_size: 4GB
      min_wal_size: 1GB
      checkpoint_timeout: 15min
      max_slot_wal_keep_size: 4GB
      autovacuum_max_workers: "5"
      autovacuum_naptime: 15s
  resources:
    requests:
      cpu: 500m
      memory: 2Gi
    limits:
      memory: 2Gi
  storage:
    size: 20Gi
    resizeInUseVolumes: true
  walStorage:
    size: 10Gi
