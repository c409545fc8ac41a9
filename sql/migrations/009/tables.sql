-- Generation 8 to 9: the changes to existing tables.

ALTER TABLE IF EXISTS queen.application_roles ADD COLUMN IF NOT EXISTS allow_plaintext BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE IF EXISTS queen.log_consumers ADD COLUMN IF NOT EXISTS sealed_error JSONB;
ALTER TABLE IF EXISTS queen.log_consumers ADD COLUMN IF NOT EXISTS delivered_end BIGINT;
ALTER TABLE IF EXISTS queen.log_consumers ADD COLUMN IF NOT EXISTS implicit_acks JSONB;
ALTER TABLE IF EXISTS queen.log_dlq ADD COLUMN IF NOT EXISTS sealed_error JSONB;
ALTER TABLE IF EXISTS queen.log_staged ADD COLUMN IF NOT EXISTS report_duplicate BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE IF EXISTS queen.log_staged_delayed ADD COLUMN IF NOT EXISTS report_duplicate BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE IF EXISTS queen.message_traces ADD COLUMN IF NOT EXISTS partition_name TEXT;
ALTER TABLE IF EXISTS queen.message_traces ADD COLUMN IF NOT EXISTS key_id TEXT;
ALTER TABLE IF EXISTS queen.webhooks ADD COLUMN IF NOT EXISTS status_key_id TEXT;
