-- The defaults of new queues: those of the installation, overlaid with a tenant's own. The functions apply, write and show
-- them, and find the queues that need them.
--
-- Locks: a write takes the row of the defaults. queue_set_columns_v1 updates a queue that its caller has locked or created.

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

-- Describes the defaults that apply to a tenant. "effective" has every option as /configure would set it in a new queue.
-- "options" are the tenant's own or, if it has none, the installation's, and "installation" has the latter in either case.
CREATE OR REPLACE FUNCTION queen.queue_defaults_view_v1(p_tenant UUID)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('options', COALESCE((SELECT t.options FROM queen.queue_defaults AS t WHERE t.tenant_id = p_tenant), d.r_options),
               'source', d.r_source, 'installation', (queen.queue_defaults_v1(NULL)).r_options,
               'effective', queen.queue_options_v1(jsonb_populate_record(NULL::queen.queues, queen.queue_columns_v1(queen.queue_options_in_effect_v1(d.r_options)))))
    FROM queen.queue_defaults_v1(p_tenant) AS d
$$;

-- Replaces the defaults of a tenant or, if p_options is NULL, deletes them. The options must be valid. Returns queue_defaults_view_v1,
-- or encryption_problem_v1 without a change.
CREATE OR REPLACE FUNCTION queen.queue_defaults_put_v1(p_tenant UUID, p_options JSONB)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_problem JSONB := queen.encryption_problem_v1(p_options, p_tenant, NULL);
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    IF v_problem IS NOT NULL THEN
        RETURN v_problem;
    ELSIF p_options IS NULL THEN
        DELETE FROM queen.queue_defaults AS d WHERE d.tenant_id = p_tenant;
    ELSE
        INSERT INTO queen.queue_defaults AS d
        SELECT p_tenant, o, queen.queue_columns_v1(o) FROM queen.queue_defaults_replaced_v1(NULL, p_options) AS o
        ON CONFLICT (tenant_id) DO UPDATE
        SET (options, columns) = (SELECT o, queen.queue_columns_v1(o) FROM queen.queue_defaults_replaced_v1(d.options, p_options) AS o);
    END IF;
    RETURN queen.queue_defaults_view_v1(p_tenant);
END
$$;

-- Replaces the defaults of the installation. It returns the former ones, or NULL if they were
-- the same. Brokers call it at every start, so it writes nothing in that case, and works on a full disk.
CREATE OR REPLACE FUNCTION queen.queue_defaults_install_v1(p_options JSONB)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_problem JSONB := queen.encryption_problem_v1(p_options, NULL, NULL);
    v_old     JSONB;
    v_options JSONB;
BEGIN
    IF v_problem IS NOT NULL THEN
        RAISE EXCEPTION USING MESSAGE = v_problem ->> 'error', ERRCODE = 'QE002';
    END IF;
    LOOP
        v_old := (queen.queue_defaults_v1(NULL)).r_options;
        v_options := queen.queue_defaults_replaced_v1(v_old, p_options);
        IF v_options = v_old THEN
            RETURN NULL;
        END IF;
        PERFORM queen.register_writer_v1();
        INSERT INTO queen.system_state AS s (key, value)
        VALUES ('queue_defaults', jsonb_build_object('options', v_options, 'columns', queen.queue_columns_v1(v_options)))
        ON CONFLICT (key) DO UPDATE SET value = excluded.value, updated_at = now() WHERE COALESCE(s.value -> 'options', '{}') = v_old;
        EXIT WHEN FOUND; -- otherwise another broker has just replaced them
    END LOOP;
    RETURN v_old;
END
$$;

-- Counts a tenant's queues that give a failed message up without any delay, and names the p_limit newest. SQS consumers and webhooks
-- have delays of their own, so a queue that only they read is left out.
CREATE OR REPLACE FUNCTION queen.queues_without_retry_delay_v1(p_tenant UUID, p_limit INTEGER, OUT r_count BIGINT, OUT r_names TEXT[])
LANGUAGE sql STABLE
SET jit = off
AS $$
    SELECT count(*), (array_agg(q.name::TEXT ORDER BY q.created_at DESC, q.name))[:p_limit]
    FROM queen.queues AS q
    LEFT JOIN (
        SELECT s.r_queue_id, bool_or(s.r_group <> '__sqs__' AND w.id IS NULL) AS pops
        FROM queen.log_subscribers_v1() AS s
        LEFT JOIN queen.webhooks AS w
            ON w.tenant_id = p_tenant AND w.consumer_group = s.r_group AND w.queue = (SELECT x.name FROM queen.queues AS x WHERE x.id = s.r_queue_id)
        WHERE s.r_tenant = p_tenant
        GROUP BY 1) AS g ON g.r_queue_id = q.id
    WHERE q.tenant_id = p_tenant AND COALESCE(g.pops, NOT q.has_sqs)
      AND least(q.retry_delay, q.retry_max_delay, q.retry_limit) <= 0
$$;
