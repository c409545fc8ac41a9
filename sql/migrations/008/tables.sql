-- Generation 7 to 8: the changes to existing tables.

ALTER TABLE IF EXISTS queen.application_roles ADD COLUMN IF NOT EXISTS queues TEXT[];
ALTER TABLE IF EXISTS queen.log_consumers ADD COLUMN IF NOT EXISTS limited_until TIMESTAMPTZ;
ALTER TABLE IF EXISTS queen.log_consumers ADD COLUMN IF NOT EXISTS expiries INTEGER;
ALTER TABLE IF EXISTS queen.log_consumers ADD COLUMN IF NOT EXISTS first_expiry_at TIMESTAMPTZ;
ALTER TABLE IF EXISTS queen.log_consumers ADD COLUMN IF NOT EXISTS gaps INT8RANGE;
ALTER TABLE IF EXISTS queen.log_consumers ADD COLUMN IF NOT EXISTS auto_acked BIGINT[];
ALTER TABLE IF EXISTS queen.log_consumers ADD COLUMN IF NOT EXISTS digests BYTEA[];
ALTER TABLE IF EXISTS queen.log_consumers ADD COLUMN IF NOT EXISTS digest_scope TEXT;
ALTER TABLE IF EXISTS queen.log_partitions ADD COLUMN IF NOT EXISTS replay_end BIGINT;
ALTER TABLE IF EXISTS queen.log_partitions ADD COLUMN IF NOT EXISTS sqs_sent_through BIGINT;
ALTER TABLE IF EXISTS queen.log_segments ADD COLUMN IF NOT EXISTS only_group TEXT;
ALTER TABLE IF EXISTS queen.log_segments ADD COLUMN IF NOT EXISTS previous_replay_end BIGINT;
ALTER TABLE IF EXISTS queen.log_staged_delayed ADD COLUMN IF NOT EXISTS producer_sub TEXT;
ALTER TABLE IF EXISTS queen.log_staged_delayed ADD COLUMN IF NOT EXISTS key_id TEXT;
ALTER TABLE IF EXISTS queen.log_timers ADD COLUMN IF NOT EXISTS former_key TEXT;
ALTER TABLE IF EXISTS queen.log_timers ADD COLUMN IF NOT EXISTS parked BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE IF EXISTS queen.queues ADD COLUMN IF NOT EXISTS partition_idle_seconds INTEGER NOT NULL DEFAULT 0;
ALTER TABLE IF EXISTS queen.queues ADD COLUMN IF NOT EXISTS fairness_separator TEXT NOT NULL DEFAULT '';
ALTER TABLE IF EXISTS queen.queues ADD COLUMN IF NOT EXISTS fairness_weights JSONB NOT NULL DEFAULT '{}';
ALTER TABLE IF EXISTS queen.sqs_messages ADD COLUMN IF NOT EXISTS grouped BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE IF EXISTS queen.sqs_queues ADD COLUMN IF NOT EXISTS adopted BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE IF EXISTS queen.webhook_leases ADD COLUMN IF NOT EXISTS takes BOOLEAN NOT NULL DEFAULT TRUE;
ALTER TABLE IF EXISTS queen.webhooks ADD COLUMN IF NOT EXISTS left_at TIMESTAMPTZ;

-- Gives the existing SQS queues partitionIdleSeconds, and keeps the period that those without retentionSeconds have reported.
DO $$
BEGIN
    IF to_regclass('queen.sqs_queues') IS NOT NULL AND NOT EXISTS (
        SELECT FROM pg_catalog.pg_attribute WHERE attrelid = to_regclass('queen.sqs_queues') AND attname = 'retention_since'
    ) THEN
        UPDATE queen.queues SET partition_idle_seconds = 900 WHERE has_sqs AND partition_idle_seconds = 0;
        UPDATE queen.sqs_queues AS s SET attributes = s.attributes - 'MessageRetentionPeriod'
        FROM queen.queues AS q WHERE q.id = s.queue_id AND (q.retention_enabled AND q.retention_seconds > 0) IS NOT TRUE;
        ALTER TABLE queen.sqs_queues ADD retention_since TIMESTAMPTZ NOT NULL DEFAULT now();
    END IF;
END
$$;

-- Leaves room in the pages of queues. The update spreads the existing rows, and waits for none: those that it leaves out
-- gain the room of their neighbours.
DO $$
BEGIN
    IF EXISTS (
        SELECT FROM pg_catalog.pg_class AS c
        WHERE c.oid = to_regclass('queen.queues') AND NOT EXISTS (SELECT FROM unnest(c.reloptions) AS o (setting) WHERE starts_with(o.setting, 'fillfactor='))
    ) THEN
        ALTER TABLE queen.queues SET (fillfactor = 70);
        UPDATE queen.queues SET name = name WHERE id IN (SELECT q.id FROM queen.queues AS q FOR NO KEY UPDATE SKIP LOCKED);
    END IF;
END
$$;

DO $$
BEGIN
    IF EXISTS (
        SELECT FROM pg_catalog.pg_class AS c
        WHERE c.oid = to_regclass('queen.suspended_tenants') AND 'vacuum_truncate=off' <> ALL (COALESCE(c.reloptions, '{}'))
    ) THEN
        ALTER TABLE queen.suspended_tenants SET (fillfactor = 70, vacuum_truncate = off);
    END IF;
END
$$;
