-- The tables of webhooks, and their retry options. The procedures are in 035_webhooks*.sql.
--
-- Locks: only those of a SELECT.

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
        q.retry_delay_active := TRUE; -- for the log_retry_delay_v1 of generation 8, during an upgrade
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
