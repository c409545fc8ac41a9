-- Suspending and resuming tenants (invariant suspended-tenants). A suspension takes two transactions:
-- tenants_suspend_v1 stops new writes, and tenants_await_writers_v1 waits for those that had begun.
-- tenants_complete_suspensions_v1 does the second for a caller that has crashed or stopped waiting.
--
-- Locks: the row 'suspensions' of system_state, then rows of suspended_tenants by tenant. No writer waits for them.

-- Tells brokers and applications that a tenant is suspended or resumed, or that its erasure begins. Call it before the change.
CREATE OR REPLACE FUNCTION queen.suspensions_changed_v1()
RETURNS VOID
LANGUAGE sql
AS $$
    -- An upsert would leave a lock in xmax, which application_require_active_v1 reads.
    INSERT INTO queen.system_state (key, value) VALUES ('suspensions', '""') ON CONFLICT (key) DO NOTHING;
    UPDATE queen.system_state AS s SET value = to_jsonb(gen_random_uuid()), updated_at = now() WHERE s.key = 'suspensions';
$$;

-- Returns the version of the set of suspended tenants, and the set unless the version is p_known.
CREATE OR REPLACE FUNCTION queen.suspensions_v1(p_known TEXT, OUT r_version TEXT, OUT r_tenants UUID[], OUT r_erased UUID[])
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    r_version := COALESCE((SELECT s.value #>> '{}' FROM queen.system_state AS s WHERE s.key = 'suspensions'), '');
    IF r_version IS DISTINCT FROM p_known THEN
        SELECT array_agg(s.tenant_id), array_agg(s.tenant_id) FILTER (WHERE s.state IN ('erasing', 'erased'))
        INTO r_tenants, r_erased FROM queen.suspended_tenants AS s;
    END IF;
END
$$;

-- Rejects the new writes of some tenants from its commit on. One that is suspended already keeps its state and cause.
CREATE OR REPLACE FUNCTION queen.tenants_suspend_v1(p_tenants UUID[], p_cause TEXT)
RETURNS VOID
LANGUAGE sql
AS $$
    SELECT queen.suspensions_changed_v1();
    INSERT INTO queen.suspended_tenants (tenant_id, cause)
    SELECT u.id, p_cause FROM unnest(p_tenants) AS u (id) ORDER BY u.id
    ON CONFLICT (tenant_id) DO NOTHING;
$$;

-- Suspends a tenant for an operator. It returns FALSE if a split has suspended it, because the split's end may resume it.
CREATE OR REPLACE FUNCTION queen.tenant_suspend_v1(p_tenant UUID)
RETURNS BOOLEAN
LANGUAGE sql
AS $$
    SELECT queen.tenants_suspend_v1(ARRAY[p_tenant], 'operator');
    SELECT s.cause <> 'split' FROM queen.suspended_tenants AS s WHERE s.tenant_id = p_tenant FOR UPDATE;
$$;

-- Lists the other transactions that may write for one of some tenants. r_pid is 0 for a prepared transaction. That of
-- an application can stay open for any time, so it counts only for its own tenant.
CREATE OR REPLACE FUNCTION queen.tenants_writers_v1(p_tenants UUID[])
RETURNS TABLE (r_transaction TEXT, r_pid INT)
LANGUAGE sql
AS $$
    SELECT l.virtualtransaction, COALESCE(l.pid, 0)
    FROM pg_catalog.pg_locks AS l
    WHERE l.locktype = 'advisory' AND l.objsubid = 2 AND l.classid IN (737003, 737004) AND l.pid IS DISTINCT FROM pg_backend_pid()
      AND l.database = (SELECT d.oid FROM pg_catalog.pg_database AS d WHERE d.datname = current_database())
    GROUP BY l.virtualtransaction, l.pid
    HAVING bool_or(l.objid IN (SELECT uuid_hash(u.id)::OID FROM unnest(p_tenants) AS u (id))) FILTER (WHERE l.classid = 737004) IS NOT FALSE
$$;

-- Waits up to p_wait_ms for the transactions that began before some tenants were suspended, and then sets their state
-- to 'suspended'. It returns the processes of the transactions that are still open. tenants_suspend_v1 must have committed.
CREATE OR REPLACE FUNCTION queen.tenants_await_writers_v1(p_tenants UUID[], p_wait_ms INT)
RETURNS INT[]
LANGUAGE plpgsql
AS $$
DECLARE
    v_until   TIMESTAMPTZ := clock_timestamp() + p_wait_ms * INTERVAL '1 millisecond';
    v_tenants UUID[];
    v_times   TIMESTAMPTZ[];
    v_open    TEXT[];
    v_pids    INT[];
BEGIN
    SELECT array_agg(s.tenant_id), array_agg(s.suspended_at) INTO v_tenants, v_times
    FROM queen.suspended_tenants AS s WHERE s.tenant_id = ANY (p_tenants) AND s.state = 'suspending';
    WHILE v_tenants IS NOT NULL LOOP
        -- A transaction gets another name when it is prepared.
        SELECT array_agg(w.r_transaction), array_agg(w.r_pid ORDER BY w.r_pid) INTO v_open, v_pids
        FROM queen.tenants_writers_v1(v_tenants) AS w
        WHERE v_open IS NULL OR w.r_transaction = ANY (v_open) OR w.r_pid = 0;
        EXIT WHEN v_open IS NULL;
        IF clock_timestamp() >= v_until THEN
            RETURN v_pids;
        END IF;
        PERFORM pg_sleep(0.01);
    END LOOP;
    -- The rows were not locked during the wait, so a tenant may have been resumed and suspended again.
    PERFORM FROM queen.suspended_tenants AS s WHERE s.tenant_id = ANY (v_tenants) ORDER BY s.tenant_id FOR UPDATE;
    UPDATE queen.suspended_tenants AS s SET state = 'suspended'
    FROM unnest(v_tenants, v_times) AS u (id, suspended_at)
    WHERE s.tenant_id = u.id AND s.suspended_at = u.suspended_at AND s.state = 'suspending';
    RETURN '{}';
END
$$;

-- Makes some tenants active, whatever their state and cause. Every resumption goes through it.
CREATE OR REPLACE FUNCTION queen.tenants_resume_v1(p_tenants UUID[])
RETURNS VOID
LANGUAGE sql
AS $$
    SELECT queen.suspensions_changed_v1();
    SELECT FROM queen.suspended_tenants AS s WHERE s.tenant_id = ANY (p_tenants) ORDER BY s.tenant_id FOR UPDATE;
    SELECT queen.spool_note_erasures_v1(p_tenants);
    DELETE FROM queen.suspended_tenants AS s WHERE s.tenant_id = ANY (p_tenants);
$$;

-- Resumes a tenant for an operator. It returns NULL, or the state or cause that prevents it. p_force overrides
-- the cause 'otherCell'.
CREATE OR REPLACE FUNCTION queen.tenant_resume_v1(p_tenant UUID, p_force BOOLEAN)
RETURNS TEXT
LANGUAGE plpgsql
AS $$
DECLARE
    s queen.suspended_tenants%ROWTYPE;
BEGIN
    PERFORM queen.suspensions_changed_v1();
    SELECT t.* INTO s FROM queen.suspended_tenants AS t WHERE t.tenant_id = p_tenant FOR UPDATE;
    IF s.state = 'erasing' THEN
        RETURN s.state;
    ELSIF s.cause = 'split' OR s.cause = 'otherCell' AND NOT p_force THEN
        RETURN s.cause;
    END IF;
    PERFORM queen.tenants_resume_v1(ARRAY[p_tenant]);
    RETURN NULL;
END
$$;

-- Returns those of some tenants for which no application has a transaction open.
CREATE OR REPLACE FUNCTION queen.tenants_without_applications_v1(p_tenants UUID[])
RETURNS UUID[]
LANGUAGE sql
AS $$
    SELECT ARRAY(
        SELECT u.id FROM unnest(p_tenants) AS u (id)
        WHERE uuid_hash(u.id)::OID NOT IN (
            SELECT l.objid FROM pg_catalog.pg_locks AS l JOIN pg_catalog.pg_database AS d ON d.oid = l.database
            WHERE l.locktype = 'advisory' AND l.objsubid = 2 AND l.classid = 737004 AND d.datname = current_database()))
$$;

-- Waits up to p_wait_ms for the writers of all tenants in the state 'suspending'. It leaves out a tenant with an open
-- transaction of an application, which would delay the others.
CREATE OR REPLACE FUNCTION queen.tenants_complete_suspensions_v1(p_wait_ms INT)
RETURNS VOID
LANGUAGE sql
AS $$
    SELECT queen.tenants_await_writers_v1(
        queen.tenants_without_applications_v1(ARRAY(SELECT s.tenant_id FROM queen.suspended_tenants AS s WHERE s.state = 'suspending')), p_wait_ms)
$$;

-- Returns why p_tenant is suspended, if it is, and the suspensions that an operator still has to finish: those of
-- a split, and the others that have not waited for their writers.
CREATE OR REPLACE FUNCTION queen.suspension_summary_v1(p_tenant UUID)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('cause', (SELECT s.cause FROM queen.suspended_tenants AS s WHERE s.tenant_id = p_tenant))
        || COALESCE(jsonb_object_agg(u.kind, jsonb_build_object('tenants', u.tenants, 'ageMs', u.age_ms)), '{}')
    FROM (
        SELECT CASE WHEN s.cause = 'split' THEN s.cause ELSE s.state END AS kind, count(*) AS tenants,
               (extract(EPOCH FROM now() - min(s.suspended_at)) * 1000)::BIGINT AS age_ms
        FROM queen.suspended_tenants AS s
        WHERE s.cause = 'split' OR s.state = 'suspending'
        GROUP BY 1
    ) AS u
$$;
