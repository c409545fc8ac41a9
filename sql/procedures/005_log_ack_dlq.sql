-- Encrypted dead letters (invariant encryption-in-sql).
--
-- Locks: log_dlq_head_v2 takes those of log_dlq_head_v1. An upgrade takes the locks described in
-- 001_log_schema.sql.
-- Re-applying is safe: existing objects are left alone, and the function keeps its signature.

-- If it is not NULL, the payload is an envelope under this key. Otherwise the payload is the user's,
-- whatever its form.
ALTER TABLE queen.log_dlq ADD COLUMN IF NOT EXISTS key_id TEXT;
CREATE INDEX IF NOT EXISTS idx_log_dlq_key ON queen.log_dlq (key_id) WHERE key_id IS NOT NULL;

-- Is log_dlq_head_v1 for a payload that may be an envelope under the key p_key_id.
CREATE OR REPLACE FUNCTION queen.log_dlq_head_v2(
    p_partition_id UUID,
    p_group        TEXT,
    p_worker       TEXT,
    p_off          BIGINT,
    p_message_id   UUID,
    p_txn          TEXT,
    p_payload      JSONB,
    p_error        TEXT,
    p_key_id       TEXT
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_result JSONB;
BEGIN
    IF p_key_id IS NULL AND queen.current_key_id_v1() IS NOT NULL THEN
        PERFORM queen.reject_plaintext_v1()
        FROM queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id
        WHERE p.id = p_partition_id AND q.encryption_enabled;
    END IF;
    v_result := queen.log_dlq_head_v1(p_partition_id, p_group, p_worker, p_off, p_message_id, p_txn, p_payload, p_error);
    IF p_key_id IS NOT NULL THEN
        UPDATE queen.log_dlq AS d SET key_id = p_key_id WHERE d.id = (v_result ->> 'id')::UUID;
    END IF;
    RETURN v_result;
END
$$;
