-- Erasing a suspended tenant by the rules of tenant_tables_v1. Each step is a transaction that deletes a bounded amount
-- and records how far it got, so any process can do the next one.
--
-- Locks of a step: the tenant's row of suspended_tenants. Then either one queue and the locks of delete_queue_step_v1,
-- or the rows that it deletes, for statistics after the system row of queen.stats. No request of another tenant needs these.

-- Begins an erasure. It returns 'begun', or else the tenant's state, or the cause 'split'.
CREATE OR REPLACE FUNCTION queen.tenant_erase_v1(p_tenant UUID)
RETURNS TEXT
LANGUAGE plpgsql
AS $$
BEGIN
    -- Clients repeat the call until the erasure ends, which must not make every broker read the suspensions again.
    IF EXISTS (SELECT FROM queen.suspended_tenants AS s WHERE s.tenant_id = p_tenant AND s.state = 'suspended') THEN
        PERFORM queen.suspensions_changed_v1();
        UPDATE queen.suspended_tenants AS s SET state = 'erasing', erase_rule = 0, erase_from = NULL
        WHERE s.tenant_id = p_tenant AND s.state = 'suspended' AND s.cause <> 'split';
        IF FOUND THEN
            RETURN 'begun';
        END IF;
    END IF;
    RETURN COALESCE((
        SELECT CASE WHEN s.cause = 'split' THEN s.cause WHEN s.state = 'suspended' THEN 'suspending' ELSE s.state END -- as it was a moment ago
        FROM queen.suspended_tenants AS s WHERE s.tenant_id = p_tenant), 'active');
END
$$;

-- Does a step for one queue of a tenant, or one that it has deleted. It returns the deleted rows, or NULL if no queue is left.
CREATE OR REPLACE FUNCTION queen.tenant_erase_queue_v1(p_tenant UUID, p_rows INT)
RETURNS INT
LANGUAGE plpgsql
AS $$
DECLARE
    v_queue UUID;
BEGIN
    SELECT q.id INTO v_queue FROM queen.queues AS q WHERE q.tenant_id = p_tenant ORDER BY q.name LIMIT 1 FOR UPDATE;
    IF NOT FOUND THEN
        SELECT q.id INTO v_queue FROM queen.queues AS q
        WHERE q.tenant_id = queen.deleted_tenant_v1() AND q.former_tenant_id = p_tenant ORDER BY q.name LIMIT 1 FOR UPDATE;
    END IF;
    RETURN CASE WHEN FOUND THEN queen.delete_queue_step_v1(v_queue, p_rows / 5 + 1, p_rows) END;
END
$$;

-- Deletes the rows of the rule p_rule from the key p_from on: up to p_rows, and up to the one that reaches 32 MiB.
-- r_rows is NULL if none is left, and r_from is the key at which to go on.
CREATE OR REPLACE FUNCTION queen.tenant_erase_rows_v1(p_tenant UUID, p_rule INT, p_from JSONB, p_rows INT, OUT r_rows INT, OUT r_from JSONB)
LANGUAGE plpgsql
SET enable_sort = off
AS $$
DECLARE
    t        RECORD;
    v_places TID[];
BEGIN
    SELECT * INTO t FROM queen.tenant_tables_v1() AS k WHERE k.r_order = p_rule;
    EXECUTE format(
        'SELECT array_agg(w.place ORDER BY w.n) FROM (
             SELECT r.place, row_number() OVER so_far AS n, sum(r.size) OVER so_far - r.size AS before
             FROM (SELECT x.ctid AS place, COALESCE(%s, 0) AS size FROM %s AS x WHERE %s %s %s LIMIT $2) AS r
             WINDOW so_far AS (ROWS UNBOUNDED PRECEDING)) AS w
         WHERE w.before < 33554432', COALESCE(t.r_size, '0'), t.r_table, t.r_where,
        CASE WHEN p_from IS NOT NULL THEN format('AND (%1$s) >= (SELECT %1$s FROM jsonb_populate_record(NULL::%2$s, $3))', t.r_key, t.r_table) END,
        'ORDER BY ' || t.r_key)
    INTO v_places USING p_tenant, p_rows, p_from;
    IF v_places IS NULL THEN
        -- A row that was updated during an earlier step had another ctid, so the rule ends with a search from the start.
        IF p_from IS NOT NULL THEN
            SELECT * INTO r_rows, r_from FROM queen.tenant_erase_rows_v1(p_tenant, p_rule, NULL, p_rows);
        END IF;
        RETURN;
    END IF;
    IF t.r_key IS NOT NULL THEN
        EXECUTE format('SELECT to_jsonb(k) FROM (SELECT %s FROM %s WHERE ctid = $1) AS k', t.r_key, t.r_table)
        INTO r_from USING v_places[cardinality(v_places)];
    END IF;
    EXECUTE format('DELETE FROM %s WHERE ctid = ANY ($1)', t.r_table) USING v_places;
    GET DIAGNOSTICS r_rows = ROW_COUNT;
END
$$;

-- Examines about p_rows rows of log_writes after the time p_from and up to p_until, and removes the entries of queues
-- that are gone. The results are like those of tenant_erase_rows_v1.
CREATE OR REPLACE FUNCTION queen.tenant_erase_writes_v1(p_from JSONB, p_until TIMESTAMPTZ, p_rows INT, OUT r_rows INT, OUT r_from JSONB)
LANGUAGE sql
AS $$
    WITH page AS MATERIALIZED (
        SELECT w.ctid AS place, w.written_at, w.queue_ids FROM queen.log_writes AS w
        WHERE w.written_at > COALESCE((p_from #>> '{}')::TIMESTAMPTZ, '-infinity') AND w.written_at <= p_until
        ORDER BY w.written_at FETCH FIRST (p_rows) ROWS WITH TIES
    ), gone AS MATERIALIZED (
        SELECT array_agg(u.id) AS ids FROM (SELECT DISTINCT unnest(p.queue_ids) AS id FROM page AS p) AS u
        WHERE u.id IS NOT NULL AND (SELECT q.id FROM queen.queues AS q WHERE q.id = u.id) IS NULL
    ), deleted AS (
        DELETE FROM queen.log_writes AS w
        WHERE w.ctid = ANY (ARRAY(SELECT p.place FROM page AS p, gone AS g WHERE p.queue_ids && g.ids))
        RETURNING w.*
    ), others AS (
        INSERT INTO queen.log_writes (written_at, queue_ids, partition_ids, last_offsets)
        SELECT d.written_at, array_agg(e.queue ORDER BY e.n), array_agg(e.pid ORDER BY e.n), array_agg(e.last ORDER BY e.n)
        FROM deleted AS d, gone AS g, unnest(d.queue_ids, d.partition_ids, d.last_offsets) WITH ORDINALITY AS e (queue, pid, last, n)
        WHERE e.queue <> ALL (g.ids)
        GROUP BY d.written_at, d.nonce
    )
    -- Other tenants keep adding rows, so a page that is not full is the last.
    SELECT NULLIF(count(*), 0)::INT, to_jsonb(CASE WHEN count(*) < p_rows THEN p_until ELSE max(p.written_at) END) FROM page AS p
$$;

-- Does the next step of a tenant's erasure, and returns the number of rows that it worked on. That is 0 if the
-- tenant is not being erased, or if its next rows are locked.
CREATE OR REPLACE FUNCTION queen.tenant_erase_step_v1(p_tenant UUID, p_rows INT)
RETURNS INT
LANGUAGE plpgsql
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    -- More than the longest statement timeout, within which a push that began before the suspension has ended.
    c_last_push CONSTANT INTERVAL := '2 minutes';
    s      RECORD;
    t      RECORD;
    v_from JSONB;
    v_rows INT;
BEGIN
    SELECT x.* INTO s FROM queen.suspended_tenants AS x WHERE x.tenant_id = p_tenant AND x.state = 'erasing' FOR NO KEY UPDATE;
    IF NOT FOUND THEN
        RETURN 0;
    END IF;
    FOR t IN SELECT * FROM queen.tenant_tables_v1() AS k WHERE k.r_order >= s.erase_rule ORDER BY k.r_order LOOP
        v_from := CASE WHEN t.r_order = s.erase_rule THEN s.erase_from END;
        IF t.r_rule = 'queues' THEN
            v_rows := queen.tenant_erase_queue_v1(p_tenant, p_rows);
        ELSIF t.r_rule = 'writes' THEN
            SELECT * INTO v_rows, v_from FROM queen.tenant_erase_writes_v1(v_from, s.suspended_at + c_last_push, p_rows);
        ELSE
            -- A refresh that still saw the tenant's queues holds this row until it commits.
            PERFORM FROM queen.stats AS x WHERE t.r_rule = 'statistics' AND x.stat_type = 'system' AND x.stat_key = 'global' FOR NO KEY UPDATE;
            SELECT * INTO v_rows, v_from FROM queen.tenant_erase_rows_v1(p_tenant, t.r_order, v_from, p_rows);
        END IF;
        IF v_rows IS NOT NULL THEN
            BEGIN
                UPDATE queen.suspended_tenants AS x SET erase_rule = t.r_order, erase_from = v_from
                WHERE x.tenant_id = p_tenant AND (x.erase_rule, x.erase_from) IS DISTINCT FROM (t.r_order, v_from);
            EXCEPTION WHEN disk_full THEN
                -- The next step is only slower, except for the rule that keeps rows: it would repeat this step for ever.
                IF t.r_rule = 'writes' THEN
                    RAISE;
                END IF;
            END;
            RETURN v_rows;
        END IF;
    END LOOP;
    UPDATE queen.suspended_tenants AS x SET state = 'erased', erase_rule = 0, erase_from = NULL WHERE x.tenant_id = p_tenant;
    RETURN 1;
END
$$;

-- Does the maintainer's next step. The tenant is chosen at random, so that a large one does not delay the others.
CREATE OR REPLACE FUNCTION queen.tenants_erase_next_v1(p_rows INT)
RETURNS INT
LANGUAGE sql
AS $$
    SELECT queen.tenant_erase_step_v1(
        (SELECT s.tenant_id FROM queen.suspended_tenants AS s WHERE s.state = 'erasing' ORDER BY random() LIMIT 1), p_rows)
$$;

-- Removes the grants of an erased tenant, with the owner's rights. As a trigger, it gives a runtime role no other
-- way to change them. An application's role keeps a row that application_tenant_v2 rejects, because without one
-- it could act for the default tenant or for that of a role from which it inherits.
CREATE OR REPLACE FUNCTION queen.application_erase_grants_v1()
RETURNS TRIGGER
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    DELETE FROM queen.kv_quota AS x WHERE x.tenant_id = NEW.tenant_id;
    DELETE FROM queen.ephemeral_quota AS x WHERE x.tenant_id = NEW.tenant_id;
    DELETE FROM queen_streams.quota AS x WHERE x.tenant_id = NEW.tenant_id;
    UPDATE queen.application_roles AS x SET tenant_id = queen.deleted_tenant_v1() WHERE x.tenant_id = NEW.tenant_id;
    RETURN NULL;
END
$$;
