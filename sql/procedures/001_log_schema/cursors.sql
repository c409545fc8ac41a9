-- The arithmetic of what a cursor remembers besides its position and its lease.
--
-- Locks: only those of a SELECT.

-- The record of the messages that a cursor has passed although no consumer completed them. Browsing
-- and waits read it, and an ack that completes messages does not write it.

-- Returns log_consumers.gaps for a cursor that goes on at p_next. The body is a single expression, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_gaps_after_v1(p_gaps INT8RANGE, p_committed BIGINT, p_next BIGINT)
RETURNS INT8RANGE
LANGUAGE sql IMMUTABLE
AS $$
    SELECT CASE WHEN p_next > p_committed + 1 THEN int8range(LEAST(lower(p_gaps), p_committed + 1), GREATEST(upper(p_gaps), p_next)) ELSE p_gaps END
$$;

-- Returns log_consumers.skipped for a new cursor, which has not completed the deleted messages either. The body is a single expression, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_skipped_at_start_v1(p_log_start BIGINT, p_committed BIGINT, p_reason TEXT)
RETURNS JSONB
LANGUAGE sql STABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN p_committed >= 0 THEN jsonb_build_array(jsonb_build_array(0, p_committed, p_reason)) END
$$;

-- Returns log_consumers.skipped after a cursor has moved from p_old to p_new without an ack. A move
-- backwards removes the messages that will be delivered again. Every claim rewrites the row, so the
-- number of ranges is limited, and the oldest are merged under the reason "unknown".
CREATE OR REPLACE FUNCTION queen.log_skipped_after_v1(p_skipped JSONB, p_old BIGINT, p_new BIGINT, p_reason TEXT)
RETURNS JSONB
LANGUAGE plpgsql STABLE PARALLEL SAFE
AS $$
DECLARE
    c_ranges CONSTANT INTEGER := 16;
    v_ranges JSONB := COALESCE(p_skipped, '[]');
BEGIN
    IF p_new <= p_old THEN
        WHILE (v_ranges -> -1 -> 0)::BIGINT > p_new LOOP
            v_ranges := v_ranges - (-1);
        END LOOP;
        RETURN CASE WHEN (v_ranges -> -1 -> 1)::BIGINT > p_new THEN jsonb_set(v_ranges, '{-1,1}', to_jsonb(p_new)) ELSE NULLIF(v_ranges, '[]') END;
    END IF;
    IF (v_ranges -> -1 -> 1)::BIGINT = p_old AND v_ranges -> -1 ->> 2 = p_reason THEN
        RETURN jsonb_set(v_ranges, '{-1,1}', to_jsonb(p_new));
    END IF;
    IF jsonb_array_length(v_ranges) >= c_ranges THEN
        v_ranges := jsonb_set(v_ranges - 0, '{0}', jsonb_build_array(v_ranges -> 0 -> 0, v_ranges -> 1 -> 1, 'unknown'));
    END IF;
    RETURN v_ranges || jsonb_build_array(jsonb_build_array(p_old + 1, p_new, p_reason));
END
$$;

-- What keeps an ack from completing a message that has failed or was never delivered (invariant failures-are-kept).

-- Returns log_consumers.implicit_acks without the offsets in p_remove, and with those in p_add for the lease p_worker.
-- Every claim rewrites the row, so the number of ranges is limited. The oldest are merged and not dropped, because
-- a needless dead letter does less harm than a lost message.
CREATE OR REPLACE FUNCTION queen.log_implicit_acks_after_v1(p_ranges JSONB, p_remove INT8RANGE, p_add INT8MULTIRANGE, p_worker TEXT)
RETURNS JSONB
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    c_ranges CONSTANT INTEGER := 8;
BEGIN
    RETURN (
        SELECT jsonb_agg(jsonb_build_array(m.first, m.last, m.lease) ORDER BY m.first)
        FROM (
            SELECT min(lower(r.offsets)) AS first, max(upper(r.offsets)) - 1 AS last,
                   CASE WHEN count(r.lease) = count(*) AND min(r.lease) = max(r.lease) THEN min(r.lease) END AS lease
            FROM (
                SELECT u.offsets, s.lease, row_number() OVER (ORDER BY u.offsets DESC) AS age
                FROM (
                    SELECT int8multirange(int8range((e ->> 0)::BIGINT, (e ->> 1)::BIGINT, '[]')) - int8multirange(p_remove), (e ->> 2)::INT
                    FROM jsonb_array_elements(p_ranges) AS e
                    UNION ALL
                    SELECT p_add, hashtext(p_worker)) AS s (offsets, lease)
                CROSS JOIN LATERAL unnest(s.offsets) AS u (offsets)) AS r
            GROUP BY least(r.age, c_ranges)) AS m);
END
$$;

-- Returns the offsets that a cursor has completed implicitly under a lease, or under any if p_worker is empty.
-- The messages in front of one that is given up count already, because the cursor is certain to pass them.
CREATE OR REPLACE FUNCTION queen.log_implicit_acks_v1(c queen.log_consumers, p_worker TEXT)
RETURNS INT8MULTIRANGE
LANGUAGE sql IMMUTABLE
AS $$
    SELECT COALESCE(range_agg(int8range((e ->> 0)::BIGINT, (e ->> 1)::BIGINT, '[]')), '{}')
           * int8multirange(int8range(NULL, greatest(c.committed + 1, c.given_up_offset)))
    FROM jsonb_array_elements(c.implicit_acks) AS e
    WHERE p_worker = '' OR (hashtext(p_worker) = (e ->> 2)::INT) IS NOT FALSE
$$;

-- Telling whether an ack whose response was lost has taken effect (invariant lost-acks).

-- Returns log_consumers.superseded after a lease has ended that way. p_worker is NULL if there was no lease.
-- The body is a single expression, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_supersede_v1(p_superseded INTEGER[], p_worker TEXT)
RETURNS INTEGER[]
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN p_worker IS NULL THEN p_superseded ELSE array_prepend(hashtext(p_worker), p_superseded[1:31]) END
$$;

-- Reports whether a lease has ended by completing the messages with the given hashes. p_end is the offset of
-- the last one, or NULL if the caller does not know it.
CREATE OR REPLACE FUNCTION queen.log_lease_completed_v1(p_pid UUID, p_group TEXT, p_worker TEXT, p_end BIGINT, p_hashes BYTEA[])
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN (SELECT COALESCE(c.committed >= p_end, TRUE = ALL (queen.log_ack_below_v1(queen.log_pid_v1(p_pid), c.committed, p_hashes)))
            FROM queen.log_consumer_of_v1(p_pid, p_group) AS c
            WHERE c.worker_id IS DISTINCT FROM p_worker
              AND (hashtext(p_worker) = ANY (c.superseded)) IS NOT TRUE) IS TRUE;
END
$$;

-- Counting the leases that expire in a row without progress, as with a handler that is slower than its lease. Nothing
-- happens when a lease expires, so the claim that takes it over counts it. maxDeliveries has counts of its own.

-- Returns how many leases of a cursor have expired in a row, including one that nobody has taken over yet. The bodies in
-- this file are single expressions or SELECTs, so that the planner inlines them.
CREATE OR REPLACE FUNCTION queen.log_expiries_v1(c queen.log_consumers)
RETURNS INTEGER
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN c.attempt_offset > c.committed THEN COALESCE(c.expiries, 0) + (c.lease_expires_at < now() IS TRUE)::INT ELSE 0 END
$$;

-- Reports whether the lease of a cursor keeps expiring. A restart of a consumer can cause one or two expiries.
CREATE OR REPLACE FUNCTION queen.log_expiring_v1(c queen.log_consumers)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT c.expiries IS NOT NULL AND queen.log_expiries_v1(c) >= 3 AND c.halted_offset IS NULL AND (c.retry_at > now()) IS NOT TRUE
$$;

-- Says what is wrong with such a cursor, and what to do.
CREATE OR REPLACE FUNCTION queen.log_expiring_text_v1(c queen.log_consumers)
RETURNS TEXT
LANGUAGE sql STABLE
AS $$
    SELECT format('the lease has expired %s times in a row without an ack: extend the lease while the handler works, raise leaseTime, '
        'or pop fewer messages; maxDeliveries gives such a message up', queen.log_expiries_v1(c))
$$;

-- Lists the cursors whose leases keep expiring, unless they are paused or retention has deleted their batch. r_pid may be the id of a range.
CREATE OR REPLACE FUNCTION queen.log_expiring_cursors_v1()
RETURNS TABLE (r_tenant UUID, r_queue_id UUID, r_queue TEXT, r_group TEXT, r_pid UUID, r_partition TEXT, r_expiries INTEGER)
LANGUAGE sql STABLE
AS $$
    SELECT q.tenant_id, q.id, q.name::TEXT, c.consumer_group, c.partition_id, p.name, queen.log_expiries_v1(c)
    FROM queen.log_consumers AS c
    JOIN queen.log_partitions AS p ON p.id = queen.log_pid_v1(c.partition_id)
    JOIN queen.queues AS q ON q.id = p.queue_id
    WHERE queen.log_expiring_v1(c) AND c.attempt_offset >= p.log_start
      AND (q.has_pauses AND queen.log_paused_until_v1(q.id, c.consumer_group, p.name) > now()) IS NOT TRUE
$$;
