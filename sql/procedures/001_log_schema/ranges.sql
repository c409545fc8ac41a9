-- Where a group stands in an unordered partition (invariant ranges).
--
-- The group's cursor there is never leased. A claim assigns the next messages to ranges, which are further rows of log_consumers,
-- each with the offsets (committed, range_end]. The messages up to assigned_end that are in no range are done. The cursor's own
-- position follows late, so whatever reports positions must use the functions of this file.
--
-- Locks: only those of a SELECT.

-- Reports whether the cursor of a partition may have open ranges. The body is inlined.
CREATE OR REPLACE FUNCTION queen.log_has_ranges_v1(c queen.log_consumers)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT (c.assigned_end > c.committed) IS TRUE
$$;

-- Returns the ranges of a group in a partition, also those that are finished. The body is inlined.
CREATE OR REPLACE FUNCTION queen.log_ranges_v1(p_pid UUID, p_group TEXT)
RETURNS SETOF queen.log_consumers
LANGUAGE sql STABLE
AS $$
    SELECT r.* FROM queen.log_consumers AS r
    WHERE r.partition_id > p_pid AND r.partition_id <= queen.log_last_cursor_id_v1(p_pid) AND r.consumer_group = p_group
$$;

-- Returns the open ranges that wait for a claim, from idx_log_consumers_ranges_due. The body is inlined.
CREATE OR REPLACE FUNCTION queen.log_waiting_ranges_v1(p_pid UUID, p_group TEXT)
RETURNS TABLE (r_row TID, r_id UUID, r_at TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT r.ctid, r.partition_id, r.retry_at FROM queen.log_consumers AS r
    WHERE substr(uuid_send(r.partition_id), 1, 10) = substr(uuid_send(p_pid), 1, 10) AND r.consumer_group COLLATE "C" = p_group
      AND r.retry_at IS NOT NULL AND get_byte(uuid_send(r.partition_id), 6) = 143 AND r.range_end > r.committed
$$;

-- Returns when a claim has something to do for the ranges of a cursor, or NULL for never. A review that is further ahead than
-- log_review_ranges_v1 ever plans one is due (invariant clock-set-back).
CREATE OR REPLACE FUNCTION queen.log_ranges_due_v1(c queen.log_consumers)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
AS $$
BEGIN
    RETURN LEAST(CASE WHEN c.review_at > clock_timestamp() + INTERVAL '1 minute' THEN now() ELSE c.review_at END,
        (SELECT w.r_at FROM queen.log_waiting_ranges_v1(c.partition_id, c.consumer_group) AS w ORDER BY w.r_at LIMIT 1));
END
$$;

-- Reports whether a claim may find something behind a cursor, apart from leases and holds. The body is inlined.
CREATE OR REPLACE FUNCTION queen.log_worth_claim_v1(c queen.log_consumers, p_last_offset BIGINT, p_now TIMESTAMPTZ)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT p_last_offset > c.committed AND CASE WHEN c.assigned_end >= p_last_offset THEN (queen.log_ranges_due_v1(c) <= p_now) IS TRUE ELSE TRUE END
$$;

-- Counts the offsets of a bounded set.
CREATE OR REPLACE FUNCTION queen.log_count_offsets_v1(p_offsets INT8MULTIRANGE)
RETURNS BIGINT
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE
AS $$
BEGIN
    RETURN (SELECT COALESCE(sum(upper(r) - lower(r)), 0) FROM unnest(p_offsets) AS r);
END
$$;

-- Sums up the open ranges of a group in a partition.
CREATE OR REPLACE FUNCTION queen.log_range_sums_v1(
    p_pid        UUID,
    p_group      TEXT,
    OUT r_open   BIGINT, -- messages
    OUT r_leased BIGINT, -- those under a live lease, or NULL for none
    OUT r_held   BIGINT  -- those that wait for a retry or are halted
)
LANGUAGE plpgsql STABLE COST 1
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
    SELECT COALESCE(sum(r.range_end - r.committed), 0), sum(r.range_end - r.committed) FILTER (WHERE r.lease_expires_at > now()),
           COALESCE(sum(r.range_end - r.committed) FILTER (WHERE r.retry_at > now() OR r.halted_offset IS NOT NULL), 0)
    INTO r_open, r_leased, r_held
    FROM queen.log_ranges_v1(p_pid, p_group) AS r WHERE r.range_end > r.committed;
END
$$;

-- The next three functions describe a position in any partition, and are inlined.

-- Returns the number of leased messages, or NULL without a live lease.
CREATE OR REPLACE FUNCTION queen.log_leased_v1(c queen.log_consumers)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN c.assigned_end > c.committed THEN (queen.log_range_sums_v1(c.partition_id, c.consumer_group)).r_leased
                WHEN c.lease_expires_at > now() THEN greatest(c.batch_end - c.committed, 0) END
$$;

-- Returns the number of consumed messages. An unordered partition counts them when they are assigned.
CREATE OR REPLACE FUNCTION queen.log_total_consumed_v1(c queen.log_consumers)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT c.total_consumed - CASE WHEN c.assigned_end > c.committed THEN (queen.log_range_sums_v1(c.partition_id, c.consumer_group)).r_open ELSE 0 END
$$;

-- Returns how many handlers the pending messages of a partition can keep busy, apart from pauses. p_held says that its cursor waits or is halted.
CREATE OR REPLACE FUNCTION queen.log_useful_handlers_v1(p_pid UUID, p_group TEXT, p_has_ranges BOOLEAN, p_held BOOLEAN, p_pending BIGINT)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN p_held THEN 0 ELSE greatest(least(p_pending, CASE WHEN NOT queen.log_unordered_v1(p_pid) THEN 1 END)
                                                 - CASE WHEN p_has_ranges THEN (queen.log_range_sums_v1(p_pid, p_group)).r_held ELSE 0 END, 0) END
$$;

-- Returns the open range that an operator should see first: a halted one, else one that waits, else the one that has run for longest.
-- Without any, it returns the cursor of the partition, placed in front of its unassigned messages.
CREATE OR REPLACE FUNCTION queen.log_first_range_v1(p_pid UUID, p_group TEXT)
RETURNS queen.log_consumers
LANGUAGE plpgsql STABLE COST 1
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = on
SET jit = off
AS $$
DECLARE
    r queen.log_consumers;
BEGIN
    SELECT * INTO r FROM queen.log_ranges_v1(p_pid, p_group) AS x WHERE x.range_end > x.committed
    ORDER BY x.halted_offset, (x.retry_at > now()) IS NOT TRUE, x.expiries IS NULL, CASE WHEN x.lease_expires_at > now() THEN x.lease_acquired_at END, x.committed
    LIMIT 1;
    IF NOT FOUND THEN
        SELECT * INTO r FROM queen.log_consumer_of_v1(p_pid, p_group);
        r.committed := greatest(r.committed, r.assigned_end);
    END IF;
    RETURN r;
END
$$;

-- Returns the row that stands for a cursor in views. The body is inlined.
CREATE OR REPLACE FUNCTION queen.log_shown_v1(c queen.log_consumers)
RETURNS queen.log_consumers
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN c.assigned_end > c.committed THEN queen.log_first_range_v1(c.partition_id, c.consumer_group) ELSE c END
$$;

-- Returns the offsets that a group has passed, and those under its live leases. p_passed is the position of its cursor or subscription.
CREATE OR REPLACE FUNCTION queen.log_group_offsets_v1(p_pid UUID, p_group TEXT, p_passed BIGINT, OUT r_passed INT8MULTIRANGE, OUT r_leased INT8MULTIRANGE)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = on
SET jit = off
AS $$
BEGIN
    SELECT int8multirange(int8range(NULL, greatest(p_passed, (SELECT c.assigned_end FROM queen.log_consumer_of_v1(p_pid, p_group) AS c)) + 1))
           - COALESCE(range_agg(int8range(r.committed + 1, r.range_end + 1)), '{}'),
           COALESCE(range_agg(int8range(r.committed + 1, r.range_end + 1)) FILTER (WHERE r.lease_expires_at > now()), '{}')
    INTO r_passed, r_leased
    FROM queen.log_ranges_v1(p_pid, p_group) AS r WHERE r.range_end > r.committed;
END
$$;

-- The same for all groups together, which count as in log_consumption_v1. r_named has what each named group has passed.
CREATE OR REPLACE FUNCTION queen.log_all_offsets_v1(p_pid UUID, OUT r_passed INT8MULTIRANGE, OUT r_leased INT8MULTIRANGE, OUT r_named INT8MULTIRANGE[])
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_nestloop = on
SET enable_sort = on
SET jit = off
AS $$
DECLARE
    g RECORD;
BEGIN
    r_leased := '{}';
    FOR g IN
        SELECT r.r_group = '__QUEUE_MODE__' AS plain, o.*
        FROM queen.log_readers_of_v1(ARRAY[p_pid]) AS r CROSS JOIN LATERAL queen.log_group_offsets_v1(p_pid, r.r_group, r.r_committed) AS o
        ORDER BY 1
    LOOP
        r_leased := r_leased + g.r_leased;
        IF NOT g.plain THEN
            r_named := r_named || g.r_passed;
        ELSIF r_named IS NOT NULL AND NOT queen.log_queue_mode_counts_v1((SELECT p.queue_id FROM queen.log_partition_of_v1(p_pid) AS p)) THEN
            CONTINUE;
        END IF;
        r_passed := COALESCE(r_passed * g.r_passed, g.r_passed);
    END LOOP;
    r_passed := COALESCE(r_passed, '{}');
END
$$;

-- Returns the pending offsets from p_next to p_last of an unordered partition, for a group or, if that is NULL, for any.
CREATE OR REPLACE FUNCTION queen.log_unordered_pending_v1(p_pid UUID, p_group TEXT, p_next BIGINT, p_last BIGINT, p_replay_end BIGINT)
RETURNS INT8MULTIRANGE
LANGUAGE plpgsql STABLE COST 1
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_pending INT8MULTIRANGE := int8multirange(int8range(p_next, p_last + 1));
BEGIN
    IF p_group IS NOT NULL THEN
        v_pending := v_pending - (queen.log_group_offsets_v1(p_pid, p_group, p_next - 1)).r_passed;
    ELSIF EXISTS (SELECT FROM queen.log_consumers AS c WHERE c.partition_id = p_pid AND c.assigned_end >= p_next) THEN
        v_pending := v_pending - (queen.log_all_offsets_v1(p_pid)).r_passed;
    END IF;
    IF p_replay_end >= p_next THEN
        SELECT v_pending - COALESCE(range_agg(int8range(r.r_first, r.r_last + 1)), '{}') INTO v_pending
        FROM queen.log_not_pending_ranges_v1(p_pid, p_group, p_next, NULL, TRUE) AS r;
    END IF;
    RETURN v_pending;
END
$$;

-- Returns the cursor that an ordered partition would have if it held only the offsets p_from to p_to, for the columns that say
-- whether those are passed, skipped, leased or halted.
CREATE OR REPLACE FUNCTION queen.log_ranges_as_cursor_v1(c queen.log_consumers, p_from BIGINT, p_to BIGINT)
RETURNS queen.log_consumers
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = on
SET jit = off
AS $$
DECLARE
    r       queen.log_consumers;
    v_all   BOOLEAN := c.assigned_end >= p_to; -- every open message is leased
    v_until TIMESTAMPTZ;
BEGIN
    c.committed := c.assigned_end;
    FOR r IN
        SELECT * FROM queen.log_ranges_v1(c.partition_id, c.consumer_group) AS x
        WHERE x.range_end > x.committed AND x.range_end >= p_from AND x.committed < p_to OR x.skipped IS NOT NULL OR x.gaps IS NOT NULL
    LOOP
        c.gaps := COALESCE(range_merge(c.gaps, r.gaps), c.gaps, r.gaps);
        c.skipped := COALESCE(c.skipped || r.skipped, c.skipped, r.skipped);
        IF r.range_end > r.committed AND r.range_end >= p_from AND r.committed < p_to THEN
            c.committed := least(c.committed, greatest(r.committed, p_from - 1));
            c.halted_offset := least(c.halted_offset, r.halted_offset);
            v_all := v_all AND r.lease_expires_at IS NOT NULL;
            v_until := least(v_until, r.lease_expires_at);
        END IF;
    END LOOP;
    IF v_all THEN
        c.batch_end := p_to;
        c.lease_expires_at := v_until;
    END IF;
    RETURN c;
END
$$;

-- Returns the cursor of a group as it applies to the offsets p_from to p_to of any partition, or no row. The body is inlined,
-- which the second column makes possible.
CREATE OR REPLACE FUNCTION queen.log_cursor_for_v1(p_pid UUID, p_group TEXT, p_from BIGINT, p_to BIGINT)
RETURNS TABLE (c queen.log_consumers, r_pid UUID)
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN k.assigned_end > k.committed AND k.committed < p_to THEN queen.log_ranges_as_cursor_v1(k, p_from, p_to) ELSE k END, p_pid
    FROM queen.log_consumer_of_v1(p_pid, p_group) AS k
    OFFSET 0
$$;

-- Returns retry_at for a cursor that loses its lease or its hold and then stands at p_committed. A claim finds a range
-- only through that column, so one with messages left is due at once. The body is inlined.
CREATE OR REPLACE FUNCTION queen.log_due_again_v1(p_range_end BIGINT, p_committed BIGINT)
RETURNS TIMESTAMPTZ
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN p_range_end > p_committed THEN statement_timestamp() END
$$;
