-- Which encryption keys the stored data needs. The result is read from the data itself, so a key
-- stops being needed as soon as its last row is deleted, by whatever means.
--
-- Locks: only those of a SELECT.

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
