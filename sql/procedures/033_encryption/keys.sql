-- Encryption at rest: which key a segment needs, and which keys a session has (invariant
-- encryption-in-sql). The database never sees a key, only its id.
--
-- A service declares its keys in two session settings. queen.key_ids lists those that it can
-- decrypt with, and queen.current_key_id names the one that it encrypts with.
--
-- Locks: a row of log_segment_keys is written only under the lock of its partition.

-- Deletes the row of log_segment_keys that names a deleted segment. As a trigger, it covers
-- every kind of deletion.
CREATE OR REPLACE FUNCTION queen.log_forget_segment_key_v1()
RETURNS TRIGGER
LANGUAGE plpgsql
SET enable_seqscan = off
AS $$
BEGIN
    DELETE FROM queen.log_segment_keys AS k
    WHERE k.key_id = OLD.key_id AND k.partition_id = OLD.partition_id AND k.base_offset = OLD.base_offset;
    RETURN NULL;
END
$$;

-- Returns the id of the key that this session encrypts with, or NULL.
CREATE OR REPLACE FUNCTION queen.current_key_id_v1()
RETURNS TEXT
LANGUAGE sql STABLE
AS $$
    SELECT NULLIF(current_setting('queen.current_key_id', TRUE), '')
$$;

-- Reports whether this session can read data with the given key id. NULL stands for data in the clear.
CREATE OR REPLACE FUNCTION queen.has_key_v1(p_key_id TEXT)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT p_key_id IS NULL OR (p_key_id = ANY (string_to_array(current_setting('queen.key_ids', TRUE), ','))) IS TRUE
$$;

-- Raises QE002 unless this session can read data with the given key id.
CREATE OR REPLACE FUNCTION queen.require_key_v1(p_key_id TEXT)
RETURNS VOID
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    IF NOT queen.has_key_v1(p_key_id) THEN
        RAISE EXCEPTION 'the data needs the encryption key %, which this broker does not have', p_key_id USING ERRCODE = 'QE002';
    END IF;
END
$$;

-- Rejects a payload in the clear that must be encrypted. After QE001 the writer encrypts it and tries again. A session
-- without a key gets QE002.
CREATE OR REPLACE FUNCTION queen.reject_plaintext_v1()
RETURNS VOID
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    IF queen.current_key_id_v1() IS NULL THEN
        RAISE EXCEPTION 'the queue encrypts its payloads, and this broker has no key; set QUEEN_ENCRYPTION_KEY' USING ERRCODE = 'QE002';
    END IF;
    RAISE EXCEPTION 'the queue has encryptionEnabled, so the payload must be encrypted' USING ERRCODE = 'QE001';
END
$$;

-- Reports whether a queue has encryptionEnabled, or will have it when it is created.
CREATE OR REPLACE FUNCTION queen.queue_encrypts_v1(p_tenant UUID, p_queue TEXT)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    -- queen.send asks for every message, so this reads no more than it must. The caller's collation would keep it from using the index.
    RETURN COALESCE(
        (SELECT q.encryption_enabled IS TRUE FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue COLLATE "default"),
        (SELECT TRUE FROM queen.encrypting_names AS n WHERE n.tenant_id = p_tenant AND n.queue = p_queue COLLATE "default"),
        (SELECT d.options -> 'encryptionEnabled' = 'true' FROM queen.queue_defaults AS d WHERE d.tenant_id = p_tenant),
        (SELECT s.value #> '{options,encryptionEnabled}' = 'true' FROM queen.system_state AS s WHERE s.key = 'queue_defaults'), FALSE);
END
$$;

-- Returns a row for each queue and each set of defaults that has encryptionEnabled.
CREATE OR REPLACE FUNCTION queen.encryption_uses_v1()
RETURNS SETOF BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT TRUE FROM queen.queues AS q WHERE q.encryption_enabled
    UNION ALL
    SELECT TRUE FROM queen.queue_defaults AS d WHERE d.options -> 'encryptionEnabled' = 'true'
    UNION ALL
    SELECT TRUE FROM queen.system_state AS s WHERE s.key = 'queue_defaults' AND s.value #> '{options,encryptionEnabled}' = 'true'
$$;

-- A writer puts the key id of an encrypted segment in front of its blob, as a zstd skippable frame
-- of 24 bytes. This returns that id, or NULL for a segment in the clear.
CREATE OR REPLACE FUNCTION queen.log_blob_key_id_v1(p_blob BYTEA)
RETURNS TEXT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN substring(p_blob FROM 1 FOR 8) = '\x5e2a4d1810000000'::BYTEA THEN encode(substring(p_blob FROM 9 FOR 16), 'escape') END
$$;

-- Which encryption keys the stored data needs. The result is read from the data itself, so a key
-- stops being needed as soon as its last row is deleted, by whatever means.

-- Lists the needed keys and the kinds of data that need them. It costs one index probe per key and
-- table, because each probe continues after the previous id. Schedules, staged and delayed
-- messages, and webhooks count as timers. The errors of cursors and the data of traces count as messages.
CREATE OR REPLACE FUNCTION queen.encryption_keys_v1()
RETURNS TABLE (key_id TEXT, messages BOOLEAN, dead_letters BOOLEAN, timers BOOLEAN)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_id TEXT := '';
BEGIN
    LOOP
        SELECT n.id, (k.message = n.id) IS TRUE, (k.dead_letter = n.id) IS TRUE, (k.timer = n.id) IS TRUE
        INTO v_id, messages, dead_letters, timers
        FROM (
            SELECT least((SELECT s.key_id FROM queen.log_segment_keys AS s WHERE s.key_id > v_id ORDER BY s.key_id LIMIT 1),
                         (SELECT c.sealed_error ->> 'kid' FROM queen.log_consumers AS c
                          WHERE c.sealed_error IS NOT NULL AND c.sealed_error ->> 'kid' > v_id ORDER BY 1 LIMIT 1),
                         (SELECT t.key_id FROM queen.message_traces AS t WHERE t.key_id > v_id ORDER BY t.key_id LIMIT 1)),
                   least((SELECT d.key_id FROM queen.log_dlq AS d WHERE d.key_id > v_id ORDER BY d.key_id LIMIT 1),
                         (SELECT d.sealed_error ->> 'kid' FROM queen.log_dlq AS d
                          WHERE d.sealed_error IS NOT NULL AND d.sealed_error ->> 'kid' > v_id ORDER BY 1 LIMIT 1)),
                   least((SELECT t.key_id FROM queen.log_timers AS t WHERE t.key_id > v_id ORDER BY t.key_id LIMIT 1),
                         (SELECT t.key_id FROM queen.log_schedules AS t WHERE t.key_id > v_id ORDER BY t.key_id LIMIT 1),
                         (SELECT t.key_id FROM queen.webhooks AS t WHERE t.key_id > v_id ORDER BY t.key_id LIMIT 1),
                         (SELECT t.status_key_id FROM queen.webhooks AS t WHERE t.status_key_id > v_id ORDER BY 1 LIMIT 1),
                         (SELECT t.key_id FROM queen.log_staged_delayed AS t WHERE t.key_id > v_id ORDER BY t.key_id LIMIT 1),
                         (SELECT t.key_id FROM queen.log_staged AS t WHERE t.key_id > v_id ORDER BY t.key_id LIMIT 1))
            OFFSET 0
        ) AS k (message, dead_letter, timer)
        CROSS JOIN LATERAL (SELECT least(k.message, k.dead_letter, k.timer)) AS n (id);
        EXIT WHEN v_id IS NULL;
        key_id := v_id;
        RETURN NEXT;
    END LOOP;
END
$$;

-- Returns the ids of the needed keys and the number of queues and sets of defaults with encryptionEnabled.
CREATE OR REPLACE FUNCTION queen.encryption_state_v1(OUT r_key_ids TEXT[], OUT r_queues BIGINT)
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    r_key_ids := ARRAY(SELECT k.key_id FROM queen.encryption_keys_v1() AS k ORDER BY k.key_id);
    r_queues := (SELECT count(*) FROM queen.encryption_uses_v1());
END
$$;
