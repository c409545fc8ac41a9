-- Receiving from an SQS queue, and finding the queues for which receives need wait no longer.
--
-- Locks: in a standard queue, open messages with SKIP LOCKED. In a FIFO queue, first the cursors of repeated attempts, by
-- partition id, and then other cursors with SKIP LOCKED.
--
-- Deleted rows stay in the index until the next vacuum, where every scan would pass over them. A broker therefore
-- passes p_from, before which it has seen no row, and scans from the start only now and then.

-- Returns the partitions in which SQS consumers are paused, or NULL if they are paused in the whole queue.
CREATE OR REPLACE FUNCTION queen.sqs_paused_v1(p_queue_id UUID)
RETURNS UUID[]
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN CASE WHEN NOT EXISTS (SELECT FROM queen.log_group_pause_v1(p_queue_id, '__sqs__')) THEN ARRAY(
        SELECT p.id FROM queen.log_pauses AS z CROSS JOIN LATERAL queen.log_logs_named_v1(p_queue_id, z.partition_name) AS p
        WHERE z.queue_id = p_queue_id AND z.consumer_group = '__sqs__' AND z.paused_until > now()) END;
END
$$;

-- Lists the rows from which a receive can take, beginning with the one that has been visible longest. The body is a single
-- SELECT, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.sqs_candidates_v1(p_queue_id UUID, p_from TIMESTAMPTZ, p_now TIMESTAMPTZ, p_paused UUID[], p_before TIMESTAMPTZ)
RETURNS TABLE (r_pid UUID, r_last BIGINT, r_visible_at TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT m.partition_id, m.last_offset, m.visible_at FROM queen.sqs_messages AS m
    WHERE m.queue_id = p_queue_id AND m.blocked = FALSE AND m.visible_at BETWEEN p_from AND p_now
      AND p_paused IS NOT NULL AND m.partition_id <> ALL (p_paused) AND (m.stored_at > p_before) IS NOT TRUE
    ORDER BY m.visible_at, m.first_offset
$$;

-- Returns those of some queues that have a message to receive, or are no SQS queues any more.
CREATE OR REPLACE FUNCTION queen.sqs_ready_v1(p_queue_ids UUID[])
RETURNS UUID[]
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
    RETURN ARRAY(
        SELECT u.id FROM unnest(p_queue_ids) AS u (id)
        LEFT JOIN LATERAL (
            SELECT x.has_sqs, CASE WHEN x.has_pauses THEN queen.sqs_paused_v1(x.id) ELSE '{}' END AS paused
            FROM queen.queues AS x WHERE x.id = u.id OFFSET 0) AS q ON TRUE
        WHERE q.has_sqs IS NOT TRUE OR (SELECT TRUE FROM queen.sqs_candidates_v1(u.id, '-infinity', now(), q.paused, NULL) LIMIT 1));
END
$$;

-- Hides the messages of repeated attempts again, and lists them with the positions of their requests. An attempt can be
-- repeated for 5 minutes, while none of its messages has been deleted, changed or received again.
CREATE OR REPLACE FUNCTION queen.sqs_repeat_v1(
    p_queue_id UUID, p_attempts TEXT[], p_seconds INT[], OUT r_requests INT[], OUT r_pids UUID[], OUT r_offsets BIGINT[])
LANGUAGE plpgsql
AS $$
DECLARE
    v_pids UUID[] := ARRAY(
        SELECT m.partition_id FROM queen.sqs_messages AS m WHERE m.attempt_id = ANY (p_attempts) AND (m.queue_id = p_queue_id) IS TRUE);
    v_now  TIMESTAMPTZ;
BEGIN
    IF v_pids = '{}' THEN
        RETURN;
    END IF;
    v_pids := queen.sqs_lock_cursors_v1(p_queue_id, v_pids);
    v_now := clock_timestamp();
    WITH earlier AS (
        SELECT m.ctid AS place, array_position(p_attempts, m.attempt_id) AS request,
               count(*) OVER (PARTITION BY m.attempt_id) = m.attempt_size AND m.received_at > v_now - INTERVAL '5 minutes' AS intact
        FROM queen.sqs_messages AS m WHERE m.attempt_id = ANY (p_attempts) AND (m.partition_id = ANY (v_pids)) IS TRUE
    ), forgotten AS (
        UPDATE queen.sqs_messages AS m SET attempt_id = NULL FROM earlier AS e WHERE m.ctid = e.place AND NOT e.intact
    ), hidden AS (
        UPDATE queen.sqs_messages AS m SET changed_at = v_now, visible_at = v_now + make_interval(secs => p_seconds[e.request])
        FROM earlier AS e WHERE m.ctid = e.place AND e.intact
        RETURNING e.request, m.partition_id, m.last_offset, ARRAY[e.request, m.attempt_position] AS rank
    )
    SELECT array_agg(h.request ORDER BY h.rank), array_agg(h.partition_id ORDER BY h.rank), array_agg(h.last_offset ORDER BY h.rank)
    INTO r_requests, r_pids, r_offsets FROM hidden AS h;
END
$$;

-- Chooses and locks messages for requests that want p_counts each. The results have one element per message: the position
-- of its request, its address, and the last offset of its row. Up to p_moves messages get the request 0, because they must move to
-- another queue: those that have had p_max_receives or, with p_before, all that were stored by then.
--
-- A group of a FIFO queue goes to one request, from its first open message up to one that is hidden.
CREATE OR REPLACE FUNCTION queen.sqs_choose_v1(
    p_queue_id UUID, p_fifo BOOLEAN, p_from TIMESTAMPTZ, p_now TIMESTAMPTZ, p_paused UUID[], p_before TIMESTAMPTZ,
    p_counts INT[], p_moves INT, p_max_receives INT,
    OUT r_requests INT[], OUT r_pids UUID[], OUT r_offsets BIGINT[], OUT r_lasts BIGINT[])
LANGUAGE plpgsql
AS $$
DECLARE
    v_scan    REFCURSOR;
    v_request INT := 1;
    v_n       INT := 0;
    -- The current candidate, and the request that has taken from it.
    v_pid     UUID;
    v_last    BIGINT;
    v_cursor  BIGINT;
    v_rows    queen.sqs_messages[];
    v_owner   INT;
    v_to      INT;
    m         queen.sqs_messages;
    f         queen.sqs_fairness;
BEGIN
    IF NOT p_fifo AND p_before IS NULL THEN
        SELECT x.* INTO f FROM queen.sqs_fairness AS x WHERE x.queue_id = p_queue_id;
    END IF;
    -- The scans are fetched row by row, so nothing beyond the requests is locked.
    IF p_fifo THEN
        OPEN v_scan NO SCROLL FOR
            SELECT k.r_pid, k.r_last, c.committed FROM queen.sqs_candidates_v1(p_queue_id, p_from, p_now, p_paused, p_before) AS k
            CROSS JOIN LATERAL (
                SELECT x.committed FROM queen.log_consumers AS x WHERE queen.log_is_cursor_v1(x, k.r_pid, '__sqs__')
                ORDER BY x.epoch DESC LIMIT 1 FOR UPDATE SKIP LOCKED) AS c;
    ELSIF f.noisy <> '{}' THEN
        OPEN v_scan NO SCROLL FOR
            SELECT l.* FROM queen.sqs_fair_candidates_v1(p_queue_id, p_from, p_now, p_paused, f.noisy, f.quiet_from) AS k
            CROSS JOIN LATERAL (
                SELECT ARRAY[x] FROM queen.sqs_messages AS x WHERE x.partition_id = k.r_pid AND x.last_offset = k.r_last
                FOR NO KEY UPDATE SKIP LOCKED) AS l;
    ELSE
        OPEN v_scan NO SCROLL FOR
            SELECT l.* FROM queen.sqs_candidates_v1(p_queue_id, p_from, p_now, p_paused, p_before) AS k
            CROSS JOIN LATERAL (
                SELECT ARRAY[x] FROM queen.sqs_messages AS x WHERE x.partition_id = k.r_pid AND x.last_offset = k.r_last
                FOR NO KEY UPDATE SKIP LOCKED) AS l;
    END IF;
    <<candidates>>
    WHILE p_moves > 0 AND 0 < ANY (p_counts) LOOP
        IF p_fifo THEN
            FETCH v_scan INTO v_pid, v_last, v_cursor;
            EXIT WHEN NOT FOUND;
            -- Only a new statement sees what the cursor's previous holder has written.
            v_rows := ARRAY(SELECT x FROM queen.sqs_messages AS x WHERE x.partition_id = v_pid AND x.last_offset > v_cursor ORDER BY x.last_offset LIMIT 10);
            IF (v_rows[1]).last_offset <> v_last THEN
                UPDATE queen.sqs_messages AS x SET blocked = TRUE WHERE x.partition_id = v_pid AND x.last_offset = v_last AND x.blocked IS FALSE;
                CONTINUE;
            END IF;
            v_owner := NULL;
        ELSE
            FETCH v_scan INTO v_rows;
            EXIT WHEN NOT FOUND;
        END IF;
        FOREACH m IN ARRAY v_rows LOOP
            EXIT WHEN m.visible_at > p_now OR m.stored_at > p_before;
            FOR i IN 0..least(m.last_offset - m.first_offset, 2147483647) LOOP
                WHILE p_counts[v_request] = 0 LOOP
                    v_request := v_request + 1;
                END LOOP;
                v_to := CASE WHEN p_before IS NOT NULL OR m.receive_count >= p_max_receives AND m.received_at IS NOT NULL THEN 0 ELSE v_request END;
                CONTINUE candidates WHEN p_fifo AND v_to <> v_owner OR v_request > cardinality(p_counts) OR p_moves = 0;
                IF v_to = 0 THEN
                    p_moves := p_moves - 1;
                ELSE
                    p_counts[v_to] := p_counts[v_to] - 1;
                END IF;
                v_owner := v_to;
                v_n := v_n + 1;
                r_requests[v_n] := v_to;
                r_pids[v_n] := m.partition_id;
                r_offsets[v_n] := m.first_offset + i;
                r_lasts[v_n] := m.last_offset;
            END LOOP;
        END LOOP;
    END LOOP;
    CLOSE v_scan;
END
$$;

-- Hides the messages that sqs_choose_v1 has chosen, each in a row of its own, and counts their receive. One that must move is hidden for
-- 30 seconds with its token negated instead, so that no consumer can show it. If its broker fails, a later receive chooses it again.
CREATE OR REPLACE FUNCTION queen.sqs_hide_v1(
    p_fifo BOOLEAN, p_requests INT[], p_pids UUID[], p_offsets BIGINT[], p_lasts BIGINT[], p_seconds INT[], p_attempts TEXT[], p_now TIMESTAMPTZ)
RETURNS VOID
LANGUAGE plpgsql
AS $$
BEGIN
    WITH taken AS MATERIALIZED (
        SELECT m.place, m.queue_id, p_pids[i] AS pid, p_offsets[i] AS at, p_offsets[i] = p_lasts[i] AS is_last, m.stored_at, m.grouped,
               (p_pids[i + 1] = p_pids[i] AND p_lasts[i + 1] = p_lasts[i]) IS NOT TRUE AS ends_run,
               p_now + make_interval(secs => COALESCE(p_seconds[r], 30)) AS visible_at,
               COALESCE(m.first_received_at, CASE WHEN r > 0 THEN p_now END) AS first_received_at,
               CASE WHEN r > 0 THEN p_now ELSE m.received_at END AS received_at,
               COALESCE(abs(m.token), 1 + (random() * 9e18)::BIGINT) * CASE WHEN r > 0 THEN 1 ELSE -1 END AS token,
               m.receive_count + least(r, 1) AS receive_count,
               p_fifo AND (p_pids[i - 1] = p_pids[i]) IS TRUE AS blocked,
               i AS position, CASE WHEN p_attempts[r] IS NOT NULL THEN cardinality(array_positions(p_requests, r)) END AS size, p_attempts[r] AS attempt
        FROM (SELECT generate_subscripts(p_requests, 1), unnest(p_requests)) AS u (i, r)
        CROSS JOIN LATERAL (
            SELECT x.ctid AS place, x.* FROM queen.sqs_messages AS x WHERE x.partition_id = p_pids[i] AND x.last_offset = p_lasts[i] OFFSET 0) AS m
    ), rest AS (
        UPDATE queen.sqs_messages AS m SET first_offset = t.at + 1, blocked = p_fifo
        FROM taken AS t WHERE m.ctid = t.place AND t.ends_run AND NOT t.is_last
    ), last AS (
        UPDATE queen.sqs_messages AS m
        SET first_offset = t.at, changed_at = p_now, visible_at = t.visible_at, first_received_at = t.first_received_at, received_at = t.received_at,
            token = t.token, receive_count = t.receive_count, blocked = t.blocked, attempt_position = t.position, attempt_size = t.size, attempt_id = t.attempt
        FROM taken AS t WHERE m.ctid = t.place AND t.is_last
    )
    INSERT INTO queen.sqs_messages (queue_id, partition_id, first_offset, last_offset, stored_at, changed_at, visible_at, first_received_at, received_at,
        token, receive_count, blocked, attempt_position, attempt_size, attempt_id, grouped)
    SELECT t.queue_id, t.pid, t.at, t.at, t.stored_at, p_now, t.visible_at, t.first_received_at, t.received_at,
           t.token, t.receive_count, t.blocked, t.position, t.size, t.attempt, t.grouped
    FROM taken AS t WHERE NOT t.is_last;
END
$$;

-- Returns the SequenceNumber of a partition's offset 0. The numbers also rise across a partition that was cleaned up and created again.
CREATE OR REPLACE FUNCTION queen.sqs_sequence_v1(p_created_at TIMESTAMPTZ)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT (extract(epoch FROM p_created_at) * 1000000)::BIGINT
$$;

-- Serves several receives, each one element of p_counts, p_seconds and p_attempts. p_moves and p_before are as for sqs_choose_v1.
--
-- There is one row for each message, in the order of delivery. The columns from r_partition on describe its segment, and are
-- NULL if that is the segment of the previous row. A blob is included only if it is small. In a final row without a request, r_at is when
-- the first message that is left became visible, if there is one, and r_created_at is the time of the call, unless a pause
-- may have kept it from seeing messages.
CREATE OR REPLACE FUNCTION queen.sqs_receive_v1(
    p_tenant UUID, p_queue_id UUID, p_revision UUID, p_from TIMESTAMPTZ, p_counts INT[], p_seconds INT[], p_attempts TEXT[],
    p_moves INT, p_before TIMESTAMPTZ)
RETURNS TABLE (r_request INT, r_pid UUID, r_offset BIGINT, r_token BIGINT, r_count INT, r_at TIMESTAMPTZ,
               r_partition TEXT, r_sequence BIGINT, r_base BIGINT, r_end BIGINT, r_created_at TIMESTAMPTZ, r_size BIGINT, r_blob BYTEA)
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET jit = off
SET work_mem = '64MB' -- so that the largest result needs no temporary file, which a full disk would reject
AS $$
DECLARE
    q          RECORD := queen.sqs_require_active_queue_v1(p_tenant, p_queue_id, p_revision);
    v_paused   UUID[] := CASE WHEN q.has_pauses AND p_before IS NULL THEN queen.sqs_paused_v1(p_queue_id) ELSE '{}' END;
    v_now      TIMESTAMPTZ;
    v_requests INT[];
    v_pids     UUID[];
    v_offsets  BIGINT[];
    c          RECORD;
BEGIN
    IF q.dead_letter_queue IS NOT NULL THEN
        SELECT q.max_receives INTO q.max_receives FROM queen.sqs_queues_of_v1(p_tenant) AS s WHERE s.r_name = q.dead_letter_queue;
    END IF;
    IF p_attempts IS NOT NULL AND v_paused IS NOT NULL THEN
        SELECT * INTO v_requests, v_pids, v_offsets FROM queen.sqs_repeat_v1(p_queue_id, p_attempts, p_seconds);
        FOREACH r_request IN ARRAY COALESCE(v_requests, '{}') LOOP
            p_counts[r_request] := 0;
        END LOOP;
    END IF;
    v_now := clock_timestamp();
    c := queen.sqs_choose_v1(p_queue_id, q.fifo, p_from, v_now, v_paused, p_before, p_counts, p_moves, q.max_receives);
    IF c.r_requests IS NOT NULL THEN
        PERFORM queen.sqs_hide_v1(q.fifo, c.r_requests, c.r_pids, c.r_offsets, c.r_lasts, p_seconds, p_attempts, v_now);
        v_requests := v_requests || c.r_requests;
        v_pids := v_pids || c.r_pids;
        v_offsets := v_offsets || c.r_offsets;
    END IF;
    IF v_requests IS NOT NULL THEN
        RETURN QUERY
        SELECT v_requests[i], v_pids[i], v_offsets[i], m.token, m.receive_count, m.first_received_at,
               d.name, d.sequence, d.base_offset, d.end_offset, d.created_at, d.size, CASE WHEN d.size <= 65536 THEN d.blob END
        FROM (SELECT generate_subscripts(v_requests, 1)) AS u (i)
        CROSS JOIN LATERAL (SELECT x.* FROM queen.sqs_messages AS x WHERE x.partition_id = v_pids[i] AND x.last_offset = v_offsets[i] OFFSET 0) AS m
        LEFT JOIN LATERAL (
            SELECT queen.log_user_name_v1(p.name) AS name, queen.sqs_sequence_v1(p.created_at) AS sequence, s.base_offset, s.end_offset, s.created_at, queen.log_blob_size(s.blob) AS size, s.blob
            FROM (SELECT g.* FROM queen.log_segments AS g WHERE g.partition_id = v_pids[i] AND g.base_offset <= v_offsets[i]
                  ORDER BY g.base_offset DESC LIMIT 1) AS s
            CROSS JOIN LATERAL queen.log_partition_of_v1(s.partition_id) AS p
            WHERE (v_pids[i - 1] = v_pids[i] AND v_offsets[i - 1] BETWEEN s.base_offset AND s.end_offset) IS NOT TRUE
              AND (s.key_id IS NULL OR queen.require_key_v1(s.key_id) IS NOT NULL)
            OFFSET 0) AS d ON TRUE;
    END IF;
    r_request := NULL;
    r_created_at := CASE WHEN v_paused = '{}' THEN v_now END;
    SELECT k.r_visible_at INTO r_at FROM queen.sqs_candidates_v1(p_queue_id, p_from, v_now, v_paused, p_before) AS k LIMIT 1;
    IF r_at IS NOT NULL AND v_requests IS NOT NULL AND NOT q.fifo AND p_before IS NULL THEN
        PERFORM queen.sqs_sample_groups_v1(p_queue_id, r_at, v_paused)
        FROM (SELECT FROM queen.sqs_messages AS m WHERE m.grouped AND m.queue_id = p_queue_id ORDER BY m.partition_id, m.visible_at LIMIT 1) AS g;
    END IF;
    RETURN NEXT;
END
$$;
