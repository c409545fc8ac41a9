-- The pages of log_partitions_changed_v1 (013_analytics_changed.sql). They would miss writes if an upgrade
-- replaced them after the push, which lets last_write_at lag.
--
-- Locks: only those of a SELECT.
-- Re-applying is safe: CREATE OR REPLACE only.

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
    SELECT jsonb_build_object('name', p_lane.name, 'lastOffset', p_lane.last_offset, 'logStart', p_lane.log_start,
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
        SELECT COALESCE(jsonb_agg(queen.changed_partition_v1(l.part) ORDER BY l.written, l.name), '[]'),
               CASE WHEN count(*) = p_limit
                   THEN (array_agg(queen.changed_cursor_v1(p_since, l.written, l.name) ORDER BY l.written DESC, l.name DESC))[1] END
        INTO v_rows, v_next
        FROM (
            SELECT (SELECT p FROM queen.log_partitions AS p WHERE p.id = w.r_id) AS part, w.r_written AS written, w.r_name AS name
            FROM queen.log_written_after_v1(v_queue, p_since, v_after.r_written, v_after.r_name) AS w
            -- The index gives a page's worth in nearly the right order. No later write can belong to the page.
            WHERE w.r_indexed <= (
                SELECT max(f.r_written) FROM (
                    SELECT x.r_written FROM queen.log_written_after_v1(v_queue, p_since, v_after.r_written, v_after.r_name) AS x
                    ORDER BY x.r_indexed LIMIT p_limit) AS f)
            ORDER BY w.r_written, w.r_name
            LIMIT p_limit
        ) AS l;
    END IF;
    RETURN jsonb_build_object('queue', p_queue, 'partitions', v_rows, 'next', v_next);
END
$$;
