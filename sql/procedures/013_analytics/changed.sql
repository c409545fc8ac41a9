-- The listing of partitions that were written since a given time.
--
-- Locks: only those of a SELECT.

-- Returns a time before which all writes are visible: five seconds before the start of the oldest
-- open transaction in this database, or before now. If other roles' sessions hide their start
-- times, the result is at least p_floor_ms before now and r_degraded is true. Call it in a
-- statement of its own before reading any table, because the guarantee applies only to later
-- snapshots.
CREATE OR REPLACE FUNCTION queen.log_safe_time_v1(p_floor_ms BIGINT)
RETURNS TABLE (r_at TIMESTAMPTZ, r_degraded BOOLEAN)
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN QUERY
    SELECT CASE WHEN s.hidden
               THEN least(s.oldest - INTERVAL '5 seconds', s.at - p_floor_ms * INTERVAL '1 millisecond')
               ELSE s.oldest - INTERVAL '5 seconds' END, s.hidden
    FROM (
        SELECT c.at, least(c.at, min(a.xact_start), (SELECT min(x.prepared) FROM pg_catalog.pg_prepared_xacts AS x WHERE x.database = current_database())) AS oldest,
               COALESCE(bool_or(a.query = '<insufficient privilege>'), FALSE) AS hidden
        FROM (SELECT clock_timestamp() AS at) AS c
        LEFT JOIN pg_catalog.pg_stat_activity AS a ON a.datname = current_database() AND a.pid <> pg_backend_pid()
        GROUP BY c.at
    ) AS s;
EXCEPTION WHEN OTHERS THEN -- the server withholds a view, which hides every session
    RETURN QUERY SELECT clock_timestamp() - greatest(p_floor_ms, 5000) * INTERVAL '1 millisecond', TRUE;
END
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

-- Lists the partitions of a queue that were written since p_since and, if a position is given, come after it in
-- the order of time and name. r_indexed is last_write_at. The body is a single SELECT, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_written_after_v1(p_queue_id UUID, p_since TIMESTAMPTZ, p_after_at TIMESTAMPTZ, p_after_name TEXT)
RETURNS TABLE (r_id UUID, r_name TEXT, r_written TIMESTAMPTZ, r_indexed TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT p.id, p.name, queen.log_written_at_v1(p.last_write_at, p.written_at), p.last_write_at
    FROM queen.log_partitions AS p
    WHERE p.queue_id = p_queue_id AND queen.log_written_since_v1(p.last_write_at, p.written_at, greatest(p_since, p_after_at))
      AND (p_after_at IS NULL OR (queen.log_written_at_v1(p.last_write_at, p.written_at), p.name) > (p_after_at, p_after_name))
$$;

-- Formats one partition for log_partitions_changed_v1.
CREATE OR REPLACE FUNCTION queen.changed_partition_v1(p_lane queen.log_partitions)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT queen.log_name_json_v1('name', p_lane.name) || jsonb_build_object('id', p_lane.id, 'lastOffset', p_lane.last_offset, 'logStart', p_lane.log_start,
        'lastWriteAt', queen.iso_us_v1(queen.log_written_at_v1(p_lane.last_write_at, p_lane.written_at)))
$$;

-- Builds the result for one entry of log_partitions_changed_v1.
CREATE OR REPLACE FUNCTION queen.log_partitions_changed_entry_v1(p_tenant UUID, p_queue TEXT, p_since TIMESTAMPTZ, p_after TEXT, p_limit INTEGER)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
AS $$
DECLARE
    v_queue UUID;
    v_after RECORD;
    v_rows  JSONB;
    v_next  TEXT;
    v_low   TIMESTAMPTZ;
    v_high  TIMESTAMPTZ;
BEGIN
    SELECT q.id INTO v_queue FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    IF NOT FOUND THEN
        RETURN jsonb_build_object('queue', p_queue, 'error', 'UNKNOWN_TOPIC_OR_PARTITION');
    END IF;
    SELECT c.* INTO v_after FROM (SELECT 1) AS one LEFT JOIN queen.changed_cursor_parts_v1(p_after) AS c ON TRUE;
    IF p_after IS NOT NULL AND v_after.r_by_write IS DISTINCT FROM (p_since IS NOT NULL) THEN
        RETURN jsonb_build_object('queue', p_queue, 'error', 'BAD_CURSOR');
    END IF;
    IF p_since IS NULL THEN
        SELECT COALESCE(jsonb_agg(queen.changed_partition_v1(l) ORDER BY l.name), '[]'),
               CASE WHEN count(*) = p_limit THEN queen.changed_cursor_v1(p_since, NULL, max(l.name)) END
        INTO v_rows, v_next
        FROM (
            SELECT p.* FROM queen.log_partitions AS p
            WHERE p.queue_id = v_queue AND (p_after IS NULL OR p.name > v_after.r_name)
            ORDER BY p.name
            LIMIT p_limit
        ) AS l;
    ELSE
        -- The index gives a page's worth in nearly the right order, which bounds the range that must be sorted.
        SELECT min(f.r_indexed), max(f.r_written) INTO v_low, v_high
        FROM (SELECT w.* FROM queen.log_written_after_v1(v_queue, p_since, v_after.r_written, v_after.r_name) AS w ORDER BY w.r_indexed LIMIT p_limit) AS f;
        SELECT COALESCE(jsonb_agg(queen.changed_partition_v1(l.part) ORDER BY l.written, l.name), '[]'),
               CASE WHEN count(*) = p_limit
                   THEN (array_agg(queen.changed_cursor_v1(p_since, l.written, l.name) ORDER BY l.written DESC, l.name DESC))[1] END
        INTO v_rows, v_next
        FROM (
            SELECT (SELECT p FROM queen.log_partitions AS p WHERE p.id = w.r_id) AS part, w.r_written AS written, w.r_name AS name
            FROM queen.log_written_after_v1(v_queue, p_since, v_after.r_written, v_after.r_name) AS w
            WHERE w.r_indexed BETWEEN v_low AND v_high
            ORDER BY w.r_written, w.r_name
            LIMIT p_limit
        ) AS l;
    END IF;
    RETURN jsonb_build_object('queue', p_queue, 'partitions', v_rows, 'next', v_next);
END
$$;

-- Lists, page by page, the partitions of some queues that were written since a given time, or all
-- of them. p_entries has objects with queue and limit, and optionally since and after.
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
