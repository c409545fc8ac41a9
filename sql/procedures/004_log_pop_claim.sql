-- The claim rule. Every pop calls log_claim_v1, which chooses the messages to deliver and writes
-- the lease, or moves the cursor under autoAck. log_claimable_at_v1 decides whether and when a
-- cursor can be claimed. A new reason to hold messages back belongs in these two functions.
--
-- Acks end leases and log_renew_lanes_v1 extends them (005). log_undo_auto_ack_v1 (010) turns an
-- autoAck claim that could not be delivered into a lease.
--
-- Locks: log_consumers rows FOR UPDATE SKIP LOCKED in the order of the candidates, and the locks of
-- log_first_contact_v1 and log_check_deliveries_v1. A claim never waits, so any order is safe.
--
-- Re-applying is safe because each function is replaced, or dropped and created in one transaction.

-- Returns the time from which a cursor can be claimed: p_now if it can be claimed now,
-- infinity if it is held without an end, and NULL if it is leased or has no offset left. c is NULL
-- for a group that has no cursor yet.
--
-- windowBuffer and delayedProcessing both count from the oldest unconsumed message, so later
-- writes never postpone a claim. The body is a single expression, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_claimable_at_v1(
    q queen.queues, p_pid UUID, p_name TEXT, p_last_offset BIGINT, p_group TEXT, c queen.log_consumers,
    p_skip_window BOOLEAN, p_now TIMESTAMPTZ)
RETURNS TIMESTAMPTZ
LANGUAGE sql STABLE
AS $$
    SELECT CASE
        WHEN p_last_offset <= COALESCE(c.committed, -1) OR c.worker_id IS NOT NULL AND c.lease_expires_at >= p_now THEN NULL
        ELSE GREATEST(
            p_now,
            queen.log_held_until_v1(q.id, q.has_pauses, p_group, p_name, c),
            CASE WHEN q.delayed_processing > 0 OR q.window_buffer > 0 AND p_skip_window IS NOT TRUE THEN
                queen.log_next_delay_start_v1(p_pid, COALESCE(c.committed, -1) + 1,
                    GREATEST(q.delayed_processing, CASE WHEN p_skip_window IS NOT TRUE THEN q.window_buffer END))
                + make_interval(secs => GREATEST(q.delayed_processing, CASE WHEN p_skip_window IS NOT TRUE THEN q.window_buffer END))
            END) END
$$;

-- Finds a partition and its queue, by p_pid or else by p_queue_id and p_name. The function is
-- inlined into lateral joins, and every lookup in it uses a key whatever the statistics say.
CREATE OR REPLACE FUNCTION queen.log_candidate_v1(p_pid UUID, p_queue_id UUID, p_name TEXT)
RETURNS TABLE (id UUID, name TEXT, last_offset BIGINT, log_start BIGINT, queue queen.queues)
LANGUAGE sql STABLE
AS $$
    SELECT p.id, p.name, p.last_offset, p.log_start, (SELECT q FROM queen.queues AS q WHERE q.id = p.queue_id)
    FROM (
        SELECT x.id, x.name, x.last_offset, x.log_start, x.queue_id FROM queen.log_partitions AS x WHERE x.id = p_pid
        UNION ALL
        SELECT x.id, x.name, x.last_offset, x.log_start, x.queue_id FROM queen.log_partition_named_v1(p_queue_id, p_name) AS x
    ) AS p
    OFFSET 0
$$;

-- Claims messages for a group from candidate partitions, in their order. The candidates are p_pids,
-- or else p_names in the queue p_queue_id; none may occur twice. A candidate that cannot be claimed,
-- or whose cursor another transaction has locked, is skipped.
--
-- A request is one element of each of p_workers to p_skip_window. A single request takes from up to
-- p_max_partitions candidates (0 or less: all) until a budget is spent. Several requests are fused
-- pops, and each takes from the candidate at its own position.
--
-- With p_first_contact, a candidate in which the group has no cursor gets one, see log_pop_seed_v1.
--
-- With p_conflate, a group that conflates gets only the newest visible message of each partition. A
-- partition that maxDeliveries suspects delivers one message, and is the only one in its request.
--
-- Each row is a slice of a segment, in the order of delivery; r_ord is the position of its
-- candidate. If candidates were skipped, a final row follows whose r_pid is NULL and whose r_ord is
-- the position of the last candidate that was examined. Its r_given_up lists the partitions whose next
-- message is given up and needs its dead letter, or is NULL.
--
-- A batch ends before a segment whose encryption key the session lacks. If the claim takes nothing
-- else, it raises QE002 (invariant encryption-in-sql).
--
-- One query locks the cursors and reads the segments. It is fetched row by row, so nothing beyond
-- the budgets is locked or read. The settings keep its rows in index order under any statistics: a
-- bitmap scan would fetch and sort the whole backlog.
BEGIN;
DROP FUNCTION IF EXISTS queen.log_claim_v1(TEXT, UUID[], UUID, TEXT[], TEXT[], INTEGER[], BIGINT[], INTEGER[], BOOLEAN[], BOOLEAN, INTEGER,
                                           BOOLEAN, TEXT, TEXT);
CREATE OR REPLACE FUNCTION queen.log_claim_v1(
    p_group          TEXT,
    p_pids           UUID[],
    p_queue_id       UUID,
    p_names          TEXT[],
    p_workers        TEXT[],    -- lease ids
    p_budgets        INTEGER[], -- messages; at least one
    p_max_bytes      BIGINT[],  -- decoded bytes; the first message is delivered whatever its size
    p_lease_seconds  INTEGER[], -- 0 or less: the lease time of the queue
    p_skip_window    BOOLEAN[], -- the caller has applied windowBuffer itself
    p_auto_ack       BOOLEAN,
    p_max_partitions INTEGER,
    p_first_contact  BOOLEAN,
    p_sub_mode       TEXT,
    p_sub_from       TEXT,
    p_conflate       BOOLEAN DEFAULT FALSE
)
RETURNS TABLE (r_ord INTEGER, r_pid UUID, r_name TEXT, r_last_offset BIGINT, r_attempt INTEGER,
               r_base BIGINT, r_start_idx INTEGER, r_take INTEGER, r_msg_count INTEGER, r_created_at TIMESTAMPTZ, r_blob BYTEA,
               r_given_up UUID[])
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_now       TIMESTAMPTZ := clock_timestamp();
    v_count     INTEGER := COALESCE(cardinality(p_pids), cardinality(p_names), 0);
    v_requests  INTEGER := cardinality(p_workers);
    v_max       INTEGER := CASE WHEN p_max_partitions > 0 THEN p_max_partitions ELSE 2147483647 END;
    -- The remaining budgets of the current request.
    v_left      INTEGER := GREATEST(p_budgets[1], 1);
    v_bytes     BIGINT := GREATEST(p_max_bytes[1], 1);
    v_scan      REFCURSOR;
    v_from      INTEGER := 1; -- the candidate at which the next scan starts
    v_contacted INTEGER := CASE WHEN p_first_contact THEN 0 ELSE v_count END; -- no first contact up to this candidate
    v_new       UUID[];
    v_missing   TEXT; -- a key that the session lacks
    v_given_up  UUID[];
    -- The current row of the scan.
    v_cursor    TID;
    v_suspect   BOOLEAN;
    v_check     TEXT;
    v_attempt   INTEGER;
    v_seconds   INTEGER;
    v_hidden    BOOLEAN;
    v_key_id    TEXT;
    v_size      BIGINT;
    v_cost      BIGINT;
    -- The batches, one for each partition that is served.
    v_n         INTEGER := 0;
    b_ord       INTEGER[];
    b_cursor    TID[];
    b_first     BIGINT[];
    b_last      BIGINT[];
    b_messages  INTEGER[];
    b_attempt   INTEGER[];
    b_seconds   INTEGER[];
    b_conflated BOOLEAN[]; -- by the position of the candidate
    v_written   INTEGER;
BEGIN
    WHILE v_from <= v_count AND (v_requests > 1 OR v_left > 0 AND v_bytes > 0 AND v_n < v_max) LOOP
        OPEN v_scan NO SCROLL FOR
            SELECT u.ord, p.id, p.name, p.last_offset, c.ctid, s.base_offset, GREATEST(c.wanted - s.base_offset, 0)::int,
                   (s.end_offset - s.base_offset + 1)::int, s.created_at, s.blob, LEAST(queen.log_blob_size(s.blob), 2147483647),
                   -- A batch that starts where the previous one started is a redelivery.
                   CASE WHEN c.attempt_offset = GREATEST(c.wanted, s.base_offset) AND p_auto_ack IS NOT TRUE THEN c.attempt_count + 1 ELSE 1 END,
                   CASE WHEN p_lease_seconds[u.request] > 0 THEN p_lease_seconds[u.request]
                        WHEN (p.queue).lease_time > 0 THEN (p.queue).lease_time ELSE 60 END,
                   (p.queue).delayed_processing > 0 AND queen.log_delay_start_v1(s.created_at, s.clock_at, (p.queue).delayed_processing)
                       > v_now - make_interval(secs => (p.queue).delayed_processing),
                   s.key_id, c.suspect
            FROM (SELECT i AS ord, LEAST(i, v_requests) AS request FROM generate_series(v_from, v_count) AS i) AS u
            CROSS JOIN LATERAL queen.log_candidate_v1(p_pids[u.ord], p_queue_id, p_names[u.ord]) AS p
            LEFT JOIN LATERAL (
                SELECT x.ctid, x.committed + 1 AS wanted, x.attempt_offset, x.attempt_count,
                       queen.log_suspect_v1((p.queue).max_deliveries, x) AS suspect
                FROM queen.log_consumers AS x
                WHERE x.partition_id = p.id AND x.consumer_group = p_group
                  AND queen.log_claimable_at_v1(p.queue, p.id, p.name, p.last_offset, p_group, x, p_skip_window[u.request], v_now) <= v_now
                FOR UPDATE SKIP LOCKED) AS c ON TRUE
            LEFT JOIN LATERAL (
                SELECT g.base_offset, g.end_offset, g.created_at, g.clock_at, g.blob, g.key_id
                FROM queen.log_segments AS g
                WHERE g.partition_id = p.id AND g.end_offset >= c.wanted
                  AND g.base_offset >= COALESCE((
                      SELECT h.base_offset FROM queen.log_segments AS h
                      WHERE h.partition_id = p.id AND h.base_offset <= c.wanted
                      ORDER BY h.base_offset DESC LIMIT 1), c.wanted)
                  -- The scan goes on after a fused request has its batch, so the range must end with the
                  -- budget. Offsets have no holes from log_start on.
                  AND g.base_offset < CASE WHEN v_requests > 1 THEN GREATEST(c.wanted, p.log_start) + GREATEST(p_budgets[u.request], 1)
                                           ELSE 9223372036854775807 END
                ORDER BY g.base_offset) AS s ON TRUE
            WHERE c.ctid IS NOT NULL OR u.ord > v_contacted AND (SELECT 1 FROM queen.log_consumer_of_v1(p.id, p_group)) IS NULL;
        v_from := v_count + 1;

        LOOP
            FETCH v_scan INTO r_ord, r_pid, r_name, r_last_offset, v_cursor, r_base, r_start_idx, r_msg_count, r_created_at, r_blob,
                              v_size, v_attempt, v_seconds, v_hidden, v_key_id, v_suspect;
            EXIT WHEN NOT FOUND OR v_n = v_max AND r_ord > b_ord[v_n];

            IF r_base IS NULL THEN
                IF v_cursor IS NULL THEN
                    -- The group has no cursor here. Create as many as can still be served, and scan again.
                    SELECT array_agg(x.id), COALESCE(max(x.ord), r_ord) INTO v_new, v_contacted
                    FROM (
                        SELECT p.id, i AS ord FROM generate_series(r_ord, v_count) AS i
                        CROSS JOIN LATERAL queen.log_candidate_v1(p_pids[i], p_queue_id, p_names[i]) AS p
                        WHERE (SELECT 1 FROM queen.log_consumer_of_v1(p.id, p_group)) IS NULL
                        LIMIT CASE WHEN v_requests = 1 THEN LEAST(v_max - v_n, v_left) END) AS x;
                    PERFORM queen.log_first_contact_v1(v_new, p_group, p_sub_mode, p_sub_from);
                    v_from := r_ord;
                    EXIT;
                END IF;
                -- If retention has emptied the partition, move the cursor to the end of the log.
                UPDATE queen.log_consumers AS c SET committed = r_last_offset
                WHERE c.ctid = v_cursor AND NOT EXISTS (SELECT FROM queen.log_segments AS s WHERE s.partition_id = r_pid);
                CONTINUE;
            END IF;

            IF v_requests > 1 AND r_ord IS DISTINCT FROM b_ord[v_n] THEN
                v_left := GREATEST(p_budgets[r_ord], 1);
                v_bytes := p_max_bytes[r_ord];
            END IF;
            IF (v_suspect OR p_conflate) AND r_ord IS DISTINCT FROM b_ord[v_n] THEN
                IF v_suspect THEN
                    v_check := queen.log_check_deliveries_v1(r_pid, p_group);
                    IF v_check = 'given up' THEN
                        v_given_up := v_given_up || r_pid;
                    END IF;
                    IF v_check <> 'alone' THEN
                        v_from := CASE v_check WHEN 'updated' THEN r_ord ELSE r_ord + 1 END;
                        EXIT;
                    ELSIF v_requests = 1 AND v_n > 0 THEN
                        -- End the claim here, so that the caller can offer this candidate first next time.
                        v_count := r_ord - 1;
                        EXIT;
                    END IF;
                    v_left := 1;
                END IF;
                IF p_conflate AND queen.log_partition_conflates_v1(r_pid, p_group) THEN
                    b_conflated[r_ord] := TRUE;
                    v_from := r_ord + 1;
                    SELECT * INTO r_base, r_msg_count, r_created_at, r_blob, v_size, v_key_id, v_attempt
                    FROM queen.log_newest_visible_v1(r_pid, p_group, v_now);
                    EXIT WHEN NOT FOUND; -- retention has deleted it since the scan began
                    r_start_idx := r_msg_count - 1;
                    r_last_offset := GREATEST(r_last_offset, r_base + r_start_idx); -- it may have been pushed since then
                END IF;
            END IF;
            IF v_key_id IS NOT NULL THEN
                IF NOT v_hidden AND NOT queen.has_key_v1(v_key_id) THEN
                    v_hidden := TRUE;
                    v_missing := v_key_id;
                END IF;
            END IF;
            -- SQL cannot decode a segment, so all its messages count as equally large.
            r_take := CASE WHEN v_hidden THEN 0 ELSE LEAST(r_msg_count - r_start_idx, v_left) END;
            v_cost := v_size * r_take / r_msg_count;
            IF v_cost > v_bytes AND r_take > 0 THEN
                r_take := GREATEST(v_bytes * r_msg_count / GREATEST(v_size, 1), (v_n = 0 OR v_requests > 1 AND r_ord <> b_ord[v_n])::int);
            END IF;
            v_bytes := v_bytes - v_cost;
            IF r_take = 0 THEN
                -- A batch ends at the first segment that is hidden or too large (invariant delay-is-a-prefix).
                v_from := r_ord + 1;
                EXIT;
            END IF;

            IF r_ord IS DISTINCT FROM b_ord[v_n] THEN
                v_n := v_n + 1;
                r_attempt := v_attempt;
                b_ord[v_n] := r_ord;
                b_cursor[v_n] := v_cursor;
                b_first[v_n] := r_base + r_start_idx;
                b_attempt[v_n] := v_attempt;
                b_seconds[v_n] := v_seconds;
            END IF;
            b_last[v_n] := r_base + r_start_idx + r_take - 1;
            IF p_auto_ack THEN
                b_messages[v_n] := COALESCE(b_messages[v_n], 0) + r_take;
            END IF;
            v_left := v_left - r_take;
            RETURN NEXT;
            -- Stop before the next fetch, which may lock another cursor. After a conflated batch, the scan
            -- starts again at the next candidate.
            EXIT WHEN b_conflated[r_ord] OR v_requests = 1 AND (v_left <= 0 OR v_bytes <= 0 OR v_n = v_max AND b_last[v_n] >= r_last_offset);
        END LOOP;
        CLOSE v_scan;
    END LOOP;

    -- A locked row keeps its ctid.
    IF v_n > 0 THEN
        IF p_auto_ack THEN
            UPDATE queen.log_consumers AS c
            SET committed = b_last[i], total_consumed = c.total_consumed + b_messages[i],
                worker_id = NULL, batch_end = NULL, lease_acquired_at = NULL, lease_expires_at = NULL,
                retry_at = NULL, failed_at = NULL, last_error = NULL, failed_attempts = NULL, conflated = NULL, alone = NULL,
                superseded = queen.log_supersede_v1(c.superseded, c.worker_id)
            FROM generate_series(1, v_n) AS i
            WHERE c.ctid = b_cursor[i];
        ELSE
            UPDATE queen.log_consumers AS c
            SET worker_id = p_workers[LEAST(b_ord[i], v_requests)], batch_end = b_last[i],
                lease_acquired_at = v_now, lease_expires_at = v_now + make_interval(secs => b_seconds[i]),
                attempt_offset = CASE WHEN b_conflated[b_ord[i]] THEN c.committed + 1 ELSE b_first[i] END, attempt_count = b_attempt[i],
                retry_at = NULL, failed_at = NULL, last_error = NULL, failed_attempts = NULL, conflated = b_conflated[b_ord[i]],
                alone = (v_requests > 1 OR v_n = 1) AND b_first[i] = b_last[i],
                superseded = queen.log_supersede_v1(c.superseded, c.worker_id)
            FROM generate_series(1, v_n) AS i
            WHERE c.ctid = b_cursor[i];
        END IF;
        GET DIAGNOSTICS v_written = ROW_COUNT;
        ASSERT v_written = v_n, 'QPOP a locked cursor has moved';
    ELSIF v_missing IS NOT NULL THEN
        PERFORM queen.require_key_v1(v_missing);
    END IF;

    r_ord := CASE WHEN v_requests = 1 AND (v_left <= 0 OR v_bytes <= 0 OR v_n = v_max) THEN b_ord[v_n] ELSE v_count END;
    IF r_ord > v_n THEN
        r_pid := NULL;
        r_given_up := v_given_up;
        RETURN NEXT;
    END IF;
END
$$;
COMMIT;
