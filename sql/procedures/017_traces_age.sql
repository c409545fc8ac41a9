-- Deleting traces that have reached their maximum age.
--
-- Locks: the rows that it deletes.

-- Deletes the oldest traces from before p_cutoff, with their names, and returns their number. It stops
-- after p_rows traces, or with the one that reaches 32 MiB.
CREATE OR REPLACE FUNCTION queen.traces_expire_v1(p_cutoff TIMESTAMPTZ, p_rows INT)
RETURNS BIGINT
LANGUAGE sql VOLATILE
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
    WITH deleted AS (
        DELETE FROM queen.message_traces AS t
        WHERE t.ctid = ANY (ARRAY(
            SELECT w.place
            FROM (
                SELECT o.place, sum(o.size) OVER (ROWS UNBOUNDED PRECEDING) - o.size AS before
                FROM (
                    SELECT x.ctid AS place, pg_column_size(x.data) AS size FROM queen.message_traces AS x
                    WHERE x.created_at < p_cutoff ORDER BY x.created_at LIMIT p_rows) AS o) AS w
            WHERE w.before < 33554432))
        RETURNING 1)
    SELECT count(*) FROM deleted
$$;

-- Returns how many traces traces_expire_v1 would delete without its limits.
CREATE OR REPLACE FUNCTION queen.traces_expire_forecast_v1(p_cutoff TIMESTAMPTZ)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT count(*) FROM queen.message_traces AS t WHERE t.created_at < p_cutoff
$$;
