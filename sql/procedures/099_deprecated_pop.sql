-- Released forms of the pops, and of the claim of timers, that this build does not call. Those of the
-- list pop are in 004_log_pop_list_released.sql.
--
-- Locks: a pop takes those of log_claim_v1, or of the binary pop that it wraps. The claim of timers takes
-- those of log_timers_claim_v2.
-- Re-applying is safe: CREATE OR REPLACE only.

-- Lists the candidates that can be claimed or have no cursor yet, without locking them. r_pending is
-- an upper bound on the batch, and r_visible is the newest creation time that may be delivered.
CREATE OR REPLACE FUNCTION queen.log_pop_ready_v1(p_pids UUID[], p_group TEXT, p_now TIMESTAMPTZ, p_skip_window BOOLEAN)
RETURNS TABLE (r_ord INTEGER, r_pid UUID, r_name TEXT, r_last BIGINT, r_pending BIGINT, r_visible TIMESTAMPTZ,
               r_lease INTEGER, r_fresh BOOLEAN)
LANGUAGE sql STABLE
AS $$
    SELECT x.ord::int, p.id, p.name, p.last_offset,
           GREATEST(p.last_offset - GREATEST(COALESCE(c.committed, -1), p.log_start - 1), 1),
           CASE WHEN q.delayed_processing > 0 THEN p_now - make_interval(secs => q.delayed_processing) ELSE 'infinity' END,
           CASE WHEN q.lease_time > 0 THEN q.lease_time ELSE 60 END,
           c.partition_id IS NULL
    FROM unnest(p_pids) WITH ORDINALITY AS x (pid, ord)
    JOIN queen.log_partitions AS p ON p.id = x.pid
    JOIN queen.queues AS q ON q.id = p.queue_id
    LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
    WHERE (c.partition_id IS NULL
           OR queen.log_claimable_at_v1(q, p.id, p.name, p.last_offset, p_group, c, p_skip_window, p_now) <= p_now)
    ORDER BY x.ord
$$;

-- Calls log_claim_v1 for one request. r_kind is 'slice' for its rows, and 'took' for one more row per
-- served partition, with its last offset. With p_judge, each skipped candidate gets a row too:
-- 'locked' if another transaction held its cursor, else 'idle'.
CREATE OR REPLACE FUNCTION queen.log_pop_lanes_v1(
    p_pids        UUID[],
    p_group       TEXT,
    p_budget      INTEGER,
    p_lease       INTEGER,
    p_worker      TEXT,
    p_auto_ack    BOOLEAN,
    p_max         INTEGER,
    p_sub_mode    TEXT,
    p_sub_from    TEXT,
    p_skip_window BOOLEAN,
    p_judge       BOOLEAN
)
RETURNS TABLE (r_kind TEXT, r_ord INTEGER, r_pid UUID, r_name TEXT, r_last_offset BIGINT, r_attempt INTEGER,
               r_base BIGINT, r_start_idx INTEGER, r_take INTEGER, r_msg_count INTEGER, r_created_at TIMESTAMPTZ, r_blob BYTEA)
LANGUAGE sql VOLATILE
AS $$
    WITH claim AS MATERIALIZED (
        SELECT * FROM queen.log_claim_v1(p_group, p_pids, NULL, NULL, ARRAY[p_worker], ARRAY[p_budget], ARRAY[queen.log_pop_max_bytes()],
                                         ARRAY[p_lease], ARRAY[p_skip_window], p_auto_ack, p_max, TRUE, p_sub_mode, p_sub_from)
    )
    SELECT 'slice', c.r_ord, c.r_pid, c.r_name, NULL::bigint, c.r_attempt, c.r_base, c.r_start_idx, c.r_take, c.r_msg_count, c.r_created_at, c.r_blob
    FROM claim AS c WHERE c.r_pid IS NOT NULL
    UNION ALL
    SELECT 'took', c.r_ord, c.r_pid, c.r_name, c.r_last_offset, c.r_attempt, NULL, NULL, NULL, NULL, NULL, NULL
    FROM (SELECT DISTINCT r_ord, r_pid, r_name, r_last_offset, r_attempt FROM claim WHERE r_pid IS NOT NULL) AS c
    UNION ALL
    SELECT CASE s.r_state WHEN 'locked' THEN 'locked' ELSE 'idle' END, s.r_ord, p_pids[s.r_ord], NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL
    FROM queen.log_claim_skipped_v1(p_group, p_pids, NULL, NULL, p_skip_window, (SELECT r_ord FROM claim WHERE r_pid IS NULL),
                                    ARRAY(SELECT r_ord FROM claim WHERE r_pid IS NOT NULL)) AS s
    WHERE p_judge
$$;

-- Claims from one partition given by name. It creates neither the queue nor the partition.
CREATE OR REPLACE FUNCTION queen.log_pop_v1(
    p_queue                TEXT,
    p_partition            TEXT,
    p_group                TEXT,
    p_budget               INTEGER,
    p_lease_seconds        INTEGER,
    p_worker               TEXT,
    p_auto_ack             BOOLEAN DEFAULT FALSE,
    p_sub_mode             TEXT DEFAULT 'all',
    p_sub_from             TEXT DEFAULT '',
    p_skip_window_debounce BOOLEAN DEFAULT FALSE,
    p_tenant               UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS TABLE (r_base BIGINT, r_start_idx INTEGER, r_take INTEGER, r_msg_count INTEGER, r_created_at TIMESTAMPTZ, r_blob BYTEA)
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    RETURN QUERY
    SELECT c.r_base, c.r_start_idx, c.r_take, c.r_msg_count, c.r_created_at, c.r_blob
    FROM queen.log_claim_v1(
        p_group, ARRAY[queen.log_partition_id_v1(p_tenant, p_queue, p_partition)], NULL, NULL, ARRAY[p_worker], ARRAY[p_budget],
        ARRAY[queen.log_pop_max_bytes()], ARRAY[p_lease_seconds], ARRAY[p_skip_window_debounce], p_auto_ack, 1, TRUE, p_sub_mode, p_sub_from) AS c
    WHERE c.r_pid IS NOT NULL
    ORDER BY c.r_base;
END
$$;

-- Merges meta and blobs into one document, with each blob in base64. It removes the MIME line breaks
-- that encode() inserts.
CREATE OR REPLACE FUNCTION queen.log_pop_inline_v1(p_meta JSONB, p_blobs BYTEA[])
RETURNS JSONB
LANGUAGE sql IMMUTABLE
AS $$
    SELECT jsonb_build_object('partitions', COALESCE(jsonb_agg(x.part ORDER BY x.part_ord), '[]'))
    FROM (
        SELECT n.part_ord, n.part || jsonb_build_object('segments', jsonb_agg(
                   n.segment || jsonb_build_object('blob', replace(encode(p_blobs[n.i], 'base64'), E'\n', '')) ORDER BY n.i)) AS part
        FROM (
            SELECT l.ord AS part_ord, l.value - 'segments' AS part, s.value AS segment,
                   row_number() OVER (ORDER BY l.ord, s.ord)::int AS i
            FROM jsonb_array_elements(p_meta -> 'partitions') WITH ORDINALITY AS l (value, ord)
            CROSS JOIN LATERAL jsonb_array_elements(l.value -> 'segments') WITH ORDINALITY AS s (value, ord)
        ) AS n
        GROUP BY n.part_ord, n.part
    ) AS x
$$;

-- Returns the pop of one partition as JSON. If messages are delivered, the partition id comes from the
-- claim, so it is never empty. Otherwise it is looked up afterwards, under a snapshot at least as new.
CREATE OR REPLACE FUNCTION queen.log_pop_specific_v1(
    p_queue         TEXT,
    p_partition     TEXT,
    p_group         TEXT,
    p_budget        INTEGER,
    p_lease_seconds INTEGER,
    p_worker        TEXT,
    p_auto_ack      BOOLEAN,
    p_sub_mode      TEXT,
    p_sub_from      TEXT,
    p_tenant        UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_partition JSONB;
BEGIN
    SELECT queen.log_pop_inline_v1(x.meta, x.blobs) -> 'partitions' -> 0 INTO v_partition
    FROM queen.log_pop_specific_bin_v1(p_queue, p_partition, p_group, p_budget, p_lease_seconds, p_worker, p_auto_ack,
                                       p_sub_mode, p_sub_from, p_tenant) AS x;
    RETURN jsonb_build_object(
        'segments', COALESCE(v_partition -> 'segments', '[]'),
        'partitionId', COALESCE(v_partition ->> 'partitionId', queen.log_partition_id_v1(p_tenant, p_queue, p_partition)::text, ''),
        'deliveryAttempt', COALESCE(v_partition -> 'deliveryAttempt', '1'));
END
$$;

CREATE OR REPLACE FUNCTION queen.log_pop_wildcard_wire_v1(
    p_queue          TEXT,
    p_group          TEXT,
    p_budget         INTEGER,
    p_lease_seconds  INTEGER,
    p_worker         TEXT,
    p_auto_ack       BOOLEAN,
    p_max_partitions INTEGER,
    p_sub_mode       TEXT,
    p_sub_from       TEXT,
    p_tenant         UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    RETURN (SELECT queen.log_pop_inline_v1(x.meta, x.blobs) FROM queen.log_pop_wildcard_bin_v1(
        p_queue, p_group, p_budget, p_lease_seconds, p_worker, p_auto_ack, p_max_partitions, p_sub_mode, p_sub_from, p_tenant) AS x);
END
$$;

CREATE OR REPLACE FUNCTION queen.log_pop_discover_wire_v1(
    p_namespace      TEXT,
    p_task           TEXT,
    p_group          TEXT,
    p_budget         INTEGER,
    p_lease_seconds  INTEGER,
    p_worker         TEXT,
    p_auto_ack       BOOLEAN,
    p_max_partitions INTEGER,
    p_sub_mode       TEXT,
    p_sub_from       TEXT,
    p_tenant         UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    RETURN (SELECT queen.log_pop_inline_v1(x.meta, x.blobs) FROM queen.log_pop_discover_bin_v1(
        p_namespace, p_task, p_group, p_budget, p_lease_seconds, p_worker, p_auto_ack, p_max_partitions, p_sub_mode, p_sub_from,
        p_tenant) AS x);
END
$$;

-- Is log_timers_claim_v2 for sweepers of generation 5, which have no keys and do not store headers.
CREATE OR REPLACE FUNCTION queen.log_timers_claim_v1(
    p_shards     SMALLINT[],
    p_now        TIMESTAMPTZ DEFAULT NULL,
    p_lease_ms   INT DEFAULT 30000,
    p_max_rows   INT DEFAULT 200,
    p_per_tenant INT DEFAULT NULL
)
RETURNS TABLE (
    r_tenant TEXT, r_queue TEXT, r_timer_key TEXT, r_partition TEXT, r_txn TEXT, r_message_id TEXT, r_payload BYTEA,
    r_payload_zstd BOOLEAN, r_encrypted BOOLEAN, r_producer_sub TEXT, r_attempts INT, r_late_ms BIGINT, r_token TEXT
)
LANGUAGE sql
AS $$
    SELECT c.r_tenant, c.r_queue, c.r_timer_key, c.r_partition, c.r_txn, c.r_message_id, c.r_payload,
           c.r_payload_zstd, c.r_encrypted, c.r_producer_sub, c.r_attempts, c.r_late_ms, c.r_token
    FROM queen.log_timers_claim_v2(p_shards, p_now, p_lease_ms, p_max_rows, p_per_tenant) AS c
$$;

-- Calls log_pop_conflates_v1 for the queue of a partition.
CREATE OR REPLACE FUNCTION queen.log_partition_conflates_v1(p_pid UUID, p_group TEXT)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN (SELECT queen.log_pop_conflates_v1((p.queue).tenant_id, (p.queue).id, p_group) FROM queen.log_candidate_v1(p_pid, NULL, NULL) AS p);
END
$$;

CREATE OR REPLACE FUNCTION queen.log_claim_lease_v1(
    p_cursors TID[], p_first BIGINT[], p_last BIGINT[], p_taken INTEGER[], p_attempt INTEGER[], p_queue_seconds INTEGER[], p_conflated BOOLEAN[],
    p_workers TEXT[], p_seconds INTEGER[], p_apart BOOLEAN, p_auto_ack BOOLEAN, p_now TIMESTAMPTZ)
RETURNS INTEGER
LANGUAGE sql VOLATILE
AS $$
    SELECT queen.log_claim_lease_v2(
        p_cursors, p_first, p_last, p_taken, p_attempt, p_queue_seconds, p_conflated, NULL, p_workers, p_seconds, p_apart, p_auto_ack, p_now)
$$;
