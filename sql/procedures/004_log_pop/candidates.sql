-- The rules that log_claim_v2 applies to a candidate: when its cursor can be claimed, how it gets one, and
-- where its batch starts. An ordinary claim needs only log_find_partition_v1 and log_next_attempt_v1.
--
-- Locks: the caller holds the cursor in log_claim_start_v1, which takes the locks of
-- log_check_deliveries_v1. log_contact_candidates_v1 takes those of log_first_contact_v1.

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
        WHEN c.assigned_end > c.committed THEN queen.log_ranges_claimable_at_v1(q, p_name, p_last_offset, c, p_skip_window, p_now)
        ELSE GREATEST(
            p_now,
            queen.log_held_until_v2(q.id, q.has_pauses OR q.has_limits, p_group, p_name, c),
            queen.log_visible_at_v1(q, p_pid, COALESCE(c.committed, -1) + 1, p_skip_window)) END
$$;

-- Returns when windowBuffer and delayedProcessing release the message at an offset, or NULL without them. The body is inlined.
CREATE OR REPLACE FUNCTION queen.log_visible_at_v1(q queen.queues, p_pid UUID, p_offset BIGINT, p_skip_window BOOLEAN)
RETURNS TIMESTAMPTZ
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN q.delayed_processing > 0 OR q.window_buffer > 0 AND p_skip_window IS NOT TRUE THEN
        queen.log_next_delay_start_v1(p_pid, p_offset, GREATEST(q.delayed_processing, CASE WHEN p_skip_window IS NOT TRUE THEN q.window_buffer END))
        + make_interval(secs => GREATEST(q.delayed_processing, CASE WHEN p_skip_window IS NOT TRUE THEN q.window_buffer END)) END
$$;

-- log_claimable_at_v1 for a cursor with ranges, which can be claimed for its next message or for one of those.
CREATE OR REPLACE FUNCTION queen.log_ranges_claimable_at_v1(
    q queen.queues, p_name TEXT, p_last_offset BIGINT, c queen.log_consumers, p_skip_window BOOLEAN, p_now TIMESTAMPTZ)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_at TIMESTAMPTZ := CASE WHEN p_last_offset > c.assigned_end
        THEN COALESCE(queen.log_visible_at_v1(q, c.partition_id, c.assigned_end + 1, p_skip_window), p_now) END;
BEGIN
    IF (v_at <= p_now) IS NOT TRUE THEN
        v_at := LEAST(v_at, queen.log_ranges_due_v1(c));
    END IF;
    RETURN CASE WHEN v_at IS NOT NULL THEN GREATEST(p_now, v_at, queen.log_held_until_v2(q.id, q.has_pauses OR q.has_limits, c.consumer_group, p_name, c)) END;
END
$$;

-- Finds a partition by its id, or else by its name in a queue. If both are given, the id counts only while it has
-- that name, so a stale one costs a second lookup and nothing else (invariant partition-identity). The function is
-- inlined into lateral joins, and every lookup in it uses a key whatever the statistics say.
CREATE OR REPLACE FUNCTION queen.log_find_partition_v1(p_pid UUID, p_queue_id UUID, p_name TEXT)
RETURNS TABLE (id UUID, name TEXT, last_offset BIGINT, log_start BIGINT, queue_id UUID)
LANGUAGE sql STABLE
AS $$
    SELECT x.id, x.name, x.last_offset, x.log_start, x.queue_id FROM queen.log_partition_with_id_v1(p_pid) AS x
    WHERE p_name IS NULL OR x.name = p_name AND x.queue_id = p_queue_id
    UNION ALL
    SELECT x.id, x.name, x.last_offset, x.log_start, x.queue_id FROM queen.log_partition_named_v1(p_queue_id, p_name) AS x
    LIMIT 1
$$;

-- The same with the row of its queue. It also takes the id of a range.
CREATE OR REPLACE FUNCTION queen.log_candidate_v1(p_pid UUID, p_queue_id UUID, p_name TEXT)
RETURNS TABLE (id UUID, name TEXT, last_offset BIGINT, log_start BIGINT, queue queen.queues)
LANGUAGE sql STABLE
AS $$
    SELECT p.id, p.name, p.last_offset, p.log_start, (SELECT q FROM queen.queues AS q WHERE q.id = p.queue_id)
    FROM queen.log_find_partition_v1(queen.log_pid_v1(p_pid), p_queue_id, p_name) AS p
    OFFSET 0
$$;

-- Reports whether a cursor can be claimed at p_now. q spares it a lookup if that is the partition's queue.
-- It is not inlined, so a statement pays for the rule only in the rows for which it calls the function.
CREATE OR REPLACE FUNCTION queen.log_claimable_v1(
    q queen.queues, p_queue_id UUID, p_name TEXT, p_last_offset BIGINT, c queen.log_consumers, p_skip_window BOOLEAN, p_now TIMESTAMPTZ)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    IF q.id IS DISTINCT FROM p_queue_id THEN
        SELECT * INTO q FROM queen.queues AS x WHERE x.id = p_queue_id;
    END IF;
    RETURN queen.log_claimable_at_v1(q, c.partition_id, p_name, p_last_offset, c.consumer_group, c, p_skip_window, p_now) <= p_now;
END
$$;

-- Creates the missing cursors of up to p_limit candidates from the position p_from on, and returns the
-- position of the last one.
CREATE OR REPLACE FUNCTION queen.log_contact_candidates_v1(
    p_queue_id UUID, p_group TEXT, p_pids UUID[], p_names TEXT[], p_from INTEGER, p_limit INTEGER, p_sub_mode TEXT, p_sub_from TEXT)
RETURNS INTEGER
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_new  UUID[];
    v_last INTEGER;
BEGIN
    SELECT array_agg(x.id), COALESCE(max(x.ord), p_from) INTO v_new, v_last
    FROM (
        SELECT p.id, i AS ord FROM generate_series(p_from, COALESCE(cardinality(p_pids), cardinality(p_names))) AS i
        CROSS JOIN LATERAL queen.log_find_partition_v1(p_pids[i], p_queue_id, p_names[i]) AS p
        WHERE (SELECT 1 FROM queen.log_consumer_of_v1(p.id, p_group)) IS NULL
        LIMIT p_limit) AS x;
    PERFORM queen.log_first_contact_v1(v_new, p_group, p_sub_mode, p_sub_from);
    RETURN v_last;
END
$$;

-- Returns the delivery attempt of a batch that starts at p_first. One that starts where the previous one
-- started is a redelivery. The body is a single expression, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_next_attempt_v1(p_attempt_offset BIGINT, p_attempt_count INTEGER, p_first BIGINT, p_auto_ack BOOLEAN)
RETURNS INTEGER
LANGUAGE sql IMMUTABLE
AS $$
    SELECT CASE WHEN p_attempt_offset = p_first AND p_auto_ack IS NOT TRUE THEN p_attempt_count + 1 ELSE 1 END
$$;

-- Decides where the batch of a locked cursor starts, if that may be elsewhere than at the next offset:
-- retention has deleted that, it is a replay for another group, maxDeliveries applies, or the group conflates. The
-- row has the offset and its segment, and r_check has the values of log_check_deliveries_v1. There is no row if there
-- is nothing to deliver.
--
-- p_cursor is p_pid or the id of a range. r_range_end is that of a range, and r_row its row if the batch starts with its first message.
CREATE OR REPLACE FUNCTION queen.log_claim_start_v1(
    q queen.queues, p_pid UUID, p_cursor UUID, p_last_offset BIGINT, p_group TEXT, p_auto_ack BOOLEAN, p_conflate BOOLEAN, p_asked BOOLEAN,
    p_skip_window BOOLEAN, p_now TIMESTAMPTZ)
RETURNS TABLE (r_check TEXT, r_conflated BOOLEAN, r_first BIGINT, r_attempt INTEGER,
               r_base BIGINT, r_count INTEGER, r_created_at TIMESTAMPTZ, r_clock_at TIMESTAMPTZ, r_key_id TEXT, r_blob BYTEA,
               r_range_end BIGINT, r_row TID)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    c          queen.log_consumers;
    v_next     BIGINT;
    v_only_for TEXT;
BEGIN
    SELECT * INTO STRICT c FROM queen.log_consumer_of_v1(p_cursor, p_group);
    v_next := GREATEST(c.committed, c.assigned_end) + 1;
    -- The cursor was claimable, but an earlier call may have updated it, or one of its ranges was the reason.
    IF c.halted_offset IS NOT NULL OR v_next > COALESCE(c.range_end, p_last_offset)
       OR c.range_end IS NULL AND queen.log_visible_at_v1(q, p_pid, v_next, p_skip_window) > p_now THEN
        RETURN;
    ELSIF c.range_end IS NOT NULL AND c.lease_expires_at >= clock_timestamp() THEN
        -- A renewal that began before the expiry has committed after the review that made the range due.
        UPDATE queen.log_consumers AS k SET retry_at = NULL WHERE k.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(p_cursor, p_group) AS n);
        RETURN;
    END IF;
    r_range_end := c.range_end;
    SELECT GREATEST(v_next, g.base_offset), g.base_offset, g.end_offset - g.base_offset + 1, g.created_at, g.clock_at, g.key_id, g.blob, g.only_group
    INTO r_first, r_base, r_count, r_created_at, r_clock_at, r_key_id, r_blob, v_only_for
    FROM queen.log_segments AS g
    WHERE g.partition_id = p_pid AND g.end_offset >= v_next AND g.base_offset >= COALESCE((
        SELECT h.base_offset FROM queen.log_segments AS h WHERE h.partition_id = p_pid AND h.base_offset <= v_next
        ORDER BY h.base_offset DESC LIMIT 1), 0)
    ORDER BY g.base_offset LIMIT 1;
    IF NOT FOUND OR r_first > c.range_end THEN
        -- If retention has emptied the partition or the range, move the cursor to its end.
        IF row_security_active('queen.log_segments'::regclass) THEN
            PERFORM queen.require_visible_rows_v1();
        END IF;
        IF c.range_end IS NOT NULL THEN
            PERFORM queen.log_assigned_v1(p_pid, p_group, p_cursor, FALSE, c.range_end + 1, c.range_end, NULL, NULL, p_now);
        ELSIF NOT EXISTS (SELECT FROM queen.log_segments AS s WHERE s.partition_id = p_pid) THEN
            PERFORM queen.log_pass_undeliverable_v1(p_pid, p_group, p_last_offset + 1, p_last_offset);
        END IF;
        RETURN;
    ELSIF v_only_for <> p_group THEN
        -- The cursor moves first, because acks take a lease to cover all offsets after it.
        PERFORM queen.log_pass_undeliverable_v1(p_pid, p_group, r_first, queen.log_step_over_v1(p_pid, p_group, r_first) - 1);
        r_check := 'updated';
        RETURN NEXT;
        RETURN;
    ELSIF c.range_end IS NOT NULL AND r_first = v_next THEN
        r_row := (SELECT n.r_row FROM queen.log_cursor_row_v1(p_cursor, p_group) AS n);
    END IF;
    r_attempt := queen.log_next_attempt_v1(c.attempt_offset, c.attempt_count, r_first, p_auto_ack);

    IF queen.log_suspect_v1(q.max_deliveries, c) THEN
        r_check := queen.log_check_deliveries_v1(p_cursor, p_group);
    ELSIF c.worker_id IS NOT NULL AND c.range_end > r_first THEN
        -- The lease may have expired because of its first open message, behind which the others would wait again.
        PERFORM queen.log_split_range_v1(c, r_first - 1, r_first, r_first);
        UPDATE queen.log_consumers AS k SET range_end = r_first, delivered_end = r_first, batch_end = least(k.batch_end, r_first)
        WHERE k.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(p_cursor, p_group) AS n);
        r_check := 'updated';
    END IF;
    IF p_conflate AND COALESCE(r_check, 'alone') = 'alone' AND COALESCE(queen.log_conflates_v1(q.tenant_id, q.id, p_group), p_asked) THEN
        SELECT TRUE, n.r_base + n.r_count - 1, n.r_attempt, n.r_base, n.r_count, n.r_created_at, '-infinity', n.r_key_id, n.r_blob
        INTO r_conflated, r_first, r_attempt, r_base, r_count, r_created_at, r_clock_at, r_key_id, r_blob
        FROM queen.log_newest_visible_v1(p_pid, p_group, p_now) AS n;
        IF NOT FOUND THEN
            RETURN;
        END IF;
    END IF;
    RETURN NEXT;
END
$$;

-- What a claim reports about the earlier attempts of its messages.

-- Returns the retries used by the messages above a cursor, keyed by offset, so that moving the cursor
-- cannot transfer a count to another message. Setting batch_retry_count to 0 discards them all. A row
-- written before generation 6 has only batch_retry_count, which applies to the first message.
CREATE OR REPLACE FUNCTION queen.log_retry_counts_v1(p_committed BIGINT, p_count INTEGER, p_counts JSONB)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN p_count = 0 THEN '{}' ELSE COALESCE(p_counts, jsonb_build_object((p_committed + 1)::TEXT, p_count)) END
$$;

-- Returns the history of a batch that is being claimed, or NULL if it has none:
--   suspect   maxDeliveries delivers the message alone
--   failures  by offset, the retries that a message has used plus the expired leases that count against it
--
-- p_conflated is the offset that a conflating claim delivers. It inherits the retries of the messages before it.
CREATE OR REPLACE FUNCTION queen.log_claim_history_v1(p_pid UUID, p_group TEXT, p_suspect BOOLEAN, p_conflated BIGINT)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    c          queen.log_consumers;
    v_failures JSONB;
BEGIN
    SELECT * INTO STRICT c FROM queen.log_consumer_of_v1(p_pid, p_group);
    SELECT COALESCE(jsonb_object_agg(r.off, r.retries), '{}') INTO v_failures
    FROM (
        SELECT COALESCE(p_conflated, e.key::BIGINT) AS off, max(e.value::INT) AS retries
        FROM jsonb_each(queen.log_retry_counts_v1(c.committed, c.batch_retry_count, c.retry_counts)) AS e
        WHERE e.key::BIGINT > c.committed
        GROUP BY 1) AS r;
    IF c.expired_offset > c.committed THEN
        v_failures := v_failures || jsonb_build_object(c.expired_offset, COALESCE((v_failures ->> c.expired_offset::TEXT)::INT, 0) + c.expired_count);
    END IF;
    RETURN NULLIF(jsonb_strip_nulls(jsonb_build_object('suspect', NULLIF(p_suspect, FALSE), 'failures', NULLIF(v_failures, '{}'))), '{}');
END
$$;
