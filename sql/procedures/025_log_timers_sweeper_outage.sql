-- Timers whose delivery an outage of the database has interrupted.
--
-- Locks: rows of queen.log_timers, with SKIP LOCKED.

-- Ends the leases and backoffs that end within p_within_ms, or have ended, and returns their number.
-- Their partitions can then go on at once. Timers that have used an attempt keep their backoff.
-- claimed_until stays set, because log_timers_overtake_v1 counts only such timers.
--
-- A claim whose response was lost has a token that nobody knows, so this ends the leases of all sweepers.
-- That is safe: a fire checks its tokens, and reports a segment without them as stale.
CREATE OR REPLACE FUNCTION queen.log_timers_resume_v1(p_within_ms INT)
RETURNS INT
LANGUAGE sql
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
    SELECT queen.register_writer_v1();
    WITH resumed AS (
        UPDATE queen.log_timers AS t
        SET claim_token = NULL, claimed_until = t.deliver_at
        WHERE t.ctid = ANY (ARRAY(
            SELECT l.ctid FROM queen.log_timers AS l
            WHERE l.ctid = ANY (ARRAY(
                SELECT x.ctid
                FROM generate_series(0, 63) AS s (shard)
                CROSS JOIN LATERAL (
                    -- The limit keeps a large backlog from making the call time out.
                    SELECT c.ctid, c.claimed_until, c.attempts FROM queen.log_timers_scan_v1(s.shard) AS c
                    WHERE c.active AND c.visible_at <= now() + p_within_ms * INTERVAL '1 millisecond'
                    ORDER BY c.visible_at LIMIT 4000
                ) AS x
                WHERE x.claimed_until IS NOT NULL AND x.attempts = 0))
            FOR UPDATE SKIP LOCKED))
        RETURNING 1
    )
    SELECT count(*)::INT FROM resumed
$$;
