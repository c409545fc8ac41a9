-- The listing of partitions that were written since a given time.
--
-- Locks: only those of a SELECT.
-- Re-applying is safe: CREATE OR REPLACE only.

-- Returns a time before which all writes are visible: five seconds before the start of the oldest
-- open transaction in this database, or before now. If other roles' sessions hide their start
-- times, the result is at least p_floor_ms before now and r_degraded is true. Call it in a
-- statement of its own before reading any table, because the guarantee holds only for later
-- snapshots.
CREATE OR REPLACE FUNCTION queen.log_safe_time_v1(p_floor_ms BIGINT)
RETURNS TABLE (r_at TIMESTAMPTZ, r_degraded BOOLEAN)
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN s.hidden
               THEN least(s.oldest - INTERVAL '5 seconds', s.at - p_floor_ms * INTERVAL '1 millisecond')
               ELSE s.oldest - INTERVAL '5 seconds' END, s.hidden
    FROM (
        SELECT c.at, least(c.at, min(a.xact_start), (SELECT min(x.prepared) FROM pg_catalog.pg_prepared_xacts AS x WHERE x.database = current_database())) AS oldest,
               COALESCE(bool_or(a.query = '<insufficient privilege>'), FALSE) AS hidden
        FROM (SELECT clock_timestamp() AS at) AS c
        LEFT JOIN pg_catalog.pg_stat_activity AS a ON a.datname = current_database() AND a.pid <> pg_backend_pid()
        GROUP BY c.at
    ) AS s
$$;

-- Builds a page token for log_partitions_changed_v1 from the sort order (by name or by write time),
-- the last write time in microseconds and the name in hexadecimal. changed_cursor_parts_v1 parses
-- one, and returns no row if it is invalid.
CREATE OR REPLACE FUNCTION queen.changed_cursor_v1(p_since TIMESTAMPTZ, p_written TIMESTAMPTZ, p_name TEXT)
RETURNS TEXT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT CASE WHEN p_since IS NULL THEN 'n.' ELSE 'w.' || (extract(epoch FROM p_written) * 1000000)::BIGINT || '.' END
        || encode(convert_to(p_name, 'UTF8'), 'hex')
$$;

CREATE OR REPLACE FUNCTION queen.changed_cursor_parts_v1(p_cursor TEXT)
RETURNS TABLE (r_by_write BOOLEAN, r_written TIMESTAMPTZ, r_name TEXT)
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    IF p_cursor !~ '^(n|w\.[0-9]{1,17})\.([0-9a-f]{2})*$' THEN
        RETURN;
    END IF;
    RETURN QUERY
    SELECT p_cursor ~ '^w', TIMESTAMPTZ '1970-01-01T00:00:00Z' + (substring(p_cursor FROM '^w\.([0-9]+)\.'))::BIGINT * INTERVAL '1 microsecond',
           convert_from(decode(substring(p_cursor FROM '([0-9a-f]*)$'), 'hex'), 'UTF8');
EXCEPTION WHEN character_not_in_repertoire OR untranslatable_character OR datetime_field_overflow OR interval_field_overflow THEN
    RETURN; -- the token was not built by changed_cursor_v1
END
$$;

-- Lists, page by page, the partitions of some queues that were written since a given time, or all
-- of them. p_entries holds objects with queue and limit, and optionally since and after.
-- p_safe_time and p_degraded come from an earlier call of log_safe_time_v1. An entry that fails has
-- an error instead of partitions.
CREATE OR REPLACE FUNCTION queen.log_partitions_changed_v1(
    p_entries   JSONB,
    p_safe_time TIMESTAMPTZ,
    p_degraded  BOOLEAN,
    p_tenant    UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object(
        'safeTime', queen.iso_us_v1(p_safe_time),
        'safeTimeDegraded', p_degraded,
        'entries', COALESCE(jsonb_agg(queen.log_partitions_changed_entry_v1(p_tenant, e.entry ->> 'queue',
            (e.entry ->> 'since')::TIMESTAMPTZ, e.entry ->> 'after', (e.entry ->> 'limit')::INTEGER) ORDER BY e.n), '[]'))
    FROM jsonb_array_elements(p_entries) WITH ORDINALITY AS e (entry, n)
$$;
