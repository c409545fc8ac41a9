-- Generation 6 to 7: the changes to existing tables.

ALTER TABLE IF EXISTS queen.consumer_groups_metadata ADD COLUMN IF NOT EXISTS deleted_from UUID[] NOT NULL DEFAULT '{}';
ALTER TABLE IF EXISTS queen.log_consumers ADD COLUMN IF NOT EXISTS lease_renewal TSTZRANGE;
ALTER TABLE IF EXISTS queen.log_consumers ADD COLUMN IF NOT EXISTS skipped JSONB;
ALTER TABLE IF EXISTS queen.log_consumers ADD COLUMN IF NOT EXISTS superseded INTEGER[];
ALTER TABLE IF EXISTS queen.log_partitions ADD COLUMN IF NOT EXISTS written_at TIMESTAMPTZ;
ALTER TABLE IF EXISTS queen.log_schedules ADD COLUMN IF NOT EXISTS planned_at TIMESTAMPTZ;
ALTER TABLE IF EXISTS queen.log_segments ADD COLUMN IF NOT EXISTS clock_at TIMESTAMPTZ;
ALTER TABLE IF EXISTS queen.log_staged ADD COLUMN IF NOT EXISTS sent_in XID8 NOT NULL DEFAULT pg_current_xact_id();
ALTER TABLE IF EXISTS queen.log_staged_delayed ADD COLUMN IF NOT EXISTS sent_in XID8 NOT NULL DEFAULT pg_current_xact_id();
ALTER TABLE IF EXISTS queen.log_txns ADD COLUMN IF NOT EXISTS clock_at TIMESTAMPTZ;
ALTER TABLE IF EXISTS queen.message_traces ADD COLUMN IF NOT EXISTS queue_id UUID;
ALTER TABLE IF EXISTS queen.queues ADD COLUMN IF NOT EXISTS former_tenant_id UUID;
ALTER TABLE IF EXISTS queen.queues ADD COLUMN IF NOT EXISTS has_sqs BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE IF EXISTS queen.retention_history ADD COLUMN IF NOT EXISTS queue_id UUID;
ALTER TABLE IF EXISTS queen.retention_history ADD COLUMN IF NOT EXISTS partitions INT NOT NULL DEFAULT 1;

-- A regrole cannot be restored where its role is missing.
DO $$
BEGIN
    IF EXISTS (
        SELECT FROM pg_catalog.pg_attribute
        WHERE attrelid = to_regclass('queen.application_roles') AND attname = 'role' AND atttypid = 'regrole'::regtype
    ) THEN
        ALTER TABLE queen.application_roles
            DROP CONSTRAINT IF EXISTS application_roles_pkey, ALTER role TYPE OID,
            ADD role_name TEXT, ADD origin TEXT NOT NULL DEFAULT '', ADD PRIMARY KEY (role, origin);
    END IF;
END
$$;

-- trg_partitions_deleted_segments replaces the foreign key of the segments.
DO $$
DECLARE
    v_name NAME := (
        SELECT c.conname FROM pg_catalog.pg_constraint AS c
        WHERE c.conrelid = to_regclass('queen.log_segments') AND c.confrelid = to_regclass('queen.log_partitions') LIMIT 1);
BEGIN
    IF v_name IS NOT NULL THEN
        EXECUTE format('ALTER TABLE queen.log_segments DROP CONSTRAINT %I', v_name);
    END IF;
END
$$;
