-- The claim rule of a round: one statement for the pops of any queues and groups. claim.sql has the general rule. This
-- second one exists because a call of that for each pop would take several statements each.
--
-- It serves only ordinary cursors of groups without a pause or a limit, and then with the same result as log_pop_list_v4
-- (invariant one-claim-rule). It shares its transaction with pushes and acks, so it leaves every other request
-- to that function instead of raising an error.
--
-- Locks: those of register_writer_v1 and log_hold_groups_v1, and log_consumers rows FOR UPDATE SKIP LOCKED.

-- The next three functions are the rule. They are inlined into the statements of log_pop_round_v2.

-- Returns the requests whose queue, group and tenant are ordinary, each with its queue and its group.
CREATE OR REPLACE FUNCTION queen.log_round_requests_v1(p_tenants UUID[], p_queues TEXT[], p_groups TEXT[], p_group_ends INTEGER[])
RETURNS TABLE (n INTEGER, queue_id UUID, lease_time INTEGER, consumer_group TEXT)
LANGUAGE sql STABLE
AS $$
    SELECT generate_series(COALESCE(p_group_ends[g.i - 1], 0) + 1, p_group_ends[g.i]), q.id, q.lease_time, p_groups[g.i]
    FROM (SELECT generate_subscripts(p_groups, 1)) AS g (i)
    CROSS JOIN LATERAL (
        SELECT k.id, k.lease_time FROM queen.queues AS k
        WHERE k.tenant_id = p_tenants[g.i] AND k.name = p_queues[g.i] AND (GREATEST(k.delayed_processing, k.window_buffer) > 0) IS NOT TRUE
          AND (NOT (k.has_pauses OR k.has_limits) OR NOT queen.log_paused_or_limited_v1(k.id, p_groups[g.i]))
          AND (SELECT NOT m.conflation FROM queen.consumer_groups_metadata AS m
               WHERE m.tenant_id = k.tenant_id AND m.consumer_group = p_groups[g.i] AND m.queue_id = k.id AND m.partition_name = '')
          AND (SELECT TRUE FROM queen.suspended_tenants AS s WHERE s.tenant_id = k.tenant_id) IS NULL
        OFFSET 0) AS q
$$;

-- Describes a cursor, which it finds as log_cursor_row_v1 does. until is the end of its lease, and special means that it is not ordinary.
CREATE OR REPLACE FUNCTION queen.log_round_cursor_v1(p_pid UUID, p_group TEXT, p_auto_ack BOOLEAN, p_now TIMESTAMPTZ)
RETURNS TABLE (row_id TID, next BIGINT, until TIMESTAMPTZ, attempt INTEGER, special BOOLEAN)
LANGUAGE sql STABLE
AS $$
    SELECT k.ctid, k.committed + 1, CASE WHEN k.worker_id IS NOT NULL THEN COALESCE(k.lease_expires_at, p_now) END,
           queen.log_next_attempt_v1(k.attempt_offset, k.attempt_count, k.committed + 1, p_auto_ack),
           CASE WHEN k.worker_id IS NOT NULL THEN (k.lease_expires_at > p_now) IS NOT TRUE
                ELSE k.batch_retry_count > 0 OR (GREATEST(k.suspect_end, k.given_up_offset) > k.committed) IS TRUE END
           OR k.retry_at IS NOT NULL OR k.halted_offset IS NOT NULL OR queen.log_unordered_v1(k.partition_id)
    FROM queen.log_consumers AS k
    WHERE queen.log_key_v1(k.partition_id, k.consumer_group) = queen.log_key_v1(p_pid, p_group)
      AND NULLIF(k.partition_id = p_pid AND k.consumer_group = p_group, FALSE) IS NOT NULL
    ORDER BY k.epoch DESC LIMIT 1
$$;

-- Returns the lease of p_take messages from p_next on. p_apart means that the request takes from no other cursor.
CREATE OR REPLACE FUNCTION queen.log_round_lease_v1(
    p_next BIGINT, p_take INTEGER, p_apart BOOLEAN, p_queue_seconds INTEGER,
    p_seconds INTEGER, p_worker TEXT, p_worker_name TEXT, p_concurrent BOOLEAN, p_auto_ack BOOLEAN, p_now TIMESTAMPTZ)
RETURNS TABLE (
    worker_id TEXT, batch_end BIGINT, lease_acquired_at TIMESTAMPTZ, lease_expires_at TIMESTAMPTZ, alone BOOLEAN, concurrent BOOLEAN,
    worker_name TEXT, auto_acked BIGINT[])
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN NOT p_auto_ack THEN p_worker END,
           CASE WHEN NOT p_auto_ack THEN p_next + p_take - 1 END,
           CASE WHEN NOT p_auto_ack THEN p_now END,
           CASE WHEN NOT p_auto_ack THEN queen.log_lease_end_v1(p_now, p_seconds, p_queue_seconds) END,
           CASE WHEN NOT p_auto_ack THEN p_apart AND p_take = 1 AND NOT p_concurrent END,
           p_concurrent,
           CASE WHEN NOT p_auto_ack THEN NULLIF(p_worker_name, '') END,
           CASE WHEN p_auto_ack THEN ARRAY[hashtextextended(p_worker, 0), p_next, p_next + p_take - 1] END
$$;

-- A group is one element of each of p_tenants to p_group_ends. Its requests follow those of the group before, up to that position.
-- A request is one element of each of p_workers to p_ends, and of p_worker_names and p_stored_*. Its candidates follow those of the request
-- before, up to the position in p_ends. They are as in log_claim_v2, and a group has each at most once. p_known_* name the
-- segment of a candidate that the caller has cached, whose blob is left out.
--
-- p_stored_* are NULL unless a request leases one candidate, to which the transaction has pushed. They are then the number of messages and
-- the size of that segment. If its group has consumed all before it, the request can get the segment without its blob, from a statement that
-- reads no segments and is cheap to start. One inserts the cursors that log_create_cursors_v1 has left, and one updates others.
--
-- The rows of a request are in the order of its candidates, and end when one of its limits is reached. r_state is:
--   took     the row is a slice of a segment, as in log_claim_v2
--   empty    the candidate has no messages
--   leased   it is leased until r_at
--   locked   another transaction has its cursor
--   alone    nothing was claimed for the request, because a candidate is not ordinary or the messages exceed p_max_bytes
-- A request has no rows if its queue, group or tenant is not ordinary.
CREATE OR REPLACE FUNCTION queen.log_pop_round_v2(
    p_tenants        UUID[],
    p_queues         TEXT[],
    p_groups         TEXT[],
    p_group_ends     INTEGER[],
    p_workers        TEXT[],
    p_concurrent     BOOLEAN[],
    p_budgets        INTEGER[],
    p_max_partitions INTEGER[],
    p_max_bytes      INTEGER[], -- of the response, and of the blobs
    p_lease_seconds  INTEGER[],
    p_auto_ack       BOOLEAN[],
    p_ends           INTEGER[],
    p_pids           UUID[],
    p_names          TEXT[],
    p_known_bases    BIGINT[],
    p_known_times    TIMESTAMPTZ[],
    p_worker_names   TEXT[] DEFAULT NULL,
    p_stored_counts  INTEGER[] DEFAULT NULL,
    p_stored_bytes   INTEGER[] DEFAULT NULL
)
RETURNS TABLE (r_ord INTEGER, r_state TEXT, r_pid UUID, r_last_offset BIGINT, r_attempt INTEGER,
               r_base BIGINT, r_start_idx INTEGER, r_take INTEGER, r_msg_count INTEGER, r_at TIMESTAMPTZ, r_blob BYTEA)
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET enable_memoize = off
SET jit = off
SET lock_timeout = '50ms'
SET work_mem = '64MB' -- so that the largest result needs no temporary file, which a full disk would reject
AS $$
DECLARE
    c_overhead CONSTANT INTEGER := 512; -- what a response adds to a message, in bytes
    v_admitted BOOLEAN := queen.register_writer_v1();
    v_now      TIMESTAMPTZ := clock_timestamp();
    v_served   BOOLEAN[]; -- by request
    v_left     INTEGER := cardinality(p_workers);
    -- The partitions that the round's push has created, with their queues and the groups that get cursors there.
    v_pids     UUID[] := NULLIF(current_setting('queen.new_partitions', TRUE), '');
    v_queues   UUID[];
    v_held     UUID[];
BEGIN
    IF v_pids <> '{}' THEN
        v_queues := current_setting('queen.new_queues');
        v_held := queen.log_hold_groups_v1(v_queues);
        FOR r_ord, r_state, r_pid, r_last_offset, r_attempt, r_base, r_start_idx, r_take, r_msg_count, r_at IN
            WITH firsts AS MATERIALIZED (
                SELECT c.*, queen.log_key_v1(c.id, c.consumer_group) AS key FROM queen.log_first_cursors_v1(v_held, v_queues, v_pids) AS c
            ), wanted AS MATERIALIZED (
                SELECT r.n, r.consumer_group, r.lease_time, p.*, LEAST(p_stored_counts[r.n], p_budgets[r.n]) AS take
                FROM queen.log_round_requests_v1(p_tenants, p_queues, p_groups, p_group_ends) AS r
                CROSS JOIN LATERAL queen.log_partition_pushed_v1(r.queue_id, p_names[p_ends[r.n]]) AS p
                WHERE p_stored_bytes[r.n] + c_overhead * p_stored_counts[r.n] <= p_max_bytes[r.n] AND NOT queen.log_unordered_v1(p.id)
                  AND queen.log_key_v1(p.id, r.consumer_group) = ANY (ARRAY(SELECT c.key FROM firsts AS c))
            ), created AS (
                INSERT INTO queen.log_consumers (
                    worker_id, batch_end, lease_acquired_at, lease_expires_at, alone, concurrent, worker_name, auto_acked,
                    partition_id, consumer_group, delivered_end, attempt_offset, attempt_count, writes)
                SELECT lease.*, s.id, s.consumer_group, lease.batch_end, 0, 1, 1
                FROM wanted AS s
                CROSS JOIN LATERAL queen.log_round_lease_v1(0, s.take, TRUE, s.lease_time,
                    p_lease_seconds[s.n], p_workers[s.n], p_worker_names[s.n], p_concurrent[s.n], FALSE, v_now) AS lease
                UNION ALL
                SELECT NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, c.id, c.consumer_group, NULL, NULL, 0, 0
                FROM firsts AS c WHERE c.key <> ALL (ARRAY(SELECT queen.log_key_v1(s.id, s.consumer_group) FROM wanted AS s))
            )
            SELECT s.n, 'took', s.id, s.last_offset, 1, 0, 0, s.take, p_stored_counts[s.n], s.written_at FROM wanted AS s
        LOOP
            v_served[r_ord] := TRUE;
            v_left := v_left - 1;
            r_ord := p_ends[r_ord];
            RETURN NEXT;
        END LOOP;
    END IF;

    -- Beside a request without a stored segment, the last statement must be started anyway.
    IF v_left > 0 AND 0 < ALL (p_stored_counts) THEN
        FOR r_ord, r_state, r_pid, r_last_offset, r_attempt, r_base, r_start_idx, r_take, r_msg_count, r_at IN
            UPDATE queen.log_consumers AS l
            SET (worker_id, batch_end, lease_acquired_at, lease_expires_at, alone, concurrent, worker_name, auto_acked) = ROW(lease.*),
                attempt_offset = s.next, attempt_count = s.attempt,
                expiries = CASE WHEN s.attempt > 1 THEN l.expiries END, first_expiry_at = CASE WHEN s.attempt > 1 THEN l.first_expiry_at END,
                delivered_end = GREATEST(l.delivered_end, lease.batch_end), writes = l.writes + 1, epoch = queen.log_epoch_v1(l.writes),
                failed_at = NULL, last_error = NULL, sealed_error = NULL, failed_attempts = NULL, conflated = NULL
            FROM (
                SELECT r.n, r.lease_time, p.*, c.next, c.attempt, LEAST(p_stored_counts[r.n], p_budgets[r.n]) AS take,
                       (SELECT k.ctid FROM queen.log_consumers AS k WHERE k.ctid = c.row_id FOR UPDATE SKIP LOCKED) AS row_id
                FROM queen.log_round_requests_v1(p_tenants, p_queues, p_groups, p_group_ends) AS r
                CROSS JOIN LATERAL queen.log_partition_pushed_v1(r.queue_id, p_names[r.n]) AS p
                CROSS JOIN LATERAL queen.log_round_cursor_v1(p.id, r.consumer_group, FALSE, v_now) AS c
                WHERE v_served[r.n] IS NULL AND NOT c.special AND c.until IS NULL AND c.next + p_stored_counts[r.n] = p.last_offset + 1
                  AND p_stored_bytes[r.n] + c_overhead * p_stored_counts[r.n] <= p_max_bytes[r.n]
                OFFSET 0) AS s
            CROSS JOIN LATERAL queen.log_round_lease_v1(s.next, s.take, TRUE, s.lease_time,
                p_lease_seconds[s.n], p_workers[s.n], p_worker_names[s.n], p_concurrent[s.n], FALSE, v_now) AS lease
            WHERE l.ctid = s.row_id
            RETURNING s.n, 'took', s.id, s.last_offset, s.attempt, s.next, 0, s.take, p_stored_counts[s.n], s.written_at
        LOOP
            RETURN NEXT;
            v_served[r_ord] := TRUE;
            v_left := v_left - 1;
        END LOOP;
    END IF;
    IF v_left = 0 THEN
        RETURN;
    END IF;

    -- Cursors are read without a lock, so that only those within the limits are locked. One that has changed
    -- meanwhile has another ctid, and counts as locked.
    RETURN QUERY
    WITH slices AS MATERIALIZED (
        SELECT r.n, r.lease_time, x.*
        FROM (
            SELECT u.*, p_budgets[u.n] AS budget FROM queen.log_round_requests_v1(p_tenants, p_queues, p_groups, p_group_ends) AS u
            WHERE v_served[u.n] IS NULL OFFSET 0) AS r
        CROSS JOIN LATERAL (
            SELECT b.i, b.id, b.last_offset, b.row_id, b.next, b.attempt, b.until, b.take, g.base_offset, g.count, g.slice, g.created_at, g.blob,
                   count(*) FILTER (WHERE g.base_offset <= b.next) OVER request = 1 AS apart,
                   -- The slices fall short if there are too many, retention has deleted one, or one lacks its key or is for one group.
                   sum(CASE WHEN g.base_offset > b.next THEN 0 ELSE b.take END - COALESCE(g.slice, 0) + b.special::int) OVER request > 0
                   OR COALESCE(sum(g.bytes) OVER request, 0) > p_max_bytes[r.n] AS declined
            FROM (
                SELECT u.i, p.id, p.last_offset, c.row_id, c.next, c.attempt, c.until, p.id IS NOT NULL AND c.special IS NOT FALSE AS special,
                       LEAST(COALESCE(c.pending, 0), r.budget - COALESCE(sum(c.pending) OVER earlier, 0))::int AS take,
                       COALESCE(sum(c.pending) OVER earlier, 0) < r.budget AND count(NULLIF(c.pending, 0)) OVER earlier < p_max_partitions[r.n] AS reached
                FROM (SELECT generate_series(COALESCE(p_ends[r.n - 1], 0) + 1, p_ends[r.n])) AS u (i)
                LEFT JOIN LATERAL queen.log_find_partition_v1(p_pids[u.i], r.queue_id, p_names[u.i]) AS p ON TRUE
                LEFT JOIN LATERAL (
                    SELECT k.*, CASE WHEN k.until IS NULL THEN LEAST(GREATEST(p.last_offset + 1 - k.next, 0), r.budget) ELSE 0 END::int AS pending
                    FROM queen.log_round_cursor_v1(p.id, r.consumer_group, p_auto_ack[r.n], v_now) AS k OFFSET 0) AS c ON TRUE
                WINDOW earlier AS (ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING)) AS b
            LEFT JOIN LATERAL (
                SELECT s.base_offset, s.count, s.slice, s.created_at, s.blob,
                       LEAST(GREATEST(octet_length(s.blob), LEAST(queen.log_blob_size(s.stored), 2147483647) * s.slice / s.count + c_overhead * s.slice), 2147483647)::int AS bytes
                FROM (
                    SELECT k.base_offset, (k.end_offset - k.base_offset + 1)::int AS count, k.created_at, k.blob AS stored,
                           (LEAST(k.end_offset + 1, b.next + b.take) - GREATEST(k.base_offset, b.next))::int AS slice,
                           CASE WHEN (k.base_offset = p_known_bases[b.i] AND k.created_at = p_known_times[b.i]) IS NOT TRUE THEN k.blob END AS blob
                    FROM queen.log_segments AS k
                    WHERE b.take BETWEEN 1 AND p_max_bytes[r.n] / c_overhead
                      AND k.partition_id = b.id AND k.base_offset < b.next + b.take AND k.base_offset >= (
                              -- Without its first slice a candidate gets none, or the sums above would miss it.
                              SELECT CASE WHEN f.only_group IS NULL AND queen.has_key_v1(f.key_id) THEN f.base_offset END FROM queen.log_segments AS f
                              WHERE f.partition_id = b.id AND f.base_offset <= b.next ORDER BY f.base_offset DESC LIMIT 1)
                      AND k.end_offset >= b.next AND queen.has_key_v1(k.key_id) AND k.only_group IS NULL
                    ORDER BY k.base_offset) AS s) AS g ON TRUE
            WHERE b.reached
            WINDOW request AS ()) AS x
    ), leased AS (
        UPDATE queen.log_consumers AS l
        SET (worker_id, batch_end, lease_acquired_at, lease_expires_at, alone, concurrent, worker_name, auto_acked) = ROW(lease.*),
            committed = CASE WHEN s.auto_ack THEN l.committed + s.take ELSE l.committed END,
            total_consumed = CASE WHEN s.auto_ack THEN l.total_consumed + s.take ELSE l.total_consumed END,
            attempt_offset = CASE WHEN s.auto_ack THEN l.attempt_offset ELSE s.next END,
            attempt_count = CASE WHEN s.auto_ack THEN l.attempt_count ELSE s.attempt END,
            expiries = CASE WHEN s.attempt > 1 THEN l.expiries END, first_expiry_at = CASE WHEN s.attempt > 1 THEN l.first_expiry_at END,
            delivered_end = GREATEST(l.delivered_end, lease.batch_end), writes = l.writes + 1, epoch = queen.log_epoch_v1(l.writes),
            failed_at = NULL, last_error = NULL, sealed_error = NULL, failed_attempts = NULL, conflated = NULL
        -- An update copies whole rows of its source, which therefore leaves out the blobs.
        FROM (
            SELECT x.i, x.n, x.next, x.take, x.attempt, x.apart, x.lease_time, p_auto_ack[x.n] AS auto_ack,
                   (SELECT k.ctid FROM queen.log_consumers AS k WHERE k.ctid = x.row_id FOR UPDATE SKIP LOCKED) AS row_id
            FROM slices AS x WHERE NOT x.declined AND x.base_offset <= x.next OFFSET 0) AS s
        CROSS JOIN LATERAL queen.log_round_lease_v1(s.next, s.take, s.apart, s.lease_time,
            p_lease_seconds[s.n], p_workers[s.n], p_worker_names[s.n], p_concurrent[s.n], s.auto_ack, v_now) AS lease
        WHERE l.ctid = s.row_id
        RETURNING s.i
    )
    SELECT s.i,
           CASE WHEN s.declined THEN 'alone'
                WHEN s.take = 0 THEN CASE WHEN s.until > v_now THEN 'leased' ELSE 'empty' END
                WHEN s.i = ANY (ARRAY(SELECT w.i FROM leased AS w)) THEN 'took' ELSE 'locked' END,
           s.id, s.last_offset, s.attempt, s.base_offset, GREATEST(s.next - s.base_offset, 0)::int, s.slice, s.count,
           COALESCE(s.created_at, s.until), CASE WHEN NOT s.declined THEN s.blob END
    FROM slices AS s;
END
$$;
