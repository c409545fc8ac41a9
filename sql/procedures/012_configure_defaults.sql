-- Writing and showing the defaults of new queues (001_log_schema_defaults.sql), and finding queues that need them.
--
-- Locks: the row of the defaults.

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
