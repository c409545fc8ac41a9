# Alert rules of Queen for Prometheus. Every rule tells in "runbook" what to look at and
# what to do, in that order; "runbook_page" is the page of this repository that has more,
# where there is one. Thresholds are those of an installation whose consumers
# keep up within a minute: raise them where yours are not meant to.
#
# The expressions name no job: whatever Prometheus scrapes of the three services counts.
groups:
  - name: queen-consumers
    rules:
      - alert: QueenConsumerLag
        expr: max by (queue) (queen_queue_oldest_pending_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The oldest message of {{ $labels.queue }} has waited for {{ $value | humanizeDuration }}.
          runbook: |
            A consumer group is slow, stuck or gone.
            1. Dashboard "Queen / Overview", "Lag by consumer group": which group of the queue lags?
               GET /api/v1/consumer-groups/lagging?minLagSeconds=60 names its partitions and the worker that holds each.
            2. Only some partitions lag: their consumer works on one message for long, or fails on it again and again.
               Look into its log; GET /api/v1/dlq?queue=... shows what it gave up on.
            3. All partitions lag and pops go on: add consumers, or let them take larger batches.
            4. Nothing is popped: is the consumer running, and is pop maintenance off (GET /api/v1/system/maintenance)?
            5. A group that nobody uses any more: DELETE /api/v1/consumer-groups/<group>. Until then it holds messages.
            6. No group of the queue is there: nobody has ever popped from it. Start a consumer, or have the messages
               removed by age with retentionSeconds.
      - alert: QueenDeadLetters
        expr: max(queen_dlq_depth) > min(min_over_time(queen_dlq_depth[10m]))
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: Messages were dead-lettered; there are {{ $value }} now.
          runbook: |
            A consumer refused a message more often than its queue's retryLimit, or a timer could not be fired.
            1. Dashboard "Queen / Overview", "Dead letters by queue", then GET /api/v1/dlq?queue=... : errorMessage says why.
            2. One message with one error: it is poison. Repair the consumer, then POST /api/v1/dlq/<id>/replay; or drop
               the message with DELETE /api/v1/messages/<partitionId>/<transactionId>.
            3. Many messages with one error: something that the consumer needs is down. Repair it first, replay afterwards.
            4. Group __timer__: the timer's queue or payload is at fault; it is not replayed, schedule it again.
  - name: queen-timers
    rules:
      - alert: QueenSweeperDown
        expr: absent(queen_sweeper_cycles_total) or sum(rate(queen_sweeper_cycles_total[2m])) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No sweeper makes cycles. Timers do not fire and expired keys are not pruned.
          runbook: |
            1. Are the sweeper's pods running? Restarts in a row: its log ends with the reason, which names the setting or
               the database.
            2. Running but not ready: GET /ready of its operations listener says what it waits for (schema, database).
            3. Nothing is lost: timers fire late, the oldest first, once a sweeper is back.
      - alert: QueenTimersLate
        expr: max(queen_timers_oldest_late_seconds) > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A timer is {{ $value | humanizeDuration }} late.
          runbook: |
            1. Dashboard "Queen / Sweeper": is "Firing" on? If not, somebody switched it off: POST
               /api/v1/system/kv-timers {"timersFire":true}.
            2. "Due" falls: a backlog is being worked off. More sweepers help as long as PostgreSQL has cores to spare.
            3. "Failures" above zero: the sweeper's log names queue, partition and cause.
            4. "Pressure" above zero: the database refuses or is slow; see the alerts of queen-database.
      - alert: QueenTimersFail
        expr: sum by (class) (rate(queen_timers_fire_failures_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Fires of timers fail; their class: {{ $labels.class }}."
          runbook: |
            The sweeper's log names the cause, with the SQLSTATE where PostgreSQL gave one.
            1. "transient" and "lost": connections break, PostgreSQL restarts, or is out of disk, memory or connections. No
               timer is lost; each is tried again after QUEEN_SWEEPER_TRANSIENT_BACKOFF_MS. See the alerts of queen-database.
            2. "configuration": the schema does not fit the sweeper. Run "queen-broker migrate" of the newest version.
            3. "permanent": timers that cannot become messages as they are. They are dead-lettered after
               QUEEN_SWEEPER_MAX_ATTEMPTS: GET /api/v1/dlq?consumerGroup=__timer__ shows queue and cause.
      - alert: QueenPruneBacklog
        expr: max(queen_kv_expired_not_pruned) > 0 and max(queen_kv_expiry_lag_seconds) > 300
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Keys that expired long ago are still stored.
          runbook: |
            Readers do not see them, but they take room and count against quotas.
            1. Dashboard "Queen / Sweeper", "Age of upkeep": does prune run at all? Its log line says why it does not.
            2. "Pruned" above zero and the backlog falls: wait. It grows: more expires than one sweeper prunes; add one.
            3. "Pressure" above zero puts pruning off first; see the alerts of queen-database.
  - name: queen-retention
    rules:
      - alert: QueenRetentionMissing
        expr: >-
          absent(queen_retention_since_success_seconds) or min(queen_retention_since_success_seconds) > 60
          or (sum(rate(queen_retention_cycles_total{outcome="skipped"}[2m])) > 0
          unless on () (sum(rate(queen_retention_cycles_total{outcome!="skipped"}[2m])) > 0
          or sum(rate(queen_retention_segments_total[2m])) > 0))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No maintainer makes retention cycles. Nothing is deleted and the disk fills.
          runbook: |
            1. Is a maintainer running, and is RETENTION_INTERVAL (milliseconds) what you want? A day means one cycle a day.
            2. Its log names the step that fails, with queue and partition.
            3. "Cycles" of dashboard "Queen / Maintainer and PostgreSQL" shows nothing but skipped ones: every replica
               finds the lock 737001 taken, which is free between cycles. `SELECT a.pid, a.application_name, a.client_addr
               FROM pg_locks AS l JOIN pg_stat_activity AS a USING (pid) WHERE l.locktype = 'advisory' AND l.objid = 737001`
               shows who has it; once that is nobody at work, pg_terminate_backend(pid).
            4. "queen-maintainer run-once --dry-run" tells what a cycle would delete.
      - alert: QueenRetentionSwitchedOff
        expr: max(queen_retention_switched_off_queues) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} queues have retention windows that are switched off."
          runbook: |
            retentionSeconds or completedRetentionSeconds are set while retentionEnabled is false, so that nothing is
            deleted. A call of configure replaces all options: one that leaves retentionEnabled out switches it off.
            1. GET /api/v1/resources/queues/<queue> shows the options.
            2. POST /api/v1/configure again, with retentionEnabled true, or with both windows 0.
      - alert: QueenRetentionBehind
        expr: max(queen_retention_oldest_due_seconds) > 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Segments are due for {{ $value | humanizeDuration }} and not deleted.
          runbook: |
            1. Dashboard "Queen / Maintainer and PostgreSQL", "Segments deleted": above zero, it works a
               backlog off and gives way to pushes meanwhile. RETENTION_BATCH_SIZE makes its steps larger.
            2. At zero: the log names steps that fail or lanes that are locked for long.
      - alert: QueenStatisticsStale
        expr: absent(queen_stats_age_seconds{lane="refresh"}) or min(queen_stats_age_seconds{lane="refresh"}) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The statistics are old; listings and lag alerts show the past.
          runbook: |
            The maintainer refreshes them every STATS_INTERVAL_MS, a twentieth of its time at most. Its log says what
            fails. POST /api/v1/stats/refresh tries once; the cause of a 500 is in the broker's log.
  - name: queen-brokers
    rules:
      - alert: QueenBrokerDown
        expr: absent(queen_admission_budget)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No broker answers. Nobody can push or pop.
          runbook: |
            1. Are the broker's pods running and ready? GET /ready of the operations listener says what is missing.
            2. PostgreSQL away: see QueenDatabaseDown. Brokers wait for it and come back by themselves.
      - alert: QueenRequestsFail
        expr: sum(rate(http_server_request_duration_seconds_count{status_class="5xx"}[5m])) / sum(rate(http_server_request_duration_seconds_count[5m])) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests are answered 5xx."
          runbook: |
            1. Dashboard "Queen / Broker", "Failures by route". The log has one line for each error, with queue and cause.
            2. 503 with Retry-After: the database is unavailable or all connections are busy; see QueenDatabaseDown and QueenPoolExhausted.
      - alert: QueenWritesFail
        expr: >-
          (sum(rate(queen_push_items_total{status="failed"}[2m])) > 0
          or sum(rate(queen_transaction_bundles_total{outcome="db_error"}[2m])) > 0)
          unless on () (max(queen_maintenance_mode_enabled) > 0)
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: Messages are refused because PostgreSQL does not store them.
          runbook: |
            A push of which nothing was stored is a 503. Failed items beside stored ones are within a 201.
            1. The broker's log has "push failed" or "transaction failed" with queue, partition and cause.
            2. SQLSTATE 53100: the disk is full (deploy/runbooks/disk-full.md). 25006: the server is read-only, a standby
               after a failover (deploy/runbooks/postgresql-failover.md).
            3. "pool", or a deadline: see QueenPoolExhausted and QueenDatabaseDown.
            4. 42xxx: the schema does not fit the broker. Run "queen-broker migrate" of the newest version.
      - alert: QueenPoolExhausted
        expr: >-
          sum by (instance) (avg_over_time(queen_admission_waiting[1m])) > 2 * max by (instance) (queen_db_pool_max)
          or max by (instance) (rate(queen_db_pool_wait_seconds_total[1m])) > 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Calls of {{ $labels.instance }} queue for database connections.
          runbook_page: deploy/runbooks/connection-storm.md#what-to-do
          runbook: |
            More calls wait for their turn than the pool can carry.
            1. Dashboard "Queen / Broker", "Commit latency" and "Calls to the database": if they are slow, PostgreSQL is
               the bottleneck; a larger pool makes it worse. See QueenCommitSlow and the longest transactions.
            2. If they are fast, the pool is small: raise DB_POOL_SIZE, and mind max_connections for all processes
               together, or add a broker.
            3. One route alone waits: a client asks it too often.
      - alert: QueenKeysPoolExhausted
        expr: sum(rate(queen_kv_read_rejected_total{reason="pool"}[5m])) + sum(rate(queen_kv_write_rejected_total{reason="pool"}[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Calls on keys find no connection.
          runbook: |
            Raise QUEEN_KV_POOL_SIZE, or look for a key that one transaction holds for long: in
            GET /api/v1/analytics/postgres-stats, "activeQueries" of waitEventType Lock are those that wait for it.
      - alert: QueenMaintenanceMode
        expr: max(queen_maintenance_mode_enabled) > 0 or max(queen_pop_maintenance_mode_enabled) > 0
        for: 30m
        labels: {severity: info}
        annotations:
          summary: Maintenance mode has been on for half an hour.
          runbook: |
            Somebody holds pushes or pops back. GET /api/v1/system/maintenance shows which; POST {"enabled":false} to the
            same route, or to .../maintenance/pop, ends it.
  - name: queen-database
    rules:
      - alert: QueenDatabaseDown
        expr: max(queen_postgres_up) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The maintainers cannot reach PostgreSQL.
          runbook_page: deploy/runbooks/postgresql-failover.md#what-to-do
          runbook: |
            1. Is the server up, and does it accept connections from the pods (network policy, pg_hba, TLS, password)?
            2. The maintainer's log has the error of the driver.
            3. After a failover: does PG_HOST name the new primary?
      - alert: QueenCommitSlow
        expr: histogram_quantile(0.99, sum by (le) (rate(queen_commit_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: One commit in a hundred takes {{ $value | humanizeDuration }}.
          runbook: |
            1. The disk of the write-ahead log: its latency and its share of what the provider grants.
            2. A synchronous replica that is slow: `SELECT * FROM pg_stat_replication`.
            3. Checkpoints too often: raise max_wal_size.
      - alert: QueenOldSnapshot
        expr: max(queen_postgres_oldest_snapshot_seconds) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A snapshot is {{ $value | humanizeDuration }} old; nothing deleted since can be vacuumed.
          runbook_page: deploy/runbooks/old-snapshot.md#what-to-do
          runbook: |
            Queues slow down while dead rows pile up.
            1. Dashboard "Queen / Maintainer and PostgreSQL", "Who holds the horizon": session, replica, slot or prepared.
            2. A session: `SELECT pid, application_name, state, query FROM pg_stat_activity WHERE backend_xmin IS NOT NULL
               ORDER BY age(backend_xmin) DESC`, then pg_terminate_backend(pid), once you know whose it is. Reports belong
               on a replica.
            3. A replica with hot_standby_feedback: the long query is there; end it there.
            4. A replication slot that nobody reads: pg_drop_replication_slot. A prepared transaction:
               `SELECT gid, prepared, owner FROM pg_prepared_xacts ORDER BY prepared`, then ROLLBACK PREPARED.
      - alert: QueenLongTransaction
        expr: max(queen_postgres_longest_transaction_seconds) > 900
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: A transaction has lasted for {{ $value | humanizeDuration }}.
          runbook_page: deploy/runbooks/old-snapshot.md#what-to-do
          runbook: |
            None of Queen's own lasts for more than seconds. `SELECT pid, application_name, state, xact_start, query FROM
            pg_stat_activity WHERE xact_start IS NOT NULL ORDER BY xact_start` has it at the top; end it with
            pg_terminate_backend(pid).
      - alert: QueenIdleTransaction
        expr: max(queen_postgres_longest_idle_transaction_seconds) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A session has done nothing in a transaction for {{ $value | humanizeDuration }}.
          runbook_page: deploy/runbooks/old-snapshot.md#what-to-do
          runbook: |
            It may hold locks that pushes and pops wait for. `SELECT pid, application_name, query FROM pg_stat_activity
            WHERE state LIKE 'idle in transaction%'` finds it; end it with pg_terminate_backend.
            idle_in_transaction_session_timeout does so by itself.
      - alert: QueenDeadRows
        expr: max by (table) (queen_postgres_table_dead_rows / (queen_postgres_table_live_rows + 10000)) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.table }} has {{ $value | humanize }} dead rows for each live one."
          runbook_page: deploy/runbooks/old-snapshot.md#what-to-do
          runbook: |
            Autovacuum does not keep up, or may not free anything.
            1. QueenOldSnapshot or QueenIdleTransaction fire as well: repair those first.
            2. GET /api/v1/analytics/postgres-stats, "autovacuumStatus": when did it last run? Too few workers:
               raise autovacuum_max_workers and autovacuum_vacuum_cost_limit.
            3. VACUUM (VERBOSE) of the table says what keeps it.
      - alert: QueenWALGrows
        expr: max(queen_postgres_wal_size_bytes) > 16 * 1024 * 1024 * 1024
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The server keeps {{ $value | humanize1024 }}B of write-ahead log.
          runbook_page: deploy/runbooks/disk-full.md#what-to-do
          runbook: |
            1. `SELECT slot_name, active, pg_wal_lsn_diff(pg_current_wal_lsn(), restart_lsn) FROM pg_replication_slots`:
               a slot that nobody reads keeps everything. Drop it, and set max_slot_wal_keep_size.
            2. `SELECT * FROM pg_stat_archiver`: does archiving fail?
            3. max_wal_size above this on purpose: raise the threshold.
      - alert: QueenDatabaseGrows
        expr: >-
          predict_linear(queen_postgres_database_size_bytes[6h], 24 * 3600) > 2 * queen_postgres_database_size_bytes
          and queen_postgres_database_size_bytes > 10 * 1024 * 1024 * 1024
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: At this pace the database doubles within a day.
          runbook_page: deploy/runbooks/disk-full.md#what-to-do
          runbook: |
            1. Dashboard "Queen / Overview", "Stored bytes by queue": which queue grows? Has it retention
               (GET /api/v1/resources/queues/<queue>), and does its slowest group keep up?
            2. QueenRetentionMissing, QueenRetentionSwitchedOff or QueenDeadRows say the same from another side.
      - alert: QueenConnectionsNearLimit
        expr: max(queen_postgres_connections / (queen_postgres_max_connections - queen_postgres_reserved_connections)) > 0.85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of PostgreSQL's connections are in use."
          runbook_page: deploy/runbooks/connection-storm.md#what-to-do
          runbook: |
            At the limit new pods cannot start. Pools together (DB_POOL_SIZE and QUEEN_KV_POOL_SIZE of each broker, the
            pools of maintainers and sweepers) must fit, rolling updates counted twice. Lower the pools, raise
            max_connections, or put PgBouncer in session mode before it.
      - alert: QueenCommitsNotDurable
        expr: max by (setting) (queen_db_durability_off) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "PostgreSQL runs with {{ $labels.setting }} off: a crash can lose confirmed messages."
          runbook: |
            1. `SELECT name, setting, source FROM pg_settings WHERE name IN ('fsync', 'synchronous_commit')`, as the role
               of the services, says where it was set: for the server, the database or the role.
            2. Set it to on there. A change for a database or a role reaches new sessions only: restart the services.
      - alert: QueenFreezeAge
        expr: max(queen_postgres_freeze_age) > 1e9
        for: 1h
        labels: {severity: critical}
        annotations:
          summary: The oldest unfrozen transaction is {{ $value | humanize }} transactions old.
          runbook_page: deploy/runbooks/old-snapshot.md#what-to-do
          runbook: |
            At two billion the server refuses to write. Autovacuum freezes rows unless something holds the horizon: see
            QueenOldSnapshot. VACUUM (FREEZE) the tables that are first in `SELECT oid::regclass, age(relfrozenxid) FROM
            pg_class WHERE relkind IN ('r', 'm', 't') ORDER BY 2 DESC LIMIT 10`.
