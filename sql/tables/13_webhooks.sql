-- Webhooks, and the leases under which brokers run them.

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
    -- When a broker last gave it up, or NULL.
    left_at           TIMESTAMPTZ,
    -- The key of the endpoint's responses in status, or NULL.
    status_key_id     TEXT,
    UNIQUE (tenant_id, queue, consumer_group)
) WITH (fillfactor = 70);

CREATE INDEX IF NOT EXISTS idx_webhooks_key ON queen.webhooks (key_id) WHERE key_id IS NOT NULL;
CREATE INDEX IF NOT EXISTS idx_webhooks_status_key ON queen.webhooks (status_key_id) WHERE status_key_id IS NOT NULL;

-- One lease covers all webhooks of a broker, so a renewal writes one row. It lasts 15 seconds from renewed_at.
CREATE TABLE IF NOT EXISTS queen.webhook_leases (
    id         UUID PRIMARY KEY DEFAULT gen_random_uuid(),
    broker     TEXT NOT NULL,
    renewed_at TIMESTAMPTZ NOT NULL DEFAULT now(),
    -- FALSE while the broker only finishes its requests, so that the others take its whole share.
    takes      BOOLEAN NOT NULL DEFAULT TRUE
);
