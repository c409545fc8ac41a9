-- The push of a single segment.
--
-- Locks: those listed in 003_log_push.sql.

-- Pushes one segment. If given, p_pid replaces the lookup by name and p_window replaces the queue's
-- dedup window. p_verified counts only together with p_pid.
CREATE OR REPLACE FUNCTION queen.log_push_one_v1(
    p_queue     TEXT,
    p_partition TEXT,
    p_msg_count INT,
    p_hashes    BYTEA,
    p_verified  BIGINT,
    p_blob      BYTEA,
    p_pid       UUID DEFAULT NULL,
    p_window    INT DEFAULT NULL,
    p_tenant    UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_pid UUID := p_pid;
BEGIN
    IF p_msg_count IS NULL OR p_msg_count < 1
       OR octet_length(p_hashes) IS DISTINCT FROM 16 * p_msg_count::BIGINT THEN
        RAISE EXCEPTION 'QPUSH bad segment: % messages, % bytes of hashes', p_msg_count, octet_length(p_hashes)
            USING ERRCODE = 'invalid_parameter_value';
    END IF;

    FOR v_try IN 1..2 LOOP
        EXIT WHEN v_pid IS NOT NULL;
        IF v_try = 2 THEN
            PERFORM queen.log_provision_v1(ARRAY[p_tenant], ARRAY[p_queue], ARRAY[p_partition]);
        END IF;
        SELECT p.id INTO v_pid
        FROM queen.queues AS q
        JOIN queen.log_partitions AS p ON p.queue_id = q.id
        WHERE q.tenant_id = p_tenant AND q.name = p_queue AND p.name = p_partition;
    END LOOP;
    IF v_pid IS NULL THEN
        -- With valid names, only a concurrent deletion can cause this.
        RAISE EXCEPTION 'QPUSH unknown queue/partition: % / %', p_queue, p_partition
            USING ERRCODE = CASE WHEN p_queue <> '' AND p_partition IS NOT NULL AND p_tenant IS NOT NULL
                THEN 'serialization_failure' ELSE 'invalid_parameter_value' END;
    END IF;

    RETURN queen.log_push_lanes_v1(ARRAY[v_pid], ARRAY[p_msg_count], ARRAY[p_hashes], ARRAY[p_verified],
        ARRAY[p_blob], ARRAY[p_window], ARRAY[p_pid], ARRAY[2147483647]) -> 0;
END
$$;
