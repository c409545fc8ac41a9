-- Writing and reading webhooks, and their retry options. A webhook is deleted with its group or its queue.
--
-- Locks of webhook_put_v1, in this order (invariant lock-order):
--   1. To create a webhook, an advisory lock on the tenant's number of webhooks (hash seed 51).
--   2. The insert of the queue.
--   3. Those of log_group_hold_v1 and log_subscribe_v1.
--   4. The webhook's row.

-- Formats webhooks for a response, by queue and group. The path and query of a URL can contain a credential, so
-- they are shown only with p_with_query, as are the responses of the endpoint.
CREATE OR REPLACE FUNCTION queen.webhook_views_v1(p_ids UUID[], p_with_query BOOLEAN)
RETURNS JSONB[]
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    RETURN ARRAY(
        SELECT w.settings || jsonb_build_object(
            'queue', w.queue,
            'group', w.consumer_group,
            'url', u.shown,
            'createdAt', queen.iso_ms_v1(w.created_at),
            'updatedAt', queen.iso_ms_v1(w.updated_at),
            'oldSecretExpiresAt', CASE WHEN o.expires_at > now() THEN queen.iso_ms_v1(o.expires_at) END,
            'state', CASE WHEN EXISTS (SELECT FROM queen.log_group_pause_v1(m.queue_id, m.consumer_group)) THEN 'paused'
                          WHEN l.id IS NULL THEN 'unassigned'
                          WHEN w.status @> '{"failing": true}' THEN 'failing'
                          ELSE 'active' END,
            'broker', l.broker,
            'inFlight', COALESCE(CASE WHEN l.id IS NOT NULL THEN (w.status ->> 'inFlight')::INT END, 0),
            'throttled', w.status @> '{"throttled": true}',
            'haltedPartitions', cardinality(queen.log_halted_in_v1(m.queue_id, m.consumer_group)),
            'lastSuccessAt', w.status -> 'lastSuccessAt',
            'lastError', to_jsonb(e.errors[1]),
            'recentErrors', e.errors)
            || CASE WHEN u.shown <> w.settings ->> 'url' THEN '{"urlShortened": true}'::JSONB ELSE '{}' END
        FROM queen.webhooks AS w
        JOIN queen.consumer_groups_metadata AS m ON m.id = w.subscription_id
        LEFT JOIN queen.webhook_leases AS l ON l.id = w.lease_id AND l.renewed_at > now() - INTERVAL '15 seconds'
        CROSS JOIN LATERAL (SELECT w.secret_changed_at + INTERVAL '24 hours') AS o (expires_at)
        CROSS JOIN LATERAL (SELECT CASE WHEN p_with_query THEN w.settings ->> 'url' ELSE substring(w.settings ->> 'url' FROM '^[^/]*//[^/?]*') END) AS u (shown)
        CROSS JOIN LATERAL (SELECT ARRAY(
            SELECT CASE WHEN p_with_query THEN x.error ELSE x.error - 'response' - 'sealedResponse' END
            FROM jsonb_array_elements(NULLIF(w.status -> 'recentErrors', 'null')) AS x (error))) AS e (errors)
        WHERE w.id = ANY (p_ids)
        ORDER BY w.queue, w.consumer_group);
END
$$;

-- Returns a webhook's row, or none. The body is a single SELECT so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.webhook_named_v1(p_tenant UUID, p_queue TEXT, p_group TEXT)
RETURNS SETOF queen.webhooks
LANGUAGE sql STABLE
AS $$
    SELECT w.* FROM queen.webhooks AS w WHERE w.tenant_id = p_tenant AND w.queue = p_queue AND w.consumer_group = p_group
$$;

-- Returns a webhook as a response shows it, or NULL.
CREATE OR REPLACE FUNCTION queen.webhook_get_v1(p_tenant UUID, p_queue TEXT, p_group TEXT, p_with_query BOOLEAN)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT (queen.webhook_views_v1(ARRAY[w.id], p_with_query))[1] FROM queen.webhook_named_v1(p_tenant, p_queue, p_group) AS w
$$;

-- Lists a page of a tenant's webhooks. p_queue filters unless it is NULL. The page token is "n.queuegroup",
-- where n is the length of the queue's name; p_length and p_after are its two parts.
CREATE OR REPLACE FUNCTION queen.webhooks_list_v1(
    p_tenant UUID, p_queue TEXT, p_length BIGINT, p_after TEXT, p_limit INTEGER, p_with_query BOOLEAN)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
AS $$
DECLARE
    v_length INTEGER := least(greatest(p_length, 0), length(p_after));
    v_ids    UUID[];
    v_tokens TEXT[];
BEGIN
    SELECT array_agg(x.id ORDER BY x.queue, x.consumer_group),
           array_agg(length(x.queue) || '.' || x.queue || x.consumer_group ORDER BY x.queue, x.consumer_group)
    INTO v_ids, v_tokens
    FROM (
        SELECT w.id, w.queue, w.consumer_group FROM queen.webhooks AS w
        WHERE w.tenant_id = p_tenant AND w.queue ~ queen.listed_queues_v1() AND (p_queue IS NULL OR w.queue = p_queue)
          AND (w.queue, w.consumer_group) > (left(p_after, v_length), substr(p_after, v_length + 1))
        ORDER BY w.queue, w.consumer_group
        LIMIT p_limit + 1
    ) AS x;
    RETURN '{"next": null}' || queen.page_v1('webhooks', queen.webhook_views_v1(v_ids, p_with_query), v_tokens, p_limit);
END
$$;

-- Reports whether a queue has messages, also staged or delayed ones. One statement reads all three tables, so
-- that it finds a message that a sweeper is moving.
CREATE OR REPLACE FUNCTION queen.queue_has_messages_v1(p_tenant UUID, p_queue_id UUID, p_queue TEXT)
RETURNS BOOLEAN
LANGUAGE sql STABLE
SET enable_seqscan = off
SET jit = off
AS $$
    SELECT EXISTS (SELECT FROM queen.log_partitions AS p WHERE p.queue_id = p_queue_id AND p.last_offset >= p.log_start)
        OR EXISTS (SELECT FROM queen.log_staged_delayed AS d
                   WHERE d.tenant_id = p_tenant AND hashtextextended(d.queue, 0) = hashtextextended(p_queue, 0) AND d.queue = p_queue)
        OR EXISTS (SELECT FROM queen.log_staged AS s
                   WHERE s.shard = ANY (ARRAY(SELECT generate_series(0, 63)::SMALLINT))
                     AND s.tenant_id = p_tenant AND hashtextextended(s.queue, 0) = hashtextextended(p_queue, 0) AND s.queue = p_queue)
$$;

-- Creates or replaces a webhook that the broker has validated. Only a broker can open the secrets, so it
-- merges them and passes the revision that it has read, or NULL if it found no webhook. p_has_old_secret
-- says that p_secrets includes a previous secret, and p_secret_changed that this call replaces the secret.
--
-- r_status is 'created', 'replaced' or 'unchanged', or else nothing was written and r_view is NULL:
--
-- 'stale': p_revision is not the current one, so the broker must read again.
-- 'limit': the tenant already has p_max webhooks.
-- 'start': the group is new and the queue has messages, but p_settings has no subscriptionMode.
CREATE OR REPLACE FUNCTION queen.webhook_put_v1(
    p_tenant         UUID,
    p_queue          TEXT,
    p_group          TEXT,
    p_revision       UUID,
    p_settings       JSONB,
    p_secrets        BYTEA,
    p_key_id         TEXT,
    p_has_old_secret BOOLEAN,
    p_secret_changed BOOLEAN,
    p_max            BIGINT,
    OUT r_status     TEXT,
    OUT r_view       JSONB
)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_queue UUID;
    v_old   queen.webhooks;
    v_mode  TEXT;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    IF p_revision IS NULL THEN
        PERFORM pg_advisory_xact_lock(hashtextextended(p_tenant::TEXT, 51));
        r_status := CASE WHEN EXISTS (SELECT FROM queen.webhook_named_v1(p_tenant, p_queue, p_group)) THEN 'stale'
                         WHEN (SELECT count(*) FROM queen.webhooks AS w WHERE w.tenant_id = p_tenant) >= p_max THEN 'limit' END;
        IF r_status IS NOT NULL THEN
            RETURN;
        END IF;
        PERFORM queen.log_provision_v1(ARRAY[p_tenant], ARRAY[p_queue], ARRAY[NULL]);
    END IF;

    -- These locks exclude every other call that replaces or deletes this webhook.
    v_queue := queen.log_group_hold_v1(p_group, p_queue, p_tenant);
    SELECT * INTO v_old FROM queen.webhook_named_v1(p_tenant, p_queue, p_group);
    IF v_queue IS NULL OR v_old.revision IS DISTINCT FROM p_revision THEN
        r_status := 'stale';
        RETURN;
    END IF;
    v_mode := COALESCE(p_settings ->> 'subscriptionMode', v_old.settings ->> 'subscriptionMode',
        (SELECT CASE r.r_mode WHEN 'all' THEN 'all' ELSE 'new' END FROM queen.log_subscription_record_v1(v_queue, p_group) AS r));
    IF v_mode IS NULL AND queen.queue_has_messages_v1(p_tenant, v_queue, p_queue) THEN
        r_status := 'start';
        RETURN;
    END IF;
    -- In an empty queue, only 'all' includes a message that is being pushed at this moment.
    p_settings := p_settings || jsonb_build_object('subscriptionMode', COALESCE(v_mode, 'all'));
    IF p_revision IS NULL THEN
        PERFORM queen.log_subscribe_v1(p_tenant, v_queue, p_group, p_settings ->> 'subscriptionMode', NULL, FALSE);
        INSERT INTO queen.webhooks (subscription_id, tenant_id, queue, consumer_group, settings, secrets, key_id)
        SELECT m.id, p_tenant, p_queue, p_group, p_settings, p_secrets, p_key_id
        FROM queen.consumer_groups_metadata AS m
        WHERE m.tenant_id = p_tenant AND m.consumer_group = p_group AND m.queue_id = v_queue
          AND m.partition_name = '' AND m.namespace = '' AND m.task = ''
        RETURNING 'created' INTO STRICT r_status;
    ELSIF (v_old.settings, v_old.secrets) = (p_settings, p_secrets) THEN
        r_status := 'unchanged';
    ELSE
        UPDATE queen.webhooks AS w
        SET settings = p_settings, secrets = p_secrets, key_id = p_key_id, revision = gen_random_uuid(), updated_at = clock_timestamp(),
            secret_changed_at = CASE WHEN NOT p_has_old_secret THEN NULL WHEN p_secret_changed THEN now() ELSE w.secret_changed_at END,
            status = w.status - 'throttled'
        WHERE w.id = v_old.id;
        r_status := 'replaced';
    END IF;
    r_view := queen.webhook_get_v1(p_tenant, p_queue, p_group, TRUE);
END
$$;

-- Reports whether a webhook exists, before the broker deletes its group with log_delete_group_step_v1. Like
-- any deletion, it rejects a suspended tenant even if there is nothing to delete.
CREATE OR REPLACE FUNCTION queen.webhook_find_for_delete_v1(p_tenant UUID, p_queue TEXT, p_group TEXT)
RETURNS BOOLEAN
LANGUAGE sql VOLATILE
AS $$
    SELECT queen.require_active_tenant_v1(p_tenant);
    SELECT EXISTS (SELECT FROM queen.webhook_named_v1(p_tenant, p_queue, p_group));
$$;

-- Returns a queue with the retry options that apply to one of its groups: those of its webhook, if it has one.
CREATE OR REPLACE FUNCTION queen.log_group_options_v1(q queen.queues, p_group TEXT)
RETURNS queen.queues
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
AS $$
DECLARE
    s JSONB := (SELECT w.settings FROM queen.webhooks AS w WHERE w.tenant_id = q.tenant_id AND w.queue = q.name AND w.consumer_group = p_group);
BEGIN
    IF s IS NOT NULL THEN
        q.retry_limit := s ->> 'retryLimit';
        q.retry_delay := s ->> 'retryDelay';
        q.retry_backoff := s ->> 'retryBackoff';
        q.retry_max_delay := s ->> 'retryMaxDelay';
        q.on_exhausted := s ->> 'onExhausted';
        q.dead_letter_queue := TRUE;
    END IF;
    RETURN q;
END
$$;

-- Returns the delay after a failed ack that asks for p_asked milliseconds, or for none. The ack of a webhook passes on
-- an endpoint's Retry-After, which may only lengthen the delay: the retries would otherwise be used up within seconds.
CREATE OR REPLACE FUNCTION queen.log_failure_delay_v1(q queen.queues, p_group TEXT, p_retries INTEGER, p_asked INTEGER)
RETURNS INTEGER
LANGUAGE plpgsql
SET enable_seqscan = off
AS $$
BEGIN
    IF p_asked IS NOT NULL AND NOT EXISTS (
        SELECT FROM queen.webhooks AS w WHERE w.tenant_id = q.tenant_id AND w.queue = q.name AND w.consumer_group = p_group) THEN
        RETURN p_asked;
    END IF;
    RETURN greatest(p_asked, queen.log_retry_delay_v1(q, p_retries));
END
$$;

-- Returns what a broker needs to send the requests of a webhook. It includes the secrets, so no client may see it.
CREATE OR REPLACE FUNCTION queen.webhook_definition_v1(w queen.webhooks)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('id', w.id, 'tenant', w.tenant_id, 'queue', w.queue, 'group', w.consumer_group, 'revision', w.revision,
        'settings', w.settings, 'secrets', encode(w.secrets, 'base64'), 'keyId', w.key_id,
        'secretAgeMs', greatest(extract(epoch FROM now() - w.secret_changed_at) * 1000, 0)::BIGINT)
$$;
