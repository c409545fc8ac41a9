-- Fair shares within one claim. A broker's hot list gives the shares their turns from claim to claim.
--
-- Locks: only those of a SELECT.

-- Returns the share of a partition, and its weight. Without a separator, each partition is a share. The function is inlined.
CREATE OR REPLACE FUNCTION queen.log_share_v1(p_separator TEXT, p_weights JSONB, p_partition TEXT)
RETURNS TABLE (r_share TEXT, r_weight FLOAT8)
LANGUAGE sql IMMUTABLE
AS $$
    SELECT s.name, COALESCE(CASE WHEN p_separator <> '' THEN (p_weights ->> s.name)::FLOAT8 END, 1)
    FROM (SELECT CASE WHEN p_separator = '' THEN p_partition ELSE left(p_partition, GREATEST(strpos(p_partition, p_separator) - 1, 0)) END) AS s (name)
$$;

-- Returns the first p_size of some partitions of a queue, if its shares take turns.
CREATE OR REPLACE FUNCTION queen.log_in_turns_v1(q queen.queues, p_pids UUID[], p_size INTEGER)
RETURNS UUID[]
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN ARRAY(
        SELECT u.pid
        FROM unnest(p_pids) WITH ORDINALITY AS u (pid, ord)
        CROSS JOIN LATERAL queen.log_partition_of_v1(u.pid) AS p
        CROSS JOIN LATERAL queen.log_share_v1(q.fairness_separator, q.fairness_weights, p.name) AS s
        ORDER BY row_number() OVER (PARTITION BY s.r_share ORDER BY u.ord) / s.r_weight, u.ord
        LIMIT p_size);
END
$$;

-- Divides the allowance of a group, or the ranges of a pop, among the candidates of a claim, so that one partition does not get all.
-- It returns for each candidate its part of what the earlier ones have left. Shares count even if the claim can take only
-- p_max_partitions, because the next claim is theirs.
CREATE OR REPLACE FUNCTION queen.log_allowance_parts_v1(q queen.queues, p_pids UUID[], p_names TEXT[], p_max_partitions INTEGER)
RETURNS FLOAT8[]
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN ARRAY(
        SELECT COALESCE(c.weight / sum(c.weight) OVER (ORDER BY c.ord DESC), 1)
        FROM (
            SELECT u.ord, CASE WHEN p.queue_id = q.id THEN s.r_weight / count(*) OVER (PARTITION BY s.r_share) END AS weight
            FROM unnest(p_pids, p_names) WITH ORDINALITY AS u (pid, name, ord)
            LEFT JOIN LATERAL queen.log_find_partition_v1(u.pid, q.id, u.name) AS p ON TRUE
            CROSS JOIN LATERAL queen.log_share_v1(q.fairness_separator, q.fairness_weights, p.name) AS s
            WHERE q.fairness_separator <> '' OR p_max_partitions <= 0 OR u.ord <= p_max_partitions) AS c
        ORDER BY c.ord);
END
$$;

-- Returns a part of a number, rounded up. A NULL part is the whole. The factor absorbs rounding errors. The body is inlined.
CREATE OR REPLACE FUNCTION queen.log_part_of_v1(p_whole INTEGER, p_part FLOAT8)
RETURNS INTEGER
LANGUAGE sql IMMUTABLE
AS $$
    SELECT ceil(p_whole * COALESCE(p_part, 1) * (1 - 1e-12))::INTEGER
$$;
