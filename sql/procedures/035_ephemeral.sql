-- The declarations and quotas of ephemeral queues. Their messages exist only in the memory of brokers.
--
-- Locks: one row of queen.ephemeral_queues in a call, and no other row in the same transaction. The shared
-- advisory locks (737006, hash of a broker's name) never wait, and only show in pg_locks which brokers run.

-- Renders one declaration.
CREATE OR REPLACE FUNCTION queen.eph_config_json_v1(p_queue TEXT, p_options JSONB, p_updated_at TIMESTAMPTZ)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('queue', p_queue, 'options', p_options,
                              'updatedAt', to_char(p_updated_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'))
$$;

-- Declares a queue, or replaces all of its options, and returns the declaration.
CREATE OR REPLACE FUNCTION queen.eph_config_set_v1(p_tenant TEXT, p_queue TEXT, p_options JSONB)
RETURNS JSONB
LANGUAGE sql
AS $$
    SELECT queen.require_active_tenant_v1(p_tenant::UUID);
    INSERT INTO queen.ephemeral_queues AS q (tenant_id, queue, options)
    VALUES (p_tenant::UUID, p_queue, COALESCE(p_options, '{}'))
    ON CONFLICT (tenant_id, queue) DO UPDATE SET options = EXCLUDED.options, updated_at = now()
    RETURNING queen.eph_config_json_v1(q.queue, q.options, q.updated_at)
$$;

-- Returns a declaration, or NULL.
CREATE OR REPLACE FUNCTION queen.eph_config_get_v1(p_tenant TEXT, p_queue TEXT)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT queen.eph_config_json_v1(q.queue, q.options, q.updated_at)
    FROM queen.ephemeral_queues AS q
    WHERE q.tenant_id = p_tenant::UUID AND q.queue = p_queue
$$;

-- Removes a declaration, and reports whether there was one.
CREATE OR REPLACE FUNCTION queen.eph_config_delete_v1(p_tenant TEXT, p_queue TEXT)
RETURNS JSONB
LANGUAGE sql
AS $$
    SELECT queen.require_active_tenant_v1(p_tenant::UUID);
    WITH gone AS (DELETE FROM queen.ephemeral_queues AS q WHERE q.tenant_id = p_tenant::UUID AND q.queue = p_queue RETURNING 1)
    SELECT jsonb_build_object('deleted', EXISTS (SELECT 1 FROM gone))
$$;

-- Lists the declarations of one tenant by name, for operators.
CREATE OR REPLACE FUNCTION queen.eph_config_list_v1(p_tenant TEXT, p_limit INT DEFAULT 10000)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE(jsonb_agg(queen.eph_config_json_v1(q.queue, q.options, q.updated_at) ORDER BY q.queue), '[]')
    FROM (SELECT e.* FROM queen.ephemeral_queues AS e WHERE e.tenant_id = p_tenant::UUID
          ORDER BY e.queue LIMIT greatest(COALESCE(p_limit, 10000), 1)) AS q
$$;

-- Lists the declarations of all tenants that follow the given one, for the brokers.
CREATE OR REPLACE FUNCTION queen.eph_config_page_v1(p_after_tenant UUID, p_after_queue TEXT, p_limit INT)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE(jsonb_agg(jsonb_build_object('tenant', q.tenant_id, 'queue', q.queue, 'options', q.options)
                              ORDER BY q.tenant_id, q.queue), '[]')
    FROM (SELECT e.* FROM queen.ephemeral_queues AS e WHERE (e.tenant_id, e.queue) > (p_after_tenant, p_after_queue)
          ORDER BY e.tenant_id, e.queue LIMIT p_limit) AS q
$$;

-- Lists up to p_max_tenants quotas, beginning with the smallest max_bytes.
CREATE OR REPLACE FUNCTION queen.eph_quota_list_v1(p_max_tenants INT DEFAULT 10000)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE(jsonb_agg(jsonb_build_object('tenant', q.tenant_id, 'enabled', q.enabled, 'maxBytes', q.max_bytes,
                                                 'maxQueues', q.max_queues, 'maxMsgsPerSec', q.max_msgs_per_sec)
                              ORDER BY q.max_bytes NULLS LAST, q.tenant_id), '[]')
    FROM (SELECT e.* FROM queen.ephemeral_quota AS e
          ORDER BY e.max_bytes NULLS LAST, e.tenant_id LIMIT greatest(COALESCE(p_max_tenants, 10000), 1)) AS q
$$;

-- Marks the session as one of a running broker. The mark ends with the session, so a broker that was killed leaves none, and nothing is written.
CREATE OR REPLACE FUNCTION queen.broker_announce_v1(p_name TEXT)
RETURNS BOOLEAN
LANGUAGE sql
AS $$
    SELECT pg_try_advisory_lock_shared(737006, hashtext(p_name))
$$;

-- Counts the running brokers other than p_known. A frozen or unreachable one keeps its sessions, but does not use them.
-- The activity of another role's sessions is hidden, so they count for as long as they exist.
CREATE OR REPLACE FUNCTION queen.brokers_outside_v1(p_known TEXT[])
RETURNS BIGINT
LANGUAGE plpgsql
AS $$
BEGIN
    RETURN (
        SELECT count(DISTINCT l.objid)
        FROM pg_catalog.pg_locks AS l
        WHERE l.locktype = 'advisory' AND l.objsubid = 2 AND l.classid = 737006
          AND l.database = (SELECT d.oid FROM pg_catalog.pg_database AS d WHERE d.datname = current_database())
          AND l.objid <> ALL (ARRAY(SELECT hashtext(k.name)::OID FROM unnest(p_known) AS k (name)))
          AND NOT EXISTS (SELECT FROM pg_catalog.pg_stat_activity AS a WHERE a.pid = l.pid AND a.state_change < now() - INTERVAL '6 seconds'));
END
$$;
