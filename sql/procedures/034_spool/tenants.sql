-- What spools need to know about suspended and erased tenants, and what a split needs to know about spools.
--
-- Locks: spool_report_v1 locks the reports of its own spool, and spool_note_erasures_v1 rows of spool_erasures by tenant.

-- Returns the installation id, which may be NULL, and whether the database is one of the two sides of a split.
CREATE OR REPLACE FUNCTION queen.spool_cell_v1(OUT r_installation TEXT, OUT r_split BOOLEAN)
LANGUAGE sql STABLE
AS $$
    SELECT (SELECT s.value #>> '{}' FROM queen.system_state AS s WHERE s.key = 'cluster_id'),
           EXISTS (SELECT FROM queen.system_state AS s WHERE s.key = 'split_from')
           OR EXISTS (SELECT FROM queen.suspended_tenants AS t WHERE t.cause = 'otherCell')
$$;

-- Reports whether a tenant's spooled messages must be deleted. The erasure of a tenant that lives in another cell only
-- removes an outdated copy, whereas its spooled messages exist nowhere else.
CREATE OR REPLACE FUNCTION queen.spool_erases_v1(p_state TEXT, p_cause TEXT)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE
AS $$
    SELECT (p_state IN ('erasing', 'erased') AND p_cause <> 'otherCell') IS TRUE
$$;

-- Records the erasures of tenants that are about to be resumed.
CREATE OR REPLACE FUNCTION queen.spool_note_erasures_v1(p_tenants UUID[])
RETURNS VOID
LANGUAGE sql
AS $$
    INSERT INTO queen.spool_erasures (tenant_id, resumed_at)
    SELECT s.tenant_id, now() FROM queen.suspended_tenants AS s
    WHERE s.tenant_id = ANY (p_tenants) AND queen.spool_erases_v1(s.state, s.cause) ORDER BY s.tenant_id
    ON CONFLICT (tenant_id) DO UPDATE SET resumed_at = EXCLUDED.resumed_at
$$;

-- Returns those of some tenants that are suspended or were once erased. r_resumed_seconds is the time since the resumption
-- after the last erasure. It is an age, so that the clocks of the broker and the database need not agree.
CREATE OR REPLACE FUNCTION queen.spool_tenants_v1(p_tenants UUID[])
RETURNS TABLE (r_tenant UUID, r_suspended BOOLEAN, r_erased BOOLEAN, r_resumed_seconds FLOAT8)
LANGUAGE sql
AS $$
    SELECT u.id, s.tenant_id IS NOT NULL, queen.spool_erases_v1(s.state, s.cause), extract(epoch FROM clock_timestamp() - e.resumed_at)::FLOAT8
    FROM unnest(p_tenants) AS u (id)
    LEFT JOIN queen.suspended_tenants AS s ON s.tenant_id = u.id
    -- After a clock was set back, a time in the future would erase new messages.
    LEFT JOIN queen.spool_erasures AS e ON e.tenant_id = u.id AND e.resumed_at <= clock_timestamp()
    WHERE s.tenant_id IS NOT NULL OR e.tenant_id IS NOT NULL
$$;

-- Stores the report of a spool. p_suspensions is the version of the set of tenants that it rejects. The first report of a
-- process replaces those of the earlier brokers on its folder.
CREATE OR REPLACE FUNCTION queen.spool_report_v1(p_id UUID, p_broker TEXT, p_suspensions TEXT, p_messages JSONB, p_first BOOLEAN, p_stopped BOOLEAN)
RETURNS VOID
LANGUAGE plpgsql
AS $$
BEGIN
    -- A report that a crash loses leaves an older one, which confirms less.
    SET LOCAL synchronous_commit = off;
    IF p_first THEN
        DELETE FROM queen.spool_reports AS r WHERE r.id = p_id;
    END IF;
    IF p_stopped AND p_messages = '{}' THEN
        DELETE FROM queen.spool_reports AS r WHERE r.id = p_id AND r.broker = p_broker;
        RETURN;
    END IF;
    INSERT INTO queen.spool_reports (id, broker, installation, messages, up_to_date, stopped, reported_at)
    VALUES (p_id, p_broker, (queen.spool_cell_v1()).r_installation, p_messages,
            p_suspensions = COALESCE((SELECT s.value #>> '{}' FROM queen.system_state AS s WHERE s.key = 'suspensions'), ''), p_stopped, now())
    ON CONFLICT (id, broker) DO UPDATE SET installation = EXCLUDED.installation, messages = EXCLUDED.messages,
        up_to_date = EXCLUDED.up_to_date, stopped = EXCLUDED.stopped, reported_at = EXCLUDED.reported_at;
END
$$;

-- Lists the spools that contain messages of some tenants, or that have neither stopped nor confirmed the opposite after p_since.
CREATE OR REPLACE FUNCTION queen.spools_holding_v1(p_tenants UUID[], p_since TIMESTAMPTZ)
RETURNS TABLE (r_id UUID, r_broker TEXT, r_messages BIGINT, r_reported_at TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT r.id, r.broker, spooled.n, r.reported_at
    FROM queen.spool_reports AS r,
    LATERAL (SELECT COALESCE(sum(m.value::BIGINT), 0)::BIGINT FROM jsonb_each_text(r.messages) AS m
             WHERE m.key::UUID = ANY (p_tenants) OR m.key = '00000000-0000-0000-0000-000000000000') AS spooled (n)
    WHERE r.installation IS NOT DISTINCT FROM (queen.spool_cell_v1()).r_installation
      AND (spooled.n > 0 OR NOT (r.stopped OR r.up_to_date AND r.reported_at > p_since))
    ORDER BY 2, 1
$$;
