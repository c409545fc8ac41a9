-- The order of a partition's timers (invariant timer-order): by due time, and then by message id.
--
-- A claim takes only the first timers of a partition, and none while one of those is claimed or in a backoff. A fire
-- checks that no earlier timer is left, because a sweeper may have released a part of its claim.
--
-- The timers behind a stuck one stay due, so every claim would read them before it reached other partitions. A claim
-- therefore parks them, which hides them from the scans of the shards. They can still be claimed in their turn.
--
-- Locks: rows of queen.log_timers, with SKIP LOCKED.

-- Reports whether a segment of p_count claimed timers, which ends at the given one, would overtake another timer.
-- A timer that no claim has touched does not count: it was committed after this claim, when it was already overdue.
-- Otherwise a stream of such timers would keep the segment from ever being fired.
CREATE OR REPLACE FUNCTION queen.log_timers_overtake_v1(p_partition BIGINT, p_deliver_at TIMESTAMPTZ, p_message_id UUID, p_count INT)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    PERFORM FROM queen.log_timers AS t
    WHERE queen.log_timer_partition_v1(t.tenant_id, t.queue, t."partition") = p_partition
      AND (t.deliver_at, t.message_id) < (p_deliver_at, p_message_id) AND t.deliver_at <= p_deliver_at AND t.claimed_until IS NOT NULL
    OFFSET p_count - 1 LIMIT 1;
    RETURN FOUND;
END
$$;

-- Parks due timers. The last one of each partition is hidden for only a second, so it leads the claims back to the
-- partition until all are delivered, and nobody has to wake them. It may be cancelled, so the one before it returns
-- after two seconds, and so on up to a minute.
CREATE OR REPLACE FUNCTION queen.log_timers_park_v1(p_places TID[], p_now TIMESTAMPTZ)
RETURNS VOID
LANGUAGE plpgsql
AS $$
DECLARE
    v_rows    TID[];
    v_seconds INT[];
BEGIN
    SELECT array_agg(n.ctid), array_agg(least(n.from_end, 60)) INTO v_rows, v_seconds
    FROM (
        SELECT l.ctid, row_number() OVER (PARTITION BY l.part ORDER BY l.deliver_at DESC, l.message_id DESC) AS from_end
        FROM (
            SELECT t.ctid, queen.log_timer_partition_v1(t.tenant_id, t.queue, t."partition") AS part, t.deliver_at, t.message_id
            FROM unnest(p_places) AS p (place)
            CROSS JOIN LATERAL (SELECT x.ctid, x.* FROM queen.log_timers AS x WHERE x.ctid = p.place FOR UPDATE SKIP LOCKED) AS t
            WHERE t.visible_at <= p_now
        ) AS l
    ) AS n;
    UPDATE queen.log_timers AS t
    SET parked = TRUE, claim_token = NULL, claimed_until = p_now + u.seconds * INTERVAL '1 second', updated_at = p_now
    FROM unnest(v_rows, v_seconds) AS u (place, seconds)
    WHERE t.ctid = u.place;
END
$$;
