-- The general claim rule. Every pop outside a round (see round.sql) calls log_claim_v2, which chooses the messages and writes
-- the lease, or moves the cursor under autoAck. log_claimable_at_v1 decides whether and when a
-- cursor can be claimed. A new reason to delay messages belongs there, and log_claim_scan_v1
-- must stop taking such a cursor or queue for an ordinary one.
--
-- PostgreSQL prepares every expression of a statement for each call, but a branch of PL/pgSQL only when
-- it is taken. Rare rules are therefore in candidates.sql, and an ordinary claim never calls them.
--
-- Acks end leases and log_renew_lanes_v1 extends them. log_undo_auto_ack_v1 turns an
-- autoAck claim that could not be delivered into a lease.
--
-- Locks: log_consumers rows FOR UPDATE SKIP LOCKED in the order of the candidates, and the locks of
-- log_first_contact_v1, log_group_allowance_v1 and ranges.sql. A claim never waits, so any order is safe.

-- Opens the scan of a claim over the candidates p_from to p_until. Fetching a row locks the cursor of its
-- candidate, if that can be claimed; otherwise the cursor's columns are NULL. The row also has the segment with
-- the next offset. Its last column is TRUE if there is no such segment, that is a replay for one group, a message has
-- failed, maxDeliveries may apply, or the partition is unordered.
CREATE OR REPLACE FUNCTION queen.log_claim_scan_v1(
    q queen.queues, p_group TEXT, p_pids UUID[], p_names TEXT[], p_from INTEGER, p_until INTEGER, p_skip_window BOOLEAN, p_auto_ack BOOLEAN,
    p_now TIMESTAMPTZ)
RETURNS REFCURSOR
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_scan     REFCURSOR;
    -- The queue, unless one of its options can delay messages.
    v_ordinary UUID := CASE WHEN (q.has_pauses OR q.has_limits OR GREATEST(q.delayed_processing, q.window_buffer) > 0) IS NOT TRUE THEN q.id END;
BEGIN
    OPEN v_scan NO SCROLL FOR
        SELECT u.ord, p.id, p.name, p.queue_id, p.last_offset, c.ctid, c.next, c.attempt,
               s.base_offset, (s.end_offset - s.base_offset + 1)::int, s.created_at, s.clock_at, s.key_id, s.blob,
               (c.ordinary AND s.end_offset >= c.next AND s.only_group IS NULL AND NOT queen.log_unordered_v1(p.id)) IS NOT TRUE
        FROM (SELECT generate_series(p_from, p_until)) AS u (ord)
        CROSS JOIN LATERAL queen.log_find_partition_v1(p_pids[u.ord], q.id, p_names[u.ord]) AS p
        LEFT JOIN LATERAL (
            SELECT x.ctid, x.committed + 1 AS next, queen.log_next_attempt_v1(x.attempt_offset, x.attempt_count, x.committed + 1, p_auto_ack) AS attempt,
                   x.worker_id IS NULL AND x.batch_retry_count = 0 AND (GREATEST(x.suspect_end, x.given_up_offset) > x.committed) IS NOT TRUE AS ordinary
            FROM queen.log_consumers AS x
            WHERE x.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(p.id, p_group) AS n) AND x.committed < p.last_offset
              AND (p.queue_id = v_ordinary AND x.worker_id IS NULL AND x.retry_at IS NULL AND x.halted_offset IS NULL
                   OR queen.log_claimable_v1(q, p.queue_id, p.name, p.last_offset, x, p_skip_window, p_now))
            FOR UPDATE SKIP LOCKED) AS c ON TRUE
        LEFT JOIN LATERAL (
            SELECT g.base_offset, g.end_offset, g.created_at, g.clock_at, g.key_id, g.blob, g.only_group FROM queen.log_segments AS g
            WHERE g.partition_id = p.id AND g.base_offset <= c.next ORDER BY g.base_offset DESC LIMIT 1) AS s ON TRUE;
    RETURN v_scan;
END
$$;

-- Opens a scan over the segments of a partition that start after p_after, up to p_last.
CREATE OR REPLACE FUNCTION queen.log_claim_segments_v1(p_pid UUID, p_after BIGINT, p_last BIGINT)
RETURNS REFCURSOR
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_scan REFCURSOR;
BEGIN
    OPEN v_scan NO SCROLL FOR
        SELECT g.base_offset, (g.end_offset - g.base_offset + 1)::int, g.created_at, g.clock_at, g.key_id, g.blob, g.only_group
        FROM queen.log_segments AS g WHERE g.partition_id = p_pid AND g.base_offset > p_after AND g.base_offset <= p_last
        ORDER BY g.base_offset;
    RETURN v_scan;
END
$$;

-- Reports whether delayedProcessing still hides a segment. The body is a single expression, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_delayed_v1(p_created_at TIMESTAMPTZ, p_clock_at TIMESTAMPTZ, p_seconds INTEGER, p_now TIMESTAMPTZ)
RETURNS BOOLEAN
LANGUAGE sql VOLATILE
AS $$
    SELECT p_seconds > 0 AND queen.log_delay_start_v1(p_created_at, p_clock_at, p_seconds) > p_now - make_interval(secs => p_seconds)
$$;

-- Returns the end of a lease that begins at p_now. The body is a single expression, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_lease_end_v1(p_now TIMESTAMPTZ, p_seconds INTEGER, p_queue_seconds INTEGER)
RETURNS TIMESTAMPTZ
LANGUAGE sql STABLE
AS $$
    SELECT p_now + make_interval(secs => CASE WHEN p_seconds > 0 THEN p_seconds WHEN p_queue_seconds > 0 THEN p_queue_seconds ELSE 60 END)
$$;

-- Leases the batches of a claim, or commits them under autoAck, and returns their number. The arrays are indexed by
-- batch. The cursors are locked, so they keep their ctids. A range gets the bounds of its batch. p_apart means that there is only one batch.
CREATE OR REPLACE FUNCTION queen.log_claim_lease_v2(
    p_cursors TID[], p_first BIGINT[], p_last BIGINT[], p_taken INTEGER[], p_attempt INTEGER[], p_queue_seconds INTEGER[], p_conflated BOOLEAN[],
    p_limited TIMESTAMPTZ[], p_worker TEXT, p_worker_name TEXT, p_concurrent BOOLEAN, p_seconds INTEGER, p_apart BOOLEAN, p_auto_ack BOOLEAN,
    p_now TIMESTAMPTZ)
RETURNS INTEGER
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_written INTEGER;
BEGIN
    IF p_auto_ack THEN
        UPDATE queen.log_consumers AS c
        SET committed = p_last[i], total_consumed = c.total_consumed + p_taken[i],
            worker_id = NULL, batch_end = NULL, lease_acquired_at = NULL, lease_expires_at = NULL,
            retry_at = NULL, failed_at = NULL, last_error = NULL, sealed_error = NULL, failed_attempts = NULL, conflated = NULL,
            alone = NULL, concurrent = p_concurrent, worker_name = NULL,
            superseded = queen.log_supersede_v1(c.superseded, c.worker_id), limited_until = p_limited[i],
            gaps = queen.log_gaps_after_v1(c.gaps, c.committed, p_first[i]), writes = c.writes + 1, epoch = queen.log_epoch_v1(c.writes)
        FROM (SELECT generate_subscripts(p_cursors, 1)) AS u (i)
        WHERE c.ctid = p_cursors[i];
    ELSE
        UPDATE queen.log_consumers AS c
        SET worker_id = p_worker, batch_end = p_last[i], delivered_end = GREATEST(c.delivered_end, p_last[i]), lease_acquired_at = p_now,
            lease_expires_at = queen.log_lease_end_v1(p_now, p_seconds, p_queue_seconds[i]),
            committed = CASE WHEN c.range_end IS NULL THEN c.committed ELSE p_first[i] - 1 END, range_end = CASE WHEN c.range_end IS NOT NULL THEN p_last[i] END,
            attempt_offset = CASE WHEN p_conflated[i] THEN c.committed + 1 ELSE p_first[i] END, attempt_count = p_attempt[i],
            expiries = CASE WHEN p_attempt[i] > 1 THEN NULLIF(COALESCE(c.expiries, 0) + num_nonnulls(c.worker_id), 0) END,
            first_expiry_at = CASE WHEN p_attempt[i] > 1 THEN COALESCE(c.first_expiry_at, c.lease_expires_at) END,
            retry_at = NULL, failed_at = NULL, last_error = NULL, sealed_error = NULL, failed_attempts = NULL, conflated = p_conflated[i],
            alone = p_apart AND p_taken[i] = 1 AND NOT p_concurrent, concurrent = p_concurrent, worker_name = NULLIF(p_worker_name, ''),
            superseded = queen.log_supersede_v1(c.superseded, c.worker_id), limited_until = p_limited[i],
            gaps = CASE WHEN c.range_end IS NULL THEN queen.log_gaps_after_v1(c.gaps, c.committed, p_first[i]) ELSE c.gaps END,
            writes = c.writes + 1, epoch = queen.log_epoch_v1(c.writes)
        FROM (SELECT generate_subscripts(p_cursors, 1)) AS u (i)
        WHERE c.ctid = p_cursors[i];
    END IF;
    GET DIAGNOSTICS v_written = ROW_COUNT;
    RETURN v_written;
END
$$;

-- Claims messages for a group from candidate partitions, in their order. A candidate has an id in p_pids, a name
-- in p_queue, or both (see log_find_partition_v1), and none may occur twice. Without p_names they may be in other
-- queues, which costs a lookup. A candidate that cannot be claimed, or whose cursor another transaction has
-- locked, is skipped.
--
-- The claim takes from up to p_max_partitions candidates until a budget is spent. A candidate in which the group
-- has no cursor gets one, see log_pop_seed_v1.
--
-- With p_conflate, a group that conflates gets only the newest visible message of each partition. A
-- partition that maxDeliveries suspects delivers one message, and is the only one in its claim.
--
-- Limits shorten the batches, and the candidates share that of the group. The claim ends at the first candidate for which the group's own limit allows nothing.
--
-- An unordered partition can deliver several batches: its new messages, and those of its due ranges. Each is divided into ranges of
-- p_range_size messages, which count against p_max_partitions. With 0, the messages are spread over as many ranges as that allows.
-- With NULL, the partition delivers one batch in one range. r_pid is then the id of a batch's first range, and r_history has
-- those of all in "ranges", with their "rangeSize". There may be more ids than the messages need.
--
-- Each row is a slice of a segment, in the order of delivery; r_ord is the position of its candidate, and the r_history of a
-- batch's first slice comes from log_claim_history_v1, plus rateLimited if the group has a limit. If candidates were skipped or are unordered, a final row follows whose r_pid is NULL and whose r_ord is
-- the position of the last candidate that was examined. Its r_given_up lists the partitions whose next
-- message is given up and needs its dead letter, or is NULL.
--
-- r_blob is NULL for a segment that the caller has cached (p_known_*: partition, base offset and creation time), and
-- only its first TOAST chunk is read. If the other blobs exceed p_max_stored, the claim is rolled back, see
-- log_pop_reject_v1. The limit on decoded bytes does not cover them, because a slice is sent with its whole segment.
--
-- A batch ends before a segment whose encryption key the session lacks. If the claim takes nothing
-- else, it raises QE002 (invariant encryption-in-sql).
--
-- The caller pins the planner's settings as log_pop_list_v4 does. They keep the rows of the scans in index
-- order under any statistics. The scans are fetched row by row, so nothing beyond the budgets is locked.
CREATE OR REPLACE FUNCTION queen.log_claim_v2(
    p_queue          queen.queues,
    p_group          TEXT,
    p_pids           UUID[],
    p_names          TEXT[],
    p_skip_window    BOOLEAN, -- the caller has applied windowBuffer itself
    p_worker         TEXT,    -- the lease id
    p_concurrent     BOOLEAN, -- see log_consumers.concurrent
    p_budget         INTEGER, -- messages; at least one
    p_max_bytes      BIGINT,  -- decoded bytes (0 or less: 16 MiB); the first message is delivered whatever its size
    p_lease_seconds  INTEGER, -- 0 or less: the lease time of the queue
    p_auto_ack       BOOLEAN,
    p_max_partitions INTEGER, -- 0 or less: all
    p_sub_mode       TEXT,
    p_sub_from       TEXT,
    p_conflate       BOOLEAN,
    p_asked          BOOLEAN, -- the policy of conflation while none is stored
    p_known_pids     UUID[],
    p_known_bases    BIGINT[],
    p_known_times    TIMESTAMPTZ[],
    p_max_stored     BIGINT,  -- bytes; 0 or less: no limit
    p_worker_name    TEXT DEFAULT NULL,
    p_range_size     INTEGER DEFAULT NULL
)
RETURNS TABLE (r_ord INTEGER, r_pid UUID, r_last_offset BIGINT, r_attempt INTEGER,
               r_base BIGINT, r_start_idx INTEGER, r_take INTEGER, r_msg_count INTEGER, r_created_at TIMESTAMPTZ, r_blob BYTEA,
               r_given_up UUID[], r_history JSONB)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_active    BOOLEAN := queen.require_active_tenant_v1(p_queue.tenant_id);
    v_now       TIMESTAMPTZ := clock_timestamp();
    v_until     INTEGER := COALESCE(cardinality(p_pids), cardinality(p_names), 0); -- the last candidate to examine
    v_scan      REFCURSOR := queen.log_claim_scan_v1(p_queue, p_group, p_pids, p_names, 1, v_until, p_skip_window, p_auto_ack, v_now);
    v_contacted INTEGER; -- first contact has been tried up to this candidate
    v_given_up  UUID[];
    v_missing   TEXT; -- a key that the session lacks
    v_stored    BIGINT := 0; -- the bytes of the blobs
    v_served    INTEGER := 0; -- the last candidate that has delivered
    v_ordered   INTEGER := 0; -- how many ordered candidates have
    v_parts     FLOAT8[]; -- how the candidates divide what is left
    -- What is left of the budgets, and whether there is no message yet. The cap lets the product of two sizes fit a BIGINT.
    v_left      INTEGER := GREATEST(p_budget, 1);
    v_bytes     BIGINT := CASE WHEN p_max_bytes > 0 THEN LEAST(p_max_bytes, 2147483647) ELSE 16777216 END;
    v_empty     BOOLEAN := TRUE;
    -- The current candidate, batch and segment, besides the columns of the result.
    v_pid       UUID;
    v_name      TEXT;
    v_queue_id  UUID;
    v_cursor    TID;
    v_first     BIGINT;
    v_last      BIGINT;
    v_taken     INTEGER;
    v_allowed   BIGINT; -- the most messages of the batch, or NULL
    v_special   BOOLEAN;
    v_action    TEXT;
    v_conflated BOOLEAN;
    v_segments  REFCURSOR;
    v_clock_at  TIMESTAMPTZ;
    v_key_id    TEXT;
    v_only_for  TEXT;
    v_size      BIGINT;
    v_cost      BIGINT;
    -- An unordered candidate.
    u_again     BOOLEAN := FALSE; -- it is asked for a further batch
    u_giver     UUID; -- the cursor that gives the batch; NULL for an ordered candidate
    u_tried     UUID[] := '{}'; -- the cursors that have given or got messages
    u_new_first BOOLEAN;
    u_room      INTEGER; -- how many more ranges it may have
    u_tries     INTEGER; -- how many more cursors it may ask, some of which give nothing
    u_end       BIGINT;
    u_row       TID;
    u_size      INTEGER;
    u_ids       UUID[];
    u_rows      TID[];
    -- The limits. l_spent has the messages taken so far by queue and by share, and the arrays have them by cursor.
    l           queen.log_limits;
    l_group     INTEGER;
    l_share     BIGINT;
    l_allowed   INTEGER; -- what they allow the candidate, or NULL
    l_limited   TIMESTAMPTZ;
    l_spent     JSONB := '{}';
    l_queues    UUID[];
    l_shares    BIGINT[];
    l_cursors   UUID[];
    l_counts    INTEGER[];
    -- The number of leases, and each of them.
    v_n         INTEGER := 0;
    v_written   INTEGER;
    b_cursor    TID[];
    b_first     BIGINT[];
    b_last      BIGINT[];
    b_taken     INTEGER[];
    b_attempt   INTEGER[];
    b_seconds   INTEGER[];
    b_conflated BOOLEAN[];
    b_limited   TIMESTAMPTZ[];
BEGIN
    LOOP
        -- 1. Lock the next candidate, and find what its limits allow.
        IF NOT u_again THEN
            FETCH v_scan INTO r_ord, v_pid, v_name, v_queue_id, r_last_offset, v_cursor, v_first, r_attempt,
                r_base, r_msg_count, r_created_at, v_clock_at, v_key_id, r_blob, v_special;
            EXIT WHEN NOT FOUND;
            IF v_cursor IS NULL THEN
                CONTINUE WHEN r_ord <= v_contacted;
                CONTINUE WHEN EXISTS (SELECT FROM queen.log_consumer_of_v1(v_pid, p_group));
                v_contacted := queen.log_contact_candidates_v1(p_queue.id, p_group, p_pids, p_names, r_ord,
                    LEAST(NULLIF(GREATEST(p_max_partitions, 0), 0) - v_n, v_left), p_sub_mode, p_sub_from);
                CLOSE v_scan; -- only a new scan sees the cursor
                v_scan := queen.log_claim_scan_v1(p_queue, p_group, p_pids, p_names, r_ord, v_until, p_skip_window, p_auto_ack, v_now);
                CONTINUE;
            ELSIF v_queue_id IS DISTINCT FROM p_queue.id THEN -- never with p_names, which refer to p_queue
                SELECT * INTO p_queue FROM queen.queues AS q WHERE q.id = v_queue_id;
                v_active := queen.require_active_tenant_v1(p_queue.tenant_id);
                l := NULL;
                l_allowed := NULL;
            END IF;
            IF queen.log_may_limit_v1(p_queue) THEN
                IF l.queue_id IS NULL THEN
                    SELECT a.* INTO l FROM queen.log_lock_limits_v1(p_queue.id, p_group) AS a;
                    l_group := queen.log_group_allowance_v1(l) - COALESCE((l_spent ->> p_queue.id::TEXT)::INT, 0);
                END IF;
                IF l_group <= 0 THEN
                    v_until := GREATEST(r_ord - 1, 1); -- a broker needs the state of one candidate
                    EXIT;
                ELSIF v_parts IS NULL AND l_group > 1 AND v_until > 1 THEN
                    v_parts := queen.log_allowance_parts_v1(p_queue, p_pids, p_names, p_max_partitions);
                END IF;
                SELECT a.r_share, LEAST(a.r_messages, queen.log_part_of_v1(l_group, v_parts[r_ord])) INTO l_share, l_allowed
                FROM queen.log_candidate_allowance_v1(l, v_pid, v_name, l_spent) AS a;
                CONTINUE WHEN l_allowed <= 0;
            END IF;
        END IF;

        -- 2. Apply the rare rules.
        r_pid := v_pid;
        r_history := NULL;
        v_conflated := NULL;
        u_giver := NULL;
        v_allowed := CASE WHEN l.max_running IS NULL AND l.share_max_running IS NULL THEN l_allowed ELSE 1 END;
        IF v_special OR p_conflate THEN
            IF u_again OR queen.log_unordered_v1(v_pid)
               AND NOT (p_conflate IS TRUE AND COALESCE(queen.log_conflates_v1(p_queue.tenant_id, p_queue.id, p_group), p_asked)) THEN
                IF NOT u_again THEN
                    u_room := LEAST(NULLIF(GREATEST(p_max_partitions, 0), 0) - v_n, v_left, CASE WHEN p_range_size IS NULL THEN 1 END);
                    IF v_parts IS NULL AND u_room > 1 AND v_until > 1 THEN
                        v_parts := queen.log_allowance_parts_v1(p_queue, p_pids, p_names, p_max_partitions);
                    END IF;
                    u_room := queen.log_part_of_v1(u_room, v_parts[r_ord]);
                    u_tries := u_room + 16;
                    u_new_first := random() < 0.5; -- so that neither retries nor new messages can hold the others up
                END IF;
                u_giver := queen.log_next_giver_v1(v_pid, p_group, r_last_offset, u_new_first, u_tried, NOT u_again, v_now);
                u_tries := u_tries - 1;
                u_again := u_giver IS NOT NULL AND u_tries >= 0;
                CONTINUE WHEN NOT u_again;
                u_tried := u_tried || u_giver;
            END IF;
            LOOP
                SELECT * INTO v_action, v_conflated, v_first, r_attempt, r_base, r_msg_count, r_created_at, v_clock_at, v_key_id, r_blob, u_end, u_row
                FROM queen.log_claim_start_v1(p_queue, v_pid, COALESCE(u_giver, v_pid), r_last_offset, p_group, p_auto_ack,
                    p_conflate AND u_giver IS NULL, p_asked, p_skip_window, v_now);
                EXIT WHEN v_action IS DISTINCT FROM 'updated';
                v_cursor := (SELECT n.r_row FROM queen.log_cursor_row_v1(v_pid, p_group) AS n);
            END LOOP;
            IF v_action = 'given up' THEN
                v_given_up := v_given_up || COALESCE(u_giver, v_pid);
            ELSIF v_action = 'alone' AND v_empty THEN
                v_left := 1;
            ELSIF v_action = 'alone' THEN
                v_until := GREATEST(r_ord - 1, v_served); -- so that the caller offers this candidate first next time
                EXIT;
            END IF;
            CONTINUE WHEN v_first IS NULL OR v_action = 'given up';
            r_last_offset := GREATEST(r_last_offset, r_base + r_msg_count - 1); -- it may have been pushed since the scan began
            IF v_special AND u_giver IS DISTINCT FROM v_pid THEN
                r_history := queen.log_claim_history_v1(COALESCE(u_giver, v_pid), p_group, v_action = 'alone', CASE WHEN v_conflated THEN v_first END);
            END IF;
        END IF;
        IF u_giver IS NOT NULL THEN
            r_history := COALESCE(r_history, '{}');
            v_allowed := LEAST(COALESCE(u_end, r_last_offset) - v_first + 1, v_left, l_allowed);
            IF NOT p_auto_ack THEN
                u_size := CASE WHEN l.max_running IS NOT NULL OR l.share_max_running IS NOT NULL THEN 1
                               WHEN p_range_size > 0 THEN LEAST(p_range_size, v_allowed) ELSE (v_allowed + u_room - 1) / u_room END;
                v_allowed := LEAST(v_allowed, u_size::BIGINT * u_room);
                IF u_row IS NOT NULL AND v_first = u_end THEN -- a single message keeps its range, with its retries
                    u_ids := ARRAY[u_giver];
                    u_rows := ARRAY[u_row];
                ELSE
                    SELECT * INTO u_ids, u_rows FROM queen.log_take_ranges_v1(v_pid, p_group, v_first, ((v_allowed + u_size - 1) / u_size)::INT, u_tried);
                    u_tried := u_tried || u_ids;
                END IF;
                r_pid := u_ids[1];
                r_history := r_history || jsonb_build_object('ranges', u_ids, 'rangeSize', u_size);
            END IF;
        END IF;
        IF l_allowed IS NOT NULL THEN
            r_history := COALESCE(r_history, '{}') || '{"rateLimited": true}';
        END IF;

        -- 3. Take slices up to the first segment that is hidden, too large or for another group (invariant delay-is-a-prefix).
        v_taken := 0;
        LOOP
            IF p_queue.delayed_processing > 0 OR v_key_id IS NOT NULL THEN
                EXIT WHEN queen.log_delayed_v1(r_created_at, v_clock_at, p_queue.delayed_processing, v_now);
                IF NOT queen.has_key_v1(v_key_id) THEN
                    v_missing := v_key_id;
                    EXIT;
                END IF;
            END IF;
            r_start_idx := GREATEST(v_first - r_base, 0);
            r_take := LEAST(r_msg_count - r_start_idx, v_left, v_allowed - v_taken);
            -- SQL cannot decode a segment, so all its messages count as equally large.
            v_size := LEAST(queen.log_blob_size(r_blob), 2147483647);
            v_cost := v_size * r_take / r_msg_count;
            IF v_cost > v_bytes THEN
                r_take := GREATEST(v_bytes * r_msg_count / v_size, v_empty::int);
            END IF;
            v_bytes := v_bytes - v_cost;
            EXIT WHEN r_take = 0;
            IF r_created_at = ANY (p_known_times) THEN
                IF array_positions(p_known_times, r_created_at) && array_positions(p_known_pids, v_pid)
                   AND array_positions(p_known_bases, r_base) && array_positions(p_known_pids, v_pid) THEN
                    r_blob := NULL;
                END IF;
            END IF;
            v_stored := v_stored + COALESCE(octet_length(r_blob), 0);
            RETURN NEXT;
            r_history := NULL;
            v_empty := FALSE;
            v_left := v_left - r_take;
            v_taken := v_taken + r_take;
            v_last := r_base + r_start_idx + r_take - 1;
            EXIT WHEN v_last >= r_last_offset OR v_left = 0 OR v_bytes <= 0 OR v_taken = v_allowed;
            v_segments := COALESCE(v_segments, queen.log_claim_segments_v1(v_pid, v_last, r_last_offset));
            FETCH v_segments INTO r_base, r_msg_count, r_created_at, v_clock_at, v_key_id, r_blob, v_only_for;
            EXIT WHEN NOT FOUND OR v_only_for <> p_group OR v_conflated OR u_giver IS NOT NULL AND r_base > v_last + 1;
        END LOOP;
        IF v_segments IS NOT NULL THEN
            CLOSE v_segments;
            v_segments := NULL;
        END IF;

        -- 4. Record the batch. A full claim stops before the next fetch, which may lock another cursor.
        IF v_taken > 0 THEN
            v_served := r_ord;
            l_limited := CASE WHEN l.partition_rate IS NOT NULL THEN queen.log_partition_spent_v1(p_queue.id, v_pid, p_group, v_taken) END;
            IF u_giver IS NULL OR p_auto_ack THEN
                u_ids := ARRAY[v_pid];
                u_rows := ARRAY[CASE WHEN u_giver IS NULL THEN v_cursor END];
                u_size := v_taken;
            END IF;
            FOR i IN 1..(v_taken + u_size - 1) / u_size LOOP
                v_n := v_n + 1;
                b_cursor[v_n] := u_rows[i];
                b_first[v_n] := v_first + (i - 1) * u_size;
                b_taken[v_n] := LEAST(u_size, v_taken - (i - 1) * u_size);
                b_last[v_n] := CASE WHEN i * u_size >= v_taken THEN v_last ELSE b_first[v_n] + u_size - 1 END;
                b_attempt[v_n] := r_attempt;
                b_seconds[v_n] := p_queue.lease_time;
                b_conflated[v_n] := v_conflated;
                b_limited[v_n] := CASE WHEN u_giver IS NULL THEN l_limited END;
                IF l_allowed IS NOT NULL THEN
                    l_queues := l_queues || p_queue.id;
                    l_shares := l_shares || l_share;
                    l_cursors := l_cursors || CASE WHEN NOT p_auto_ack THEN u_ids[i] END;
                    l_counts := l_counts || b_taken[v_n];
                END IF;
            END LOOP;
            IF l_allowed IS NOT NULL THEN
                l_spent := queen.log_count_spent_v1(l_spent, p_queue.id, l_share, v_taken);
                l_group := l_group - v_taken;
                l_allowed := l_allowed - v_taken;
            END IF;
            IF u_giver IS NOT NULL THEN
                PERFORM queen.log_assigned_v1(v_pid, p_group, u_giver, u_ids[1] = u_giver, v_first, v_last,
                    CASE WHEN NOT p_auto_ack THEN queen.log_lease_end_v1(v_now, p_lease_seconds, p_queue.lease_time) END, l_limited, v_now);
                u_room := u_room - (v_taken + u_size - 1) / u_size;
                u_again := u_room > 0 AND (l_allowed > 0) IS NOT FALSE;
            ELSIF NOT queen.log_unordered_v1(v_pid) THEN
                v_ordered := v_ordered + 1;
            END IF;
        END IF;
        IF NOT v_empty AND (v_left = 0 OR v_bytes <= 0 OR v_n = p_max_partitions) THEN
            v_until := v_served;
            EXIT;
        END IF;
    END LOOP;
    CLOSE v_scan;

    IF p_max_stored > 0 AND v_stored > p_max_stored THEN
        PERFORM queen.log_pop_reject_v1(v_stored);
    ELSIF v_n > 0 THEN
        IF l_queues IS NOT NULL THEN
            v_now := clock_timestamp(); -- the lease gets the same time, from which a refund counts
            PERFORM queen.log_spend_v2(p_group, l_queues, l_shares, l_cursors, l_counts, v_now);
        END IF;
        v_written := queen.log_claim_lease_v2(b_cursor, b_first, b_last, b_taken, b_attempt, b_seconds, b_conflated, b_limited,
            p_worker, p_worker_name, p_concurrent, p_lease_seconds, v_n = 1, p_auto_ack, v_now);
        ASSERT v_written = cardinality(array_remove(b_cursor, NULL)), 'QPOP a locked cursor has moved';
    ELSIF v_missing IS NOT NULL THEN
        PERFORM queen.require_key_v1(v_missing);
    END IF;
    IF v_until > v_ordered THEN
        r_ord := v_until;
        r_pid := NULL;
        r_given_up := v_given_up;
        RETURN NEXT;
    END IF;
END
$$;
