-- Queue configuration: the table of queue options, and the functions that read and write them.
--
-- To add an option, add its column to queen.queues (schema.sql), a row to
-- queue_option_table_v1 below, and an entry to pkg/wire/queue_options.yaml. No function needs a new version.
--
-- Locks: configuring locks one queue row FOR NO KEY UPDATE, which does not block pushes
-- or pops. The unique index on (tenant_id, name) serialises concurrent creation.
-- Re-applying is safe: CREATE OR REPLACE only.

-- Lists every queue option: its name in the API, its column in queen.queues, its type, the
-- built-in default that configure writes, and the range to which an integer is clamped. A queue that a
-- push or pop creates takes the column defaults instead. A type with bars lists the allowed words.
CREATE OR REPLACE FUNCTION queen.queue_option_table_v1()
RETURNS TABLE (r_key TEXT, r_column TEXT, r_type TEXT, r_default JSONB, r_clamp_min BIGINT, r_clamp_max BIGINT)
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT o.key, o.col, o.type, o.def::JSONB, o.clamp_min::BIGINT, o.clamp_max::BIGINT
    FROM (VALUES
        ('namespace',                 'namespace',                   'text',    '""',    NULL, NULL),
        ('task',                      'task',                        'text',    '""',    NULL, NULL),
        ('priority',                  'priority',                    'integer', '0',     NULL, NULL),
        ('leaseTime',                 'lease_time',                  'integer', '300',   NULL, NULL),
        ('retryLimit',                'retry_limit',                 'integer', '3',     NULL, NULL),
        ('retryDelay',                'retry_delay',                 'integer', '1000',  NULL, NULL),
        ('retryDelayActive',          'retry_delay_active',          'boolean', 'false', NULL, NULL),
        ('retryBackoff',              'retry_backoff',               'factor',  '1',     NULL, NULL),
        ('retryMaxDelay',             'retry_max_delay',             'integer', '300000', 0, NULL),
        ('maxDeliveries',             'max_deliveries',              'integer', '0',     0, NULL),
        ('onExhausted',               'on_exhausted',                'dlq|halt', '"dlq"', NULL, NULL),
        ('maxSize',                   'max_queue_size',              'integer', '0',     NULL, NULL),
        ('maxSizeActive',             'max_size_active',             'boolean', 'true',  NULL, NULL),
        ('ttl',                       'ttl',                         'integer', '3600',  NULL, NULL),
        ('deadLetterQueue',           'dead_letter_queue',           'boolean', 'true',  NULL, NULL),
        ('dlqAfterMaxRetries',        'dlq_after_max_retries',       'boolean', 'true',  NULL, NULL),
        ('delayedProcessing',         'delayed_processing',          'integer', '0',     NULL, NULL),
        ('windowBuffer',              'window_buffer',               'integer', '0',     NULL, NULL),
        ('retentionSeconds',          'retention_seconds',           'integer', '0',     NULL, NULL),
        ('completedRetentionSeconds', 'completed_retention_seconds', 'integer', '0',     NULL, NULL),
        ('retentionEnabled',          'retention_enabled',           'boolean', 'false', NULL, NULL),
        ('encryptionEnabled',         'encryption_enabled',          'boolean', 'false', NULL, NULL),
        ('maxWaitTimeSeconds',        'max_wait_time_seconds',       'integer', '0',     NULL, NULL),
        ('minPopWaitTime',            'min_pop_wait_time',           'integer', '0',     0, 60000),
        ('dedupWindowSeconds',        'dedup_window_seconds',        'integer', '3600',  0, NULL),
        ('partitionIdleSeconds',      'partition_idle_seconds',      'integer', '0',     0, NULL),
        ('fairnessSeparator',         'fairness_separator',          'text',    '""',    NULL, NULL),
        ('fairnessWeights',           'fairness_weights',            'weights', '{}',    NULL, NULL)
    ) AS o (key, col, type, def, clamp_min, clamp_max)
$$;

-- Returns the options of a queue row under their API names. A NULL text option becomes "".
-- maxSizeActive appears only beside an inactive maxSize. Otherwise a client that reads the options,
-- sets a maxSize and writes them back would send false with it.
CREATE OR REPLACE FUNCTION queen.queue_options_v1(p_queue queen.queues)
RETURNS JSONB
LANGUAGE plpgsql IMMUTABLE
AS $$
DECLARE
    v_row JSONB := to_jsonb(p_queue);
BEGIN
    RETURN (
        SELECT jsonb_object_agg(o.r_key, CASE
            WHEN o.r_type = 'text' THEN to_jsonb(COALESCE(v_row ->> o.r_column, ''))
            ELSE v_row -> o.r_column END)
        FROM queen.queue_option_table_v1() AS o
        WHERE o.r_key <> 'maxSizeActive' OR (p_queue.max_queue_size > 0 AND NOT p_queue.max_size_active));
END
$$;

-- Returns why a value is invalid for an option type, or NULL if it is valid. JSON null is always
-- valid and selects the default.
CREATE OR REPLACE FUNCTION queen.queue_option_problem_v1(p_type TEXT, p_value JSONB)
RETURNS TEXT
LANGUAGE plpgsql IMMUTABLE
AS $$
DECLARE
    v_number NUMERIC;
BEGIN
    IF jsonb_typeof(p_value) = 'null' THEN
        RETURN NULL;
    END IF;
    IF p_type = 'boolean' THEN
        RETURN CASE WHEN jsonb_typeof(p_value) <> 'boolean' THEN 'true or false is allowed' END;
    END IF;
    IF p_type = 'text' THEN
        RETURN CASE WHEN jsonb_typeof(p_value) <> 'string' OR char_length(p_value #>> '{}') > 255
            THEN 'a string of at most 255 characters is allowed' END;
    END IF;
    IF p_type = 'weights' THEN
        RETURN CASE WHEN CASE WHEN jsonb_typeof(p_value) = 'object' THEN (
                SELECT count(*) > 1000 OR bool_or(char_length(e.key) > 255 OR e.value::TEXT !~ '^([1-9][0-9]{0,2}|1000)$') FROM jsonb_each(p_value) AS e)
            ELSE TRUE END THEN 'an object with at most 1000 names of up to 255 characters and integers from 1 to 1000 is allowed' END;
    END IF;
    IF p_type LIKE '%|%' THEN
        RETURN CASE WHEN p_value #>> '{}' <> ALL (string_to_array(p_type, '|'))
            THEN format('one of %s is allowed', replace(p_type, '|', ', ')) END;
    END IF;
    IF jsonb_typeof(p_value) = 'number' THEN
        v_number := (p_value #>> '{}')::NUMERIC;
    END IF;
    IF p_type = 'factor' THEN
        RETURN CASE WHEN v_number BETWEEN 1 AND 2147483647 THEN NULL ELSE 'a number from 1 to 2147483647 is allowed' END;
    END IF;
    IF v_number = trunc(v_number) AND v_number BETWEEN -2147483648 AND 2147483647 THEN
        RETURN NULL;
    END IF;
    RETURN 'an integer from -2147483648 to 2147483647 is allowed';
END
$$;

-- Returns {"error": text, "invalid": option} if p_options is no object or has an invalid option, and otherwise NULL.
CREATE OR REPLACE FUNCTION queen.queue_options_problem_v1(p_options JSONB)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('invalid', 'options', 'error', format('options: an object is allowed, got %s', left(p_options::TEXT, 100)))
    WHERE jsonb_typeof(p_options) <> 'object'
    UNION ALL
    SELECT jsonb_build_object('invalid', o.r_key, 'error', format('%s: %s, got %s', o.r_key, p.problem, left((p_options -> o.r_key)::TEXT, 100)))
    FROM queen.queue_option_table_v1() AS o
    CROSS JOIN LATERAL (SELECT queen.queue_option_problem_v1(o.r_type, p_options -> o.r_key)) AS p (problem)
    WHERE p_options -> o.r_key IS NOT NULL AND p.problem IS NOT NULL
    LIMIT 1
$$;

-- Returns a result like that of queue_options_problem_v1 if p_options would switch encryption on from a session without a key,
-- and otherwise NULL. A NULL p_queue stands for the tenant's defaults, and a NULL p_tenant too for those of the installation.
CREATE OR REPLACE FUNCTION queen.encryption_problem_v1(p_options JSONB, p_tenant UUID, p_queue TEXT)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('invalid', 'encryptionEnabled', 'error',
        'encryptionEnabled: this broker has no key; set QUEEN_ENCRYPTION_KEY on every broker and sweeper to the result of `openssl rand -hex 32`')
    WHERE p_options -> 'encryptionEnabled' = 'true' AND queen.current_key_id_v1() IS NULL AND NOT queen.queue_encrypts_v1(p_tenant, p_queue)
$$;

-- Adds the flags that valid options imply: naming a retryDelay other than 1000, or a maxSize, activates it unless its
-- flag is given. If the option is null, so is its flag.
CREATE OR REPLACE FUNCTION queen.queue_options_with_flags_v1(p_options JSONB)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT p_options || COALESCE(jsonb_object_agg(f.flag, CASE WHEN p_options -> f.key <> 'null' THEN TRUE END), '{}')
    FROM (VALUES ('retryDelay', 'retryDelayActive', '1000'::JSONB), ('maxSize', 'maxSizeActive', NULL)) AS f (key, flag, inactive)
    WHERE p_options ->> f.flag IS NULL AND p_options ? f.key AND p_options -> f.key IS DISTINCT FROM f.inactive
$$;

-- Returns every option with the value that it gets under some defaults if a request omits it.
CREATE OR REPLACE FUNCTION queen.queue_options_in_effect_v1(p_defaults JSONB)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_object_agg(o.r_key, o.r_default) || queen.queue_options_with_flags_v1(p_defaults) FROM queen.queue_option_table_v1() AS o
$$;

-- Converts valid options to the values of their columns. It leaves out those that are null.
CREATE OR REPLACE FUNCTION queen.queue_columns_v1(p_options JSONB)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE(jsonb_object_agg(o.r_column, CASE
               WHEN o.r_type = 'integer' THEN to_jsonb(least(greatest((p_options ->> o.r_key)::NUMERIC::BIGINT, o.r_clamp_min), o.r_clamp_max))
               ELSE p_options -> o.r_key END), '{}')
    FROM queen.queue_option_table_v1() AS o
    WHERE p_options ->> o.r_key IS NOT NULL
$$;

-- Returns the options for halting, limits and retention that a replacement by p_given
-- switches off by omitting them, with their values in p_queue, or NULL if there are none. The default
-- of each is off. An option does not count if its flag was off, or if the request switches the flag off.
CREATE OR REPLACE FUNCTION queen.queue_switched_off_v1(p_queue queen.queues, p_given JSONB)
RETURNS JSONB
LANGUAGE sql IMMUTABLE
AS $$
    SELECT jsonb_object_agg(o.key, queen.queue_options_v1(p_queue) -> o.key)
    FROM (VALUES
        ('onExhausted',               NULL,               p_queue.on_exhausted = 'halt'),
        ('maxDeliveries',             NULL,               p_queue.max_deliveries > 0),
        ('maxSize',                   'maxSizeActive',    p_queue.max_size_active AND p_queue.max_queue_size > 0),
        ('maxWaitTimeSeconds',        NULL,               p_queue.max_wait_time_seconds > 0),
        ('retentionEnabled',          NULL,               p_queue.retention_enabled),
        ('retentionSeconds',          'retentionEnabled', p_queue.retention_enabled AND p_queue.retention_seconds > 0),
        ('completedRetentionSeconds', 'retentionEnabled', p_queue.retention_enabled AND p_queue.completed_retention_seconds > 0)
    ) AS o (key, flag, was_on)
    WHERE o.was_on AND NOT p_given ? o.key AND p_given -> o.flag IS DISTINCT FROM 'false'
$$;

-- Returns the options that now delete messages sooner than before because of a tenant's defaults, with their values,
-- or NULL. p_chosen names the options that the request gives or keeps.
CREATE OR REPLACE FUNCTION queen.queue_switched_on_v1(p_before queen.queues, p_after queen.queues, p_chosen TEXT[])
RETURNS JSONB
LANGUAGE sql IMMUTABLE
AS $$
    SELECT jsonb_object_agg(o.key, o.age)
    FROM (VALUES
        ('maxWaitTimeSeconds', TRUE, TRUE, TRUE, p_before.max_wait_time_seconds, p_after.max_wait_time_seconds),
        ('retentionSeconds', 'retentionEnabled' = ANY (p_chosen), p_before.retention_enabled, p_after.retention_enabled,
            p_before.retention_seconds, p_after.retention_seconds),
        ('completedRetentionSeconds', 'retentionEnabled' = ANY (p_chosen), p_before.retention_enabled, p_after.retention_enabled,
            p_before.completed_retention_seconds, p_after.completed_retention_seconds)
    ) AS o (key, flag_chosen, was_enabled, enabled, old_age, age)
    WHERE o.enabled AND o.age > 0 AND (o.was_enabled AND o.old_age BETWEEN 1 AND o.age) IS NOT TRUE
      AND NOT (o.key = ANY (p_chosen) AND (o.flag_chosen OR o.was_enabled IS TRUE))
$$;

-- Writes the options of a queue and creates the queue if needed. An omitted option is reset to
-- its default, unless p_options has "_merge": true and the queue already exists. JSON null selects
-- the default in both modes. The tenant's defaults come before the built-in ones. Keys that are not options are ignored.
--
-- p_known names the options that the caller knows. Any other omitted option keeps its stored value,
-- because an older broker drops it from a request and cannot tell whether the client has sent it.
-- So does an omitted option that stands for an attribute of an SQS queue.
--
-- "switchedOff" in the result is queue_switched_off_v1 of the locked row, so that of several concurrent
-- calls only the one that changed an option reports it. "switchedOn" is likewise queue_switched_on_v1.
--
-- It never ends encryption, nor declines that of the defaults in a new queue, because the original's clients always send
-- encryptionEnabled: false. Only queue_end_encryption_v1 does.
--
-- An invalid value writes nothing and returns {"error": text, "invalid": option}.
CREATE OR REPLACE FUNCTION queen.configure_queue_v3(p_queue TEXT, p_options JSONB, p_tenant UUID, p_known TEXT[])
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_given   JSONB := COALESCE(p_options, '{}');
    v_kept    TEXT[] := '{}'; -- the options that keep their stored values
    v_values  JSONB;
    v_queue   queen.queues;
    v_created BOOLEAN := FALSE;
    v_off     JSONB;
    v_before  queen.queues;
    v_problem JSONB := COALESCE(queen.queue_options_problem_v1(v_given), queen.encryption_problem_v1(v_given, p_tenant, p_queue));
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    IF p_queue IS NULL OR char_length(p_queue) > 255 THEN
        RETURN jsonb_build_object('invalid', 'queue',
            'error', 'queue: a string of at most 255 characters is allowed');
    END IF;
    IF v_problem IS NOT NULL THEN
        RETURN v_problem;
    END IF;
    v_given := queen.queue_options_with_flags_v1(v_given);

    -- The loop creates the queue again if it is deleted while this call waits for its row.
    LOOP
        SELECT q.* INTO v_queue
        FROM queen.queues AS q
        WHERE q.tenant_id = p_tenant AND q.name = p_queue
        FOR NO KEY UPDATE;
        EXIT WHEN FOUND;
        INSERT INTO queen.queues (tenant_id, name, encryption_enabled) VALUES (p_tenant, p_queue, queen.queue_encrypts_v1(p_tenant, p_queue))
        ON CONFLICT (tenant_id, name) DO NOTHING;
        v_created := FOUND;
    END LOOP;

    IF NOT v_created THEN
        v_kept := ARRAY(
            SELECT o.r_key FROM queen.queue_option_table_v1() AS o
            WHERE NOT v_given ? o.r_key AND (v_given -> '_merge' = 'true' OR o.r_key <> ALL (p_known) OR o.r_key = ANY (queen.sqs_options_v1(v_queue))));
        v_off := queen.queue_switched_off_v1(v_queue, v_given) - v_kept;
        v_before := v_queue;
    END IF;
    v_values := queen.queue_columns_v1(queen.queue_options_in_effect_v1((queen.queue_defaults_v1(p_tenant)).r_options))
        || queen.queue_columns_v1(v_given)
        || (SELECT COALESCE(jsonb_object_agg(o.r_column, CASE WHEN o.r_type = 'text' THEN to_jsonb(COALESCE(stored ->> o.r_column, '')) ELSE stored -> o.r_column END), '{}')
            FROM queen.queue_option_table_v1() AS o, to_jsonb(v_queue) AS stored WHERE o.r_key = ANY (v_kept));
    IF COALESCE((v_values ->> 'max_queue_size')::INT, 0) <= 0 THEN
        v_values := v_values || '{"max_size_active": false}';
    END IF;
    IF v_queue.encryption_enabled THEN
        v_values := v_values - 'encryption_enabled';
    END IF;
    v_queue := queen.queue_set_columns_v1(v_queue.id, v_values);
    -- The tenant's defaults may have kept an omitted option on.
    v_off := NULLIF(v_off - ARRAY(SELECT jsonb_object_keys(queen.queue_switched_off_v1(v_queue, '{}'))), '{}');

    RETURN jsonb_build_object(
        'configured', TRUE,
        'queueId', v_queue.id,
        'partitionId', NULL,
        'queue', v_queue.name,
        'namespace', v_queue.namespace,
        'task', v_queue.task,
        'storage', 'segments',
        'options', queen.queue_options_v1(v_queue) - 'namespace' - 'task')
        || jsonb_strip_nulls(jsonb_build_object('switchedOff', v_off,
               'switchedOn', CASE WHEN NOT v_created THEN queen.queue_switched_on_v1(v_before, v_queue, v_kept || ARRAY(SELECT jsonb_object_keys(v_given))) END))
        || CASE WHEN v_queue.encryption_enabled AND queen.current_key_id_v1() IS NOT NULL THEN '{"encryptionActive": true}'::JSONB ELSE '{}' END;
END
$$;

-- Switches encryptionEnabled off, also for the name of a deleted queue. What is stored stays encrypted. For an unknown
-- queue it returns {"error": text}.
CREATE OR REPLACE FUNCTION queen.queue_end_encryption_v1(p_queue TEXT, p_tenant UUID)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_queue UUID;
    v_was   BOOLEAN;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    SELECT q.id, q.encryption_enabled IS TRUE INTO v_queue, v_was FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue FOR NO KEY UPDATE;
    DELETE FROM queen.encrypting_names AS n WHERE n.tenant_id = p_tenant AND n.queue = p_queue;
    IF NOT FOUND AND v_queue IS NULL THEN
        RETURN jsonb_build_object('error', 'Queue not found');
    END IF;
    UPDATE queen.queues AS q SET encryption_enabled = FALSE WHERE q.id = v_queue AND v_was;
    RETURN jsonb_build_object('queue', p_queue, 'encryptionEnabled', FALSE, 'changed', v_was IS NOT FALSE);
END
$$;

-- Returns the id and all options of a queue, for the broker's settings cache. For an unknown queue it returns no row or, if
-- new_queue_options_v1 has any, those with the nil id, so that brokers of any generation encrypt its first messages.
CREATE OR REPLACE FUNCTION queen.queue_settings_v2(p_queue TEXT, p_tenant UUID)
RETURNS TABLE (r_id UUID, r_options JSONB)
LANGUAGE sql STABLE
AS $$
    SELECT q.id, queen.queue_options_v1(q) FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue
    UNION ALL
    SELECT '00000000-0000-0000-0000-000000000000', queen.queue_options_in_effect_v1('{"leaseTime": 60}' || d.r_options)
    FROM queen.new_queue_options_v1(p_tenant, p_queue) AS d WHERE d.r_options <> '{}'
    LIMIT 1
$$;
