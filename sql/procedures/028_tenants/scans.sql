-- How sweepers pass over the rows of suspended tenants (invariant suspended-tenants).
--
-- Sweepers read log_timers, log_schedules, log_staged_delayed and log_staged from the oldest row on, and the rows of
-- suspended tenants accumulate there. So that a poll does not read them again and again, each shard has a start: a position
-- before which no active tenant has a row. A position is a due time in milliseconds, or the id of a staged row.
-- scans_advance.sql advances the starts. Without rows in scan_starts, scans read everything.
--
-- Locks: only those of a SELECT.

-- Converts a due time to a position.
CREATE OR REPLACE FUNCTION queen.scan_position_v1(p_due TIMESTAMPTZ)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT floor(extract(EPOCH FROM least(greatest(p_due, 'epoch'), '2200-01-01Z')) * 1000)::BIGINT
$$;

-- Converts a position to a due time. 0 and NULL lie before all times.
CREATE OR REPLACE FUNCTION queen.scan_time_v1(p_position BIGINT)
RETURNS TIMESTAMPTZ
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE(TIMESTAMPTZ 'epoch' + NULLIF(p_position, 0) * INTERVAL '1 millisecond', '-infinity')
$$;

-- Returns how long starts stay valid after a step. They expire so that rewinds do not accumulate while no sweeper runs.
CREATE OR REPLACE FUNCTION queen.scan_lifetime_v1()
RETURNS INTERVAL
LANGUAGE sql IMMUTABLE
AS $$
    SELECT INTERVAL '5 minutes'
$$;

-- Reports whether starts may be used. They may not after the clock was set back, or on another server, which has its
-- own clock and after logical replication uses the ids of moved rows again.
CREATE OR REPLACE FUNCTION queen.scan_valid_v1(s queen.scan_starts, p_now TIMESTAMPTZ)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT s.server_started_at = pg_postmaster_start_time() AND p_now BETWEEN s.advanced_at AND s.advanced_at + queen.scan_lifetime_v1()
$$;

-- Returns the starts of a table with the rewinds applied, or NULL. It must be read in the same snapshot as the rows, or
-- the later rows of a tenant that is resumed in between would overtake the earlier ones.
CREATE OR REPLACE FUNCTION queen.scan_starts_v1(p_table TEXT)
RETURNS BIGINT[]
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_now    TIMESTAMPTZ := clock_timestamp();
    v_starts BIGINT[];
    r        RECORD;
BEGIN
    SELECT s.starts INTO v_starts FROM queen.scan_starts AS s WHERE s.table_name = p_table AND queen.scan_valid_v1(s, v_now);
    IF FOUND THEN
        FOR r IN SELECT w.shard, min(w.start) AS start FROM queen.scan_rewinds AS w WHERE w.table_name = p_table GROUP BY w.shard LOOP
            v_starts := queen.scan_rewound_v1(v_starts, r.shard, r.start);
        END LOOP;
    END IF;
    RETURN v_starts;
END
$$;

-- Applies one rewind.
CREATE OR REPLACE FUNCTION queen.scan_rewound_v1(p_starts BIGINT[], p_shard INT, p_start BIGINT)
RETURNS BIGINT[]
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
    FOR i IN COALESCE(p_shard + 1, 1) .. COALESCE(p_shard + 1, cardinality(p_starts)) LOOP
        p_starts[i] := least(p_starts[i], p_start);
    END LOOP;
    RETURN p_starts;
END
$$;

-- Returns one row, which says whether a tenant that has rows is active. The planner inlines it. Up to 100 suspended
-- tenants are hashed once per statement, and with more each row costs an index probe. A join could read them all for every poll.
CREATE OR REPLACE FUNCTION queen.scan_tenant_v1(p_tenant UUID)
RETURNS TABLE (active BOOLEAN)
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN (SELECT TRUE FROM queen.suspended_tenants AS s WHERE s.state <> 'erased' OFFSET 100 LIMIT 1)
        THEN (SELECT TRUE FROM queen.suspended_tenants AS s WHERE s.tenant_id = p_tenant) IS NULL
        ELSE p_tenant NOT IN (SELECT s.tenant_id FROM queen.suspended_tenants AS s WHERE s.state <> 'erased' LIMIT 100) END
$$;

-- Returns the time up to which a search for the next due row passes over suspended tenants. A later row counts
-- whoever owns it, which bounds the search. It causes no work, because the next poll comes before it is due.
CREATE OR REPLACE FUNCTION queen.scan_horizon_v1(p_now TIMESTAMPTZ)
RETURNS TIMESTAMPTZ
LANGUAGE sql STABLE
AS $$
    SELECT p_now + INTERVAL '1 second'
$$;

-- Returns those of some tenants that are suspended. The transaction may then write for the others.
CREATE OR REPLACE FUNCTION queen.suspended_among_v1(p_tenants UUID[])
RETURNS UUID[]
LANGUAGE plpgsql
AS $$
BEGIN
    PERFORM queen.register_writer_v1();
    RETURN ARRAY(SELECT s.tenant_id FROM queen.suspended_tenants AS s WHERE s.tenant_id = ANY (p_tenants));
END
$$;
