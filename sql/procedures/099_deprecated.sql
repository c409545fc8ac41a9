-- Functions that were released and that this build does not call. Older services and existing programs
-- still do. This file has the reads, and the other files of the area have the functions that write.
-- The area is applied last, so everything that it calls exists.
--
-- Locks: those of a SELECT, and the shared advisory lock of a fence.
-- Re-applying is safe: CREATE OR REPLACE only.

-- log_dedup_states_v1 for one partition.
CREATE OR REPLACE FUNCTION queen.log_lane_v1(
    p_tenant    UUID,
    p_queue     TEXT,
    p_partition TEXT,
    p_slack     INT,
    p_known     UUID DEFAULT NULL,
    p_window    INT DEFAULT NULL
)
RETURNS TABLE (r_window INT, r_pid UUID, r_last BIGINT, r_start BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT s.r_window, s.r_pid, s.r_last, s.r_start
    FROM queen.log_dedup_states_v1(ARRAY[p_tenant], ARRAY[p_queue], ARRAY[p_partition], p_slack, ARRAY[p_known], ARRAY[p_window]) AS s
$$;

-- Returns the creation time of the first stored message at or after an offset, or NULL if there is none.
-- It remains because it was released; claims use log_next_delay_start_v1.
CREATE OR REPLACE FUNCTION queen.log_next_written_v1(p_pid UUID, p_offset BIGINT)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN COALESCE(
        (SELECT g.r_created FROM queen.log_segment_at_v1(p_pid, p_offset) AS g),
        (SELECT s.created_at FROM queen.log_segments AS s
         WHERE s.partition_id = p_pid AND s.base_offset > p_offset ORDER BY s.base_offset LIMIT 1));
END
$$;

CREATE OR REPLACE FUNCTION queen.log_hotlist_reseed_v1(
    p_queue    TEXT,
    p_group    TEXT,
    p_after_id UUID,
    p_limit    INTEGER,
    p_tenant   UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS TABLE (r_id UUID, r_name TEXT)
LANGUAGE sql STABLE
AS $$
    SELECT x.r_id, x.r_name FROM queen.log_hotlist_reseed_v2(p_queue, p_group, p_after_id, p_limit, p_tenant, 0) AS x
$$;

CREATE OR REPLACE FUNCTION queen.log_hotlist_watch_v1(
    p_tenants     UUID[],
    p_queues      TEXT[],
    p_groups      TEXT[],
    p_seconds     INTEGER,
    p_limit       INTEGER,
    p_doubt_rings INTEGER[],
    p_doubt_names TEXT[]
)
RETURNS TABLE (r_age INTERVAL, r_moved_at TIMESTAMPTZ, r_delay INTEGER, r_window INTEGER, r_ids UUID[], r_names TEXT[])
LANGUAGE sql STABLE
AS $$
    SELECT x.r_age, x.r_moved_at, x.r_delay, x.r_window, x.r_ids, x.r_names
    FROM queen.log_hotlist_watch_v2(p_tenants, p_queues, p_groups, p_seconds, p_limit, p_doubt_rings, p_doubt_names, 0) AS x
$$;

CREATE OR REPLACE FUNCTION queen.log_lanes_pending_v1(p_tenants UUID[], p_queues TEXT[], p_partitions TEXT[], p_groups TEXT[])
RETURNS TABLE (r_ord INTEGER)
LANGUAGE sql STABLE
AS $$
    SELECT x.r_ord FROM queen.log_probe_partitions_v1(p_tenants, p_queues, p_partitions, p_groups) AS x WHERE x.r_pending
$$;

-- Reports whether the hash of p_first has been purged from the sidecar. If so, it also returns the
-- segments that contain p_first to p_last, from which the caller can decode the ids.
CREATE OR REPLACE FUNCTION queen.log_purged_span_v1(
    p_pid UUID, p_first BIGINT, p_last BIGINT,
    OUT r_purged BOOLEAN, OUT r_bases BIGINT[], OUT r_ends BIGINT[], OUT r_blobs BYTEA[])
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
AS $$
BEGIN
    r_purged := (SELECT s.hashes IS NULL FROM queen.log_span_hashes_v1(p_pid, p_first - 1, p_first) AS s)
        OR EXISTS (SELECT FROM queen.log_partitions AS p WHERE p.id = p_pid AND p.txns_start > p_first);
    IF r_purged THEN
        SELECT array_agg(g.base_offset), array_agg(g.end_offset), array_agg(g.blob) INTO r_bases, r_ends, r_blobs
        FROM queen.log_segments AS g
        WHERE g.partition_id = p_pid AND g.base_offset <= p_last
          AND g.base_offset >= COALESCE((SELECT h.r_base FROM queen.log_segment_at_v1(p_pid, p_first) AS h), p_first);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION queen.get_lagging_partitions_v1(
    p_min_lag_seconds INTEGER DEFAULT 0,
    p_tenant          UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT queen.log_lagging_list_v1(COALESCE(p_min_lag_seconds, 0), p_tenant, NULL)
$$;

CREATE OR REPLACE FUNCTION queen.get_consumer_group_details_v1(
    p_consumer_group TEXT,
    p_tenant         UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT queen.log_group_details_v1(p_consumer_group, p_tenant, NULL, NULL, NULL)
$$;

-- The released form of log_cursor_sums_v1.
CREATE OR REPLACE FUNCTION queen.log_cursor_figures_v1()
RETURNS TABLE (r_partition_id UUID, r_slowest BIGINT, r_leased NUMERIC)
LANGUAGE sql STABLE
AS $$
    SELECT k.r_pid, COALESCE(k.r_named, k.r_any), k.r_leased FROM queen.log_cursor_sums_v1() AS k
$$;

-- Counts the partitions, segments and messages of every queue of a tenant. Segments are counted
-- before the join, which would otherwise repeat a partition's messages once per segment.
CREATE OR REPLACE FUNCTION queen.log_queue_stats_all_v1(
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS TABLE (queue_name TEXT, partitions BIGINT, segments BIGINT, messages BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT q.name::TEXT, COALESCE(l.r_partitions, 0), COALESCE(s.r_segments, 0), COALESCE(l.r_messages, 0)
    FROM queen.queues AS q
    LEFT JOIN queen.log_queue_lanes_all_v1(p_tenant) AS l ON l.r_queue = q.id
    LEFT JOIN queen.log_queue_segments_all_v1(p_tenant) AS s ON s.r_queue = q.id
    WHERE q.tenant_id = p_tenant
$$;

-- Returns the option table without column names. Kept because it was released.
CREATE OR REPLACE FUNCTION queen.queue_option_list_v1()
RETURNS TABLE (r_key TEXT, r_type TEXT, r_default JSONB, r_clamp_min BIGINT, r_clamp_max BIGINT)
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT o.r_key, o.r_type, o.r_default, o.r_clamp_min, o.r_clamp_max FROM queen.queue_option_table_v1() AS o
$$;

-- Returns a fixed subset of the options, for brokers of generation 5. New options are not added here.
CREATE OR REPLACE FUNCTION queen.queue_settings_v1(
    p_queue  TEXT,
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS TABLE (
    r_id                 UUID,
    r_dedup_window       INT,
    r_encryption_enabled BOOLEAN,
    r_min_pop_wait       INT,
    r_window_buffer      INT,
    r_delayed_processing INT,
    r_lease_time         INT
)
LANGUAGE sql STABLE
AS $$
    SELECT q.id, greatest(q.dedup_window_seconds, 0), COALESCE(q.encryption_enabled, FALSE),
           COALESCE(q.min_pop_wait_time, 0), COALESCE(q.window_buffer, 0),
           COALESCE(q.delayed_processing, 0), COALESCE(q.lease_time, 60)
    FROM queen.queues AS q
    WHERE q.tenant_id = p_tenant AND q.name = p_queue
$$;

-- Is log_dlq_find_v2 for brokers of generation 5, which have no keys.
CREATE OR REPLACE FUNCTION queen.log_dlq_find_v1(
    p_id     UUID,
    p_pid    UUID,
    p_txn    TEXT,
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS TABLE (r_id UUID, r_queue TEXT, r_partition TEXT, r_group TEXT, r_txn TEXT, r_payload TEXT)
LANGUAGE sql STABLE
AS $$
    SELECT d.r_id, d.r_queue, d.r_partition, d.r_group, d.r_txn, d.r_payload FROM queen.log_dlq_find_v2(p_id, p_pid, p_txn, p_tenant) AS d
$$;

-- Returns the overview with tenancy off, for a broker of generation 5.
CREATE OR REPLACE FUNCTION queen.get_overview_v1(
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT queen.get_overview_v2(p_tenant, FALSE)
$$;

-- The next two functions serve brokers of generation 5, whose results lack r_conflated.
CREATE OR REPLACE FUNCTION queen.queue_rates_v1(p_max_queues INTEGER)
RETURNS TABLE (
    r_queue TEXT, r_age_seconds DOUBLE PRECISION, r_push_requests BIGINT, r_push_messages BIGINT, r_pop_messages BIGINT,
    r_pop_empty BIGINT, r_ack_success BIGINT, r_ack_failed BIGINT, r_transactions BIGINT, r_parked DOUBLE PRECISION,
    r_avg_lag_ms DOUBLE PRECISION, r_max_lag_ms DOUBLE PRECISION)
LANGUAGE sql STABLE
AS $$
    SELECT r.r_queue, r.r_age_seconds, r.r_push_requests, r.r_push_messages, r.r_pop_messages, r.r_pop_empty, r.r_ack_success,
           r.r_ack_failed, r.r_transactions, r.r_parked, r.r_avg_lag_ms, r.r_max_lag_ms
    FROM queen.queue_rates_v2(p_max_queues) AS r
$$;

CREATE OR REPLACE FUNCTION queen.get_prometheus_metrics_v1(p_max_queues INTEGER DEFAULT 1000)
RETURNS TABLE (
    r_cluster JSONB, r_queue TEXT[], r_age_seconds DOUBLE PRECISION[], r_push_requests BIGINT[], r_push_messages BIGINT[],
    r_pop_messages BIGINT[], r_pop_empty BIGINT[], r_ack_success BIGINT[], r_ack_failed BIGINT[], r_transactions BIGINT[],
    r_parked DOUBLE PRECISION[], r_avg_lag_ms DOUBLE PRECISION[], r_max_lag_ms DOUBLE PRECISION[], r_dlq_queue TEXT[],
    r_dead_letters BIGINT[])
LANGUAGE sql STABLE
AS $$
    SELECT m.r_cluster, m.r_queue, m.r_age_seconds, m.r_push_requests, m.r_push_messages, m.r_pop_messages, m.r_pop_empty,
           m.r_ack_success, m.r_ack_failed, m.r_transactions, m.r_parked, m.r_avg_lag_ms, m.r_max_lag_ms, m.r_dlq_queue,
           m.r_dead_letters
    FROM queen.get_prometheus_metrics_v2(p_max_queues) AS m
$$;

-- The form of group_lag_page_v2 that maintainers of generation 5 call.
CREATE OR REPLACE FUNCTION queen.group_lag_page_v1(p_first UUID, p_limit INTEGER, p_max_queues INTEGER)
RETURNS TABLE (r_queue TEXT, r_group TEXT, r_lag BIGINT, r_next UUID)
LANGUAGE sql STABLE
AS $$
    SELECT g.r_queue, g.r_group, g.r_lag, g.r_next FROM queen.group_lag_page_v2(p_first, p_limit, p_max_queues) AS g
$$;

-- (version, expiry, now): returns the version of a live row, or 0 for an absent or expired one.
CREATE OR REPLACE FUNCTION queen.kv_ver_v1(BIGINT, TIMESTAMPTZ, TIMESTAMPTZ)
RETURNS BIGINT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN $1 IS NOT NULL AND ($2 IS NULL OR ($2 > $3) IS TRUE) THEN $1 ELSE 0 END
$$;

-- spool_check_fences_v1 for one fence, with its lock.
CREATE OR REPLACE FUNCTION queen.spool_check_fence_v1(p_fence BIGINT)
RETURNS BOOLEAN
LANGUAGE sql
AS $$
    SELECT queen.spool_check_fences_v1(ARRAY[p_fence])
$$;

-- Returns a partition's id and the first offset that was written in the last p_seconds, or no row
-- if the partition does not exist.
CREATE OR REPLACE FUNCTION queen.spool_recent_start_v1(p_tenant UUID, p_queue TEXT, p_partition TEXT, p_seconds FLOAT8)
RETURNS TABLE (r_pid UUID, r_start BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT p.id, queen.log_sidecar_start_v1(p.id, p.txns_start, p.last_offset, now() - make_interval(secs => p_seconds))
    FROM queen.queues AS q
    JOIN queen.log_partitions AS p ON p.queue_id = q.id AND p.name = p_partition
    WHERE q.tenant_id = p_tenant AND q.name = p_queue
$$;

-- log_retention_plan_v2 without the time of the oldest sidecar row.
CREATE OR REPLACE FUNCTION queen.log_retention_plan_v1()
RETURNS TABLE (
    r_queue_id         UUID,
    r_queue            TEXT,
    r_all_cutoff       TIMESTAMPTZ,
    r_completed_cutoff TIMESTAMPTZ,
    r_txns_cutoff      TIMESTAMPTZ,
    r_max_wait_cutoff  TIMESTAMPTZ,
    r_live_due         BOOLEAN,
    r_txns_due         BOOLEAN,
    r_evict_due        BOOLEAN,
    r_overdue          DOUBLE PRECISION
)
LANGUAGE sql STABLE
AS $$
    SELECT p.r_queue_id, p.r_queue, p.r_all_cutoff, p.r_completed_cutoff, p.r_txns_cutoff, p.r_max_wait_cutoff,
           p.r_live_due, p.r_txns_due, p.r_evict_due, p.r_overdue
    FROM queen.log_retention_plan_v2() AS p
$$;

-- sqs_group_backlog_v1 for all groups of a partition together. p_lag is that of the slowest cursor.
CREATE OR REPLACE FUNCTION queen.sqs_partition_backlog_v1(
    p_pid UUID, p_log_start BIGINT, p_last BIGINT, p_lag BIGINT, p_groups TEXT[], p_starts TIMESTAMPTZ[])
RETURNS TABLE (r_pending BIGINT, r_in_flight BIGINT, r_delayed BIGINT, r_since TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT b.* FROM queen.sqs_count_backlog_v1(p_pid, p_log_start, p_last, p_groups, p_starts) AS b
    WHERE '__sqs__' = ANY (p_groups) AND p_lag > 0
    OFFSET 0
$$;
