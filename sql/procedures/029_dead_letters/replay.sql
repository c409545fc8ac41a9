-- Finding, replaying and deleting dead letters.
--
-- Locks: a replay runs the provisioning inserts and, for one group, log_hold_queues_v1. It then locks the destination
-- partitions FOR NO KEY UPDATE, then the dead letters, each by ascending id. The opposite order would deadlock with
-- delete_queue_v1, which holds the partitions while it deletes dead letters. The delete functions
-- lock only dead letters, by ascending id.

-- Returns which message the message of a dead letter was a replay of, or NULL. A broker stores that in the header
-- queen.replayOf, as the id, a colon and the transaction id, and responses show it apart from the headers.
CREATE OR REPLACE FUNCTION queen.log_dlq_replay_of_v1(p_txn TEXT, p_headers JSONB)
RETURNS JSONB
LANGUAGE sql IMMUTABLE
AS $$
    SELECT CASE WHEN starts_with(p_txn, 'dlq:') AND p_headers ->> 'queen.replayOf' ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}:' THEN
        jsonb_build_object('id', left(p_headers ->> 'queen.replayOf', 36), 'transactionId', substr(p_headers ->> 'queen.replayOf', 38)) END
$$;

-- Returns the headers of a dead letter without that one, or NULL.
CREATE OR REPLACE FUNCTION queen.log_dlq_headers_v1(p_txn TEXT, p_headers JSONB)
RETURNS JSONB
LANGUAGE sql IMMUTABLE
AS $$
    SELECT CASE WHEN queen.log_dlq_replay_of_v1(p_txn, p_headers) IS NULL THEN p_headers ELSE NULLIF(p_headers - 'queen.replayOf', '{}') END
$$;

-- Returns the message that a replay of each dead letter repeats, by the id of the dead letter. A replay that has failed
-- again still names the first message.
CREATE OR REPLACE FUNCTION queen.log_dlq_originals_v1(p_ids UUID[])
RETURNS JSONB
LANGUAGE sql STABLE
SET enable_seqscan = off
AS $$
    SELECT jsonb_object_agg(d.id, COALESCE(
        queen.log_dlq_replay_of_v1(d.transaction_id, d.headers), jsonb_build_object('id', d.message_id, 'transactionId', d.transaction_id)))
    FROM queen.log_dlq AS d WHERE d.id = ANY (p_ids) AND d.message_id IS NOT NULL
$$;

-- Finds one of a tenant's dead letters by id, or the newest one with a partition and transaction
-- id. Timer dead letters sort last, because they cannot be replayed. If r_key_id is not NULL, the
-- payload is an envelope under that key, and a session that lacks the key gets QE002.
CREATE OR REPLACE FUNCTION queen.log_dlq_find_v2(
    p_id     UUID,
    p_pid    UUID,
    p_txn    TEXT,
    p_tenant UUID
)
RETURNS TABLE (r_id UUID, r_queue TEXT, r_partition TEXT, r_group TEXT, r_txn TEXT, r_payload TEXT, r_key_id TEXT, r_headers TEXT)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
BEGIN
    SELECT d.id, q.name::TEXT, p.name, d.consumer_group, COALESCE(d.transaction_id, ''), COALESCE(d.payload::TEXT, 'null'), d.key_id,
           queen.log_dlq_headers_v1(d.transaction_id, d.headers)::TEXT
    INTO r_id, r_queue, r_partition, r_group, r_txn, r_payload, r_key_id, r_headers
    FROM queen.log_dlq AS d
    JOIN queen.log_partitions AS p ON p.id = d.partition_id
    JOIN queen.queues AS q ON q.id = p.queue_id
    WHERE q.tenant_id = p_tenant
      AND (p_id IS NULL OR d.id = p_id)
      AND (p_id IS NOT NULL OR d.partition_id = p_pid AND d.transaction_id = p_txn)
    ORDER BY d.consumer_group = '__timer__', d.failed_at DESC, d.id DESC
    LIMIT 1;
    IF FOUND THEN
        PERFORM queen.require_key_v1(r_key_id);
        RETURN NEXT;
    END IF;
END
$$;

-- Restricts the segment that this transaction has just pushed to a partition to one group (001_log_schema/replays.sql).
-- Doing that afterwards costs other pushes nothing. The row is replaced, because services may not update segments.
CREATE OR REPLACE FUNCTION queen.log_restrict_segment_v1(p_pid UUID, p_count INT, p_group TEXT)
RETURNS VOID
LANGUAGE plpgsql
AS $$
DECLARE
    p queen.log_partitions;
    s queen.log_segments;
    m queen.sqs_messages;
BEGIN
    SELECT * INTO STRICT p FROM queen.log_partitions AS x WHERE x.id = p_pid;
    DELETE FROM queen.log_segments AS x WHERE x.partition_id = p_pid AND x.base_offset = p.last_offset - p_count + 1 RETURNING x.* INTO STRICT s;
    s.only_group := p_group;
    s.previous_replay_end := p.replay_end;
    s.replay_span := queen.log_replay_span_v1(p_pid, p.replay_end, p_group, p_count);
    INSERT INTO queen.log_segments SELECT s.*;
    UPDATE queen.log_partitions AS x SET replay_end = x.last_offset WHERE x.id = p_pid;
    DELETE FROM queen.sqs_messages AS x WHERE x.partition_id = p_pid AND x.last_offset = p.last_offset AND p_group <> '__sqs__' RETURNING x.* INTO m;
    IF FOUND THEN
        PERFORM queen.sqs_count_v1(m.queue_id, -p_count, m.visible_at);
    END IF;
END
$$;

-- Reports whether a replay of some dead letters must be encrypted, whatever its destination: one of them is, or their queue encrypts.
CREATE OR REPLACE FUNCTION queen.log_dlq_encrypted_v1(p_ids UUID[])
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
AS $$
BEGIN
    RETURN EXISTS (SELECT FROM queen.log_dlq AS d WHERE d.id = ANY (p_ids) AND d.key_id IS NOT NULL) OR (
        SELECT (SELECT (SELECT q.encryption_enabled FROM queen.queues AS q WHERE q.id = p.queue_id) FROM queen.log_partitions AS p WHERE p.id = d.partition_id)
        FROM queen.log_dlq AS d WHERE d.id = p_ids[1]) IS TRUE;
END
$$;

-- Creates the missing partitions for a replay of dead letters of one queue. A queue that it creates for encrypted ones encrypts.
CREATE OR REPLACE FUNCTION queen.log_dlq_provision_v1(p_tenant UUID, p_queue TEXT, p_partitions TEXT[], p_ids UUID[])
RETURNS VOID
LANGUAGE plpgsql
AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue) AND queen.log_dlq_encrypted_v1(p_ids) THEN
        PERFORM queen.log_provision_v1(ARRAY[p_tenant], ARRAY[p_queue], ARRAY[NULL]);
        UPDATE queen.queues AS q SET encryption_enabled = TRUE WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    END IF;
    PERFORM queen.log_provision_v1(array_fill(p_tenant, ARRAY[cardinality(p_partitions)]), array_fill(p_queue, ARRAY[cardinality(p_partitions)]), p_partitions);
END
$$;

-- Pushes segments to partitions of p_queue and deletes the dead letters that they were made from.
-- Other dead letters of the same messages get the queue added to replayed_to. The arrays and the
-- result are those of log_push_lanes_v1; a duplicate in the first segment deletes nothing. Returns
-- NULL and changes nothing if a dead letter is gone or, with p_once, was already replayed to p_queue.
--
-- With p_only_group, only that group receives the messages, so the dead letters of other groups stay as they are.
CREATE OR REPLACE FUNCTION queen.log_dlq_move_v1(
    p_tenant UUID, p_queue TEXT, p_pids UUID[], p_counts INT[], p_hashes BYTEA[], p_blobs BYTEA[], p_verified BIGINT[], p_windows INT[],
    p_ids UUID[], p_once BOOLEAN, p_only_group TEXT DEFAULT NULL)
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_found  BIGINT;
    v_ids    UUID[];
    v_result JSONB;
BEGIN
    IF p_only_group IS NOT NULL THEN
        PERFORM queen.log_hold_queues_v1(p_pids);
    END IF;
    PERFORM FROM queen.log_partitions AS p WHERE p.id = ANY (p_pids) ORDER BY p.id FOR NO KEY UPDATE;
    GET DIAGNOSTICS v_found = ROW_COUNT;
    IF v_found < cardinality(p_counts) THEN
        RAISE EXCEPTION 'QDLQ a partition of queue % vanished', p_queue USING ERRCODE = 'serialization_failure';
    END IF;
    -- Dead letters with the offset -1 were never in the log, so each is a message of its own.
    v_ids := p_ids || ARRAY(
        SELECT s.id
        FROM queen.log_dlq AS d
        CROSS JOIN LATERAL (
            SELECT x.id FROM queen.log_dlq AS x WHERE x.partition_id = d.partition_id AND x."offset" = d."offset"
              AND (p_only_group IS NULL OR x.consumer_group = p_only_group)
            OFFSET 0) AS s
        WHERE d.id = ANY (p_ids) AND d."offset" >= 0);
    PERFORM FROM queen.log_dlq AS d WHERE d.id = ANY (v_ids) ORDER BY d.id FOR UPDATE;
    SELECT count(*) FILTER (WHERE (p_once AND p_queue = ANY (d.replayed_to)) IS NOT TRUE) INTO v_found
    FROM queen.log_dlq AS d WHERE d.id = ANY (p_ids);
    IF v_found < cardinality(p_ids) THEN
        RETURN NULL;
    END IF;
    IF queen.log_blob_key_id_v1(p_blobs[1]) IS NULL AND queen.log_dlq_encrypted_v1(p_ids) THEN
        PERFORM queen.reject_plaintext_v1();
    END IF;
    v_result := queen.log_push_lanes_v1(p_pids, p_counts, p_hashes, p_verified, p_blobs, NULL, p_pids, p_windows);
    IF v_result #>> '{0,status}' = 'queued' THEN
        DELETE FROM queen.log_dlq AS d WHERE d.id = ANY (p_ids);
        UPDATE queen.log_dlq AS d SET replayed_to = array_remove(d.replayed_to, p_queue) || p_queue WHERE d.id = ANY (v_ids);
        PERFORM queen.log_restrict_segment_v1(u.pid, u.n, p_only_group) FROM unnest(p_pids, p_counts) AS u (pid, n) WHERE p_only_group IS NOT NULL;
    END IF;
    RETURN v_result;
END
$$;

-- Appends a dead letter to a partition as a one-message segment and deletes it, creating the
-- partition if needed. The result is 'moved' with the new offset, 'gone' if the dead letter does
-- not exist, or 'duplicate' if the transaction id is already in the partition's dedup window. A
-- duplicate writes nothing and keeps the dead letter.
--
-- The window is searched before the partition is locked, so that only newer writes are probed under
-- the lock (invariant no-dedup-scan-under-lock).
CREATE OR REPLACE FUNCTION queen.log_dlq_replay_v1(
    p_id         UUID,
    p_queue      TEXT,
    p_partition  TEXT,
    p_hash       BYTEA,
    p_blob       BYTEA,
    p_tenant     UUID DEFAULT '00000000-0000-0000-0000-000000000001',
    p_only_group TEXT DEFAULT NULL -- see log_dlq_move_v1
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_pid       UUID := queen.log_partition_id_v1(p_tenant, p_queue, p_partition);
    v_partition RECORD;
    v_duplicate BIGINT;
    v_result    JSONB;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    IF NOT EXISTS (
        SELECT FROM queen.log_dlq AS d
        JOIN queen.log_partitions AS p ON p.id = d.partition_id
        JOIN queen.queues AS q ON q.id = p.queue_id
        WHERE d.id = p_id AND q.tenant_id = p_tenant AND d.consumer_group <> '__timer__'
    ) THEN
        RETURN jsonb_build_object('result', 'gone');
    END IF;
    IF v_pid IS NULL THEN
        PERFORM queen.log_dlq_provision_v1(p_tenant, p_queue, ARRAY[p_partition], ARRAY[p_id]);
        v_pid := queen.log_partition_id_v1(p_tenant, p_queue, p_partition);
    END IF;

    SELECT p.last_offset, p.txns_start, q.dedup_window_seconds AS secs INTO v_partition
    FROM queen.log_partitions AS p
    JOIN queen.queues AS q ON q.id = p.queue_id
    WHERE p.id = v_pid;
    IF v_partition.secs > 0 THEN
        v_duplicate := queen.log_hash_find_v1(v_pid, p_hash, queen.log_sidecar_start_v1(
            v_pid, v_partition.txns_start, v_partition.last_offset, clock_timestamp() - make_interval(secs => v_partition.secs)), v_partition.last_offset);
        IF v_duplicate IS NOT NULL THEN
            -- The match may come from a concurrent replay of this dead letter.
            IF NOT EXISTS (SELECT FROM queen.log_dlq AS d WHERE d.id = p_id) THEN
                RETURN jsonb_build_object('result', 'gone');
            END IF;
            RETURN jsonb_build_object('result', 'duplicate', 'offset', v_duplicate);
        END IF;
    END IF;

    v_result := queen.log_dlq_move_v1(p_tenant, p_queue, ARRAY[v_pid], ARRAY[1], ARRAY[p_hash], ARRAY[p_blob],
        ARRAY[v_partition.last_offset], ARRAY[v_partition.secs], ARRAY[p_id], FALSE, p_only_group) -> 0;
    IF v_result IS NULL THEN
        RETURN jsonb_build_object('result', 'gone');
    ELSIF v_result ->> 'status' = 'duplicate' THEN
        RETURN jsonb_build_object('result', 'duplicate', 'offset', v_result #> '{dups,0,off}');
    END IF;
    RETURN jsonb_build_object('result', 'moved', 'offset', v_result -> 'baseOffset');
END
$$;

-- Deletes the dead letters of all groups for a partition and transaction id, and returns their
-- number.
CREATE OR REPLACE FUNCTION queen.log_dlq_delete_v1(
    p_pid    UUID,
    p_txn    TEXT,
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS BIGINT
LANGUAGE plpgsql
AS $$
DECLARE
    v_ids UUID[];
    v_n   BIGINT;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    SELECT array_agg(x.id) INTO v_ids
    FROM (
        SELECT d.id
        FROM queen.log_dlq AS d
        WHERE d.partition_id = p_pid AND d.transaction_id = p_txn
          AND EXISTS (
              SELECT FROM queen.log_partitions AS p
              JOIN queen.queues AS q ON q.id = p.queue_id
              WHERE p.id = d.partition_id AND q.tenant_id = p_tenant)
        ORDER BY d.id
        FOR UPDATE
    ) AS x;
    DELETE FROM queen.log_dlq AS d WHERE d.id = ANY (v_ids);
    GET DIAGNOSTICS v_n = ROW_COUNT;
    RETURN v_n;
END
$$;

-- Deletes one of a tenant's dead letters. Returns 1, or 0 if there is none with this id.
CREATE OR REPLACE FUNCTION queen.log_dlq_delete_by_id_v1(p_id UUID, p_tenant UUID)
RETURNS BIGINT
LANGUAGE plpgsql
AS $$
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    DELETE FROM queen.log_dlq AS d
    USING queen.log_partitions AS p, queen.queues AS q
    WHERE d.id = p_id AND p.id = d.partition_id AND q.id = p.queue_id AND q.tenant_id = p_tenant;
    RETURN FOUND::INT;
END
$$;

-- Deletes up to p_rows dead letters of one queue and returns their number. The filter keys are as
-- in get_dlq_messages_v1, without those for paging. Locked rows are left for a later call.
CREATE OR REPLACE FUNCTION queen.log_dlq_purge_step_v1(p_filters JSONB, p_rows INT)
RETURNS BIGINT
LANGUAGE plpgsql
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    v_tenant    UUID := COALESCE(NULLIF(p_filters ->> '_tenant', ''), '00000000-0000-0000-0000-000000000001')::UUID;
    v_queue     TEXT := p_filters ->> 'queue';
    v_group     TEXT := NULLIF(p_filters ->> 'consumerGroup', '');
    v_partition TEXT := NULLIF(p_filters ->> 'partition', '');
    v_since     TIMESTAMPTZ := NULLIF(p_filters ->> 'from', '')::TIMESTAMPTZ;
    v_until     TIMESTAMPTZ := NULLIF(p_filters ->> 'to', '')::TIMESTAMPTZ;
    v_ids       UUID[];
    v_n         BIGINT;
    v_queues    UUID[] := queen.queue_ids_v1(v_tenant, v_queue);
    v_pids      UUID[] := queen.log_dlq_partitions_v1(v_queues, v_partition);
BEGIN
    PERFORM queen.require_active_tenant_v1(v_tenant);
    SELECT array_agg(x.id) INTO v_ids
    FROM (
        SELECT d.id
        FROM queen.log_dlq AS d
        JOIN queen.log_partitions AS p ON p.id = d.partition_id
        JOIN queen.queues AS q ON q.id = p.queue_id
        WHERE q.tenant_id = v_tenant AND q.name = v_queue
          AND (v_partition IS NULL OR p.name = ANY (queen.log_stored_names_v1(v_partition)))
          AND CASE WHEN v_pids IS NULL THEN p.queue_id = ANY (v_queues) ELSE d.partition_id = ANY (v_pids) END
          AND (v_group IS NULL OR d.consumer_group = v_group)
          AND (v_since IS NULL OR d.failed_at >= v_since)
          AND (v_until IS NULL OR d.failed_at <= v_until)
          AND queen.dlq_error_matches_v1(p_filters, d.error, d.cause, d.id, d.sealed_error)
        ORDER BY d.id
        LIMIT p_rows
        FOR UPDATE OF d SKIP LOCKED
    ) AS x;
    DELETE FROM queen.log_dlq AS d WHERE d.id = ANY (v_ids);
    GET DIAGNOSTICS v_n = ROW_COUNT;
    RETURN v_n;
END
$$;
