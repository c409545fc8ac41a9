-- Shared steps of retention, eviction and the sidecar purge. One transaction deletes all due rows of
-- many shallow partitions of a queue, because a step for each costs far more than its few rows. The
-- rules are those of retention.sql, and a test compares the two on random partitions.
--
-- A partition is either finished or left unchanged. The results name the exceptions:
--   r_kept   finished, but nothing could be deleted
--   r_later  did not fit into p_max_rows or the step's bytes; the first shallow partition always fits
--   r_alone  deep, locked, suspended or not found, so it needs a step of its own
--
-- A step fails if a full disk has no room for the update of a partition from which it deletes, and the maintainer
-- then gives each a step of its own. Those steps may leave wrong age watermarks. Their correction must not fail
-- the next shared step too, or these partitions would use up the time of every pass.
--
-- Locks: the partitions FOR NO KEY UPDATE SKIP LOCKED, by ascending id in one statement, so a step
-- waits for none of them. Segments, sidecar rows and history rows come after that. They are read in a
-- later statement, whose snapshot includes every push that held one of the locks. The locks of sqs_trim_v1 come last.
--
-- Every table is reached through a lateral subquery, an array of keys or a ctid, because the order of a join
-- would depend on statistics. A ctid stays valid, since its row changes only under the partition's lock.

-- Returns the limits of a shared step: the due segments, sidecar rows and bytes up to which a partition is
-- shallow, and the rows and bytes of the whole step. More sidecar rows are allowed than segments, because the
-- maintainer lets them accumulate. A shared step deletes fewer bytes than a step on one partition,
-- because it blocks the pushes to many.
CREATE OR REPLACE FUNCTION queen.log_shared_step_limits_v1(
    p_max_rows          INT,
    OUT r_shallow_rows  INT,
    OUT r_shallow_txns  INT,
    OUT r_shallow_bytes INT,
    OUT r_rows          INT,
    OUT r_bytes         INT
)
LANGUAGE sql IMMUTABLE
AS $$
    SELECT least(greatest(p_max_rows, 1), 50), least(greatest(p_max_rows, 1), 350), 1048576, greatest(p_max_rows, 1), 4194304
$$;

-- Does the work of log_retention_step_v1 for the shallow partitions among p_pids, and writes one history
-- row per rule. Eviction passes its cutoff as p_all_cutoff, and its name as p_history_type.
CREATE OR REPLACE FUNCTION queen.log_retention_shared_step_v1(
    p_queue_id         UUID,
    p_pids             UUID[],
    p_all_cutoff       TIMESTAMPTZ,
    p_completed_cutoff TIMESTAMPTZ,
    p_max_rows         INT,
    p_history_type     TEXT,
    OUT r_deleted      BIGINT,
    OUT r_messages     BIGINT,
    OUT r_bytes        BIGINT,
    OUT r_kept         UUID[],
    OUT r_later        UUID[],
    OUT r_alone        UUID[]
)
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET jit = off
AS $$
DECLARE
    v_most    RECORD;
    v_groups  TEXT[] := '{}';
    v_since   TIMESTAMPTZ[] := '{}';
    v_pids    UUID[];
    v_rows    TID[];
    v_starts  BIGINT[];
    v_oldest  TIMESTAMPTZ[];
    v_replays BIGINT[];
    v_shallow UUID[];
    v_wrong   TID[];
    v_right   TIMESTAMPTZ[];
    v_rules   TEXT[];
    v_counts  BIGINT[];
BEGIN
    SELECT l.* INTO v_most FROM queen.log_shared_step_limits_v1(p_max_rows) AS l;
    PERFORM queen.register_writer_v1();
    -- IS NOT DISTINCT FROM keeps the planner from reading the whole queue through one of its indexes.
    SELECT array_agg(l.id), array_agg(l.ctid), array_agg(l.log_start), array_agg(l.oldest_live_at), array_agg(l.replay_end)
    INTO v_pids, v_rows, v_starts, v_oldest, v_replays
    FROM (
        SELECT p.id, p.ctid, p.log_start, p.oldest_live_at, p.replay_end FROM queen.log_partitions AS p
        WHERE p.id = ANY (p_pids) AND p.queue_id IS NOT DISTINCT FROM p_queue_id AND NOT queen.queue_suspended_v1(p_queue_id)
        ORDER BY p.id
        FOR NO KEY UPDATE SKIP LOCKED
    ) AS l;
    IF p_completed_cutoff IS NOT NULL THEN
        SELECT COALESCE(array_agg(g.r_group), '{}'), COALESCE(array_agg(g.r_at), '{}') INTO v_groups, v_since
        FROM queen.log_queue_groups_v1(p_queue_id) AS g;
    END IF;

    WITH shallow AS MATERIALIZED (
        SELECT p.id, p.row_id, p.oldest, r.rule, r.next_at, d.*, d.segments > 0 AND (
                   sum(d.segments) OVER so_far > v_most.r_rows OR sum(d.bytes) OVER so_far > v_most.r_bytes) AS later,
               COALESCE(d.last + 1, p.start) AS start
        FROM unnest(v_pids, v_rows, v_starts, v_oldest, v_replays) AS p (id, row_id, start, oldest, replay_end)
        -- The first segment that the age rule keeps.
        LEFT JOIN LATERAL (
            SELECT w.* FROM (
                SELECT s.base_offset, s.created_at FROM queen.log_segments AS s
                WHERE s.partition_id = p.id AND s.base_offset >= p.start
                ORDER BY s.base_offset
                LIMIT v_most.r_shallow_rows + 1
            ) AS w
            WHERE p_all_cutoff IS NULL OR w.created_at >= p_all_cutoff
            LIMIT 1
        ) AS aged ON TRUE
        -- A group without a cursor needs the segments from the start of its subscription, so it moves the
        -- cutoff back to that time (invariant one-position).
        CROSS JOIN LATERAL (
            SELECT min(queen.log_passed_v1(p.id, p.replay_end, c.consumer_group, c.committed)) + 1 AS cap,
                   CASE WHEN array_agg(c.consumer_group) @> v_groups OR count(*) = 0 THEN p_completed_cutoff
                        ELSE least(p_completed_cutoff, (
                            SELECT min(g.since) FROM unnest(v_groups, v_since) AS g (name, since)
                            WHERE g.name <> ALL (array_agg(c.consumer_group)))) END AS cutoff
            FROM queen.log_consumers AS c
            WHERE c.partition_id = p.id AND p_completed_cutoff IS NOT NULL AND aged.base_offset IS NOT NULL
        ) AS readers
        -- The first segment that the consumed rule keeps.
        LEFT JOIN LATERAL (
            SELECT w.* FROM (
                SELECT s.base_offset, s.end_offset, s.created_at FROM queen.log_segments AS s
                WHERE s.partition_id = p.id AND s.base_offset >= p.start AND readers.cap > aged.base_offset
                ORDER BY s.base_offset
                LIMIT v_most.r_shallow_rows + 1
            ) AS w
            WHERE w.created_at >= readers.cutoff OR w.end_offset >= readers.cap
            LIMIT 1
        ) AS needed ON TRUE
        -- As in log_retention_decide_v1, the higher bound names the rule, even if it lies inside a segment.
        CROSS JOIN LATERAL (
            SELECT readers.cap > aged.base_offset
                   AND (needed.created_at >= readers.cutoff AND needed.base_offset <= aged.base_offset) IS NOT TRUE AS consumed
        ) AS wins
        CROSS JOIN LATERAL (
            SELECT CASE WHEN wins.consumed THEN 'completed_retention' ELSE 'retention' END AS rule,
                   CASE WHEN wins.consumed THEN needed.base_offset ELSE aged.base_offset END AS next_base,
                   CASE WHEN wins.consumed THEN needed.created_at ELSE aged.created_at END AS next_at
        ) AS r
        CROSS JOIN LATERAL (
            SELECT count(*) AS segments, sum(w.messages) AS messages, COALESCE(sum(w.size), 0) AS bytes,
                   max(w.end_offset) AS last, array_agg(w.ctid) AS places
            FROM (
                SELECT s.ctid, s.end_offset, (s.end_offset - s.base_offset + 1)::INT AS messages, octet_length(s.blob) AS size
                FROM queen.log_segments AS s
                WHERE s.partition_id = p.id AND s.base_offset >= p.start AND s.base_offset < COALESCE(r.next_base, 9223372036854775807)
                ORDER BY s.base_offset
                LIMIT v_most.r_shallow_rows + 1
            ) AS w
        ) AS d
        WHERE d.segments <= v_most.r_shallow_rows AND d.bytes <= v_most.r_shallow_bytes
        WINDOW so_far AS (ROWS UNBOUNDED PRECEDING)
    ), deleted AS (
        DELETE FROM queen.log_segments AS s WHERE s.ctid = ANY (ARRAY(SELECT unnest(t.places) FROM shallow AS t WHERE NOT t.later))
    ), moved AS (
        UPDATE queen.log_partitions AS p SET log_start = t.start, oldest_live_at = t.next_at
        FROM shallow AS t
        WHERE p.ctid = t.row_id AND NOT t.later AND t.segments > 0
    )
    SELECT COALESCE(sum(t.segments) FILTER (WHERE NOT t.later), 0), COALESCE(sum(t.messages) FILTER (WHERE NOT t.later), 0),
           COALESCE(sum(t.bytes) FILTER (WHERE NOT t.later), 0),
           array_agg(t.id) FILTER (WHERE t.segments = 0), array_agg(t.id) FILTER (WHERE t.later), array_agg(t.id),
           array_agg(t.row_id) FILTER (WHERE t.segments = 0 AND t.next_at IS DISTINCT FROM t.oldest),
           array_agg(t.next_at) FILTER (WHERE t.segments = 0 AND t.next_at IS DISTINCT FROM t.oldest),
           array_agg(COALESCE(p_history_type, t.rule)) FILTER (WHERE t.segments > 0 AND NOT t.later),
           array_agg(t.messages) FILTER (WHERE t.segments > 0 AND NOT t.later)
    INTO r_deleted, r_messages, r_bytes, r_kept, r_later, v_shallow, v_wrong, v_right, v_rules, v_counts
    FROM shallow AS t;
    PERFORM queen.log_retention_record_v1(p_queue_id, NULL, u.rule, sum(u.messages)::BIGINT, count(*)::INT)
    FROM unnest(v_rules, v_counts) AS u (rule, messages)
    GROUP BY u.rule;
    IF v_wrong IS NOT NULL THEN
        BEGIN
            UPDATE queen.log_partitions AS p SET oldest_live_at = u.at FROM unnest(v_wrong, v_right) AS u (row_id, at) WHERE p.ctid = u.row_id;
        EXCEPTION WHEN disk_full THEN
            NULL;
        END;
    END IF;
    PERFORM queen.sqs_trim_v1(p_queue_id, v_shallow);

    IF COALESCE(cardinality(v_shallow), 0) < cardinality(p_pids) THEN
        r_alone := ARRAY(SELECT u.id FROM unnest(p_pids) AS u (id) WHERE array_position(v_shallow, u.id) IS NULL);
    END IF;
END
$$;

-- Does the work of log_txns_purge_step_v1 for the shallow partitions among p_pids, which may belong to
-- different queues and tenants.
CREATE OR REPLACE FUNCTION queen.log_txns_shared_step_v1(
    p_pids         UUID[],
    p_cutoff       TIMESTAMPTZ,
    p_max_rows     INT,
    OUT r_deleted  BIGINT,
    OUT r_messages BIGINT,
    OUT r_bytes    BIGINT,
    OUT r_kept     UUID[],
    OUT r_later    UUID[],
    OUT r_alone    UUID[]
)
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET jit = off
AS $$
DECLARE
    v_most    RECORD;
    v_pids    UUID[];
    v_rows    TID[];
    v_starts  BIGINT[];
    v_oldest  TIMESTAMPTZ[];
    v_shallow UUID[];
    v_wrong   TID[];
    v_right   TIMESTAMPTZ[];
BEGIN
    SELECT l.* INTO v_most FROM queen.log_shared_step_limits_v1(p_max_rows) AS l;
    PERFORM queen.register_writer_v1();
    SELECT array_agg(l.id), array_agg(l.ctid), array_agg(l.txns_start), array_agg(l.oldest_txn_at) INTO v_pids, v_rows, v_starts, v_oldest
    FROM (
        SELECT p.id, p.ctid, p.txns_start, p.oldest_txn_at FROM queen.log_partitions AS p
        WHERE p.id = ANY (p_pids)
          AND NOT (EXISTS (SELECT FROM queen.suspended_tenants AS s WHERE s.state <> 'erased') AND queen.queue_suspended_v1(p.queue_id))
        ORDER BY p.id
        FOR NO KEY UPDATE SKIP LOCKED
    ) AS l;

    WITH shallow AS MATERIALIZED (
        SELECT p.id, p.row_id, p.oldest, fresh.created_at AS next_at, d.*, d.segments > 0 AND (
                   sum(d.segments) OVER so_far > v_most.r_rows OR sum(d.bytes) OVER so_far > v_most.r_bytes) AS later,
               COALESCE(d.last + 1, p.start) AS start
        FROM unnest(v_pids, v_rows, v_starts, v_oldest) AS p (id, row_id, start, oldest)
        -- The first row to keep.
        LEFT JOIN LATERAL (
            SELECT w.* FROM (
                SELECT x.base_offset, x.created_at FROM queen.log_txns AS x
                WHERE x.partition_id = p.id AND x.base_offset >= p.start
                ORDER BY x.base_offset
                LIMIT v_most.r_shallow_txns + 1
            ) AS w
            WHERE p_cutoff IS NULL OR w.created_at >= p_cutoff
            LIMIT 1
        ) AS fresh ON TRUE
        CROSS JOIN LATERAL (
            SELECT count(*) AS segments, sum(w.messages) AS messages, COALESCE(sum(w.size), 0) AS bytes,
                   max(w.end_offset) AS last, array_agg(w.ctid) AS places
            FROM (
                SELECT x.ctid, x.end_offset, (x.end_offset - x.base_offset + 1)::INT AS messages, octet_length(x.hashes) AS size
                FROM queen.log_txns AS x
                WHERE x.partition_id = p.id AND x.base_offset >= p.start AND x.base_offset < COALESCE(fresh.base_offset, 9223372036854775807)
                ORDER BY x.base_offset
                LIMIT v_most.r_shallow_txns + 1
            ) AS w
        ) AS d
        WHERE d.segments <= v_most.r_shallow_txns AND d.bytes <= v_most.r_shallow_bytes
        WINDOW so_far AS (ROWS UNBOUNDED PRECEDING)
    ), deleted AS (
        DELETE FROM queen.log_txns AS x WHERE x.ctid = ANY (ARRAY(SELECT unnest(t.places) FROM shallow AS t WHERE NOT t.later))
    ), moved AS (
        UPDATE queen.log_partitions AS p SET txns_start = t.start, oldest_txn_at = t.next_at
        FROM shallow AS t
        WHERE p.ctid = t.row_id AND NOT t.later AND t.segments > 0
    )
    SELECT COALESCE(sum(t.segments) FILTER (WHERE NOT t.later), 0), COALESCE(sum(t.messages) FILTER (WHERE NOT t.later), 0),
           COALESCE(sum(t.bytes) FILTER (WHERE NOT t.later), 0),
           array_agg(t.id) FILTER (WHERE t.segments = 0), array_agg(t.id) FILTER (WHERE t.later), array_agg(t.id),
           array_agg(t.row_id) FILTER (WHERE t.segments = 0 AND t.next_at IS DISTINCT FROM t.oldest),
           array_agg(t.next_at) FILTER (WHERE t.segments = 0 AND t.next_at IS DISTINCT FROM t.oldest)
    INTO r_deleted, r_messages, r_bytes, r_kept, r_later, v_shallow, v_wrong, v_right
    FROM shallow AS t;
    IF v_wrong IS NOT NULL THEN
        BEGIN
            UPDATE queen.log_partitions AS p SET oldest_txn_at = u.at FROM unnest(v_wrong, v_right) AS u (row_id, at) WHERE p.ctid = u.row_id;
        EXCEPTION WHEN disk_full THEN
            NULL;
        END;
    END IF;

    IF COALESCE(cardinality(v_shallow), 0) < cardinality(p_pids) THEN
        r_alone := ARRAY(SELECT u.id FROM unnest(p_pids) AS u (id) WHERE array_position(v_shallow, u.id) IS NULL);
    END IF;
END
$$;
