-- The tables of webhooks, and their retry options. The procedures are in 035_webhooks*.sql.
--
-- Locks: an upgrade blocks changes to subscriptions while it creates the foreign key.
-- Re-applying is safe: existing objects are left alone, and the functions keep their signatures.

-- A webhook belongs to the registration of its group, and is deleted with it.
CREATE TABLE IF NOT EXISTS queen.webhooks (
    id                UUID PRIMARY KEY DEFAULT gen_random_uuid(),
    subscription_id   UUID NOT NULL UNIQUE REFERENCES queen.consumer_groups_metadata (id) ON DELETE CASCADE,
    tenant_id         UUID NOT NULL,
    queue             TEXT COLLATE "C" NOT NULL,
    consumer_group    TEXT COLLATE "C" NOT NULL,
    -- The members of the API except secret, with only the names of the headers.
    settings          JSONB NOT NULL,
    -- The secrets and the header values as JSON or, with key_id, as its envelope.
    secrets           BYTEA NOT NULL,
    key_id            TEXT,
    secret_changed_at TIMESTAMPTZ,
    -- Every change of the settings or secrets makes a new revision.
    revision          UUID NOT NULL DEFAULT gen_random_uuid(),
    created_at        TIMESTAMPTZ NOT NULL DEFAULT now(),
    updated_at        TIMESTAMPTZ NOT NULL DEFAULT now(),
    -- The lease under which a broker runs it. It has no broker if webhook_leases lacks that row.
    lease_id          UUID,
    -- What that broker has reported: its deliveries, and the time in which the next broker must begin no request.
    status            JSONB NOT NULL DEFAULT '{}',
    wait              TSTZRANGE,
    UNIQUE (tenant_id, queue, consumer_group)
) WITH (fillfactor = 70);
-- When a broker last gave it up, or NULL.
ALTER TABLE queen.webhooks ADD COLUMN IF NOT EXISTS left_at TIMESTAMPTZ;
CREATE INDEX IF NOT EXISTS idx_webhooks_key ON queen.webhooks (key_id) WHERE key_id IS NOT NULL;
-- The key of the endpoint's responses in status, or NULL.
ALTER TABLE queen.webhooks ADD COLUMN IF NOT EXISTS status_key_id TEXT;
CREATE INDEX IF NOT EXISTS idx_webhooks_status_key ON queen.webhooks (status_key_id) WHERE status_key_id IS NOT NULL;
SELECT queen.grant_added_table_v1('queen.webhooks', '{INSERT,UPDATE,DELETE}');

-- One lease covers all webhooks of a broker, so a renewal writes one row. It lasts 15 seconds from renewed_at.
CREATE TABLE IF NOT EXISTS queen.webhook_leases (
    id         UUID PRIMARY KEY DEFAULT gen_random_uuid(),
    broker     TEXT NOT NULL,
    renewed_at TIMESTAMPTZ NOT NULL DEFAULT now()
);
-- FALSE while the broker only finishes its requests, so that the others take its whole share.
ALTER TABLE queen.webhook_leases ADD COLUMN IF NOT EXISTS takes BOOLEAN NOT NULL DEFAULT TRUE;
SELECT queen.grant_added_table_v1('queen.webhook_leases', '{INSERT,UPDATE,DELETE}');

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
