-- What keeps an ack from completing a message that has failed or was never delivered (invariant failures-are-kept).
--
-- Locks: only those of a SELECT.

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
