-- The queries behind the Prometheus endpoints of the broker and the maintainer: installation
-- totals, queue rates and depths, consumer group lag, and the health of PostgreSQL.
--
-- The number of series is bounded here. The p_max_queues oldest queues get their own series, so a
-- new queue never displaces an existing one, and all others are summed under the label "other".
-- Queues with the same name in different tenants count as one. Those of suspended tenants are left out, so
-- that no alert fires for messages that nobody may consume.
--
-- No extension or special privilege is needed. Values that the role may not read are omitted: other
-- sessions need pg_read_all_stats, and the WAL directory needs pg_monitor.
--
-- Locks: only those of a SELECT.

-- Maps every queue to a number for its name (r_name) and to the series it is reported under
-- (r_shown and r_label): its own, or 0 and "other". Callers group by the numbers, because comparing
-- names under a locale's collation is much slower.
CREATE OR REPLACE FUNCTION queen.queue_labels_v1(p_max_queues INTEGER)
RETURNS TABLE (r_queue UUID, r_name BIGINT, r_shown BIGINT, r_label TEXT)
LANGUAGE sql STABLE
AS $$
    SELECT q.id, n.place, CASE WHEN n.own THEN n.place ELSE 0 END, CASE WHEN n.own THEN n.name ELSE 'other' END
    FROM queen.queues AS q
    JOIN (
        SELECT a.name, a.place, a.place <= p_max_queues AND a.name <> 'other' AS own
        FROM (
            SELECT x.name::TEXT AS name, row_number() OVER (ORDER BY min(x.created_at), x.name::TEXT COLLATE "C") AS place
            FROM queen.queues AS x
            WHERE x.tenant_id <> queen.deleted_tenant_v1() AND NOT EXISTS (SELECT FROM queen.suspended_tenants AS s WHERE s.tenant_id = x.tenant_id)
            GROUP BY x.name::TEXT
        ) AS a
    ) AS n ON n.name = q.name::TEXT
    WHERE NOT EXISTS (SELECT FROM queen.suspended_tenants AS s WHERE s.tenant_id = q.tenant_id)
$$;

-- Returns each queue's most recent minute of activity within the last five, per name if several
-- tenants share it. A minute in which only partitions were created or deleted is ignored.
CREATE OR REPLACE FUNCTION queen.queue_rates_v2(p_max_queues INTEGER)
RETURNS TABLE (
    r_queue         TEXT,
    r_age_seconds   DOUBLE PRECISION,
    r_push_requests BIGINT,
    r_push_messages BIGINT,
    r_pop_messages  BIGINT,
    r_pop_empty     BIGINT,
    r_ack_success   BIGINT,
    r_ack_failed    BIGINT,
    r_transactions  BIGINT,
    r_parked        DOUBLE PRECISION,
    r_avg_lag_ms    DOUBLE PRECISION,
    r_max_lag_ms    DOUBLE PRECISION,
    r_conflated     BIGINT
)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET enable_nestloop = off
SET jit = off
AS $$
DECLARE
    v_since TIMESTAMPTZ := date_trunc('minute', now()) - INTERVAL '5 minutes';
BEGIN
    RETURN QUERY
    WITH labels AS MATERIALIZED (
        SELECT * FROM queen.queue_labels_v1(p_max_queues)
    ),
    newest AS MATERIALIZED (
        SELECT m.queue_id, max(m.bucket_time) AS at
        FROM queen.queue_lag_metrics AS m
        WHERE m.bucket_time BETWEEN v_since AND now()
          AND (m.push_requests + m.pop_requests + m.ack_requests + m.transactions > 0 OR m.parked_count > 0)
        GROUP BY m.queue_id
    ),
    named AS (
        SELECT l.r_name, max(n.at) AS at
        FROM newest AS n
        JOIN labels AS l ON l.r_queue = n.queue_id
        GROUP BY l.r_name
    )
    SELECT min(l.r_label COLLATE "C"), greatest(EXTRACT(EPOCH FROM now() - max(d.at)), 0)::DOUBLE PRECISION,
           sum(m.push_requests)::BIGINT, sum(m.push_messages)::BIGINT, sum(m.pop_messages)::BIGINT, sum(m.pop_empty)::BIGINT,
           sum(m.ack_success)::BIGINT, sum(m.ack_failed)::BIGINT, sum(m.transactions)::BIGINT, sum(m.parked_count),
           COALESCE(sum(m.avg_lag_ms * m.pop_messages) / NULLIF(sum(m.pop_messages), 0), 0), COALESCE(max(m.max_lag_ms), 0),
           sum(m.conflated)::BIGINT
    FROM named AS d
    JOIN labels AS l ON l.r_name = d.r_name
    CROSS JOIN LATERAL (
        SELECT x.push_requests, x.push_messages, x.pop_messages, x.pop_empty, x.ack_success, x.ack_failed, x.transactions,
               x.parked_count, x.avg_lag_ms, x.max_lag_ms, x.conflated
        FROM queen.queue_lag_metrics AS x
        WHERE x.queue_id = l.r_queue AND x.bucket_time = d.at
        OFFSET 0 -- forces an index lookup per row
    ) AS m
    GROUP BY l.r_shown;
END
$$;

-- Returns the number of dead letters per series. They are counted directly while their index is
-- small (about 20,000 rows), and taken from the last statistics refresh above that.
CREATE OR REPLACE FUNCTION queen.queue_dead_letters_v1(p_max_queues INTEGER)
RETURNS TABLE (r_queue TEXT, r_dead_letters BIGINT)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET enable_nestloop = off
SET jit = off
AS $$
BEGIN
    IF queen.relation_bytes_v1('queen.idx_log_dlq_partition_failed_at') > 1024 * 1024 THEN
        RETURN QUERY
        SELECT min(l.r_label COLLATE "C"), COALESCE(sum(t.dead_letter_messages), 0)::BIGINT
        FROM queen.queue_labels_v1(p_max_queues) AS l
        LEFT JOIN queen.stats AS t ON t.queue_id = l.r_queue AND t.stat_type = 'queue' AND t.consumer_group = '__QUEUE_MODE__'
        GROUP BY l.r_shown;
        RETURN;
    END IF;
    RETURN QUERY
    SELECT min(l.r_label COLLATE "C"), COALESCE(sum(d.dlq_rows), 0)::BIGINT
    FROM queen.queue_labels_v1(p_max_queues) AS l
    LEFT JOIN (
        SELECT p.queue_id, sum(c.dlq_rows) AS dlq_rows
        FROM (SELECT x.partition_id, count(*) AS dlq_rows FROM queen.log_dlq AS x GROUP BY x.partition_id) AS c
        CROSS JOIN LATERAL (SELECT n.queue_id FROM queen.log_partitions AS n WHERE n.id = c.partition_id OFFSET 0) AS p
        GROUP BY p.queue_id
    ) AS d ON d.queue_id = l.r_queue
    GROUP BY l.r_shown;
END
$$;

-- Returns everything that a broker scrape needs in one row: the installation totals (NULL before
-- the first flush), the queue rates and the dead letter counts. The rate arrays are aligned with
-- r_queue, and r_dead_letters with r_dlq_queue. Each has at most p_max_queues + 1 elements.
CREATE OR REPLACE FUNCTION queen.get_prometheus_metrics_v2(p_max_queues INTEGER)
RETURNS TABLE (
    r_cluster       JSONB,
    r_queue         TEXT[],
    r_age_seconds   DOUBLE PRECISION[],
    r_push_requests BIGINT[],
    r_push_messages BIGINT[],
    r_pop_messages  BIGINT[],
    r_pop_empty     BIGINT[],
    r_ack_success   BIGINT[],
    r_ack_failed    BIGINT[],
    r_transactions  BIGINT[],
    r_parked        DOUBLE PRECISION[],
    r_avg_lag_ms    DOUBLE PRECISION[],
    r_max_lag_ms    DOUBLE PRECISION[],
    r_conflated     BIGINT[],
    r_dlq_queue     TEXT[],
    r_dead_letters  BIGINT[]
)
LANGUAGE sql STABLE
AS $$
    SELECT (SELECT to_jsonb(s) - 'scope' - 'updated_at' FROM queen.worker_metrics_summary AS s WHERE s.scope = 'cluster'), r.*, d.*
    FROM (
        SELECT array_agg(r.r_queue), array_agg(r.r_age_seconds), array_agg(r.r_push_requests), array_agg(r.r_push_messages),
               array_agg(r.r_pop_messages), array_agg(r.r_pop_empty), array_agg(r.r_ack_success), array_agg(r.r_ack_failed),
               array_agg(r.r_transactions), array_agg(r.r_parked), array_agg(r.r_avg_lag_ms), array_agg(r.r_max_lag_ms),
               array_agg(r.r_conflated)
        FROM queen.queue_rates_v2(p_max_queues) AS r
    ) AS r
    CROSS JOIN (
        SELECT array_agg(d.r_queue), array_agg(d.r_dead_letters)
        FROM queen.queue_dead_letters_v1(p_max_queues) AS d
    ) AS d
$$;

-- Returns the refreshed queue statistics for the maintainer's gauges.
CREATE OR REPLACE FUNCTION queen.queue_backlogs_v1(p_max_queues INTEGER)
RETURNS TABLE (
    r_queue              TEXT,
    r_partitions         BIGINT,
    r_pending            BIGINT,
    r_processing         BIGINT,
    r_retained_bytes     BIGINT,
    r_oldest_pending_sec DOUBLE PRECISION
)
LANGUAGE sql STABLE
SET enable_nestloop = off
SET jit = off
AS $$
    SELECT min(l.r_label COLLATE "C"), COALESCE(sum(t.child_count), 0)::BIGINT, COALESCE(sum(t.pending_messages), 0)::BIGINT,
           COALESCE(sum(t.processing_messages), 0)::BIGINT, COALESCE(sum(t.retained_bytes), 0)::BIGINT,
           COALESCE(max(t.max_lag_seconds) FILTER (WHERE t.pending_messages > 0), 0)
    FROM queen.queue_labels_v1(p_max_queues) AS l
    LEFT JOIN queen.stats AS t ON t.queue_id = l.r_queue AND t.stat_type = 'queue' AND t.consumer_group = '__QUEUE_MODE__'
    GROUP BY l.r_shown
$$;

-- Returns the aspects of PostgreSQL's state that affect Queen: what delays vacuum, sessions,
-- dead rows in the busiest tables, and sizes. The snapshots of replication slots and standbys have no
-- start time, so their age is given in transactions before nextTransaction. Autovacuum workers are
-- ignored, because they do not delay vacuum. A value that the server withholds is left out.
CREATE OR REPLACE FUNCTION queen.database_health_v1()
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_strip_nulls(COALESCE(s.sessions, '{}') || jsonb_build_object(
        'oldestSnapshot', greatest(s.sessions -> 'oldestSnapshot', queen.statistic_v1(
            'SELECT EXTRACT(EPOCH FROM clock_timestamp() - min(x.prepared)) FROM pg_catalog.pg_prepared_xacts AS x')),
        'connections', queen.statistic_v1($q$SELECT count(*) FROM pg_catalog.pg_stat_activity AS a WHERE a.backend_type = 'client backend'$q$),
        'maxConnections', current_setting('max_connections')::INTEGER,
        'reservedConnections', current_setting('superuser_reserved_connections')::INTEGER,
        'horizons', jsonb_build_object(
            'session', queen.statistic_v1($q$
                SELECT COALESCE(max(age(a.backend_xmin)), 0) FROM pg_catalog.pg_stat_activity AS a
                WHERE a.pid <> pg_backend_pid() AND a.backend_type <> 'autovacuum worker'$q$),
            'slot', queen.statistic_v1(
                'SELECT COALESCE(greatest(max(age(r.xmin)), max(age(r.catalog_xmin))), 0) FROM pg_catalog.pg_replication_slots AS r'),
            'prepared', queen.statistic_v1('SELECT COALESCE(max(age(x.transaction)), 0) FROM pg_catalog.pg_prepared_xacts AS x')),
        'nextTransaction', queen.statistic_v1(
            'SELECT x.id::TEXT::BIGINT + age(xid(x.id)) FROM pg_snapshot_xmin(pg_current_snapshot()) AS x (id)'),
        'tables', queen.statistic_v1($q$
            SELECT COALESCE(jsonb_agg(jsonb_build_object('table', t.relname, 'live', t.n_live_tup, 'dead', t.n_dead_tup)), '[]')
            FROM pg_catalog.pg_stat_user_tables AS t
            WHERE t.schemaname = 'queen'
              AND t.relname IN ('log_partitions', 'log_consumers', 'log_segments', 'log_txns', 'log_dlq', 'stats', 'queue_lag_metrics',
                                'partition_events', 'worker_metrics_summary', 'system_state', 'kv', 'log_timers')$q$),
        'databaseBytes', queen.statistic_v1('pg_database_size(current_database())'),
        'freezeAge', queen.statistic_v1('SELECT age(d.datfrozenxid) FROM pg_catalog.pg_database AS d WHERE d.datname = current_database()'),
        'walWritten', queen.statistic_v1($q$CASE WHEN pg_is_in_recovery() THEN 0 ELSE pg_current_wal_insert_lsn() - '0/0' END$q$),
        'walBytes', queen.statistic_v1('SELECT sum(w.size) FROM pg_catalog.pg_ls_waldir() AS w')))
    FROM queen.statistic_v1($q$
        SELECT jsonb_build_object(
            'oldestSnapshot', COALESCE(max(s.age) FILTER (WHERE s.backend_xmin IS NOT NULL AND s.backend_type <> 'autovacuum worker'), 0),
            'longestTransaction', COALESCE(max(s.age) FILTER (WHERE s.ours), 0),
            'longTransactions', count(*) FILTER (WHERE s.ours AND s.age > 60),
            'longestIdle', COALESCE(max(s.since) FILTER (WHERE s.ours AND s.idle), 0),
            'idleInTransaction', count(*) FILTER (WHERE s.ours AND s.idle),
            'waitingForLocks', count(*) FILTER (WHERE s.ours AND s.wait_event_type = 'Lock'))
        FROM (
            SELECT a.backend_xmin, a.backend_type, a.wait_event_type,
                   a.backend_type = 'client backend' AND a.datname = current_database() AS ours,
                   a.state LIKE 'idle in transaction%' AS idle,
                   greatest(EXTRACT(EPOCH FROM clock_timestamp() - a.xact_start), 0)::DOUBLE PRECISION AS age,
                   greatest(EXTRACT(EPOCH FROM clock_timestamp() - a.state_change), 0)::DOUBLE PRECISION AS since
            FROM pg_catalog.pg_stat_activity AS a
            WHERE a.pid <> pg_backend_pid()
        ) AS s$q$) AS s (sessions)
$$;

-- Returns the numbers of suspended tenants as {state: {cause: count}}, or NULL if there are none.
CREATE OR REPLACE FUNCTION queen.suspended_counts_v1()
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_object_agg(x.state, x.causes)
    FROM (
        SELECT c.state, jsonb_object_agg(c.cause, c.n) AS causes
        FROM (SELECT s.state, s.cause, count(*) AS n FROM queen.suspended_tenants AS s GROUP BY s.state, s.cause) AS c
        GROUP BY c.state) AS x
$$;

-- Sums the lag of each group and queue over one page of at most p_limit partitions, by ascending id
-- from p_first. r_next is where the next page starts, or NULL on the last page.
--
-- r_partitions counts the partitions that have messages for the group and are not held, with each such unordered message as one.
-- r_halted counts the halted partitions. The pauses are joined, which is much faster than a lookup for each partition.
CREATE OR REPLACE FUNCTION queen.group_lag_page_v2(p_first UUID, p_limit INTEGER, p_max_queues INTEGER)
RETURNS TABLE (r_queue TEXT, r_group TEXT, r_lag BIGINT, r_partitions BIGINT, r_halted BIGINT, r_next UUID)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET enable_nestloop = off
SET work_mem = '32MB'
SET max_parallel_workers_per_gather = 0
SET jit = off
AS $$
DECLARE
    v_sqs  BOOLEAN := EXISTS (SELECT FROM queen.sqs_queues);
    v_size INTEGER := queen.sqs_page_size_v1(p_limit);
    v_ends UUID[];
    v_last UUID;
BEGIN
    -- Find the last id of this page and the first id of the next.
    SELECT array_agg(e.id ORDER BY e.id) INTO v_ends
    FROM (
        SELECT p.id FROM queen.log_partitions AS p
        WHERE p.id >= p_first
        ORDER BY p.id
        OFFSET v_size - 1 LIMIT 2
    ) AS e;
    v_last := COALESCE(v_ends[1], 'ffffffff-ffff-ffff-ffff-ffffffffffff');

    RETURN QUERY
    WITH pauses AS MATERIALIZED (
        SELECT z.queue_id, z.consumer_group, z.partition_name FROM queen.log_pauses AS z WHERE z.paused_until > now()
    ), sums AS (
        SELECT r.r_queue_id AS queue_id, r.r_group COLLATE "C" AS consumer_group,
               sum(COALESCE(CASE WHEN v_sqs AND r.r_group = '__sqs__' THEN
                   (SELECT b.r_pending FROM queen.sqs_group_backlog_v1(r.r_group, r.r_pid, r.r_next, r.r_pending) AS b) END, r.r_pending)) AS pending,
               COALESCE(sum(r.r_handlers) FILTER (WHERE z.queue_id IS NULL), 0) AS with_work,
               count(*) FILTER (WHERE r.r_halted) AS halted
        FROM queen.log_readers_v3(p_first, v_last) AS r
        LEFT JOIN pauses AS z ON z.queue_id = r.r_queue_id AND z.consumer_group = r.r_group AND z.partition_name = queen.log_user_name_v1(r.r_name)
        GROUP BY 1, 2
    )
    SELECT min(l.r_label COLLATE "C"), s.consumer_group, sum(s.pending)::BIGINT,
           sum(CASE WHEN z.queue_id IS NULL THEN s.with_work ELSE 0 END)::BIGINT, sum(s.halted)::BIGINT, v_ends[2]
    FROM sums AS s
    JOIN queen.queue_labels_v1(p_max_queues) AS l ON l.r_queue = s.queue_id
    LEFT JOIN pauses AS z ON z.queue_id = s.queue_id AND z.consumer_group = s.consumer_group AND z.partition_name IS NULL
    GROUP BY l.r_shown, s.consumer_group;
    -- A page without groups still needs a row that says where the next page starts.
    IF NOT FOUND AND v_ends[2] IS NOT NULL THEN
        RETURN QUERY SELECT NULL::TEXT, NULL::TEXT, 0::BIGINT, 0::BIGINT, 0::BIGINT, v_ends[2];
    END IF;
END
$$;

-- Counts the partitions whose leases keep expiring, by queue and group, the largest counts first.
CREATE OR REPLACE FUNCTION queen.group_expiring_v1(p_max_queues INTEGER, p_limit INTEGER)
RETURNS TABLE (r_queue TEXT, r_group TEXT, r_partitions BIGINT)
LANGUAGE sql STABLE
SET jit = off
AS $$
    SELECT l.r_label, e.r_group, count(*)
    FROM queen.log_expiring_cursors_v1() AS e
    JOIN queen.queue_labels_v1(p_max_queues) AS l ON l.r_queue = e.r_queue_id
    GROUP BY 1, 2
    ORDER BY 3 DESC, 1, 2
    LIMIT p_limit
$$;

-- Lists the limits of all tenants for the metrics, at most p_limit of them. Queues that share a label are summed.
-- A limit that a group lacks is 0, and r_running counts what runs under maxRunning.
CREATE OR REPLACE FUNCTION queen.group_limits_v2(p_max_queues INTEGER, p_limit INTEGER)
RETURNS TABLE (r_queue TEXT, r_group TEXT, r_rate DOUBLE PRECISION, r_partition_rate DOUBLE PRECISION, r_share_rate DOUBLE PRECISION,
               r_max_running BIGINT, r_share_max_running BIGINT, r_running BIGINT)
LANGUAGE sql STABLE
SET jit = off
AS $$
    SELECT n.r_label, l.consumer_group, COALESCE(sum(l.rate), 0), COALESCE(max(l.partition_rate), 0), COALESCE(max(l.share_rate), 0),
           COALESCE(sum(l.max_running), 0), COALESCE(max(l.share_max_running), 0), sum(cardinality((queen.log_running_v1(l.running, l.consumer_group)).r_cursors))
    FROM queen.log_limits AS l
    JOIN queen.queue_labels_v1(p_max_queues) AS n ON n.r_queue = l.queue_id
    GROUP BY 1, 2
    ORDER BY 1, 2
    LIMIT p_limit
$$;
