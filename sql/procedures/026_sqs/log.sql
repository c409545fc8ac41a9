-- Keeping the open messages of SQS queues in step with the log: what a push, retention, a purge, a seek and the
-- deletion of the group __sqs__ call (invariant open-messages).
--
-- Locks: cursors of __sqs__ by partition id, then rows of sqs_messages. Only the holder of a cursor waits for the rows
-- of its partition. Pushes and receives lock them with SKIP LOCKED, and wait for no cursor of __sqs__ afterwards.
-- sqs_switch_v1 locks the queue row and then log_writers_key_v1. Rows of sqs_queues are locked last.
--
-- sqs_messages is often almost empty when it is analyzed, so all plans are pinned to lookups by key. Functions without
-- such settings rely on their callers.

-- Reports whether a partition is a message group, and not one of those for messages without a group.
CREATE OR REPLACE FUNCTION queen.sqs_is_group_v1(p_partition TEXT)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE
AS $$
    SELECT queen.log_user_name_v1(p_partition)
        <> ALL ('{Default,sqs-0,sqs-1,sqs-2,sqs-3,sqs-4,sqs-5,sqs-6,sqs-7,sqs-8,sqs-9,sqs-10,sqs-11,sqs-12,sqs-13,sqs-14,sqs-15}')
$$;

-- Lists the open messages by state, for sums over a queue or a partition. Visible ones include those that wait
-- behind another message of their group. The body is a single SELECT, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.sqs_open_v1()
RETURNS TABLE (r_queue_id UUID, r_pid UUID, r_first BIGINT, r_last BIGINT, r_visible BIGINT, r_in_flight BIGINT, r_delayed BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT m.queue_id, m.partition_id, m.first_offset, m.last_offset,
           CASE WHEN NOT s.hidden THEN s.n ELSE 0 END,
           CASE WHEN s.hidden AND m.token IS NOT NULL THEN s.n ELSE 0 END,
           CASE WHEN s.hidden AND m.token IS NULL THEN s.n ELSE 0 END
    FROM queen.sqs_messages AS m
    CROSS JOIN LATERAL (SELECT m.last_offset - m.first_offset + 1, m.visible_at > greatest(statement_timestamp(), m.changed_at)) AS s (n, hidden)
$$;

-- Opens the messages that log_push_multi_v2 has stored. p_at lists the positions of SQS queues in the other arrays.
--
-- In a FIFO queue, a row is blocked if its predecessor can be locked. A delete of that one then waits for this commit, and
-- unblocks the row. If the row is left unblocked although an earlier message is open, a receive corrects that.
--
-- SKIP LOCKED can still wait for a delete while it follows a row's update chain, so both lock in the order of partition ids.
CREATE OR REPLACE FUNCTION queen.sqs_pushed_v1(p_at INT[], p_queue_ids UUID[], p_pids UUID[], p_bases BIGINT[], p_ends BIGINT[], p_now TIMESTAMPTZ)
RETURNS VOID
LANGUAGE plpgsql
SET enable_bitmapscan = off
AS $$
DECLARE
    r RECORD;
BEGIN
    IF 0 = ANY (p_bases) THEN
        INSERT INTO queen.log_consumers (partition_id, consumer_group)
        SELECT p_pids[i], '__sqs__' FROM unnest(p_at) AS i WHERE p_bases[i] = 0
        ON CONFLICT DO NOTHING;
    END IF;
    FOR r IN
        WITH opened AS (
            INSERT INTO queen.sqs_messages AS n (queue_id, partition_id, first_offset, last_offset, stored_at, changed_at, visible_at, blocked, grouped)
            SELECT p_queue_ids[i], p_pids[i], p_bases[i], p_ends[i], p_now, p_now, p_now + make_interval(secs => s.delay), s.blocked,
                   NOT s.fifo AND (SELECT queen.sqs_is_group_v1(p.name) FROM queen.log_partition_of_v1(p_pids[i]) AS p)
            FROM (SELECT k FROM unnest(p_at) AS k ORDER BY p_pids[k]) AS u (i)
            CROSS JOIN LATERAL (
                SELECT x.fifo, greatest(x.delay_seconds, (SELECT q.delayed_processing FROM queen.queues AS q WHERE q.id = x.queue_id)) AS delay,
                       x.fifo AND (SELECT 1 FROM queen.sqs_messages AS m WHERE m.partition_id = p_pids[i] AND m.last_offset = p_bases[i] - 1
                                   FOR KEY SHARE SKIP LOCKED) IS NOT NULL AS blocked
                FROM queen.sqs_queues AS x WHERE x.queue_id = p_queue_ids[i] OFFSET 0) AS s
            WHERE p_bases[i] IS NOT NULL
            ORDER BY i
            RETURNING n.queue_id, n.visible_at, (n.last_offset - n.first_offset + 1)::INT AS size
        )
        SELECT o.queue_id, o.visible_at, sum(o.size) AS n FROM opened AS o GROUP BY 1, 2
    LOOP
        PERFORM queen.sqs_count_v1(r.queue_id, r.n, r.visible_at);
    END LOOP;
END
$$;

-- Locks the cursors of those partitions that belong to a queue, and returns their ids without repeats.
CREATE OR REPLACE FUNCTION queen.sqs_lock_cursors_v1(p_queue_id UUID, p_pids UUID[])
RETURNS UUID[]
LANGUAGE plpgsql
AS $$
BEGIN
    RETURN ARRAY(
        SELECT u.pid FROM (SELECT DISTINCT unnest(p_pids) ORDER BY 1) AS u (pid)
        CROSS JOIN LATERAL (
            SELECT FROM queen.log_consumers AS c
            WHERE queen.log_is_cursor_v1(c, u.pid, '__sqs__')
              AND p_queue_id = (SELECT p.queue_id FROM queen.log_partition_of_v1(u.pid) AS p)
            ORDER BY c.epoch DESC LIMIT 1 FOR UPDATE) AS x);
END
$$;

-- Moves locked cursors up to the first open message, and unblocks that. It returns whether this has made a message
-- receivable. p_consumed has the partition id of each message that a consumer has deleted.
--
-- The unblocked group takes its turn after those that are waiting, so a group with a long backlog does not starve them.
CREATE OR REPLACE FUNCTION queen.sqs_advance_v1(p_pids UUID[], p_consumed UUID[])
RETURNS BOOLEAN
LANGUAGE plpgsql
AS $$
DECLARE
    v_now     TIMESTAMPTZ := clock_timestamp();
    v_blocked TID[];
    v_ready   BOOLEAN := FALSE;
BEGIN
    WITH moved AS (
        UPDATE queen.log_consumers AS c
        SET committed = COALESCE(m.first_offset - 1, (SELECT p.last_offset FROM queen.log_partition_of_v1(u.pid) AS p)),
            total_consumed = c.total_consumed + cardinality(array_positions(p_consumed, u.pid)), writes = c.writes + 1, epoch = queen.log_epoch_v1(c.writes)
        FROM (SELECT unnest(p_pids)) AS u (pid)
        CROSS JOIN LATERAL (
            SELECT x.ctid AS row_id, x.committed FROM queen.log_consumers AS x WHERE x.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(u.pid, '__sqs__') AS n) OFFSET 0) AS k
        LEFT JOIN LATERAL (
            SELECT x.ctid AS place, x.first_offset, x.blocked FROM queen.sqs_messages AS x
            WHERE x.partition_id = u.pid AND x.last_offset > k.committed ORDER BY x.last_offset LIMIT 1) AS m ON TRUE
        WHERE c.ctid = k.row_id
        RETURNING m.place, m.blocked
    )
    SELECT array_agg(w.place) INTO v_blocked FROM moved AS w WHERE w.blocked;
    IF v_blocked IS NOT NULL THEN -- the rows of a FIFO queue change only under the cursor's lock, so they keep their ctids
        WITH unblocked AS (
            UPDATE queen.sqs_messages AS m SET blocked = FALSE, changed_at = v_now, visible_at = greatest(m.visible_at, v_now)
            WHERE m.ctid = ANY (v_blocked)
            RETURNING m.visible_at
        )
        SELECT bool_or(w.visible_at <= v_now) INTO v_ready FROM unblocked AS w;
    END IF;
    RETURN v_ready;
END
$$;

-- Deletes the open messages of a partition up to an offset. The caller holds the cursor. A receive from a standard queue
-- does not, so it may split a row into new ones that only a later statement sees.
CREATE OR REPLACE FUNCTION queen.sqs_delete_through_v1(p_pid UUID, p_last BIGINT)
RETURNS VOID
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
DECLARE
    v_split queen.sqs_messages;
    r       RECORD;
BEGIN
    SELECT m.* INTO v_split FROM queen.sqs_messages AS m
    WHERE m.partition_id = p_pid AND m.last_offset = (
        SELECT CASE WHEN x.first_offset <= p_last THEN x.last_offset END FROM queen.sqs_messages AS x
        WHERE x.partition_id = p_pid AND x.last_offset > p_last ORDER BY x.last_offset LIMIT 1)
    FOR NO KEY UPDATE;
    IF v_split.first_offset <= p_last THEN
        UPDATE queen.sqs_messages AS m SET first_offset = p_last + 1 WHERE m.partition_id = p_pid AND m.last_offset = v_split.last_offset;
        PERFORM queen.sqs_count_v1(v_split.queue_id, v_split.first_offset - p_last - 1, v_split.visible_at);
    END IF;
    LOOP
        FOR r IN
            WITH deleted AS (DELETE FROM queen.sqs_messages AS m WHERE m.partition_id = p_pid AND m.last_offset <= p_last RETURNING m.*)
            SELECT d.queue_id, CASE WHEN d.token IS NULL AND d.visible_at > now() THEN date_trunc('second', d.visible_at) END AS until,
                   sum(d.last_offset - d.first_offset + 1)::BIGINT AS n
            FROM deleted AS d GROUP BY 1, 2
        LOOP
            PERFORM queen.sqs_count_v1(r.queue_id, -r.n, r.until);
        END LOOP;
        EXIT WHEN NOT FOUND;
    END LOOP;
END
$$;

-- Deletes the open messages that are no longer stored or, with p_lasts, those up to these offsets. The caller holds the partitions.
CREATE OR REPLACE FUNCTION queen.sqs_trim_v1(p_queue_id UUID, p_pids UUID[], p_lasts BIGINT[] DEFAULT NULL)
RETURNS VOID
LANGUAGE plpgsql
AS $$
BEGIN
    PERFORM FROM queen.queues AS q WHERE q.id = p_queue_id AND q.has_sqs;
    IF NOT FOUND THEN
        RETURN;
    END IF;
    SELECT array_agg(u.pid), array_agg(b.last) INTO p_pids, p_lasts
    FROM unnest(p_pids, p_lasts) AS u (pid, last)
    CROSS JOIN LATERAL (SELECT COALESCE(u.last, p.log_start - 1) FROM queen.log_partition_of_v1(u.pid) AS p) AS b (last)
    WHERE b.last >= (SELECT m.first_offset FROM queen.sqs_messages AS m WHERE m.partition_id = u.pid ORDER BY m.last_offset LIMIT 1);
    IF p_pids IS NOT NULL THEN
        PERFORM queen.sqs_lock_cursors_v1(p_queue_id, p_pids);
        PERFORM queen.sqs_delete_through_v1(u.pid, u.last) FROM unnest(p_pids, p_lasts) AS u (pid, last);
        PERFORM queen.sqs_advance_v1(p_pids, '{}');
    END IF;
END
$$;

-- Locks partitions for a seek of __sqs__. Unlike other seeks it must exclude retention, or it could open messages that are
-- being deleted.
CREATE OR REPLACE FUNCTION queen.sqs_prepare_seek_v1(p_pids UUID[])
RETURNS VOID
LANGUAGE sql VOLATILE
SET enable_seqscan = off
AS $$
    SELECT FROM queen.log_partitions AS p WHERE p.id = ANY (p_pids) ORDER BY p.id FOR NO KEY UPDATE
$$;

-- Opens all messages after the cursors that a seek has moved, and no others. Replays for another group are left out.
CREATE OR REPLACE FUNCTION queen.sqs_follow_seek_v1(p_pids UUID[])
RETURNS VOID
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_now  TIMESTAMPTZ := clock_timestamp();
    v_span INT8RANGE;
    p      RECORD;
BEGIN
    FOR p IN
        SELECT x.id, x.queue_id, x.name, x.last_offset, greatest(x.log_start, (
                   SELECT c.committed + 1 FROM queen.log_consumer_of_v1(x.id, '__sqs__') AS c)) AS first
        FROM queen.log_partitions AS x
        WHERE x.id = ANY (p_pids) AND (SELECT q.has_sqs FROM queen.queues AS q WHERE q.id = x.queue_id)
    LOOP
        PERFORM queen.sqs_delete_through_v1(p.id, p.last_offset);
        CONTINUE WHEN p.first > p.last_offset;
        FOR v_span IN
            SELECT unnest(int8multirange(int8range(p.first, p.last_offset + 1)) - COALESCE(range_agg(int8range(r.r_first, r.r_last + 1)), '{}'))
            FROM queen.log_not_pending_ranges_v1(p.id, '__sqs__', p.first, NULL, TRUE) AS r
        LOOP
            INSERT INTO queen.sqs_messages (queue_id, partition_id, first_offset, last_offset, stored_at, changed_at, visible_at, grouped)
            VALUES (p.queue_id, p.id, lower(v_span), upper(v_span) - 1, v_now, v_now, v_now,
                queen.sqs_is_group_v1(p.name) AND EXISTS (SELECT FROM queen.sqs_queues AS s WHERE s.queue_id = p.queue_id AND NOT s.fifo));
            PERFORM queen.sqs_count_v1(p.queue_id, upper(v_span) - lower(v_span), NULL);
        END LOOP;
    END LOOP;
END
$$;

-- Changes whether the pushes to a queue open their messages, and waits for those that have read the old value. It
-- returns FALSE if the queue has that value already.
CREATE OR REPLACE FUNCTION queen.sqs_switch_v1(p_queue_id UUID, p_on BOOLEAN)
RETURNS BOOLEAN
LANGUAGE plpgsql
AS $$
DECLARE
    v_existed BOOLEAN;
BEGIN
    UPDATE queen.queues AS q SET has_sqs = p_on WHERE q.id = p_queue_id AND q.has_sqs <> p_on RETURNING q.created_at <> now() INTO v_existed;
    IF v_existed THEN
        PERFORM pg_advisory_xact_lock(queen.log_writers_key_v1(p_queue_id));
    END IF;
    RETURN v_existed IS NOT NULL;
END
$$;
