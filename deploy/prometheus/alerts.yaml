# Prometheus alert rules for Queen. Each rule's "runbook" annotation lists what to check and
# what to do. "runbook_page", where present, is the path of a longer runbook in this repository.
# The thresholds assume that consumers keep up within a minute; raise them if yours do not.
#
# The expressions cover every scraped instance of the three services. With several cells, give each
# target the label "cell". Every aggregation and join keeps that label, and works without it.
#
# absent() cannot name a cell, so the alerts for a missing service start from the known cells: those
# with a running service, with a target in a job named after Queen, or with that service in the last
# day. vector(1) stands for the installation if none is known. The chart replaces it by its own cell.
groups:
  - name: queen-consumers
    rules:
      - alert: QueenConsumerLag
        expr: max by (cell, queue) (queen_queue_oldest_pending_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}The oldest message of {{ $labels.queue }} has waited for {{ $value | humanizeDuration }}."
          runbook: |
            A consumer group is slow, stuck or gone.
            1. Find the group in dashboard "Queen / Overview", "Lag by consumer group". GET
               /api/v1/consumer-groups/lagging?minLagSeconds=60 lists its partitions and their lease holders.
            2. If only some partitions lag, their consumer is slow on one message or keeps failing on it. Check its
               log. GET /api/v1/dlq?queue=... lists the messages that it dead-lettered, and GET
               /api/v1/consumer-groups/<group>/queues/<queue>/stuck the partitions that are paused, halted or waiting,
               and those in which a handler runs for long, with its worker.
            3. If all partitions lag while pops continue, add consumers or use larger batches. That does not help a group
               at one of its limits: see "Running messages" and GET /api/v1/consumer-groups/<group>/queues/<queue>/limits.
            4. If there are no pops, check that the consumer runs and that pop maintenance is off (GET
               /api/v1/system/maintenance).
            5. If the group will never read this queue again, give up its backlog with DELETE
               /api/v1/consumer-groups/<group>/queues/<queue>. Its other queues keep their positions. A consumer that
               still pops this queue would start again at the oldest message.
            6. If the queue has no group, it has never been popped. Start a consumer.
      - alert: QueenPartitionsHalted
        expr: max by (cell, queue, group) (queen_consumer_group_halted_partitions) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}The group {{ $labels.group }} has {{ $value }} halted partitions in {{ $labels.queue }}."
          runbook_page: deploy/runbooks/halted-partitions.md#what-to-do
          runbook: |
            A message has used up its retries or deliveries, and waits for an operator. So do the ordered messages behind it.
            1. GET /api/v1/consumer-groups/<group>/queues/<queue>/stuck?state=halted lists the partitions with their
               errors. Dashboard "Queen / Overview", "Halted partitions" shows when they halted.
            2. Fix the cause, then call POST /api/v1/consumer-groups/<group>/queues/<queue>/partitions/<partition>/resume
               to retry. POST /api/v1/consumer-groups/<group>/queues/<queue>/resume retries all of them. That also ends
               a pause of the group, so first ask whoever has paused it.
            3. If a message can never succeed, dead-letter it with POST
               /api/v1/consumer-groups/<group>/queues/<queue>/partitions/<partition>/skip and {"offset":<offset>} from step 1, so
               that a repeated request skips no other message. If the row has "ordered":false, send that too.
      - alert: QueenLeasesExpiring
        expr: max by (cell, queue, group) (queen_consumer_group_expiring_partitions) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}The lease of the group {{ $labels.group }} keeps expiring in {{ $value }} partitions of {{ $labels.queue }}."
          runbook: |
            A handler is slower than its lease, or crashes. The same messages run again and again, and the ordered ones behind them never do.
            1. GET /api/v1/consumer-groups/<group>/queues/<queue>/stuck?state=expiring lists the partitions and their
               first messages.
            2. If the handler is slow, let it extend its lease, pop fewer messages, or raise the queue's leaseTime.
            3. If a message crashes it, dead-letter that with POST
               /api/v1/consumer-groups/<group>/queues/<queue>/partitions/<partition>/skip and {"offset":<offset>} from step 1.
               If the row has "ordered":false, send that too. The queue option maxDeliveries does that by itself.
      - alert: QueenDeadLetters
        expr: max by (cell) (queen_dlq_depth) > min by (cell) (min_over_time(queen_dlq_depth[10m]))
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}Messages were dead-lettered; there are {{ $value }} now."
          runbook: |
            A message failed more often than its queue's retryLimit, or a timer or a staged message could not be stored.
            1. Find the queue in dashboard "Queen / Overview", "Dead letters by queue". The errorMessage in GET
               /api/v1/dlq?queue=... gives the reason.
            2. For a single bad message, fix the consumer and call POST /api/v1/dlq/<id>/replay, which sends it
               to its own group. To drop that one dead letter instead, call DELETE /api/v1/dlq/<id>.
            3. Many messages with the same error usually mean that a dependency of the consumer is down. Fix it before
               you replay.
            4. Dead letters of the group __timer__ cannot be replayed. Fix the timer's queue or payload, and schedule
               it again.
            5. Dead letters of the group __send__ come from queen.send, a delayed push or a schedule, and never reached the log. Fix
               the cause and replay them. If the error is "duplicate transaction id", first ask
               the sender whether the message is meant to be handled as well, and otherwise delete it.
  - name: queen-webhooks
    rules:
      - alert: QueenWebhookFailing
        # The range covers the gap in the series while a webhook moves to another broker. After a skip of
        # its last message, a webhook is still failing but has nothing to send.
        expr: >-
          max by (cell, tenant, queue, group) (max_over_time(queen_webhook_failing[2m])) > 0
          unless on (cell, queue, group) max by (cell, queue, group) (queen_consumer_group_lag_messages) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}The webhook {{ $labels.group }} of {{ $labels.queue }} keeps failing."
          runbook_page: deploy/runbooks/webhooks.md#a-webhook-fails
          runbook: |
            Its messages wait in the queue, and are retried until retryLimit is used up.
            1. GET /api/v1/webhooks/<queue>/<group> shows its state and recent errors. Dashboard "Queen / Broker",
               "Webhook attempts" shows when the failures began.
            2. Fix the endpoint or the webhook, and check with POST /api/v1/webhooks/<queue>/<group>/test.
            3. "cannot ack" means that the database fails the acks. The broker's log has the cause. Do not restart
               the broker for it, because the next one sends those messages again.
            4. If a 410 has paused the group, or partitions are halted, call
               POST /api/v1/consumer-groups/<group>/queues/<queue>/resume.
      - alert: QueenWebhooksUnassigned
        expr: max by (cell) (queen_webhooks_unassigned) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}No broker runs {{ $value }} of the webhooks."
          runbook_page: deploy/runbooks/webhooks.md#no-broker-runs-a-webhook
          runbook: |
            These webhooks send nothing. Their messages wait in the queue.
            1. GET /api/v1/webhooks lists them without a broker. If "enabled" is false, set QUEEN_WEBHOOK_ALLOW
               on the brokers, or webhooks.allow in the chart.
            2. Otherwise check that the brokers are ready, and search their logs for "webhook". Dashboard
               "Queen / Broker", "Webhooks by broker" shows when they stopped.
  - name: queen-timers
    rules:
      - alert: QueenSweeperDown
        expr: >-
          (group by (cell) (queen_db_pool_max or up{cell!="", job=~".*queen.*"}
          or last_over_time(queen_sweeper_cycles_total{cell!=""}[1d])) or on () vector(1))
          unless on (cell) queen_sweeper_cycles_total
          or sum by (cell) (rate(queen_sweeper_cycles_total[2m])) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}No sweeper is running. Timers, schedules and messages sent from SQL wait, and expired keys are not deleted."
          runbook: |
            1. Check that the sweeper's pods are running. If one keeps restarting, the last lines of its log name the
               setting or the database error.
            2. If a pod is running but unready, GET /ready on its operations listener shows whether it waits for the
               schema or the database.
            3. No timer or staged message is lost. They are delivered late, when a sweeper is back.
      - alert: QueenTimersLate
        expr: max by (cell) (queen_timers_oldest_late_seconds) > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}A timer is {{ $value | humanizeDuration }} late."
          runbook: |
            1. Check dashboard "Queen / Sweeper", "Firing". If it is off, turn it on with POST
               /api/v1/system/kv-timers {"timersFire":true}.
            2. If "Due" is falling, the sweepers are working through a backlog. More sweepers help while PostgreSQL
               has spare cores.
            3. If "Failures" is above zero, the sweeper's log names the queue, the partition and the cause.
            4. If "Pressure" is above zero, the database is slow or failing. See the queen-database alerts.
      - alert: QueenTimersFail
        expr: sum by (cell, class) (rate(queen_timers_fire_failures_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}Timers fail to fire, with the error class {{ $labels.class }}."
          runbook: |
            The sweeper's log has the cause, and the SQLSTATE if PostgreSQL returned one.
            1. "transient" and "lost" mean broken connections, or a server that is restarting or out of disk, memory
               or connections. The timers are retried after QUEEN_SWEEPER_TRANSIENT_BACKOFF_MS. See the queen-database
               alerts.
            2. "configuration" means that the schema does not match the sweeper. Run the newest version's
               "queen-broker migrate".
            3. "permanent" means that a timer cannot be turned into a message. It is dead-lettered after
               QUEEN_SWEEPER_MAX_ATTEMPTS. GET /api/v1/dlq?consumerGroup=__timer__ shows the queue and the cause.
      - alert: QueenStagingBacklog
        expr: max by (cell) (queen_staging_oldest_age_seconds) > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}A staged message has waited for {{ $value | humanizeDuration }}."
          runbook: |
            Messages from queen.send, delayed pushes or schedules are not moved into the log. None is lost.
            1. If QueenSweeperDown fires too, start a sweeper.
            2. GET /api/v1/staging names the queues concerned.
            3. If the backlog falls in dashboard "Queen / Sweeper", "Staging backlog", the sweepers are working through
               it. More sweepers help while PostgreSQL has spare cores.
            4. If dashboard "Queen / Sweeper", "Staging problems" stays above zero, a partition is locked, a sweeper
               lacks an encryption key, or the database fails. The sweeper's log has the cause.
      - alert: QueenStagingFails
        expr: sum by (cell) (rate(queen_staging_failures_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}Sweepers keep failing to move staged messages."
          runbook: |
            The sweeper's log has the cause, and the SQLSTATE if PostgreSQL returned one.
            1. For broken connections, or a server that is out of disk, memory or connections, see the queen-database
               alerts. The messages stay staged and are retried.
            2. A message that cannot be stored is dead-lettered. GET /api/v1/dlq?consumerGroup=__send__ shows the queue
               and the cause.
      - alert: QueenSchedulesLate
        expr: max by (cell) (queen_schedules_oldest_late_seconds) > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}A schedule is {{ $value | humanizeDuration }} late."
          runbook: |
            A late schedule sends one message for all the instants that it has missed.
            1. If QueenSweeperDown fires too, start a sweeper.
            2. Check dashboard "Queen / Sweeper", "Firing". If it is off, turn it on with POST
               /api/v1/system/kv-timers {"timersFire":true}.
            3. GET /api/v1/schedules/<queue> shows a lastError for a schedule that cannot be fired, for example because
               the sweepers lack its encryption key. Their log names its queue and key.
            4. If many schedules are due at the same instant, more sweepers help while PostgreSQL has spare cores.
      - alert: QueenPruneBacklog
        expr: max by (cell) (queen_kv_expired_not_pruned) > 0 and max by (cell) (queen_kv_expiry_lag_seconds) > 300
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}Keys that expired long ago are still stored."
          runbook: |
            Expired keys are unreadable, but they use disk space and count against quotas.
            1. Check in dashboard "Queen / Sweeper", "Age of upkeep" that pruning runs. If it does not, the sweeper's
               log says why.
            2. If "Pruned" is above zero and the backlog is falling, wait. If the backlog grows, add a sweeper.
            3. If "Pressure" is above zero, pruning is being postponed. See the queen-database alerts.
  - name: queen-retention
    rules:
      - alert: QueenRetentionMissing
        expr: >-
          (group by (cell) (queen_db_pool_max or up{cell!="", job=~".*queen.*"}
          or last_over_time(queen_retention_since_success_seconds{cell!=""}[1d])) or on () vector(1))
          unless on (cell) queen_retention_since_success_seconds
          or min by (cell) (queen_retention_since_success_seconds) > 60
          or (sum by (cell) (rate(queen_retention_cycles_total{outcome="skipped"}[2m])) > 0
          unless on (cell) (sum by (cell) (rate(queen_retention_cycles_total{outcome!="skipped"}[2m])) > 0
          or sum by (cell) (rate(queen_retention_segments_total[2m])) > 0))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}No maintainer is running retention. Nothing is deleted, and the disk will fill up."
          runbook: |
            1. Check that a maintainer is running and that RETENTION_INTERVAL, in milliseconds, is not too long.
            2. The maintainer's log names a failing step with its queue and partition.
            3. If dashboard "Queen / Maintainer and PostgreSQL", "Cycles" shows only skipped cycles, another session
               holds advisory lock 737001, which should be free between cycles. Find it with `SELECT a.pid,
               a.application_name, a.client_addr FROM pg_locks AS l JOIN pg_stat_activity AS a USING (pid) WHERE
               l.locktype = 'advisory' AND l.objid = 737001`. If it is not a working maintainer, have its owner
               release the lock, or end that session with pg_terminate_backend(pid).
            4. "queen-maintainer run-once --dry-run" shows what a cycle would delete.
      - alert: QueenRetentionSwitchedOff
        expr: max by (cell) (queen_retention_switched_off_queues) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}{{ $value }} queues have retention windows that are switched off."
          runbook: |
            retentionSeconds or completedRetentionSeconds is set, but has no effect because retentionEnabled is false.
            1. GET /api/v1/resources/queues/<queue> shows the options.
            2. To keep the messages, set both times to 0 with POST /api/v1/configure and "mode":"merge", which keeps
               the other options.
            3. Set retentionEnabled to true only if you mean both times. It applies to the stored messages at once,
               and retentionSeconds also deletes those that nobody has read.
      - alert: QueenRetentionBehind
        expr: max by (cell) (queen_retention_oldest_due_seconds) > 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}Expired segments have been waiting for deletion for {{ $value | humanizeDuration }}."
          runbook: |
            1. Check dashboard "Queen / Maintainer and PostgreSQL", "Segments deleted". If it is above zero, retention
               is working through a backlog and pausing for pushes. A larger RETENTION_BATCH_SIZE deletes more per
               step.
            2. If it is zero, the log names the failing steps or the partitions that stay locked.
      - alert: QueenStatisticsStale
        expr: >-
          (group by (cell) (queen_db_pool_max or up{cell!="", job=~".*queen.*"}
          or last_over_time(queen_stats_age_seconds{cell!=""}[1d])) or on () vector(1))
          unless on (cell) queen_stats_age_seconds{lane="refresh"}
          or min by (cell) (queen_stats_age_seconds{lane="refresh"}) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}The statistics are stale, so listings and lag alerts are out of date."
          runbook: |
            The maintainer refreshes the statistics every STATS_INTERVAL_MS, spending at most 5% of its time on that.
            Its log has the error. POST /api/v1/stats/refresh tries one refresh. If it returns 500, see the broker's
            log.
  - name: queen-brokers
    rules:
      - alert: QueenBrokerDown
        expr: >-
          (group by (cell) (queen_db_pool_max or up{cell!="", job=~".*queen.*"}
          or last_over_time(queen_admission_budget{cell!=""}[1d])) or on () vector(1))
          unless on (cell) queen_admission_budget
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}No broker responds. Clients cannot push or pop."
          runbook: |
            1. Check that the broker's pods are running and ready. GET /ready on the operations listener shows what is
               missing.
            2. If PostgreSQL is down, see QueenDatabaseDown. Brokers recover automatically when it is back.
      - alert: QueenEncryptionKeyMissing
        expr: max by (cell) (queen_encryption_missing_keys) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}A broker or sweeper lacks an encryption key that stored data or a queue needs."
          runbook: |
            Such a broker is unready or rejects pushes, and such a sweeper leaves the timers concerned waiting. No data is lost.
            1. The log of the process names the key id. SELECT * FROM queen.encryption_keys_v1() lists all needed keys.
            2. Set QUEEN_ENCRYPTION_KEY, and any earlier keys as QUEEN_ENCRYPTION_OLD_KEYS, on every broker and sweeper.
            3. If the key is lost, delete its data as docs/encryption.md describes.
      # The 503s of suspended tenants are subtracted. 0.001 is less than one request in five minutes, and
      # keeps a rounding error from counting as a failure.
      - alert: QueenRequestsFail
        expr: >-
          (sum by (cell) (rate(http_server_request_duration_seconds_count{status_class="5xx"}[5m])
          or -rate(queen_tenant_rejections_total[5m])) > 0.001)
          / sum by (cell) (rate(http_server_request_duration_seconds_count[5m])
          or -rate(queen_tenant_rejections_total[5m])) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}{{ $value | humanizePercentage }} of requests get a 5xx response."
          runbook: |
            1. Find the route in dashboard "Queen / Broker", "Failures by route". The log has one line per error, with
               the queue and the cause.
            2. A 503 with Retry-After means that the database is unavailable or all connections are busy. See
               QueenDatabaseDown and QueenPoolExhausted.
      - alert: QueenSQSRequestsFail
        expr: sum by (cell) (rate(queen_sqs_requests_total{code="InternalFailure"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}SQS requests fail with an internal error."
          runbook: |
            1. The brokers' log has one line per error, with the queue and the cause.
            2. "segment not readable" names damaged messages. Seek the group __sqs__ just past them, in their
               partition only. A purge would delete the intact messages too.
      - alert: QueenWritesFail
        expr: >-
          (sum by (cell) (rate(queen_push_items_total{status="failed"}[2m])) > 0
          or sum by (cell) (rate(queen_transaction_bundles_total{outcome="db_error"}[2m])) > 0)
          unless on (cell) (max by (cell) (queen_maintenance_mode_enabled) > 0)
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}Messages are rejected because PostgreSQL fails to store them."
          runbook: |
            A push that stored nothing gets 503. A push that stored some items gets 201 and lists the others as
            failed.
            1. Search the broker's log for "push failed" or "transaction failed". The line has the queue, the
               partition and the cause.
            2. SQLSTATE 53100 means a full disk (deploy/runbooks/disk-full.md). 25006 means a read-only server, such
               as a standby after a failover (deploy/runbooks/postgresql-failover.md).
            3. For "pool" or a timeout, see QueenPoolExhausted and QueenDatabaseDown.
            4. SQLSTATE 42xxx means that the schema does not match the broker. Run the newest version's "queen-broker
               migrate".
      - alert: QueenPoolExhausted
        expr: >-
          sum by (cell, instance) (avg_over_time(queen_admission_waiting[1m])) > 2 * max by (cell, instance) (queen_db_pool_max)
          or max by (cell, instance) (rate(queen_db_pool_wait_seconds_total[1m])) > 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}Requests on {{ $labels.instance }} are waiting for database connections."
          runbook_page: deploy/runbooks/connection-storm.md#what-to-do
          runbook: |
            More calls are waiting than the pool can serve.
            1. Check dashboard "Queen / Broker", "Commit latency" and "Calls to the database". If they are slow,
               PostgreSQL is the bottleneck and a larger pool makes it worse. See QueenCommitSlow and look for long
               transactions.
            2. If they are fast, the pool is too small. Raise DB_POOL_SIZE or add a broker, keeping all pools within
               max_connections.
            3. If only one route waits, a client is calling it too often.
      - alert: QueenKeysPoolExhausted
        expr: sum by (cell) (rate(queen_kv_read_rejected_total{reason="pool"}[5m])) + sum by (cell) (rate(queen_kv_write_rejected_total{reason="pool"}[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}Key operations are rejected for lack of a database connection."
          runbook: |
            Raise QUEEN_KV_POOL_SIZE, or look for a transaction that keeps a key locked. The calls that wait for it
            appear in GET /api/v1/analytics/postgres-stats under "activeQueries", with the waitEventType Lock.
      - alert: QueenMaintenanceMode
        expr: max by (cell) (queen_maintenance_mode_enabled) > 0 or max by (cell) (queen_pop_maintenance_mode_enabled) > 0
        for: 30m
        labels: {severity: info}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}Maintenance mode has been on for half an hour."
          runbook: |
            Pushes or pops are paused. GET /api/v1/system/maintenance shows which. To resume, POST {"enabled":false}
            to the same route, or to .../maintenance/pop.
      - alert: QueenSplitUnfinished
        expr: max by (cell) (queen_tenants_suspended{cause="split"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}A split has not finished, and {{ $value }} tenants are still suspended for it."
          runbook: |
            These tenants get 503 in this cell. None of their data is lost.
            1. GET /api/v1/system/tenants shows them with the cause "split".
            2. If "queen-broker split" is running, its output says what it waits for, such as a spool or the
               promotion of the standby.
            3. Otherwise run the same command again, or add --abandon, as docs/cells.md describes.
  - name: queen-spool
    rules:
      - alert: QueenSpoolNotDraining
        expr: max by (cell, instance) (queen_file_buffer_oldest_age_seconds) > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}Messages have waited in the spool of {{ $labels.instance }} for {{ $value | humanizeDuration }}."
          runbook: |
            They are on that broker's disk, and consumers do not see them. Keep its volume until they are drained.
            1. If queen_file_buffer_db_healthy is 0, see QueenDatabaseDown and QueenWritesFail.
            2. Push maintenance pauses the drain. See QueenMaintenanceMode.
            3. If queen_file_buffer_key_missing is 1, add the key that the broker's log names to
               QUEEN_ENCRYPTION_OLD_KEYS.
      - alert: QueenSpoolHoldsSuspendedTenant
        expr: max by (cell, instance) (queen_file_buffer_suspended) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}The spool of {{ $labels.instance }} holds {{ $value }} messages of suspended tenants."
          runbook: |
            They were confirmed, and exist only on that broker's disk. The folder "suspended" there names the tenants.
            1. Resume a tenant that you have suspended, and the broker stores its messages.
            2. If a tenant has moved, deliver its messages to the new cell as docs/spool.md describes.
      - alert: QueenSpoolFull
        expr: >-
          max by (cell, instance) (queen_file_buffer_bytes) > 0.8 * max by (cell, instance) (queen_file_buffer_max_bytes)
          or max by (cell, instance) (delta(queen_file_buffer_failed[2m])) > 0
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}The spool of {{ $labels.instance }} is nearly full, or cannot be written."
          runbook: |
            Pushes that do not fit get 503. What is already in the spool is safe.
            1. Bring the database back, or end push maintenance, so that the spool drains.
            2. If that takes longer, enlarge the volume and raise FILE_BUFFER_MAX_BYTES.
            3. If the spool is far from its limit, the broker's log has the disk's error.
      - alert: QueenSpoolFailedFiles
        expr: max by (cell, instance) (queen_file_buffer_failed_files) > 0
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}The spool of {{ $labels.instance }} has set aside messages that it could not store."
          runbook: |
            They are in the folder "failed" below FILE_BUFFER_DIR.
            1. The broker's log says for each file whether it is damaged or why the database rejected its messages.
            2. Remove the cause, and replay or delete the files as docs/spool.md describes.
      # A broker is its pod, whose address changes at a restart, or else its instance.
      - alert: QueenSpoolLeftBehind
        expr: >-
          last_over_time((max by (cell, namespace, broker) (label_replace(label_replace(queen_file_buffer_pending,
          "broker", "$1", "instance", "(.+)"), "broker", "$1", "pod", "(.+)")))[7d:1m]) > 0
          unless max by (cell, namespace, broker) (label_replace(label_replace(queen_file_buffer_pending,
          "broker", "$1", "instance", "(.+)"), "broker", "$1", "pod", "(.+)"))
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}The broker {{ $labels.broker }} is gone, and had {{ $value }} messages in its spool."
          runbook: |
            No other broker delivers them. Do not delete the volume. This alert ends after a week in any case.
            1. Start the broker again on its volume. In Kubernetes, scale the StatefulSet up until the pod returns.
            2. Remove it only after its queen_file_buffer_pending has been 0 for two minutes.
      - alert: QueenMeshSplit
        expr: max by (cell, instance) (queen_mesh_missing_peers) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}{{ $labels.instance }} is not in one mesh with {{ $value }} of its peers."
          runbook: |
            Messages arrive up to two seconds late, and brokers that miss each other reject ephemeral calls.
            1. GET /internal/api/shared-state/stats on a broker lists the peers that are not connected. Check that
               they run and use the same database.
            2. Check that all brokers and sweepers have the same QUEEN_SYNC_SECRET. They read it only at startup.
            3. Check that QUEEN_MESH_PORT is open between them, for TCP and UDP.
  - name: queen-database
    rules:
      - alert: QueenDatabaseDown
        expr: max by (cell) (queen_postgres_up) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}The maintainers cannot reach PostgreSQL."
          runbook_page: deploy/runbooks/postgresql-failover.md#what-to-do
          runbook: |
            1. Check that the server is up and accepts connections from the pods (network policy, pg_hba, TLS,
               password).
            2. The maintainer's log has the driver's error.
            3. After a failover, check that PG_HOST points to the new primary.
      - alert: QueenCommitsWaitForStandby
        expr: max by (cell) (queen_db_standby_wait) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}Commits wait for a synchronous standby, so no write is confirmed."
          runbook_page: deploy/runbooks/postgresql-failover.md#a-missing-standby
          runbook: |
            1. Compare `SELECT application_name, state, sync_state, flush_lag FROM pg_stat_replication` on the primary
               with synchronous_standby_names.
            2. Start or repair the standby. Writes then continue by themselves.
            3. Without a standby in that setting, writes continue too, but a failover can lose them.
      - alert: QueenDatabaseLoginsFail
        expr: max by (cell, instance) (queen_db_login_failing) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}{{ $labels.instance }} cannot open new connections to PostgreSQL."
          runbook: |
            It works on its open connections, and stops working when they end.
            1. Its log line "logins to the database fail" says whether the cause is the password, a privilege or a
               certificate.
            2. Correct the file or the secret. A credential in a variable, such as PG_PASSWORD, also needs a restart.
      - alert: QueenCommitSlow
        expr: histogram_quantile(0.99, sum by (cell, le) (rate(queen_commit_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}The 99th percentile of commit time is {{ $value | humanizeDuration }}."
          runbook: |
            1. Check the latency of the write-ahead log's disk, and whether it has reached the provider's I/O limit.
            2. Look for a slow synchronous replica with `SELECT * FROM pg_stat_replication`.
            3. If checkpoints are frequent, raise max_wal_size.
      - alert: QueenOldSnapshot
        expr: max by (cell) (queen_postgres_oldest_snapshot_seconds) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}A snapshot is {{ $value | humanizeDuration }} old and is blocking vacuum."
          runbook_page: deploy/runbooks/old-snapshot.md#what-to-do
          runbook: |
            Queues get slower as dead rows accumulate.
            1. Dashboard "Queen / Maintainer and PostgreSQL", "Who holds the horizon" shows whether the cause is a
               session, a replica, a replication slot or a prepared transaction.
            2. Find a session with `SELECT pid, usename, application_name, state, xact_start FROM pg_stat_activity WHERE
               backend_xmin IS NOT NULL ORDER BY age(backend_xmin) DESC`. Let a backup such as pg_dump finish. Ask the
               owner of any other session to end it. Run reports on a replica.
            3. For a replica with hot_standby_feedback, do the same on the replica.
            4. Drop a replication slot only if its standby or subscriber is gone for good, because that cannot continue
               without it. `SELECT gid, prepared, owner FROM pg_prepared_xacts ORDER BY prepared` lists prepared
               transactions. Let their coordinator finish them, because it may have committed their other parts.
      - alert: QueenLongTransaction
        expr: max by (cell) (queen_postgres_longest_transaction_seconds) > 900
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}A transaction has lasted for {{ $value | humanizeDuration }}."
          runbook_page: deploy/runbooks/old-snapshot.md#what-to-do
          runbook: |
            Queen's own transactions last seconds at most. The long one is the first row of `SELECT pid,
            application_name, state, xact_start, query FROM pg_stat_activity WHERE xact_start IS NOT NULL AND
            datname = current_database() ORDER BY xact_start`. Let a backup such as pg_dump or a migration finish. Ask
            the owner of any other session to end it, because pg_terminate_backend(pid) rolls back its work.
      - alert: QueenIdleTransaction
        expr: max by (cell) (queen_postgres_longest_idle_transaction_seconds) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}A session has been idle in a transaction for {{ $value | humanizeDuration }}."
          runbook_page: deploy/runbooks/old-snapshot.md#what-to-do
          runbook: |
            The session may hold locks that block pushes and pops. Find it with `SELECT pid, application_name, query
            FROM pg_stat_activity WHERE state LIKE 'idle in transaction%' AND datname = current_database() ORDER BY
            state_change`. A pg_dump is idle while it writes its file or waits for its workers, so let that finish.
            Ask the owner of any other session to end it, because pg_terminate_backend(pid) rolls back its work. Set
            idle_in_transaction_session_timeout for that role to prevent it.
      - alert: QueenDeadRows
        expr: max by (cell, table) (queen_postgres_table_dead_rows / (queen_postgres_table_live_rows + 10000)) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}{{ $labels.table }} has {{ $value | humanize }} dead rows for each live one."
          runbook_page: deploy/runbooks/old-snapshot.md#what-to-do
          runbook: |
            Autovacuum is behind or blocked.
            1. If QueenOldSnapshot or QueenIdleTransaction is also firing, fix that first.
            2. "autovacuumStatus" in GET /api/v1/analytics/postgres-stats shows when it last ran. If it is behind,
               raise autovacuum_max_workers and autovacuum_vacuum_cost_limit.
            3. VACUUM (VERBOSE) on the table reports why rows cannot be removed.
      - alert: QueenDiskFull
        expr: >-
          max by (cell) (queen_db_disk_full) > 0
          or sum by (cell) (increase(queen_db_disk_full_errors_total[2m])) > 0
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}The disk of PostgreSQL is full, so new messages cannot be stored."
          runbook_page: deploy/runbooks/disk-full.md#what-to-do
          runbook: |
            1. Enlarge the volume now, or stop the producers and delete files that are not PostgreSQL's. PostgreSQL stops at its next checkpoint otherwise.
            2. Retention, purges and deletions still work, but need room for their write-ahead log. After a vacuum, new messages can use the space that they free.
      - alert: QueenWALGrows
        expr: max by (cell) (queen_postgres_wal_size_bytes) > 16 * 1024 * 1024 * 1024
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}The server keeps {{ $value | humanize1024 }}B of write-ahead log."
          runbook_page: deploy/runbooks/disk-full.md#what-to-do
          runbook: |
            1. An unused replication slot retains all write-ahead log. Find it with `SELECT slot_name, active,
               pg_wal_lsn_diff(pg_current_wal_lsn(), restart_lsn) FROM pg_replication_slots`. Start its standby or
               subscriber. Drop the slot only if that is gone for good, because it cannot continue without the slot.
            2. Check for archiving failures with `SELECT * FROM pg_stat_archiver`.
            3. If max_wal_size is deliberately higher than this alert's threshold, raise the threshold.
      - alert: QueenDatabaseGrows
        expr: >-
          predict_linear(queen_postgres_database_size_bytes[6h], 24 * 3600) > 2 * queen_postgres_database_size_bytes
          and queen_postgres_database_size_bytes > 10 * 1024 * 1024 * 1024
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}At the current rate, the database will double in size within a day."
          runbook_page: deploy/runbooks/disk-full.md#what-to-do
          runbook: |
            1. Find the growing queue in dashboard "Queen / Overview", "Stored bytes by queue". Check that it has
               retention options (GET /api/v1/resources/queues/<queue>) and that its slowest group keeps up.
            2. QueenRetentionMissing, QueenRetentionSwitchedOff or QueenDeadRows may point to the cause.
      - alert: QueenConnectionsNearLimit
        expr: max by (cell) (queen_postgres_connections / (queen_postgres_max_connections - queen_postgres_reserved_connections)) > 0.85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}{{ $value | humanizePercentage }} of PostgreSQL's connections are in use."
          runbook_page: deploy/runbooks/connection-storm.md#what-to-do
          runbook: |
            New pods cannot start once the limit is reached. All pools together must fit: DB_POOL_SIZE and
            QUEEN_KV_POOL_SIZE of each broker, and the pools of maintainers and sweepers, including the extra pods of
            a rolling update. Reduce the pools, raise max_connections, or use PgBouncer in session mode.
      - alert: QueenCommitsNotDurable
        expr: max by (cell, setting) (queen_db_durability_off) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}PostgreSQL's setting {{ $labels.setting }} lets a crash or a failover lose confirmed messages."
          runbook: |
            1. For fsync, turn it on in the server's configuration.
            2. For synchronous_commit, QUEEN_KEEP_SYNCHRONOUS_COMMIT keeps a value of off, or of local although
               synchronous_standby_names names standbys. Unset that variable, and restart the services.
      - alert: QueenRowSecurity
        expr: max by (cell) (queen_db_row_security_tables) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}{{ $value }} of Queen's tables have row-level security."
          runbook: |
            A service that does not own such a table may see no rows in it. Writes then fail, and retention stops.
            1. `SELECT r_table FROM queen.row_security_v1()` lists the tables.
            2. As their owner, disable row-level security on each. Privileges already keep other roles out.
      - alert: QueenFreezeAge
        expr: max by (cell) (queen_postgres_freeze_age) > 1e9
        for: 1h
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cell }}Cell {{ . }}: {{ end }}The oldest unfrozen transaction is {{ $value | humanize }} transactions old."
          runbook_page: deploy/runbooks/old-snapshot.md#what-to-do
          runbook: |
            PostgreSQL stops accepting writes at two billion. Autovacuum normally freezes rows in time, unless it is
            blocked; see QueenOldSnapshot. Run VACUUM (FREEZE) on the first tables in `SELECT oid::regclass,
            age(relfrozenxid) FROM pg_class WHERE relkind IN ('r', 'm', 't') ORDER BY 2 DESC LIMIT 10`.
