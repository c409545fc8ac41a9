-- The limits on how many messages of a group run at once (invariant running-limits).
--
-- The row of a group or a share lists the cursors that its claims have leased. Whether one still is leased follows from that cursor, so
-- acks and renewals know nothing of these limits, and a crash frees its places when its leases expire.
--
-- Locks: only those of a SELECT.

-- Returns the key of a partition's share in log_share_limits. The body is inlined.
CREATE OR REPLACE FUNCTION queen.log_share_key_v1(p_separator TEXT, p_stored TEXT)
RETURNS BIGINT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT hashtextextended(CASE WHEN p_separator = '' THEN queen.log_user_name_v1(p_stored)
                                 ELSE left(p_stored, GREATEST(strpos(p_stored, p_separator) - 1, 0)) END COLLATE "C", 0)
$$;

-- Returns the row of a partition's share. Only its key is set if the share has used nothing lately.
CREATE OR REPLACE FUNCTION queen.log_share_of_v1(l queen.log_limits, p_stored TEXT)
RETURNS queen.log_share_limits
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
DECLARE
    v_key BIGINT := queen.log_share_key_v1((SELECT q.fairness_separator FROM queen.queues AS q WHERE q.id = l.queue_id), p_stored);
    s     queen.log_share_limits;
BEGIN
    SELECT * INTO s FROM queen.log_share_limits AS x WHERE x.queue_id = l.queue_id AND x.consumer_group = l.consumer_group AND x.share = v_key;
    s.share := v_key;
    RETURN s;
END
$$;

-- Returns those of some cursors that a worker holds, and when the first of their leases ends.
CREATE OR REPLACE FUNCTION queen.log_running_v1(p_cursors UUID[], p_group TEXT, OUT r_cursors UUID[], OUT r_until TIMESTAMPTZ)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    SELECT COALESCE(array_agg(c.partition_id), '{}'), min(c.lease_expires_at) INTO r_cursors, r_until
    FROM unnest(p_cursors) AS u (id) CROSS JOIN LATERAL queen.log_consumer_of_v1(u.id, p_group) AS c
    WHERE queen.log_worker_holds_v1(c);
END
$$;

-- Returns the free places of a limit, or NULL without one. The body is inlined.
CREATE OR REPLACE FUNCTION queen.log_free_places_v1(p_cursors UUID[], p_max INTEGER, p_group TEXT)
RETURNS INTEGER
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN p_max IS NOT NULL THEN GREATEST(p_max - cardinality((queen.log_running_v1(p_cursors, p_group)).r_cursors), 0) END
$$;

-- Returns when a limit has a free place at the latest, or NULL if it has one now. An ack frees one earlier.
CREATE OR REPLACE FUNCTION queen.log_full_until_v1(p_cursors UUID[], p_max INTEGER, p_group TEXT)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    r RECORD;
BEGIN
    IF (cardinality(p_cursors) >= p_max) IS NOT TRUE THEN
        RETURN NULL;
    END IF;
    r := queen.log_running_v1(p_cursors, p_group);
    -- A transaction with queen.ack may hold a cursor after its lease has expired.
    RETURN CASE WHEN cardinality(r.r_cursors) >= p_max THEN GREATEST(r.r_until, clock_timestamp() + INTERVAL '250 milliseconds') END;
END
$$;

-- log_full_until_v1 for a group as a whole.
CREATE OR REPLACE FUNCTION queen.log_group_full_until_v1(p_queue_id UUID, p_group TEXT)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN (SELECT queen.log_full_until_v1(l.running, l.max_running, p_group) FROM queen.log_limits AS l
            WHERE l.queue_id = p_queue_id AND l.consumer_group = p_group);
END
$$;

-- Returns until when the share of a partition is full, and until when it waits for its rate. Each is NULL if it does not.
CREATE OR REPLACE FUNCTION queen.log_share_holds_v1(p_queue_id UUID, p_group TEXT, p_stored TEXT, OUT r_full TIMESTAMPTZ, OUT r_limited TIMESTAMPTZ)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    l     queen.log_limits;
    s     queen.log_share_limits;
    v_now TIMESTAMPTZ := clock_timestamp();
BEGIN
    SELECT * INTO l FROM queen.log_limits AS x WHERE x.queue_id = p_queue_id AND x.consumer_group = p_group;
    IF num_nonnulls(l.share_rate, l.share_max_running) > 0 THEN
        s := queen.log_share_of_v1(l, p_stored);
        r_full := queen.log_full_until_v1(s.running, l.share_max_running, p_group);
        r_limited := NULLIF(GREATEST(queen.rate_state_v1(s.limited_until, l.share_rate, l.share_burst, v_now), v_now), v_now);
    END IF;
END
$$;
