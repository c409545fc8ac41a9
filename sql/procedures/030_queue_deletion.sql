-- Queue deletion. delete_queue_v1 takes the tenant and the name from the queue's row, which hides the
-- queue and frees the name. Bounded steps then remove its rows, and the queue's own row last (invariant
-- deleted-queues).
--
-- Locks of a step, in this order (invariant lock-order):
--   1. The queue row FOR UPDATE, so that no partition is added and no group is seeded or moved.
--   2. The advisory lock log_deletion_key_v1, so that no pop creates a cursor.
--   3. A page of partitions FOR NO KEY UPDATE by id, which stops pushes.
--   4. Their cursors.
--   5. The partitions again, FOR UPDATE, so that nobody adds a dead letter or stream state.
--   6. The other rows, as queue_tables_v1 lists them.
--
-- delete_queue_v1 first locks the queue's timers and schedules, which precede all of these.
-- It takes the locks of a step for a queue with few partitions, and otherwise only the first. It then
-- locks subscriptions, webhooks, statistics, the SQS queue and, with SKIP LOCKED, staged rows. For a queue with many partitions,
-- it ends with the advisory lock log_writers_key_v1.

-- Lists the tables from which the steps delete, in order. r_key is the column that names the partition or
-- the queue, and r_size the stored bytes of a row x. r_lock gives the lock order of a table whose rows
-- others lock too. Stream state precedes queues in the global order, so a step does not wait for it.
--
-- r_start is the column of log_partitions in which a step records how far it got. Without it, each step
-- would pass over the index entries of all earlier ones.
CREATE OR REPLACE FUNCTION queen.queue_tables_v1()
RETURNS TABLE (r_order INT, r_table TEXT, r_key TEXT, r_size TEXT, r_lock TEXT, r_start TEXT)
LANGUAGE sql IMMUTABLE
AS $$
    VALUES
        (1, 'queen.log_consumers', 'partition_id', '0', 'ORDER BY partition_id, consumer_group COLLATE "C" FOR UPDATE', NULL),
        (2, 'queen.log_dlq', 'partition_id', 'pg_column_size(x.payload)', 'ORDER BY id FOR UPDATE', NULL),
        (3, 'queen.log_segments', 'partition_id', 'pg_column_size(x.blob)', NULL, 'log_start'),
        (4, 'queen.log_txns', 'partition_id', 'pg_column_size(x.hashes)', NULL, 'txns_start'),
        (5, 'queen_streams.state', 'partition_id', 'pg_column_size(x.value)', 'FOR UPDATE SKIP LOCKED', NULL),
        (6, 'queen.message_traces', 'partition_id', 'pg_column_size(x.data)', NULL, NULL),
        (7, 'queen.retention_history', 'partition_id', '0', NULL, NULL),
        (8, 'queen.message_traces', 'queue_id', 'pg_column_size(x.data)', NULL, NULL),
        (9, 'queen.consumer_groups_metadata', 'queue_id', '0', 'ORDER BY id FOR UPDATE', NULL),
        (10, 'queen.consumer_watermarks', 'queue_id', '0', 'ORDER BY consumer_group COLLATE "C" FOR UPDATE', NULL),
        (11, 'queen.log_pauses', 'queue_id', '0', NULL, NULL),
        (12, 'queen.queue_lag_metrics', 'queue_id', '0', NULL, NULL),
        (13, 'queen.queue_parked_replica', 'queue_id', '0', NULL, NULL),
        (14, 'queen.retention_history', 'queue_id', '0', NULL, NULL),
        (15, 'queen.sqs_messages', 'partition_id', '0', NULL, NULL),
        (16, 'queen.sqs_dedup', 'queue_id', '0', NULL, NULL),
        (17, 'queen.sqs_counts', 'queue_id', '0', NULL, NULL),
        (18, 'queen.sqs_fairness', 'queue_id', '0', NULL, NULL),
        (19, 'queen.log_limits', 'queue_id', '0', NULL, NULL),
        (20, 'queen.log_share_limits', 'queue_id', '0', NULL, NULL)
$$;

-- Deletes the rows whose column p_key is one of p_ids, table by table. It stops after p_rows rows, or with
-- the row that reaches 32 MiB. r_done is true if none is left.
CREATE OR REPLACE FUNCTION queen.delete_queue_rows_v1(p_key TEXT, p_ids UUID[], p_rows INT, OUT r_deleted INT, OUT r_done BOOLEAN)
LANGUAGE plpgsql
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    t         RECORD;
    v_bytes   BIGINT := 33554432;
    v_places  TID[];
    v_size    BIGINT;
    v_deleted INT;
BEGIN
    r_deleted := 0;
    r_done := FALSE;
    FOR t IN SELECT * FROM queen.queue_tables_v1() AS k WHERE k.r_key = p_key ORDER BY k.r_order LOOP
        -- A row that was updated meanwhile has another ctid, and a second attempt finds it.
        FOR v_attempt IN 1..2 LOOP
            EXECUTE format(
                'SELECT array_agg(w.place), sum(w.size) FROM (
                     SELECT r.*, sum(r.size) OVER (ROWS UNBOUNDED PRECEDING) - r.size AS before
                     FROM unnest($1) AS u (id)
                     CROSS JOIN LATERAL (SELECT x.ctid AS place, COALESCE(%s, 0) AS size FROM %s AS x WHERE x.%I %s %s LIMIT $2) AS r
                     LIMIT $2) AS w
                 WHERE w.before < $3', t.r_size, t.r_table, t.r_key,
                CASE WHEN t.r_table = 'queen.log_consumers' THEN 'BETWEEN u.id AND queen.log_last_cursor_id_v1(u.id)' ELSE '= u.id' END,
                'AND x.base_offset >= (SELECT p.' || t.r_start || ' FROM queen.log_partitions AS p WHERE p.id = u.id) ORDER BY x.base_offset')
            INTO v_places, v_size USING p_ids, p_rows - r_deleted, v_bytes;
            EXIT WHEN v_places IS NULL;
            v_bytes := v_bytes - v_size;
            IF t.r_start IS NOT NULL AND (cardinality(v_places) = p_rows - r_deleted OR v_bytes <= 0) THEN
                BEGIN
                    EXECUTE format(
                        'UPDATE queen.log_partitions AS p SET %I = s.next
                         FROM (SELECT x.partition_id, max(x.base_offset) + 1 AS next FROM %s AS x WHERE x.ctid = ANY ($1) GROUP BY 1) AS s
                         WHERE p.id = s.partition_id AND p.id = ANY ($2)', t.r_start, t.r_table) USING v_places, p_ids;
                EXCEPTION WHEN disk_full THEN
                    NULL; -- the next step is only slower
                END;
            END IF;
            EXECUTE format('DELETE FROM %1$s WHERE ctid = ANY (ARRAY(SELECT ctid FROM %1$s WHERE ctid = ANY ($1) %2$s))', t.r_table, t.r_lock)
            USING v_places;
            GET DIAGNOSTICS v_deleted = ROW_COUNT;
            r_deleted := r_deleted + v_deleted;
            IF r_deleted >= p_rows OR v_bytes <= 0 OR v_attempt = 2 AND v_deleted < cardinality(v_places) THEN
                RETURN;
            END IF;
            EXIT WHEN v_deleted = cardinality(v_places);
        END LOOP;
        IF t.r_table = 'queen.log_consumers' THEN
            PERFORM FROM queen.log_partitions AS p WHERE p.id = ANY (p_ids) ORDER BY p.id FOR UPDATE;
        END IF;
    END LOOP;
    r_done := TRUE;
END
$$;

-- Does one step for a deleted queue whose row the caller has locked. It deletes up to p_partitions
-- partitions and p_rows other rows, then the queue's row if nothing else is left, and returns the total.
CREATE OR REPLACE FUNCTION queen.delete_queue_step_v1(p_queue_id UUID, p_partitions INT, p_rows INT)
RETURNS INT
LANGUAGE plpgsql
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_pids  UUID[] := ARRAY(SELECT p.id FROM queen.log_partitions AS p WHERE p.queue_id = p_queue_id ORDER BY p.name LIMIT p_partitions);
    v_first RECORD;
    v_rest  RECORD;
BEGIN
    PERFORM pg_advisory_xact_lock(queen.log_deletion_key_v1(p_queue_id));
    PERFORM FROM queen.log_partitions AS p WHERE p.id = ANY (v_pids) ORDER BY p.id FOR NO KEY UPDATE;
    v_first := queen.delete_queue_rows_v1('partition_id', v_pids, p_rows);
    IF NOT v_first.r_done THEN
        RETURN v_first.r_deleted;
    END IF;
    -- The sidecar has no foreign key, so rows below a wrong txns_start would stay for good.
    DELETE FROM queen.log_txns AS t WHERE t.partition_id = ANY (v_pids);
    DELETE FROM queen.log_partitions AS p WHERE p.id = ANY (v_pids);
    IF EXISTS (SELECT FROM queen.log_partitions AS p WHERE p.queue_id = p_queue_id) THEN
        RETURN v_first.r_deleted + cardinality(v_pids);
    END IF;
    v_rest := queen.delete_queue_rows_v1('queue_id', ARRAY[p_queue_id], p_rows - v_first.r_deleted);
    DELETE FROM queen.queues AS q WHERE q.id = p_queue_id AND v_rest.r_done;
    RETURN v_first.r_deleted + cardinality(v_pids) + v_rest.r_deleted + v_rest.r_done::INT;
END
$$;

-- Does the maintainer's next step and returns the number of rows that it deleted. The queue is chosen at
-- random, so that neither a large one nor a locked one delays the others.
CREATE OR REPLACE FUNCTION queen.deleted_queues_remove_v1(p_rows INT)
RETURNS INT
LANGUAGE plpgsql
AS $$
DECLARE
    v_staged INT := queen.log_staged_discard_v1(NULL, NULL, p_rows);
    v_queue  UUID;
BEGIN
    IF v_staged > 0 THEN
        RETURN v_staged;
    END IF;
    SELECT q.id INTO v_queue FROM queen.queues AS q
    WHERE q.tenant_id = queen.deleted_tenant_v1() AND q.name = q.id::TEXT
    ORDER BY random() LIMIT 1
    FOR UPDATE;
    -- A step visits every partition of its page, so a page is about what it can empty.
    RETURN CASE WHEN FOUND THEN queen.delete_queue_step_v1(v_queue, p_rows / 5 + 1, p_rows) ELSE 0 END;
END
$$;

-- Counts the deleted queues and the rows that the steps have yet to delete, apart from staged ones.
CREATE OR REPLACE FUNCTION queen.deleted_queues_forecast_v1(OUT r_queues BIGINT, OUT r_rows BIGINT)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_queues UUID[] := ARRAY(SELECT q.id FROM queen.queues AS q WHERE q.tenant_id = queen.deleted_tenant_v1());
    v_pids   UUID[] := ARRAY(SELECT p.id FROM queen.log_partitions AS p WHERE p.queue_id = ANY (v_queues));
    v_count  TEXT;
BEGIN
    r_queues := cardinality(v_queues);
    r_rows := r_queues + cardinality(v_pids);
    FOR v_count IN
        SELECT format('SELECT $3 + count(*) FROM %s WHERE %s', t.r_table,
            string_agg(t.r_key || CASE t.r_key WHEN 'queue_id' THEN ' = ANY ($1)' ELSE ' = ANY ($2)' END, ' OR '))
        FROM queen.queue_tables_v1() AS t WHERE r_queues > 0 GROUP BY t.r_table
    LOOP
        EXECUTE v_count INTO r_rows USING v_queues, v_pids, r_rows;
    END LOOP;
END
$$;

-- Deletes up to p_rows timers of a queue that exists, or all if that is NULL, and returns their number. A sweeper that has
-- claimed one finds it gone.
CREATE OR REPLACE FUNCTION queen.delete_queue_timers_v1(p_queue TEXT, p_tenant UUID, p_rows INT)
RETURNS INT
LANGUAGE plpgsql
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_key     TEXT;
    v_deleted INT := 0;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    FOR v_key IN
        SELECT k.timer_key
        FROM (
            SELECT t.timer_key FROM queen.log_timers AS t
            WHERE t.tenant_id = p_tenant AND t.queue = p_queue AND EXISTS (SELECT FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue)
            ORDER BY t.timer_key LIMIT p_rows) AS k
        ORDER BY queen.log_timer_lock_place_v1(p_tenant, p_queue, k.timer_key) COLLATE "C"
    LOOP
        DELETE FROM queen.log_timers AS t WHERE t.tenant_id = p_tenant AND t.queue = p_queue AND t.timer_key = v_key;
        v_deleted := v_deleted + FOUND::INT;
    END LOOP;
    RETURN v_deleted;
END
$$;

-- Deletes a queue. A small one is wholly gone on return; the maintainer removes the rest of a large one.
-- Its timers and schedules go at once, because they would create it again without its options. A caller can delete
-- most timers in steps before. If it encrypts, so will the next queue of its name.
--
-- A concurrent push either commits first, or raises 40001 without writing anything, and its retry creates
-- the queue again.
CREATE OR REPLACE FUNCTION queen.delete_queue_v1(
    p_queue  TEXT,
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    c_partitions CONSTANT INT := 1000;
    c_rows       CONSTANT INT := 5000;
    v_queue    UUID;
    v_encrypts BOOLEAN;
    v_many     BOOLEAN;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    PERFORM queen.delete_queue_timers_v1(p_queue, p_tenant, NULL);
    -- This waits for a sweeper that is firing a schedule, so the message that it stages is discarded below.
    DELETE FROM queen.log_schedules AS s
    WHERE s.tenant_id = p_tenant AND s.queue = p_queue AND EXISTS (SELECT FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue);
    SELECT q.id, q.encryption_enabled INTO v_queue, v_encrypts
    FROM queen.queues AS q
    WHERE q.tenant_id = p_tenant AND q.name = p_queue
    FOR UPDATE;
    IF NOT FOUND THEN
        RETURN jsonb_build_object('deleted', FALSE, 'queue', p_queue, 'existed', FALSE,
            'message', 'Queue not found, nothing was deleted');
    END IF;

    v_many := EXISTS (SELECT FROM queen.log_partitions AS p WHERE p.queue_id = v_queue OFFSET c_partitions);
    IF NOT v_many THEN
        PERFORM queen.delete_queue_step_v1(v_queue, c_partitions, c_rows);
    END IF;

    BEGIN
        -- Background work selects queues by these options, whatever their tenant. With these values none is due.
        UPDATE queen.queues AS q
        SET tenant_id = queen.deleted_tenant_v1(), former_tenant_id = p_tenant, name = q.id::TEXT, namespace = NULL, task = NULL,
            retention_enabled = FALSE, retention_seconds = 0, completed_retention_seconds = 0, max_wait_time_seconds = 0,
            dedup_window_seconds = 2147483647, encryption_enabled = FALSE, max_queue_size = 0, has_pauses = FALSE, has_limits = FALSE,
            has_sqs = FALSE
        WHERE q.id = v_queue;
    EXCEPTION WHEN disk_full THEN
        -- There is no room to hide the queue, so this call does all the steps (invariant deleting-needs-no-space).
        WHILE EXISTS (SELECT FROM queen.queues AS q WHERE q.id = v_queue) LOOP
            IF queen.delete_queue_step_v1(v_queue, c_partitions, 20 * c_rows) = 0 THEN
                RAISE;
            END IF;
        END LOOP;
    END;
    -- Subscriptions and statistics name the tenant themselves, so they cannot wait for a step.
    PERFORM FROM queen.consumer_groups_metadata AS m WHERE m.queue_id = v_queue ORDER BY m.id FOR UPDATE;
    DELETE FROM queen.consumer_groups_metadata AS m WHERE m.queue_id = v_queue;
    DELETE FROM queen.stats AS s WHERE s.queue_id = v_queue;
    DELETE FROM queen.sqs_queues AS s WHERE s.queue_id = v_queue;

    BEGIN
        INSERT INTO queen.log_staged_deletions (tenant_id, queue, deleted_at, committed)
        VALUES (p_tenant, p_queue, clock_timestamp(), pg_current_snapshot());
        PERFORM queen.log_staged_discard_v1(p_tenant, p_queue, c_rows);
    EXCEPTION WHEN disk_full THEN
        PERFORM queen.log_staged_discard_all_v1(p_tenant, p_queue);
    END;

    -- Without the step, nothing has waited for the writers yet. Other queues share the key, so it comes last.
    IF v_many THEN
        PERFORM pg_advisory_xact_lock(queen.log_writers_key_v1(v_queue));
    END IF;
    BEGIN
        INSERT INTO queen.encrypting_names SELECT p_tenant, p_queue WHERE v_encrypts AND NOT queen.queue_encrypts_v1(p_tenant, p_queue)
        ON CONFLICT DO NOTHING;
        INSERT INTO queen.spool_fences (id, revoked_at) VALUES (queen.log_deletion_fence_v1(p_tenant, p_queue), clock_timestamp())
        ON CONFLICT (id) DO UPDATE SET revoked_at = EXCLUDED.revoked_at;
    EXCEPTION WHEN disk_full THEN
        NULL; -- the deletion is what makes room, so it goes on without either row
    END;
    PERFORM queen.spool_purge_fences_v1();
    RETURN jsonb_build_object('deleted', TRUE, 'queue', p_queue, 'existed', TRUE);
END
$$;

-- How a deleted queue is recognised while its rows are being removed (invariant deleted-queues).

-- Returns the tenant of deleted queues. Brokers reject it in requests, so every query by tenant leaves
-- them out. It is not the nil UUID, under which an old database may have queues.
CREATE OR REPLACE FUNCTION queen.deleted_tenant_v1()
RETURNS UUID
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT 'de1e7ed0-7c3b-4f69-a1d4-52e08b96c7f3'::pg_catalog.uuid
$$;

-- Reports whether any deleted queue still has rows. A query over many partitions asks this once,
-- before it examines each of them.
CREATE OR REPLACE FUNCTION queen.has_deleted_queues_v1()
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
AS $$
BEGIN
    RETURN EXISTS (SELECT FROM queen.queues AS q WHERE q.tenant_id = queen.deleted_tenant_v1());
END
$$;

-- Reports whether a partition belongs to a deleted queue.
CREATE OR REPLACE FUNCTION queen.log_partition_deleted_v1(p_pid UUID)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
AS $$
BEGIN
    -- Acks call this function, and the first query is the cheaper one.
    PERFORM FROM queen.queues AS q WHERE q.tenant_id = queen.deleted_tenant_v1() LIMIT 1;
    IF NOT FOUND THEN
        RETURN FALSE;
    END IF;
    RETURN EXISTS (
        SELECT FROM queen.queues AS q
        WHERE q.id = (SELECT p.queue_id FROM queen.log_partition_of_v1(p_pid) AS p) AND q.tenant_id = queen.deleted_tenant_v1());
END
$$;

-- Returns p_pids with NULL in place of the partitions of deleted queues, so that no cursor is found for them.
CREATE OR REPLACE FUNCTION queen.log_hide_deleted_v1(p_pids UUID[])
RETURNS UUID[]
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    IF NOT queen.has_deleted_queues_v1() THEN
        RETURN p_pids;
    END IF;
    RETURN ARRAY(
        SELECT CASE WHEN NOT queen.log_partition_deleted_v1(u.pid) THEN u.pid END
        FROM unnest(p_pids) WITH ORDINALITY AS u (pid, ord) ORDER BY u.ord);
END
$$;

-- Writers lock this key shared, so that a deletion can wait for them without locking every partition.
-- All queues share 64 keys, which bounds the locks of a transaction that writes to many queues.
CREATE OR REPLACE FUNCTION queen.log_writers_key_v1(p_queue_id UUID)
RETURNS BIGINT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT hashint4extended(uuid_hash(p_queue_id) & 63, 49)
$$;

-- Deleting the segments and cursors of a deleted partition. A foreign key would check every insert, although its writer
-- already holds the partition's row, and the ids of ranges would fail that check.

CREATE OR REPLACE FUNCTION queen.log_delete_segments_v1()
RETURNS TRIGGER
LANGUAGE plpgsql
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    DELETE FROM queen.log_segments AS s WHERE s.partition_id = ANY (ARRAY(SELECT d.id FROM deleted AS d));
    DELETE FROM queen.log_consumers AS c WHERE c.partition_id = ANY (ARRAY(
        SELECT k.partition_id FROM deleted AS d
        CROSS JOIN LATERAL (
            SELECT x.partition_id FROM queen.log_consumers AS x WHERE x.partition_id BETWEEN d.id AND queen.log_last_cursor_id_v1(d.id) OFFSET 0) AS k));
    RETURN NULL;
END
$$;
