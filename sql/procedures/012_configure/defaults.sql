-- The defaults of new queues: those of the installation, overlaid with a tenant's own. 012_configure_defaults.sql writes them.
--
-- Locks: queue_set_columns_v1 updates a queue that its caller has locked or created.

-- Returns the defaults that apply to a tenant. r_source is tenant if it has some of its own, and else installation or none.
CREATE OR REPLACE FUNCTION queen.queue_defaults_v1(p_tenant UUID, OUT r_options JSONB, OUT r_columns JSONB, OUT r_source TEXT)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_shared JSONB := (SELECT s.value FROM queen.system_state AS s WHERE s.key = 'queue_defaults' AND s.value -> 'options' <> '{}');
BEGIN
    SELECT d.options, d.columns, 'tenant' INTO r_options, r_columns, r_source FROM queen.queue_defaults AS d WHERE d.tenant_id = p_tenant;
    IF NOT FOUND THEN
        r_options := COALESCE(v_shared -> 'options', '{}');
        r_columns := COALESCE(v_shared -> 'columns', '{}');
        r_source := CASE WHEN v_shared IS NULL THEN 'none' ELSE 'installation' END;
    ELSIF v_shared IS NOT NULL THEN
        r_options := (v_shared -> 'options') || r_options;
        r_columns := queen.queue_columns_v1(r_options);
    END IF;
END
$$;

-- Returns what a new queue of some name starts with: its tenant's defaults, and encryption if a deleted one had it.
CREATE OR REPLACE FUNCTION queen.new_queue_options_v1(p_tenant UUID, p_queue TEXT, OUT r_options JSONB, OUT r_columns JSONB)
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    SELECT d.r_options, d.r_columns INTO r_options, r_columns FROM queen.queue_defaults_v1(p_tenant) AS d;
    IF EXISTS (SELECT FROM queen.encrypting_names AS n WHERE n.tenant_id = p_tenant AND n.queue = p_queue COLLATE "default") THEN
        r_options := r_options || '{"encryptionEnabled": true}';
        r_columns := r_columns || '{"encryption_enabled": true}';
    END IF;
END
$$;

-- Returns a queue or, if it does not exist, a row with only the columns that new_queue_options_v1 will set. Writers
-- need it because they encrypt and deduplicate before their statement creates the queue.
CREATE OR REPLACE FUNCTION queen.queue_or_defaults_v1(p_tenant UUID, p_queue TEXT)
RETURNS queen.queues
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    q queen.queues;
BEGIN
    -- The caller's collation would keep the lookup from using the index.
    SELECT * INTO q FROM queen.queues AS x WHERE x.tenant_id = p_tenant AND x.name = p_queue COLLATE "default";
    RETURN CASE WHEN FOUND THEN q ELSE jsonb_populate_record(q, (queen.new_queue_options_v1(p_tenant, p_queue)).r_columns) END;
END
$$;

-- Sets the columns of a queue that p_columns names, and returns its row.
CREATE OR REPLACE FUNCTION queen.queue_set_columns_v1(p_id UUID, p_columns JSONB)
RETURNS queen.queues
LANGUAGE plpgsql
AS $$
DECLARE
    q queen.queues;
BEGIN
    EXECUTE format('UPDATE queen.queues SET (%1$s) = (SELECT %1$s FROM jsonb_populate_record(NULL::queen.queues, $1)) WHERE id = $2 RETURNING *',
        (SELECT string_agg(quote_ident(c.name), ', ') FROM jsonb_object_keys(p_columns) AS c (name)))
    INTO q USING p_columns, p_id;
    RETURN q;
END
$$;
