-- Finding the current version of a partition or a cursor (invariant newest-version-first).
--
-- An old snapshot, such as that of a long pg_dump, keeps every version of these rows, and a lookup by primary key visits
-- them all. The functions here use the indexes idx_*_newest instead, and read them backwards. Those list the versions of
-- a row by epoch, which rises with every 64th write, so a lookup passes only the versions of one epoch wherever they are stored.
--
-- The indexes begin with a hash of the key, and the key itself is compared in a form that no index serves. The planner
-- thus has no other index to choose. It also expects that form to pass nearly all rows, or LIMIT would not favour the backward scan.
-- The bodies in SQL are inlined.
--
-- Locks: only those of a SELECT.

-- Returns the epoch of a row that has had p_writes. Changing an indexed column prevents a HOT update, so it must be rare.
CREATE OR REPLACE FUNCTION queen.log_epoch_v1(p_writes BIGINT)
RETURNS BIGINT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT p_writes / 64
$$;

-- Returns the hash by which a partition's name or a cursor is indexed.
CREATE OR REPLACE FUNCTION queen.log_key_v1(p_id UUID, p_name TEXT)
RETURNS BIGINT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT hashtextextended(p_name, uuid_hash_extended(p_id, 0))
$$;

-- For reading, in a FROM clause.

CREATE OR REPLACE FUNCTION queen.log_partition_with_id_v1(p_pid UUID)
RETURNS SETOF queen.log_partitions
LANGUAGE sql STABLE
AS $$
    SELECT p.* FROM queen.log_partitions AS p
    WHERE uuid_hash_extended(p.id, 0) = uuid_hash_extended(p_pid, 0) AND NULLIF(p.id = p_pid, FALSE) IS NOT NULL
    ORDER BY p.epoch DESC LIMIT 1
$$;

-- The same, but it also takes the id of a range.
CREATE OR REPLACE FUNCTION queen.log_partition_of_v1(p_pid UUID)
RETURNS SETOF queen.log_partitions
LANGUAGE sql STABLE
AS $$
    SELECT * FROM queen.log_partition_with_id_v1(queen.log_pid_v1(p_pid))
$$;

CREATE OR REPLACE FUNCTION queen.log_partition_named_v1(p_queue_id UUID, p_name TEXT)
RETURNS SETOF queen.log_partitions
LANGUAGE sql STABLE
AS $$
    SELECT p.* FROM queen.log_partitions AS p
    WHERE queen.log_key_v1(p.queue_id, p.name) = queen.log_key_v1(p_queue_id, p_name)
      AND NULLIF(p.queue_id = p_queue_id AND p.name = p_name, FALSE) IS NOT NULL
    ORDER BY p.epoch DESC LIMIT 1
$$;

-- Returns a partition only if this transaction has pushed to it. A row keeps its xmin when the ids wrap around, hence the time.
CREATE OR REPLACE FUNCTION queen.log_partition_pushed_v1(p_queue_id UUID, p_name TEXT)
RETURNS TABLE (id UUID, last_offset BIGINT, written_at TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT x.id, x.last_offset, x.written_at
    FROM (
        SELECT p.id, p.last_offset, p.written_at, p.xmin FROM queen.log_partitions AS p
        WHERE queen.log_key_v1(p.queue_id, p.name) = queen.log_key_v1(p_queue_id, p_name) AND NULLIF(p.queue_id = p_queue_id AND p.name = p_name, FALSE) IS NOT NULL
        ORDER BY p.epoch DESC LIMIT 1) AS x
    WHERE x.xmin = pg_current_xact_id_if_assigned()::xid AND x.written_at >= now()
$$;

CREATE OR REPLACE FUNCTION queen.log_consumer_of_v1(p_pid UUID, p_group TEXT)
RETURNS SETOF queen.log_consumers
LANGUAGE sql STABLE
AS $$
    SELECT c.* FROM queen.log_consumers AS c
    WHERE queen.log_key_v1(c.partition_id, c.consumer_group) = queen.log_key_v1(p_pid, p_group)
      AND NULLIF(c.partition_id = p_pid AND c.consumer_group = p_group, FALSE) IS NOT NULL
    ORDER BY c.epoch DESC LIMIT 1
$$;

-- For updating a row that the transaction has locked, and for SKIP LOCKED, by ctid. A row that has changed since the
-- statement began may then count as locked.

CREATE OR REPLACE FUNCTION queen.log_partition_row_v1(p_pid UUID)
RETURNS TABLE (r_row TID, r_epoch BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT p.ctid, p.epoch FROM queen.log_partitions AS p
    WHERE uuid_hash_extended(p.id, 0) = uuid_hash_extended(p_pid, 0) AND NULLIF(p.id = p_pid, FALSE) IS NOT NULL
    ORDER BY p.epoch DESC LIMIT 1
$$;

CREATE OR REPLACE FUNCTION queen.log_cursor_row_v1(p_pid UUID, p_group TEXT)
RETURNS TABLE (r_row TID, r_epoch BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT c.ctid, c.epoch FROM queen.log_consumers AS c
    WHERE queen.log_key_v1(c.partition_id, c.consumer_group) = queen.log_key_v1(p_pid, p_group)
      AND NULLIF(c.partition_id = p_pid AND c.consumer_group = p_group, FALSE) IS NOT NULL
    ORDER BY c.epoch DESC LIMIT 1
$$;

-- Returns the rows of all cursors, or NULL if there are more than p_limit.
CREATE OR REPLACE FUNCTION queen.log_cursor_rows_v1(p_limit BIGINT)
RETURNS TID[]
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
BEGIN
    RETURN (
        WITH RECURSIVE found (n, below, row_id) AS (
            SELECT 0, 9223372036854775807, NULL::TID
            UNION ALL
            SELECT f.n + 1, x.* FROM found AS f CROSS JOIN LATERAL (
                SELECT queen.log_key_v1(c.partition_id, c.consumer_group), c.ctid FROM queen.log_consumers AS c
                WHERE queen.log_key_v1(c.partition_id, c.consumer_group) < f.below ORDER BY 1 DESC, c.epoch DESC LIMIT 1) AS x
            WHERE f.n <= p_limit)
        SELECT array_remove(array_agg(f.row_id), NULL) FROM found AS f HAVING max(f.n) <= p_limit);
END
$$;

-- For any other lock or update, in a WHERE clause, followed by ORDER BY epoch DESC LIMIT 1 where the statement allows it.
-- Unlike a ctid, these conditions also hold for the version that a statement gets after waiting for a lock. Pass only columns
-- and variables, or the planner does not inline them and reads the whole table.

CREATE OR REPLACE FUNCTION queen.log_partition_epoch_v1(p_pid UUID)
RETURNS BIGINT
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
BEGIN
    RETURN (SELECT x.r_epoch FROM queen.log_partition_row_v1(p_pid) AS x);
END
$$;

CREATE OR REPLACE FUNCTION queen.log_is_partition_v1(p queen.log_partitions, p_pid UUID)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT uuid_hash_extended(p.id, 0) = uuid_hash_extended(p_pid, 0) AND p.epoch >= queen.log_partition_epoch_v1(p_pid)
       AND NULLIF(p.id = p_pid, FALSE) IS NOT NULL
$$;

CREATE OR REPLACE FUNCTION queen.log_cursor_epoch_v1(p_pid UUID, p_group TEXT)
RETURNS BIGINT
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
BEGIN
    RETURN (SELECT x.r_epoch FROM queen.log_cursor_row_v1(p_pid, p_group) AS x);
END
$$;

CREATE OR REPLACE FUNCTION queen.log_is_cursor_v1(c queen.log_consumers, p_pid UUID, p_group TEXT)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT queen.log_key_v1(c.partition_id, c.consumer_group) = queen.log_key_v1(p_pid, p_group)
       AND c.epoch >= queen.log_cursor_epoch_v1(p_pid, p_group) AND NULLIF(c.partition_id = p_pid AND c.consumer_group = p_group, FALSE) IS NOT NULL
$$;

-- Returns, for each partition, how many pages hold versions of its row or, if that is more, of a group's cursor there. The check
-- of a unique key reads them all whenever an update leaves its page, and no index avoids that. The lookups here do the same.
CREATE OR REPLACE FUNCTION queen.log_version_pages_v1(p_pids UUID[], p_groups TEXT[])
RETURNS BIGINT[]
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
DECLARE
    c_partitions CONSTANT REGCLASS := 'queen.log_partitions';
    c_cursors    CONSTANT REGCLASS := 'queen.log_consumers';
    v_partitions BIGINT;
    v_cursors    BIGINT;
    v_pages      BIGINT[];
BEGIN
    FOR i IN 1..cardinality(p_pids) LOOP
        v_partitions := pg_stat_get_xact_blocks_fetched(c_partitions);
        v_cursors := pg_stat_get_xact_blocks_fetched(c_cursors);
        PERFORM p.writes FROM queen.log_partitions AS p WHERE p.id = p_pids[i];
        PERFORM c.writes FROM queen.log_consumers AS c WHERE c.partition_id = p_pids[i] AND c.consumer_group = p_groups[i];
        v_pages[i] := greatest(pg_stat_get_xact_blocks_fetched(c_partitions) - v_partitions, pg_stat_get_xact_blocks_fetched(c_cursors) - v_cursors);
    END LOOP;
    RETURN v_pages;
END
$$;
