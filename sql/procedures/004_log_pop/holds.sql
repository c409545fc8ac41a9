-- What the searches, probes and hot list queries need to leave held partitions out, and to see the
-- ends of holds coming.
--
-- Locks: only those of a SELECT.

-- Describes the pauses of a group in a queue at p_now, so that a scan need not look them up for each
-- partition. r_until is the end of the pause of the whole queue or of the wait for the group's rate limit, or NULL.
-- r_some is TRUE if the group has any pause or limit, and is the scan's p_pauses_or_limits for log_held_until_v2. The function
-- is inlined into lateral joins.
CREATE OR REPLACE FUNCTION queen.log_group_holds_v1(p_queue_id UUID, p_pauses_or_limits BOOLEAN, p_group TEXT, p_now TIMESTAMPTZ)
RETURNS TABLE (r_until TIMESTAMPTZ, r_some BOOLEAN)
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN p_pauses_or_limits THEN NULLIF(GREATEST(
               queen.log_paused_until_v1(p_queue_id, p_group, NULL), queen.log_limited_until_v2(p_queue_id, p_group, NULL, NULL), p_now), p_now) END,
           CASE WHEN p_pauses_or_limits THEN queen.log_paused_or_limited_v1(p_queue_id, p_group) ELSE FALSE END
    OFFSET 0
$$;

-- Returns what a search of one queue at p_now needs: the watermark from which it reads, the time of the
-- last empty scan, and its p_pauses_or_limits for log_held_until_v2. There is no row while the group is held
-- in the whole queue, or runs as many messages as it may. The function is inlined into lateral joins.
CREATE OR REPLACE FUNCTION queen.log_search_scope_v3(p_queue_id UUID, p_pauses_or_limits BOOLEAN, p_group TEXT, p_now TIMESTAMPTZ)
RETURNS TABLE (r_since TIMESTAMPTZ, r_verified TIMESTAMPTZ, r_pauses_or_limits BOOLEAN)
LANGUAGE sql STABLE
AS $$
    SELECT GREATEST('1970-01-01T00:00:00Z', w.last_empty_scan_at, CASE WHEN p_now < w.unheld_until THEN w.unheld_from END),
           COALESCE(w.updated_at, '-infinity'), z.r_some
    FROM queen.log_group_holds_v1(p_queue_id, p_pauses_or_limits, p_group, p_now) AS z
    LEFT JOIN queen.consumer_watermarks AS w ON w.queue_id = p_queue_id AND w.consumer_group = p_group
    WHERE z.r_until IS NULL AND CASE WHEN z.r_some THEN queen.log_group_full_until_v1(p_queue_id, p_group) END IS NULL
$$;

-- Returns the latest limited_until that a partition can have at p_now under its group's limit, or NULL without one.
-- A scan that knows this can leave out limited partitions without the lookups of log_held_until_v2.
CREATE OR REPLACE FUNCTION queen.log_limit_horizon_v1(p_queue_id UUID, p_group TEXT, p_now TIMESTAMPTZ)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN (SELECT p_now + queen.rate_interval_v1(2, l.partition_rate) FROM queen.log_limits AS l WHERE l.queue_id = p_queue_id AND l.consumer_group = p_group);
END
$$;

-- Returns the value of unheld_from that is valid until p_until: the last write of the oldest partition
-- since p_since that has messages and is not held that long, and at most p_now. It returns NULL,
-- without a scan, if the group has no holds.
CREATE OR REPLACE FUNCTION queen.log_unheld_from_v1(
    p_queue_ids UUID[], p_group TEXT, p_since TIMESTAMPTZ, p_now TIMESTAMPTZ, p_until TIMESTAMPTZ)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    v_pauses_or_limits BOOLEAN := EXISTS (
        SELECT FROM queen.log_pauses AS z WHERE z.queue_id = ANY (p_queue_ids) AND z.consumer_group = p_group AND z.paused_until > p_until);
    v_horizons         TIMESTAMPTZ[] := ARRAY(SELECT queen.log_limit_horizon_v1(q.id, p_group, p_now) FROM unnest(p_queue_ids) AS q (id));
BEGIN
    IF NOT v_pauses_or_limits AND (p_until < ANY (v_horizons)) IS NOT TRUE
       AND NOT EXISTS (SELECT FROM queen.log_consumers AS c WHERE c.consumer_group = p_group AND c.retry_at > p_until)
       AND NOT EXISTS (SELECT FROM queen.log_consumers AS c WHERE c.consumer_group = p_group AND c.halted_offset IS NOT NULL) THEN
        RETURN NULL;
    END IF;
    RETURN (
        SELECT LEAST(min(queen.log_written_at_v1(p.last_write_at, p.written_at)), p_now)
        FROM queen.log_partitions AS p
        LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
        WHERE p.queue_id = ANY (p_queue_ids) AND queen.log_written_since_v1(p.last_write_at, p.written_at, p_since - interval '2 minutes')
          AND (c.partition_id IS NULL OR p.last_offset > c.committed)
          -- The ack of a lease can give allowance back.
          AND (c.limited_until > p_until AND c.worker_id IS NULL AND c.limited_until <= v_horizons[array_position(p_queue_ids, p.queue_id)]) IS NOT TRUE
          AND (queen.log_held_until_v2(p.queue_id, v_pauses_or_limits, p_group, p.name, c) > p_until) IS NOT TRUE);
END
$$;

-- Returns the microseconds from now until p_at: at least one, and at most a year. It returns NULL if
-- p_at is NULL, infinite, or not after p_now.
CREATE OR REPLACE FUNCTION queen.log_wait_us_v1(p_at TIMESTAMPTZ, p_now TIMESTAMPTZ)
RETURNS BIGINT
LANGUAGE sql VOLATILE
AS $$
    SELECT CASE WHEN p_at > p_now AND p_at < 'infinity'
                THEN GREATEST((1e6 * extract(epoch FROM LEAST(p_at, p_now + interval '1 year') - clock_timestamp()))::bigint, 1) END
$$;

-- Returns the first time after p_now at which a rate limit of a group lets it go on in one of these queues. The limits of
-- partitions have no index, so this reads the partitions that a search reads.
CREATE OR REPLACE FUNCTION queen.log_next_allowance_v1(p_queue_ids UUID[], p_group TEXT, p_now TIMESTAMPTZ)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_custom_plan
SET enable_seqscan = on
SET jit = off
AS $$
DECLARE
    l      queen.log_limits;
    v_next TIMESTAMPTZ;
BEGIN
    FOR l IN SELECT * FROM queen.log_limits AS x WHERE x.queue_id = ANY (p_queue_ids) AND x.consumer_group = p_group LOOP
        IF l.rate IS NOT NULL AND l.limited_until > p_now THEN
            v_next := LEAST(v_next, l.limited_until);
        END IF;
        IF l.share_rate IS NOT NULL THEN
            SELECT LEAST(v_next, min(s.limited_until)) INTO v_next FROM queen.log_share_limits AS s
            WHERE s.queue_id = l.queue_id AND s.consumer_group = p_group AND s.limited_until > p_now;
        END IF;
        IF l.partition_rate IS NOT NULL THEN
            SELECT LEAST(v_next, min(c.limited_until)) INTO v_next
            FROM queen.log_search_scope_v3(l.queue_id, TRUE, p_group, p_now) AS s
            JOIN queen.log_partitions AS p
              ON p.queue_id = l.queue_id AND queen.log_written_since_v1(p.last_write_at, p.written_at, s.r_since - interval '2 minutes')
            JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
            WHERE p.last_offset > c.committed AND c.limited_until > p_now;
        END IF;
    END LOOP;
    RETURN v_next;
END
$$;

-- Returns the microseconds until the first hold of a group in these queues ends, or NULL if
-- none ends within three seconds of p_now. That is longer than the interval between two probes. The
-- limit matters because idx_log_consumers_waiting also lists the group's waits in other queues.
CREATE OR REPLACE FUNCTION queen.log_next_hold_end_v1(p_queue_ids UUID[], p_group TEXT, p_now TIMESTAMPTZ)
RETURNS BIGINT
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_sort = off
SET jit = off
AS $$
DECLARE
    v_limit TIMESTAMPTZ := p_now + interval '3 seconds';
    v_end   TIMESTAMPTZ;
BEGIN
    v_end := LEAST(
        (SELECT c.retry_at FROM queen.log_consumers AS c
         WHERE c.consumer_group = p_group AND c.retry_at > p_now AND c.retry_at <= v_limit
           AND (SELECT p.queue_id FROM queen.log_partition_of_v1(c.partition_id) AS p) = ANY (p_queue_ids)
         ORDER BY c.retry_at LIMIT 1),
        (SELECT min(z.paused_until) FROM queen.log_pauses AS z
         WHERE z.queue_id = ANY (p_queue_ids) AND z.consumer_group = p_group AND z.paused_until > p_now AND z.paused_until <= v_limit));
    IF EXISTS (SELECT FROM queen.log_limits AS l WHERE l.queue_id = ANY (p_queue_ids) AND l.consumer_group = p_group) THEN
        v_end := NULLIF(LEAST(v_end, queen.log_next_allowance_v1(p_queue_ids, p_group, p_now), v_limit), v_limit);
    END IF;
    RETURN queen.log_wait_us_v1(v_end, p_now);
END
$$;
