-- Sending to an SQS queue. A call stores one segment in each of some distinct partitions: p_partitions to p_blobs have
-- one element per segment, and the later arrays one per message, in the order of the segments.
--
-- Locks: the queue row FOR KEY SHARE if a partition is missing or a message group, those of 003_log_push/push.sql, then rows of sqs_dedup by key.

-- Returns the ids of partitions, and NULL for those that a push will create. It then locks the queue, so that the push
-- cannot create a deleted queue again.
--
-- It also locks the queue for a message group. sqs_push_v1 updates that partition a second time, which rechecks the
-- foreign key and would lock the queue after the partition (invariant lock-order).
CREATE OR REPLACE FUNCTION queen.sqs_partition_ids_v1(p_tenant UUID, p_queue_id UUID, p_partitions TEXT[])
RETURNS UUID[]
LANGUAGE plpgsql
AS $$
DECLARE
    v_pids UUID[] := ARRAY(SELECT (SELECT p.id FROM queen.log_partition_named_v1(p_queue_id, u.name) AS p) FROM (SELECT unnest(p_partitions)) AS u (name));
BEGIN
    IF array_position(v_pids, NULL) IS NOT NULL OR EXISTS (SELECT FROM unnest(p_partitions) AS u (name) WHERE queen.sqs_is_group_v1(u.name)) THEN
        PERFORM FROM queen.queues AS q WHERE q.id = p_queue_id FOR KEY SHARE;
        PERFORM queen.sqs_require_active_queue_v1(p_tenant, p_queue_id, NULL);
    END IF;
    RETURN v_pids;
END
$$;

-- Pushes segments whose transaction ids need no check. With p_delays, each message gets a row of its own, with its delay and
-- its earlier receives. A delay of NULL is that of the queue.
CREATE OR REPLACE FUNCTION queen.sqs_push_v1(
    p_tenant UUID, p_queue TEXT, p_pids UUID[], p_partitions TEXT[], p_sizes INT[], p_hashes BYTEA[], p_blobs BYTEA[],
    p_delays INT[], p_counts INT[], p_first_received TIMESTAMPTZ[], p_fifo BOOLEAN, OUT r_pids UUID[], OUT r_bases BIGINT[])
LANGUAGE plpgsql
AS $$
DECLARE
    v_n      INT[] := ARRAY[cardinality(p_pids)];
    v_pushed RECORD := queen.log_push_multi_v2(array_fill(p_queue, v_n), p_partitions, p_sizes, p_hashes, array_fill(-2::BIGINT, v_n), p_blobs,
        array_fill(p_tenant, v_n), p_pids, NULL, NULL, NULL, NULL);
    v_next   INT := 1; -- the first message of the segment
    r        RECORD;
BEGIN
    r_pids := v_pushed.r_pids;
    r_bases := v_pushed.r_bases;
    FOR i IN 1..cardinality(r_pids) LOOP
        IF queen.sqs_is_group_v1(p_partitions[i]) THEN
            UPDATE queen.log_partitions AS p SET sqs_sent_through = p.last_offset
            WHERE p.ctid = (SELECT n.r_row FROM queen.log_partition_row_v1(r_pids[i]) AS n) AND COALESCE(p.sqs_sent_through, -1) = r_bases[i] - 1;
        END IF;
        CONTINUE WHEN p_delays IS NULL;
        FOR r IN
            WITH whole AS (
                DELETE FROM queen.sqs_messages AS m WHERE m.partition_id = r_pids[i] AND m.last_offset = r_bases[i] + p_sizes[i] - 1 RETURNING m.*
            ), single AS (
                INSERT INTO queen.sqs_messages AS m (queue_id, partition_id, first_offset, last_offset, stored_at, changed_at, visible_at,
                    first_received_at, receive_count, blocked, grouped)
                SELECT w.queue_id, w.partition_id, w.first_offset + k, w.first_offset + k, w.stored_at, w.changed_at,
                       COALESCE(w.changed_at + make_interval(secs => p_delays[v_next + k]), w.visible_at),
                       p_first_received[v_next + k], COALESCE(p_counts[v_next + k], 0), w.blocked OR p_fifo AND k > 0, w.grouped
                FROM whole AS w CROSS JOIN generate_series(0, p_sizes[i] - 1) AS k
                RETURNING m.queue_id, m.visible_at
            )
            SELECT s.queue_id, s.visible_at, count(*) AS n FROM single AS s GROUP BY 1, 2
            UNION ALL SELECT w.queue_id, w.visible_at, -p_sizes[i] FROM whole AS w
        LOOP
            PERFORM queen.sqs_count_v1(r.queue_id, r.n, r.visible_at);
        END LOOP;
        v_next := v_next + p_sizes[i];
    END LOOP;
END
$$;

-- Reports whether a deduplication id still counts. One that is far ahead remains from before the clock was set back.
CREATE OR REPLACE FUNCTION queen.sqs_dedup_live_v1(p_sent_at TIMESTAMPTZ)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT p_sent_at BETWEEN now() - INTERVAL '5 minutes' AND now() + INTERVAL '5 minutes'
$$;

-- Sends messages. For a FIFO queue, p_keys has their distinct deduplication keys and p_ids their ids, and r_sequences their numbers.
-- If some are duplicates, nothing is stored: r_originals and r_sequences then describe the first message with each of these keys, and the
-- broker packs the others again. Requests share a call, so it waits only briefly for a lock.
CREATE OR REPLACE FUNCTION queen.sqs_send_v1(
    p_tenant UUID, p_queue_id UUID, p_revision UUID, p_partitions TEXT[], p_sizes INT[], p_hashes BYTEA[], p_blobs BYTEA[],
    p_delays INT[], p_keys UUID[], p_ids UUID[], OUT r_originals UUID[], OUT r_sequences BIGINT[])
LANGUAGE plpgsql
SET lock_timeout = '250ms'
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    q        RECORD := queen.sqs_require_active_queue_v1(p_tenant, p_queue_id, p_revision);
    v_pushed RECORD;
    v_added  INT;
BEGIN
    IF q.fifo THEN
        SELECT array_agg(d.message_id ORDER BY u.i), array_agg(d.sequence ORDER BY u.i) INTO r_originals, r_sequences
        FROM unnest(p_keys) WITH ORDINALITY AS u (key, i)
        LEFT JOIN LATERAL (SELECT x.* FROM queen.sqs_dedup AS x WHERE x.queue_id = p_queue_id AND x.key = u.key OFFSET 0) AS d
            ON d.epoch >= q.dedup_epoch AND queen.sqs_dedup_live_v1(d.sent_at)
        HAVING count(d.message_id) > 0;
        IF FOUND THEN
            RETURN;
        END IF;
    END IF;
    v_pushed := queen.sqs_push_v1(p_tenant, q.name, queen.sqs_partition_ids_v1(p_tenant, p_queue_id, p_partitions), p_partitions, p_sizes,
        p_hashes, p_blobs, p_delays, NULL, NULL, q.fifo);
    IF NOT q.fifo THEN
        RETURN;
    END IF;
    r_sequences := ARRAY(
        SELECT s.first + generate_series(0, u.size - 1)
        FROM (SELECT unnest(v_pushed.r_pids), unnest(v_pushed.r_bases), unnest(p_sizes)) AS u (pid, base, size)
        CROSS JOIN LATERAL (SELECT queen.sqs_sequence_v1(p.created_at) + u.base FROM queen.log_partition_of_v1(u.pid) AS p) AS s (first));
    INSERT INTO queen.sqs_dedup AS d (queue_id, key, message_id, sequence, sent_at, epoch)
    SELECT p_queue_id, unnest(p_keys), unnest(p_ids), unnest(r_sequences), now(), q.dedup_epoch ORDER BY 2
    ON CONFLICT (queue_id, key) DO UPDATE
    SET message_id = excluded.message_id, sequence = excluded.sequence, sent_at = excluded.sent_at, epoch = excluded.epoch
    WHERE d.epoch < excluded.epoch OR NOT queen.sqs_dedup_live_v1(d.sent_at);
    GET DIAGNOSTICS v_added = ROW_COUNT;
    IF v_added < cardinality(p_keys) THEN
        RAISE EXCEPTION 'a concurrent send has the same deduplication id' USING ERRCODE = 'serialization_failure';
    END IF;
END
$$;

-- Deletes up to p_limit deduplication ids that have expired, and returns their number. It waits for no lock.
CREATE OR REPLACE FUNCTION queen.sqs_expire_dedup_v1(p_limit INT)
RETURNS INT
LANGUAGE sql VOLATILE
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
    WITH deleted AS (
        DELETE FROM queen.sqs_dedup AS d WHERE d.ctid = ANY (ARRAY(
            SELECT x.ctid FROM queen.sqs_dedup AS x WHERE x.sent_at < now() - INTERVAL '5 minutes' LIMIT p_limit FOR UPDATE SKIP LOCKED))
        RETURNING 1
    )
    SELECT count(*)::INT FROM deleted
$$;
