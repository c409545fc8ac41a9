-- The pop of one named partition, and the response format that it shares with wildcard and discovery pops.
--
-- Locks: those of log_provision_v1 if a partition is created, then those of log_claim_v2.

-- Claims, and returns the result in the binary format. meta lists the partitions in the order of
-- delivery, each with its name, id, queue, deliveryAttempt, segments (seq is the base offset) and the members of
-- log_claim_history_v1. If the claim is empty, meta includes log_pop_outlook_v1, and if it met given-up messages,
-- log_given_up_v1. The claim conflates if log_pop_conflation_v1 has prepared that.
--
-- blobs has the stored segments in the same order. A segment that the caller has cached (p_known_*:
-- partition, base offset and creation time) is NULL, and only its first TOAST chunk is read.
CREATE OR REPLACE FUNCTION queen.log_pop_pack_v1(
    p_pids        UUID[],
    p_group       TEXT,
    p_budget      INTEGER,
    p_lease       INTEGER,
    p_worker      TEXT,
    p_auto_ack    BOOLEAN,
    p_max         INTEGER,
    p_sub_mode    TEXT,
    p_sub_from    TEXT,
    p_known_pids  UUID[],
    p_known_bases BIGINT[],
    p_known_times TIMESTAMPTZ[],
    OUT meta      JSONB,
    OUT blobs     BYTEA[]
)
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_memoize = off
SET jit = off
AS $$
DECLARE
    v_conflated_max INTEGER := NULLIF(current_setting('queen.pop_conflation', TRUE), '');
    v_given_up      UUID[];
BEGIN
    WITH claim AS MATERIALIZED (
        SELECT * FROM queen.log_claim_v2(
            (SELECT q FROM queen.queues AS q WHERE q.id = (SELECT p.queue_id FROM queen.log_partitions AS p WHERE p.id = p_pids[1])),
            p_group, p_pids, NULL, ARRAY[p_worker], ARRAY[p_budget], ARRAY[queen.log_pop_max_bytes()], ARRAY[p_lease], '{f}', p_auto_ack,
            COALESCE(v_conflated_max, p_max), TRUE, p_sub_mode, p_sub_from, v_conflated_max IS NOT NULL)
    ), parts AS (
        SELECT c.r_ord, (
                   SELECT jsonb_build_object('partition', p.name, 'queue', (SELECT q.name FROM queen.queues AS q WHERE q.id = p.queue_id))
                   FROM queen.log_partitions AS p WHERE p.id = c.r_pid
               ) || COALESCE(c.r_history, '{}') || jsonb_build_object(
                   'partitionId', c.r_pid, 'deliveryAttempt', c.r_attempt,
                   'segments', jsonb_agg(jsonb_build_object(
                       'seq', c.r_base, 'startOff', c.r_start_idx, 'take', c.r_take, 'msgCount', c.r_msg_count,
                       'createdAt', queen.iso_us_v1(c.r_created_at)) ORDER BY c.r_base)) AS part
        FROM claim AS c
        WHERE c.r_pid IS NOT NULL
        GROUP BY c.r_ord, c.r_pid, c.r_attempt, c.r_history
    )
    SELECT jsonb_build_object('partitions', COALESCE((SELECT jsonb_agg(l.part ORDER BY l.r_ord) FROM parts AS l), '[]')),
           COALESCE((
               SELECT array_agg(CASE WHEN p_known_pids IS NULL OR NOT EXISTS (
                                    SELECT 1 FROM unnest(p_known_pids, p_known_bases, p_known_times) AS k (pid, base, at)
                                    WHERE k.pid = c.r_pid AND k.base = c.r_base AND k.at = c.r_created_at)
                                THEN c.r_blob END ORDER BY c.r_ord, c.r_base)
               FROM claim AS c WHERE c.r_pid IS NOT NULL), '{}'),
           (SELECT c.r_given_up FROM claim AS c WHERE c.r_pid IS NULL)
    INTO meta, blobs, v_given_up;
    IF v_given_up IS NOT NULL THEN
        meta := meta || queen.log_given_up_v1(v_given_up, p_group);
    END IF;
    IF blobs = '{}' AND p_pids <> '{}' THEN
        meta := meta || queen.log_pop_outlook_v1(p_pids, p_group);
    END IF;
END
$$;

-- Renews the time of an idle cursor once an hour, so that the cleanup keeps its partition. The partition
-- is locked first, because a second update of a cursor in one transaction rechecks the foreign key.
CREATE OR REPLACE FUNCTION queen.log_keep_cursor_v1(p_pid UUID, p_group TEXT)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
SET enable_seqscan = off
AS $$
BEGIN
    PERFORM FROM queen.log_partitions AS p
    JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
    WHERE p.id = p_pid AND c.created_at < now() - INTERVAL '1 hour'
    FOR KEY SHARE OF p SKIP LOCKED FOR UPDATE OF c SKIP LOCKED;
    IF FOUND THEN
        PERFORM queen.require_active_partitions_v1(ARRAY[p_pid]);
        UPDATE queen.log_consumers AS c SET created_at = now() WHERE c.partition_id = p_pid AND c.consumer_group = p_group;
    END IF;
END
$$;

-- Pops one partition by name. That registers no subscription, so if the group asks for new messages,
-- only a cursor can record since when it waits. Such a pop therefore creates a missing partition, and
-- keeps the cleanup from removing it.
CREATE OR REPLACE FUNCTION queen.log_pop_specific_bin_v1(
    p_queue         TEXT,
    p_partition     TEXT,
    p_group         TEXT,
    p_budget        INTEGER,
    p_lease_seconds INTEGER,
    p_worker        TEXT,
    p_auto_ack      BOOLEAN,
    p_sub_mode      TEXT,
    p_sub_from      TEXT,
    p_tenant        UUID DEFAULT '00000000-0000-0000-0000-000000000001',
    p_known_pids    UUID[] DEFAULT NULL,
    p_known_bases   BIGINT[] DEFAULT NULL,
    p_known_times   TIMESTAMPTZ[] DEFAULT NULL
)
RETURNS TABLE (meta JSONB, blobs BYTEA[])
LANGUAGE plpgsql VOLATILE
SET work_mem = '64MB' -- so that the largest result needs no temporary file, which a full disk would reject
AS $$
DECLARE
    v_pid UUID := queen.log_partition_id_v1(p_tenant, p_queue, p_partition);
    v_new BOOLEAN := p_group <> '__QUEUE_MODE__' AND (p_sub_from = 'now' OR COALESCE(p_sub_from, '') = '' AND p_sub_mode IN ('new', 'new-only'));
BEGIN
    IF v_new AND v_pid IS NULL AND NOT queen.log_pop_waited_v1() THEN
        PERFORM FROM queen.queues AS q CROSS JOIN LATERAL queen.log_subscription_record_v1(q.id, p_group)
        WHERE q.tenant_id = p_tenant AND q.name = p_queue;
        IF NOT FOUND THEN
            PERFORM queen.log_provision_v1(ARRAY[p_tenant], ARRAY[p_queue], ARRAY[p_partition]);
            v_pid := queen.log_partition_id_v1(p_tenant, p_queue, p_partition);
            -- A push may have been faster, and its messages are new too.
            p_sub_mode := 'all';
            p_sub_from := '';
        END IF;
    END IF;
    SELECT x.meta, x.blobs INTO meta, blobs FROM queen.log_pop_pack_v1(
        ARRAY[v_pid], p_group, p_budget, p_lease_seconds, p_worker,
        p_auto_ack, 1, p_sub_mode, p_sub_from, p_known_pids, p_known_bases, p_known_times) AS x;
    IF v_new AND blobs = '{}' THEN
        PERFORM queen.log_keep_cursor_v1(v_pid, p_group);
    END IF;
    RETURN NEXT;
END
$$;
