-- The state of `queen-broker split`, which moves tenants to a promoted standby: the copy (docs/cells.md).
-- The row 'split' of system_state describes the latest split, and reaches the copy by replication.
--
-- id       names the split
-- tenants  those that move
-- kept     those of them that the operator had suspended, and that stay so
-- standby  the server ids of the standby, which tell the copy from a new primary of the old cell
-- copy     the installation id of the new cell
-- phase    in the old cell  suspending  the tenants' new writes are rejected
--                           suspended   none of their writes can commit, and no spool contains one
--                           promoting   the standby has replayed that, and may be promoted at any time
--                           committed   the copy may become active, so the split cannot be abandoned
--                           finished, abandoned
--          in the copy      promoted    it has the completed suspension, and has chosen its installation id
--                           active      it is the new cell
--
-- Each change applies only in the phase before it, so that concurrent and repeated commands agree.
--
-- Locks: the row 'split' of system_state, then those of suspension.sql.

-- Locks the latest split and returns it. The commit will be durable, because the other database acts on it.
CREATE OR REPLACE FUNCTION queen.split_lock_v1()
RETURNS JSONB
LANGUAGE sql
AS $$
    SELECT set_config('synchronous_commit', 'on', TRUE);
    INSERT INTO queen.system_state (key, value) VALUES ('split', '{}') ON CONFLICT (key) DO NOTHING;
    SELECT s.value FROM queen.system_state AS s WHERE s.key = 'split' FOR UPDATE;
$$;

-- Replaces some members of the locked split, and returns it.
CREATE OR REPLACE FUNCTION queen.split_update_v1(p_members JSONB)
RETURNS JSONB
LANGUAGE sql
AS $$
    -- Every queen.send reads this row, because the split itself can be large.
    INSERT INTO queen.system_state (key, value) SELECT 'split_has_standby', to_jsonb(p_members -> 'standby' <> 'null') WHERE p_members ? 'standby'
    ON CONFLICT (key) DO UPDATE SET value = EXCLUDED.value, updated_at = now();
    UPDATE queen.system_state AS s SET value = s.value || p_members, updated_at = now() WHERE s.key = 'split' RETURNING s.value
$$;

-- Says why some of the tenants cannot move.
CREATE OR REPLACE FUNCTION queen.split_obstacles_v1(p_tenants UUID[])
RETURNS TEXT[]
LANGUAGE sql
AS $$
    SELECT array_agg(format('tenant %s %s', u.id, o.obstacle) ORDER BY u.id)
    FROM unnest(p_tenants) AS u (id)
    LEFT JOIN queen.tenant_ids_v1(NULL, NULL) AS k (id) ON k.id = u.id
    LEFT JOIN queen.suspended_tenants AS s ON s.tenant_id = u.id
    CROSS JOIN LATERAL (SELECT CASE
        WHEN s.cause = 'otherCell' THEN 'lives in another cell'
        WHEN s.state = 'erasing' THEN 'is being erased'
        WHEN s.state = 'erased' THEN 'has been erased'
        WHEN k.id IS NULL THEN 'has no data in this cell; check its id, or only change its route'
    END) AS o (obstacle)
    WHERE o.obstacle IS NOT NULL
$$;

-- Begins a split and suspends its tenants. If one is unfinished, it returns that instead.
CREATE OR REPLACE FUNCTION queen.split_begin_v1(p_tenants UUID[], p_standby TEXT[])
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_split     JSONB := queen.split_lock_v1();
    v_obstacles TEXT[];
    v_kept      UUID[];
BEGIN
    IF v_split ->> 'phase' NOT IN ('finished', 'abandoned', 'active') THEN
        RETURN v_split;
    END IF;
    PERFORM queen.suspensions_changed_v1(); -- keeps the operator from resuming or erasing meanwhile
    v_obstacles := queen.split_obstacles_v1(p_tenants);
    IF v_obstacles IS NOT NULL THEN
        RAISE EXCEPTION '%', array_to_string(v_obstacles, '; ');
    END IF;
    v_kept := ARRAY(SELECT s.tenant_id FROM queen.suspended_tenants AS s WHERE s.tenant_id = ANY (p_tenants) ORDER BY s.tenant_id FOR UPDATE);
    UPDATE queen.suspended_tenants AS s SET cause = 'split' WHERE s.tenant_id = ANY (v_kept);
    PERFORM queen.tenants_suspend_v1(p_tenants, 'split');
    RETURN queen.split_update_v1(jsonb_build_object(
        'id', gen_random_uuid(), 'phase', 'suspending', 'tenants', p_tenants, 'kept', v_kept, 'standby', p_standby, 'copy', NULL));
END
$$;

-- Moves the old cell from p_phase to the next phase, and returns the latest split. Leaving 'promoting' needs p_copy.
CREATE OR REPLACE FUNCTION queen.split_advance_v1(p_id UUID, p_phase TEXT, p_copy UUID)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_split JSONB := queen.split_lock_v1();
BEGIN
    IF NOT v_split @> jsonb_build_object('id', p_id, 'phase', p_phase) THEN
        RETURN v_split;
    END IF;
    CASE p_phase
    WHEN 'suspending' THEN
        IF EXISTS (SELECT FROM queen.suspended_tenants AS s WHERE s.cause = 'split' AND s.state = 'suspending') THEN
            RETURN v_split; -- a failover has taken the wait for the writers back
        END IF;
        RETURN queen.split_update_v1('{"phase": "suspended"}');
    WHEN 'suspended' THEN
        RETURN queen.split_update_v1('{"phase": "promoting"}');
    WHEN 'promoting' THEN
        RETURN queen.split_update_v1(jsonb_build_object('phase', 'committed', 'copy', p_copy, 'standby', NULL));
    WHEN 'committed' THEN
        PERFORM queen.suspensions_changed_v1();
        PERFORM FROM queen.suspended_tenants AS s WHERE s.cause = 'split' ORDER BY s.tenant_id FOR UPDATE;
        UPDATE queen.suspended_tenants AS s SET cause = 'otherCell' WHERE s.cause = 'split';
        RETURN queen.split_update_v1('{"phase": "finished"}');
    END CASE;
END
$$;

-- Returns the tenants of the locked split to the state that they had before it.
CREATE OR REPLACE FUNCTION queen.split_release_v1(p_split JSONB)
RETURNS VOID
LANGUAGE sql
AS $$
    SELECT queen.suspensions_changed_v1();
    SELECT FROM queen.suspended_tenants AS s WHERE s.cause = 'split' ORDER BY s.tenant_id FOR UPDATE;
    UPDATE queen.suspended_tenants AS s SET cause = 'operator' WHERE s.cause = 'split' AND p_split -> 'kept' ? s.tenant_id::TEXT;
    SELECT queen.tenants_resume_v1(ARRAY(SELECT s.tenant_id FROM queen.suspended_tenants AS s WHERE s.cause = 'split'));
$$;

-- Abandons a split that is in one of p_phases, and returns the latest split. Once the promotion was requested
-- it may still happen, so the standby stays inactive unless p_free_standby is set.
CREATE OR REPLACE FUNCTION queen.split_abandon_v1(p_id UUID, p_phases TEXT[], p_free_standby BOOLEAN)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_split JSONB := queen.split_lock_v1();
BEGIN
    IF (v_split ->> 'id' = p_id::TEXT AND v_split ->> 'phase' = ANY (p_phases)) IS NOT TRUE THEN
        RETURN v_split;
    END IF;
    PERFORM queen.split_release_v1(v_split);
    RETURN queen.split_update_v1(jsonb_build_object('phase', 'abandoned',
        'standby', CASE WHEN v_split ->> 'phase' = 'promoting' AND NOT p_free_standby THEN v_split -> 'standby' END));
END
$$;

-- Runs in the copy, and returns its latest split. If it has the completed suspension of split p_id, it chooses
-- its installation id. The old cell commits to that id, so that no second copy can become active.
CREATE OR REPLACE FUNCTION queen.split_promoted_v1(p_id UUID)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_split JSONB := queen.split_lock_v1();
BEGIN
    IF v_split ->> 'id' = p_id::TEXT AND v_split ->> 'phase' IN ('suspended', 'promoting') AND (queen.split_cell_v1()).r_inactive THEN
        RETURN queen.split_update_v1(jsonb_build_object('phase', 'promoted', 'copy', gen_random_uuid()));
    END IF;
    RETURN v_split;
END
$$;

-- Makes the copy the new cell, if it is the one that the old cell has committed to. It reports whether the
-- database is that cell now.
CREATE OR REPLACE FUNCTION queen.split_activate_v1(p_copy UUID)
RETURNS BOOLEAN
LANGUAGE plpgsql
AS $$
DECLARE
    v_split JSONB := queen.split_lock_v1();
BEGIN
    IF v_split @> jsonb_build_object('phase', 'promoted', 'copy', p_copy) THEN
        INSERT INTO queen.system_state (key, value)
        VALUES ('split_from', COALESCE((SELECT s.value FROM queen.system_state AS s WHERE s.key = 'cluster_id'), 'null')),
               ('cluster_id', to_jsonb(p_copy))
        ON CONFLICT (key) DO UPDATE SET value = EXCLUDED.value, updated_at = now();
        PERFORM queen.tenants_suspend_v1(ARRAY(SELECT queen.tenant_ids_v1(NULL, NULL)), 'otherCell');
        -- Services and applications could not use the copy, so there are no writers to wait for.
        UPDATE queen.suspended_tenants AS s SET cause = 'otherCell', state = CASE s.state WHEN 'suspending' THEN 'suspended' ELSE s.state END
        WHERE s.cause <> 'split';
        DELETE FROM queen.spool_reports;
        PERFORM queen.split_release_v1(v_split);
        PERFORM queen.split_update_v1('{"phase": "active", "standby": null}');
    END IF;
    RETURN (queen.split_cell_v1()).r_cell = p_copy::TEXT;
END
$$;

-- Which cell a database belongs to, and whether it is the copy of an unfinished split (invariant one-active-cell).

-- Returns values that differ between a server and its standbys. The second outlasts a clean restart. The
-- third outlasts a crash and a failover, but only some clusters have a name of their own.
CREATE OR REPLACE FUNCTION queen.split_server_ids_v1()
RETURNS TEXT[]
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_reset TIMESTAMPTZ;
BEGIN
    BEGIN
        SELECT a.stats_reset INTO v_reset FROM pg_catalog.pg_stat_archiver AS a;
    EXCEPTION WHEN OTHERS THEN
        NULL; -- a hosted service can withhold the view, with any SQLSTATE
    END;
    RETURN array_remove(ARRAY['start ' || EXTRACT(epoch FROM pg_postmaster_start_time()),
                              'statistics ' || EXTRACT(epoch FROM v_reset),
                              'name ' || NULLIF(current_setting('cluster_name'), '')], NULL);
END
$$;

-- Returns the latest split, or an empty object.
CREATE OR REPLACE FUNCTION queen.split_v1()
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE((SELECT s.value FROM queen.system_state AS s WHERE s.key = 'split'), '{}')
$$;

-- Tells a service whether it may use the database. r_cell is the installation id if a split has made this
-- cell, and otherwise empty. r_inactive is true on the standby of a split until it becomes the new cell.
CREATE OR REPLACE FUNCTION queen.split_cell_v1(OUT r_cell TEXT, OUT r_inactive BOOLEAN)
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE((SELECT i.value #>> '{}' FROM queen.system_state AS i, queen.system_state AS f
                     WHERE i.key = 'cluster_id' AND f.key = 'split_from'), ''),
           (s.split ->> 'phase' = 'promoted' OR s.split -> 'standby' ?| queen.split_server_ids_v1()) IS TRUE
    FROM queen.split_v1() AS s (split)
$$;
