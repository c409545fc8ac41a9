-- Finds the candidates of a pop of one named partition, for log_pop_search_v1. Nothing here claims.
--
-- Locks: those of log_provision_v1 if a partition is created. log_keep_cursor_v1 tries the cursor FOR UPDATE.

-- Renews the time of an idle cursor once an hour, so that the cleanup keeps its partition.
CREATE OR REPLACE FUNCTION queen.log_keep_cursor_v1(p_pid UUID, p_group TEXT)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
SET enable_seqscan = off
AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM queen.log_consumer_of_v1(p_pid, p_group) AS c WHERE c.created_at < now() - INTERVAL '1 hour') THEN
        RETURN;
    END IF;
    PERFORM FROM queen.log_consumers AS c WHERE queen.log_is_cursor_v1(c, p_pid, p_group) FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
        PERFORM queen.require_active_partitions_v1(ARRAY[p_pid]);
        UPDATE queen.log_consumers AS c SET created_at = now() WHERE c.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(p_pid, p_group) AS n);
    END IF;
END
$$;

-- Returns the ids of the partition's logs in random order, and where a group without a cursor starts in it. Such a pop registers no
-- subscription, so if the group asks for new messages (r_new), only a cursor can record since when it waits. A missing
-- partition is then created, and the caller must keep the cleanup from removing it. r_new is NULL if another transaction prevents the creation.
CREATE OR REPLACE FUNCTION queen.log_pop_partition_v2(
    p_tenant UUID, p_queue TEXT, p_partition TEXT, p_group TEXT, p_waited BOOLEAN, INOUT p_sub_mode TEXT, INOUT p_sub_from TEXT,
    OUT r_pids UUID[], OUT r_new BOOLEAN)
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    r_pids := ARRAY(
        SELECT p.id FROM queen.queues AS q CROSS JOIN LATERAL queen.log_logs_named_v1(q.id, p_partition) AS p
        WHERE q.tenant_id = p_tenant AND q.name = p_queue ORDER BY random());
    r_new := (p_group <> '__QUEUE_MODE__' AND (p_sub_from = 'now' OR COALESCE(p_sub_from, '') = '' AND p_sub_mode IN ('new', 'new-only'))) IS TRUE;
    IF r_new AND r_pids = '{}' AND NOT p_waited THEN
        PERFORM FROM queen.queues AS q CROSS JOIN LATERAL queen.log_subscription_record_v1(q.id, p_group)
        WHERE q.tenant_id = p_tenant AND q.name = p_queue;
        IF NOT FOUND THEN
            IF NOT queen.log_try_provision_v1(p_tenant, p_queue, p_partition) THEN
                r_new := NULL;
                RETURN;
            END IF;
            r_pids := ARRAY[queen.log_partition_id_v1(p_tenant, p_queue, p_partition)];
            -- A push may have been faster, and its messages are new too.
            p_sub_mode := 'all';
            p_sub_from := '';
        END IF;
    ELSIF r_new AND cardinality(r_pids) = 2 THEN
        -- The second log may be newer than the group's start, which its cursor in the other records.
        SELECT COALESCE(queen.iso_us_v1(min(c.created_at)), p_sub_from) INTO p_sub_from
        FROM unnest(r_pids) AS u (pid) CROSS JOIN LATERAL queen.log_consumer_of_v1(u.pid, p_group) AS c;
    END IF;
END
$$;
