-- Moving staged messages into the log. A sweeper reads rows without locks, packs them, and stores
-- them with one statement, which pushes a segment and deletes its rows only if all of them are still
-- there. A sweeper therefore keeps no lock between two statements, and a repeated call stores nothing.
--
-- Order needs no more than that. If a transaction committed before another's call, its rows have lower
-- ids, and every snapshot that shows the later row shows them too, unless they have been moved. So the
-- first rows of a partition in one snapshot may always be stored next.
--
-- Locks, in this order: rows of log_staged_shards; rows of log_staged; the locks of a push
-- (003_log_push/push.sql). The first two use SKIP LOCKED. No wait exceeds 100 ms, because one loop of a
-- sweeper serves all partitions.

-- Returns the shard of a partition. All rows of a partition have the same one.
CREATE OR REPLACE FUNCTION queen.log_staged_shard_v1(p_queue TEXT, p_partition TEXT)
RETURNS SMALLINT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT (hashtextextended(p_partition COLLATE "C", hashtextextended(p_queue COLLATE "C", 0)) & 63)::SMALLINT
$$;

-- Lists the shards that can have messages of a partition or, if that is NULL, of a queue, in ascending order. The body is inlined.
CREATE OR REPLACE FUNCTION queen.log_staged_shards_of_v1(p_queue TEXT, p_partition TEXT)
RETURNS SETOF INTEGER
LANGUAGE sql IMMUTABLE
AS $$
    SELECT g.shard FROM generate_series(0, 63) AS g (shard)
    WHERE p_partition IS NULL
       OR g.shard IN (queen.log_staged_shard_v1(p_queue, p_partition), queen.log_staged_shard_v1(p_queue, queen.log_stored_name_v1(p_partition, FALSE)))
$$;

-- Stores one segment in each of the given partitions, which must be distinct, and deletes the staged
-- rows that it was made from. p_rows, p_ids and p_seg_of (1-based segment position) list those rows,
-- and p_row_counts has their number for each segment. It exceeds p_msg_counts by the duplicates that
-- the caller has left out, and a segment without messages only deletes.
--
-- The watermarks and the results are those of log_push_lanes_v1. A further status is 'stale': a row
-- of the segment is gone, another session has locked it or its shard, its queue was deleted, or its tenant
-- is suspended. Only a 'queued' segment changes anything.
-- With p_wait the call waits for a locked partition instead of reporting 'busy'.
CREATE OR REPLACE FUNCTION queen.log_staged_move_v1(
    p_tenants       UUID[],
    p_queues        TEXT[],
    p_partitions    TEXT[],
    p_msg_counts    INT[],
    p_hashes        BYTEA[],
    p_blobs         BYTEA[],
    p_verified      BIGINT[],
    p_mark_pids     UUID[],
    p_mark_windows  INT[],
    p_suspect_segs  INT[],
    p_suspect_bases BIGINT[],
    p_shards        SMALLINT[],
    p_row_counts    INT[],
    p_rows          TID[],
    p_ids           BIGINT[],
    p_seg_of        INT[],
    p_wait          BOOLEAN
)
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
SET lock_timeout = '100ms'
AS $$
DECLARE
    v_shards   SMALLINT[];
    v_live     INT[]; -- the segments whose rows are all locked
    v_push     INT[]; -- those of them that have messages
    v_done     INT[];
    v_suspects INT[];
    v_bases    BIGINT[];
    v_pids     UUID[];
    v_pushed   JSONB;
    v_out      JSONB;
    v_skip     UUID[] := queen.suspended_among_v1(p_tenants);
BEGIN
    -- Without the shard's lock, two sweepers could each lock a part of the same rows, and both fail.
    v_shards := ARRAY(SELECT h.shard FROM queen.log_staged_shards AS h WHERE h.shard = ANY (p_shards) FOR UPDATE SKIP LOCKED);

    -- The id shows whether another row has taken the place since. Comparing it by subtraction keeps
    -- the planner from scanning the primary key for it.
    v_live := ARRAY(
        SELECT u.seg
        FROM (SELECT unnest(p_rows), unnest(p_ids), unnest(p_seg_of)) AS u (place, id, seg)
        CROSS JOIN LATERAL (
            SELECT FROM queen.log_staged AS s
            WHERE s.ctid = u.place AND s.id - u.id = 0 AND p_shards[u.seg] = ANY (v_shards)
            FOR UPDATE SKIP LOCKED) AS s
        GROUP BY u.seg
        HAVING count(*) = p_row_counts[u.seg]);
    v_live := ARRAY(
        SELECT l FROM unnest(v_live) AS l
        WHERE p_tenants[l] <> ALL (v_skip)
          AND NOT EXISTS (SELECT FROM queen.log_staged_deletions AS k WHERE k.tenant_id = p_tenants[l] AND k.queue = p_queues[l]));
    v_push := ARRAY(SELECT l FROM unnest(v_live) AS l WHERE p_msg_counts[l] > 0 ORDER BY l);

    IF v_push <> '{}' THEN
        v_pids := queen.log_resolve_partitions_v2(
            ARRAY(SELECT p_tenants[l] FROM unnest(v_push) AS l), ARRAY(SELECT p_queues[l] FROM unnest(v_push) AS l),
            ARRAY(SELECT p_partitions[l] FROM unnest(v_push) AS l));
        -- After a deletion since the check above, these would be the partitions of a new queue.
        IF EXISTS (SELECT FROM unnest(v_push) AS l JOIN queen.log_staged_deletions AS k ON k.tenant_id = p_tenants[l] AND k.queue = p_queues[l]) THEN
            RAISE EXCEPTION 'the queue of a staged message was deleted' USING ERRCODE = 'serialization_failure';
        END IF;
        SELECT array_agg(array_position(v_push, u.seg)), array_agg(u.base) INTO v_suspects, v_bases
        FROM unnest(p_suspect_segs, p_suspect_bases) AS u (seg, base)
        WHERE u.seg = ANY (v_push);
        v_pushed := queen.log_push_lanes_v1(v_pids,
            ARRAY(SELECT p_msg_counts[l] FROM unnest(v_push) AS l), ARRAY(SELECT p_hashes[l] FROM unnest(v_push) AS l),
            ARRAY(SELECT p_verified[l] FROM unnest(v_push) AS l), ARRAY(SELECT p_blobs[l] FROM unnest(v_push) AS l), NULL,
            ARRAY(SELECT p_mark_pids[l] FROM unnest(v_push) AS l), ARRAY(SELECT p_mark_windows[l] FROM unnest(v_push) AS l),
            v_suspects, v_bases, CASE WHEN NOT p_wait THEN 0 END);
    END IF;

    SELECT jsonb_agg(r.result ORDER BY g.seg), array_agg(g.seg) FILTER (WHERE r.result ->> 'status' = 'queued') INTO v_out, v_done
    FROM generate_series(1, cardinality(p_queues)) AS g (seg)
    CROSS JOIN LATERAL (
        SELECT CASE WHEN g.seg = ANY (v_push) THEN v_pushed -> (array_position(v_push, g.seg) - 1)
                    WHEN g.seg = ANY (v_live) THEN '{"status":"queued"}'
                    ELSE '{"status":"stale"}' END) AS r (result);

    DELETE FROM queen.log_staged AS s
    WHERE s.ctid = ANY (ARRAY(SELECT u.place FROM (SELECT unnest(p_rows), unnest(p_seg_of)) AS u (place, seg) WHERE u.seg = ANY (v_done)));
    RETURN v_out;
EXCEPTION WHEN SQLSTATE 'QC001' THEN -- a tenant was suspended during this call, which must not fail the others
    RETURN queen.log_staged_move_v1(p_tenants, p_queues, p_partitions, p_msg_counts, p_hashes, p_blobs, p_verified, p_mark_pids, p_mark_windows,
        p_suspect_segs, p_suspect_bases, p_shards, p_row_counts, p_rows, p_ids, p_seg_of, p_wait);
END
$$;

-- Turns a staged row into a dead letter of its partition, with the group __send__ and offset -1. With
-- p_key_id, the payload is an envelope under that key. The partition is created if needed, and locked
-- so that cleanup cannot delete it before the dead letter is visible. Returns false if the row is gone
-- or locked, or if its tenant is suspended.
CREATE OR REPLACE FUNCTION queen.log_staged_dlq_v1(p_shard SMALLINT, p_id BIGINT, p_payload JSONB, p_key_id TEXT, p_error TEXT)
RETURNS BOOLEAN
LANGUAGE plpgsql
SET enable_seqscan = off
SET jit = off
SET lock_timeout = '100ms'
AS $$
DECLARE
    v_row RECORD;
    v_pid UUID;
BEGIN
    SELECT s.ctid AS place, s.tenant_id, s.queue, s."partition", s.message_id, s.txn, s.headers INTO v_row
    FROM queen.log_staged AS s
    WHERE s.shard = p_shard AND s.id = p_id
    FOR UPDATE SKIP LOCKED;
    IF NOT FOUND THEN
        RETURN FALSE;
    END IF;
    PERFORM queen.require_active_tenant_v1(v_row.tenant_id);
    IF p_key_id IS NULL AND queen.queue_encrypts_v1(v_row.tenant_id, v_row.queue) THEN
        PERFORM queen.reject_plaintext_v1();
    END IF;
    v_pid := (queen.log_resolve_partitions_v2(ARRAY[v_row.tenant_id], ARRAY[v_row.queue], ARRAY[v_row."partition"]))[1];
    PERFORM FROM queen.log_partitions AS p WHERE queen.log_is_partition_v1(p, v_pid) ORDER BY p.epoch DESC LIMIT 1 FOR KEY SHARE;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'the partition of a staged message was deleted' USING ERRCODE = 'serialization_failure';
    END IF;
    INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset", message_id, transaction_id, payload, headers, error, retry_count, key_id)
    VALUES (v_pid, '__send__', -1, v_row.message_id, COALESCE(v_row.txn, v_row.message_id::TEXT), p_payload, v_row.headers, p_error, 0, p_key_id);
    DELETE FROM queen.log_staged AS s WHERE s.ctid = v_row.place;
    RETURN TRUE;
EXCEPTION WHEN SQLSTATE 'QC001' THEN
    RETURN FALSE;
END
$$;
