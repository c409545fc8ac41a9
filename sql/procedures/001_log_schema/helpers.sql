-- Small helpers that many subjects share.
--
-- Locks: only those of a SELECT.

-- How far last_write_at may be behind the last write. A longer lag would make more updates HOT,
-- but every search by time reads the partitions of that period.
CREATE OR REPLACE FUNCTION queen.log_write_lag_v1()
RETURNS INTERVAL
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT INTERVAL '1 minute'
$$;

-- Slices a blob at a 16-byte stride into (idx from 0, hash); trailing partial
-- bytes are ignored. A single SELECT, so the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_unnest_hashes(p BYTEA)
RETURNS TABLE (idx INT, h BYTEA)
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT g, substring(p FROM g * 16 + 1 FOR 16)
    FROM generate_series(0, octet_length(p) / 16 - 1) AS g
$$;

-- Formats a timestamp for push and pop responses: UTC, microseconds, trailing Z.
CREATE OR REPLACE FUNCTION queen.iso_us_v1(p_at TIMESTAMPTZ)
RETURNS TEXT
LANGUAGE sql STABLE PARALLEL SAFE
AS $$
    SELECT to_char(p_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')
$$;

-- Formats a timestamp for management responses: UTC, milliseconds, trailing Z.
CREATE OR REPLACE FUNCTION queen.iso_ms_v1(p_at TIMESTAMPTZ)
RETURNS TEXT
LANGUAGE sql STABLE PARALLEL SAFE
AS $$
    SELECT to_char(p_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')
$$;

-- Parses an RFC 3339 or ISO 8601 timestamp, in UTC if it has no zone. It returns NULL for anything
-- else, including forms such as "yesterday" that PostgreSQL would accept. A plus sign that query-string
-- decoding has turned into a space is restored.
CREATE OR REPLACE FUNCTION queen.try_timestamptz(p TEXT)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql STABLE STRICT
SET TimeZone = 'UTC'
AS $$
BEGIN
    IF p !~ '^\s*\d{4}-\d{2}-\d{2}([Tt ]\d{2}:\d{2}(:\d{2}(\.\d+)?)?\s*([Zz]|[+ -]\d{2}(:?\d{2})?)?)?\s*$' THEN
        RETURN NULL;
    END IF;
    RETURN regexp_replace(btrim(p), '(\d{2}:\d{2}\S*) (\d{2}(:?\d{2})?)$', '\1+\2')::timestamptz;
EXCEPTION WHEN data_exception THEN
    RETURN NULL; -- well formed, but not a valid date
END
$$;

-- What a broker needs for a caller whose token or key is limited to some queues.

-- Returns the regular expression that the names in a list must match. A broker sets it for one transaction. It is
-- otherwise empty, which matches every name and leaves the planner's estimates as they are.
CREATE OR REPLACE FUNCTION queen.listed_queues_v1()
RETURNS TEXT
LANGUAGE sql STABLE PARALLEL SAFE
AS $$
    SELECT COALESCE(current_setting('queen.listed_queues', TRUE), '')
$$;

-- Returns the queue of each id that names a tenant's partition, dead letter, stream query or SQS move task.
-- r_partition is empty except for a partition.
CREATE OR REPLACE FUNCTION queen.queues_of_ids_v1(p_tenant UUID, p_ids UUID[])
RETURNS TABLE (r_id UUID, r_queue TEXT, r_partition TEXT)
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    RETURN QUERY
    SELECT x.id, q.name::TEXT, x.name::TEXT
    FROM (
        SELECT u.id, p.queue_id, p.name FROM unnest(p_ids) AS u (id) CROSS JOIN LATERAL queen.log_partition_of_v1(u.id) AS p
        UNION ALL
        SELECT d.id, (SELECT p.queue_id FROM queen.log_partition_of_v1(d.partition_id) AS p), '' FROM queen.log_dlq AS d WHERE d.id = ANY (p_ids)
        UNION ALL
        SELECT t.id, t.queue_id, '' FROM queen.sqs_move_tasks AS t WHERE t.id = ANY (p_ids)
    ) AS x
    CROSS JOIN LATERAL (SELECT n.name, n.tenant_id FROM queen.queues AS n WHERE n.id = x.queue_id OFFSET 0) AS q
    WHERE q.tenant_id = p_tenant
    UNION ALL
    SELECT s.id, s.source_queue::TEXT, '' FROM queen_streams.queries AS s WHERE s.id = ANY (p_ids) AND s.tenant_id = p_tenant;
END
$$;
