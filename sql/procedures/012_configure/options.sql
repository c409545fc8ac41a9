-- Queue configuration: the table of queue options, and the functions that read and write them.
--
-- To add an option, add its column to queen.queues and to the current migration, a row to
-- queue_option_table_v1 below, and an entry to services/internal/wire/queue_options.yaml. No function needs a new version.
--
-- Locks: configuring locks one queue row FOR NO KEY UPDATE, which does not block pushes
-- or pops. The unique index on (tenant_id, name) serialises concurrent creation.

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
        ('retryLimit',                'retry_limit',                 'integer', '10',    NULL, NULL),
        ('retryDelay',                'retry_delay',                 'integer', '2000',  NULL, NULL),
        ('retryBackoff',              'retry_backoff',               'factor',  '2',     NULL, NULL),
        ('retryMaxDelay',             'retry_max_delay',             'integer', '300000', 0, NULL),
        ('maxDeliveries',             'max_deliveries',              'integer', '0',     0, NULL),
        ('onExhausted',               'on_exhausted',                'dlq|halt', '"dlq"', NULL, NULL),
        ('maxSize',                   'max_queue_size',              'integer', '0',     NULL, NULL),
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
-- The clients of generation 8 honour a queue's delay only beside retryDelayActive, which is derived for them.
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
        FROM queen.queue_option_table_v1() AS o)
        || CASE WHEN p_queue.retry_delay > 0 THEN '{"retryDelayActive": true}' ELSE '{}' END::JSONB;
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

-- Removes the flags of generation 8 from options. One that is false sets its option to 0.
CREATE OR REPLACE FUNCTION queen.queue_options_without_flags_v1(p_options JSONB)
RETURNS JSONB
LANGUAGE sql IMMUTABLE
AS $$
    SELECT (p_options - 'retryDelayActive' - 'maxSizeActive') || jsonb_strip_nulls(jsonb_build_object(
        'retryDelay', CASE WHEN p_options -> 'retryDelayActive' = 'false' THEN 0 END,
        'maxSize', CASE WHEN p_options -> 'maxSizeActive' = 'false' THEN 0 END))
$$;

-- Returns the defaults to store when p_given replaces p_stored. Only false ends encryptionEnabled, and not an omission or null.
CREATE OR REPLACE FUNCTION queen.queue_defaults_replaced_v1(p_stored JSONB, p_given JSONB)
RETURNS JSONB
LANGUAGE sql IMMUTABLE
AS $$
    SELECT CASE WHEN p_stored -> 'encryptionEnabled' = 'true' THEN '{"encryptionEnabled": true}'::JSONB ELSE '{}' END
        || jsonb_strip_nulls(queen.queue_options_without_flags_v1(p_given) - 'ttl')
$$;

-- Returns every option with the value that it gets under some defaults if a request omits it.
CREATE OR REPLACE FUNCTION queen.queue_options_in_effect_v1(p_defaults JSONB)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_object_agg(o.r_key, o.r_default) || p_defaults FROM queen.queue_option_table_v1() AS o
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

-- Returns the milliseconds that a partition waits after the failure of a message that has already
-- used p_retries retries, or NULL if the queue has no retry delay. The exponent is capped against
-- overflow; e^30 exceeds every possible ceiling.
CREATE OR REPLACE FUNCTION queen.log_retry_delay_v1(q queen.queues, p_retries INTEGER)
RETURNS INTEGER
LANGUAGE sql VOLATILE
AS $$
    SELECT CASE WHEN q.retry_delay > 0 THEN least(q.retry_max_delay, q.retry_delay *
        CASE WHEN q.retry_backoff > 1 THEN exp(least(p_retries * ln(q.retry_backoff), 30)) * (0.9 + 0.2 * random()) ELSE 1 END)::INT END
$$;

-- Returns the options that a replacement keeps in a queue if it omits them, so that an omission ends no protection and
-- starts or shortens no retention. p_defaults has every option. queenctl has a copy of these rules for its dry runs.
CREATE OR REPLACE FUNCTION queen.queue_kept_options_v1(q queen.queues, p_defaults JSONB)
RETURNS TEXT[]
LANGUAGE sql IMMUTABLE
AS $$
    SELECT ARRAY(
        SELECT a.key FROM (VALUES
            ('retentionSeconds', q.retention_seconds), ('completedRetentionSeconds', q.completed_retention_seconds), ('maxWaitTimeSeconds', q.max_wait_time_seconds)
        ) AS a (key, age)
        WHERE (a.age > 0) IS NOT TRUE OR (p_defaults ->> a.key)::NUMERIC BETWEEN 1 AND a.age
           OR q.has_sqs AND a.key <> 'maxWaitTimeSeconds' -- they stand for its MessageRetentionPeriod
        UNION ALL
        SELECT o.key FROM (VALUES
            ('retentionEnabled',   q.retention_enabled IS NOT TRUE OR q.has_sqs),
            ('partitionIdleSeconds', TRUE), -- 0 leaves it to the maintainer, whose period may be shorter
            ('onExhausted',        q.on_exhausted = 'halt'),
            ('maxSize',            q.max_queue_size > 0),
            ('maxDeliveries',      q.max_deliveries > 0),
            ('deadLetterQueue',    q.dead_letter_queue),
            ('dlqAfterMaxRetries', q.dlq_after_max_retries),
            ('dedupWindowSeconds', q.dedup_window_seconds > (p_defaults ->> 'dedupWindowSeconds')::NUMERIC),
            ('delayedProcessing',  q.has_sqs AND q.name LIKE '%.fifo') -- its DelaySeconds
        ) AS o (key, kept) WHERE o.kept)
$$;

-- Writes the options of a queue and creates the queue if needed. An omitted option is reset to
-- its default, unless queue_kept_options_v1 names it or p_options has "_merge": true. JSON null selects
-- the default in both modes. The tenant's defaults come before the built-in ones. Keys that are not options are ignored.
--
-- p_known names the options that the caller knows. Any other omitted option keeps its stored value,
-- because an older broker drops it from a request and cannot tell whether the client has sent it.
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
    v_default JSONB := queen.queue_options_in_effect_v1((queen.queue_defaults_v1(p_tenant)).r_options);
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
    v_given := queen.queue_options_without_flags_v1(v_given);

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
        -- Switching retention on must not revive an age that had no effect. Only a merge that names no age asks for that.
        IF v_queue.retention_enabled IS NOT TRUE
           AND (v_given -> '_merge' IS DISTINCT FROM 'true' OR v_given ?| '{retentionSeconds,completedRetentionSeconds}')
           AND v_given ? 'retentionEnabled' AND COALESCE(v_given ->> 'retentionEnabled', v_default ->> 'retentionEnabled') = 'true' THEN
            v_given := '{"retentionSeconds": 0, "completedRetentionSeconds": 0}' || v_given;
        END IF;
        -- For generation 8, this flag alone meant a delay of a second.
        IF p_options @> '{"retryDelayActive": true, "_merge": true}' AND v_queue.retry_delay = 0 THEN
            v_given := '{"retryDelay": 1000}' || v_given;
        END IF;
        v_kept := ARRAY(
            SELECT o.r_key FROM queen.queue_option_table_v1() AS o
            WHERE NOT v_given ? o.r_key
              AND (v_given -> '_merge' = 'true' OR o.r_key <> ALL (p_known) OR o.r_key = ANY (queen.queue_kept_options_v1(v_queue, v_default))));
    END IF;
    v_values := queen.queue_columns_v1(v_default)
        || queen.queue_columns_v1(v_given)
        || (SELECT COALESCE(jsonb_object_agg(o.r_column, CASE WHEN o.r_type = 'text' THEN to_jsonb(COALESCE(stored ->> o.r_column, '')) ELSE stored -> o.r_column END), '{}')
            FROM queen.queue_option_table_v1() AS o, to_jsonb(v_queue) AS stored WHERE o.r_key = ANY (v_kept));
    IF v_queue.encryption_enabled THEN
        v_values := v_values - 'encryption_enabled';
    END IF;
    v_queue := queen.queue_set_columns_v1(v_queue.id, v_values);

    RETURN jsonb_build_object(
        'configured', TRUE,
        'queueId', v_queue.id,
        'partitionId', NULL,
        'queue', v_queue.name,
        'namespace', v_queue.namespace,
        'task', v_queue.task,
        'storage', 'segments',
        -- The original's clients expect their ttl back. Brokers of generation 8 read the flag, and no client may write it back.
        'options', (queen.queue_options_v1(v_queue) - 'namespace' - 'task' - CASE WHEN 'retryDelayActive' = ANY (p_known) THEN '' ELSE 'retryDelayActive' END)
            || jsonb_strip_nulls(jsonb_build_object('ttl', v_given -> 'ttl')))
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
