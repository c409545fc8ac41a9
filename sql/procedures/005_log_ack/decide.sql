-- Deciding every ack that does not simply commit a whole batch. log_ack_decide_v3 applies the statuses: it completes
-- messages, counts retries, and decides when a partition waits or halts and when a message becomes a dead letter.
--
-- Locks: the caller has called require_active_partitions_v1 or its like, and holds the cursor FOR UPDATE.

-- Reports whether every status means that its message is completed. No statuses mean the same.
CREATE OR REPLACE FUNCTION queen.log_all_completed_v1(p_statuses TEXT[])
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE
AS $$
    SELECT (p_statuses <@ ARRAY['', 'completed', 'success', 'acked', 'ok']) IS NOT FALSE
$$;

-- Applies an ack to the cursor c, whose row the caller has locked and read. p_offs has the offset of each item, or what
-- log_ack_locate_v1 returns in its place. Completing an offset completes everything below it.
--
-- The lowest item with a signal (dlq, unprocessable, failed or retry, in that precedence at one offset) stops the cursor
-- below itself and decides what happens to the lease. Without a signal, the lease ends with its batch, unless
-- p_keep_lease says whether it stays.
--
-- Messages that are completed without an item are recorded, because their failure may still arrive. A caller that has
-- completed every message up to its item passes their number in p_count instead.
--
-- Without a leased batch, the cursor passes only messages that an item completes, since any other may have failed.
-- An ack is then rejected if it names a message that was never delivered, a halted one, or one behind that.
-- Under a lease, an ack that names none may come from the worker before. It does not complete a failed message implicitly,
-- until a lease has expired on that: a worker that acknowledges only the ends of its batches must get on.
--
-- p_delays (milliseconds), p_errors and their envelopes p_sealed are aligned with the items, or NULL. If the partition now waits
-- or is halted, the result has "delayMs" or "halted", and the names of the queue and the partition.
--
-- In a range, only the message that fails or is retried stays behind. The others go to new ranges.
--
-- A conflated lease consists of the message at batch_end. When it is settled, "conflated" is the number
-- of offsets skipped before it. Its retry count carries over to the message that replaces it.
--
-- "effects" reports the outcome of each item, and is omitted if all were completed: applied, head (the
-- signal that took effect), unapplied (at or after that signal), noop (completed, at or below the
-- cursor), stale (a signal at or below the cursor), mismatched, outside or unresolved.
--
-- queen.ack calls this function with the owner's rights, so the types of its variables are qualified (invariant application-rights).
CREATE OR REPLACE FUNCTION queen.log_ack_decide_v3(
    c            queen.log_consumers,
    p_worker     TEXT,
    p_offs       BIGINT[],
    p_statuses   TEXT[] DEFAULT NULL,
    p_delays     INTEGER[] DEFAULT NULL,
    p_errors     TEXT[] DEFAULT NULL,
    p_sealed     JSONB DEFAULT NULL,
    p_count      INTEGER DEFAULT NULL,
    p_keep_lease BOOLEAN DEFAULT NULL
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    f             pg_catalog.record;
    v_error       pg_catalog.text;
    v_kinds       pg_catalog.text[];
    v_signal      pg_catalog.text;
    v_signal_off  BIGINT;
    v_head        BIGINT;
    v_awaited     BIGINT;
    v_first       BIGINT; -- the first delivered message that is not acknowledged
    v_failed      BIGINT; -- the first failed message that the ack may not pass
    v_last        BIGINT;
    v_implicit    pg_catalog.int8multirange;
    v_queue       queen.queues;
    v_partition   pg_catalog.text;
    v_delay       INT;
    v_counts      pg_catalog.jsonb;
    v_retries     INT := 0;
    v_max_retries INT;
    v_action      pg_catalog.text := 'advance';
    v_end         BOOLEAN;
    v_new         BIGINT;
    v_delta       BIGINT;
    v_consumed    BIGINT;
    v_skipped     BIGINT;
    v_result      pg_catalog.jsonb := '{}';
BEGIN
    IF c.partition_id IS NULL OR queen.log_partition_deleted_v1(c.partition_id) THEN
        RETURN queen.log_ack_rejection_v1('consumer_not_found', 'consumer not found');
    END IF;
    v_error := queen.log_lease_fault_v1(p_worker, c.worker_id, c.lease_expires_at);
    IF v_error IS NOT NULL THEN
        RETURN queen.log_ack_rejection_v1('lease_lost', v_error, queen.log_stop_reason_v1(c));
    END IF;

    IF c.batch_end IS NULL THEN
        IF queen.log_stopped_at_v1(c) <= ANY (p_offs) THEN
            RETURN queen.log_stop_rejection_v1(c);
        ELSIF greatest(c.committed, c.delivered_end) < ANY (p_offs) THEN
            RETURN queen.log_ack_rejection_v1('not_leased',
                'no leased batch: this consumerGroup has not received the message; name the group that popped it, or seek to skip it');
        END IF;
        v_awaited := CASE WHEN c.retry_at IS NOT NULL AND c.failed_offset > c.committed THEN c.failed_offset END;
    END IF;
    v_first := greatest(c.committed + 1, CASE WHEN c.conflated THEN c.batch_end ELSE c.attempt_offset END);
    v_counts := queen.log_retry_counts_v1(c.committed, c.batch_retry_count, c.retry_counts);
    IF v_counts <> '{}' AND COALESCE(p_worker, '') = '' AND p_count IS NULL
       AND c.batch_end IS NOT NULL AND c.expiries IS NULL AND c.conflated IS NOT TRUE THEN
        SELECT min(k::BIGINT) INTO v_failed FROM jsonb_object_keys(v_counts) AS k WHERE k::BIGINT >= v_first AND (k::BIGINT = ANY (p_offs)) IS NOT TRUE;
    END IF;

    IF cardinality(p_offs) > 0 AND c.batch_end IS NOT NULL AND v_failed IS NULL AND 0 <= ALL (p_offs)
       AND queen.log_all_completed_v1(p_statuses) THEN
        -- Fast path for the usual case: every item is completed and lies in the batch.
        v_new := p_offs[1];
        IF cardinality(p_offs) > 1 THEN
            SELECT max(u.off) INTO v_new FROM unnest(p_offs) AS u (off);
        END IF;
    ELSE
        IF c.range_end IS NOT NULL THEN
            -- A message below a range may be open in another, and only a lease says that it was in this one.
            IF COALESCE(p_worker, '') = '' AND -1 = ANY (p_offs)
               AND EXISTS (SELECT FROM queen.log_ranges_v1(queen.log_pid_v1(c.partition_id), c.consumer_group) AS r
                           WHERE r.range_end > r.committed AND r.committed < c.committed) THEN
                p_offs := array_replace(p_offs, -1::BIGINT, NULL);
            END IF;
        END IF;
        -- Classify each status as 'ok', a signal, or NULL if it is unknown.
        SELECT array_agg(CASE
                   WHEN queen.log_all_completed_v1(ARRAY[COALESCE(u.status, '')]) THEN 'ok'
                   WHEN u.status IN ('failed', 'dlq', 'unprocessable', 'retry') THEN u.status
               END ORDER BY u.ord)
        INTO v_kinds
        FROM unnest(p_offs, p_statuses) WITH ORDINALITY AS u (off, status, ord);

        SELECT u.kind, u.off, u.ord INTO v_signal, v_signal_off, v_head
        FROM unnest(v_kinds, p_offs) WITH ORDINALITY AS u (kind, off, ord)
        WHERE u.off >= 0 AND u.kind <> 'ok'
        ORDER BY u.off, array_position(ARRAY['dlq', 'unprocessable', 'failed', 'retry'], u.kind), u.ord
        LIMIT 1;
        IF c.batch_end IS NULL THEN
            SELECT least(v_signal_off, lower(int8multirange(int8range(v_first, NULL)) - COALESCE(range_agg(int8range(u.off, u.off + 1)), '{}')))
            INTO v_signal_off
            FROM unnest(v_kinds, p_offs) AS u (kind, off) WHERE u.off >= 0 AND u.kind = 'ok';
        END IF;

        SELECT COALESCE(max(i.off) FILTER (WHERE i.effect = 'applied'), c.committed),
               jsonb_build_object('effects', jsonb_agg(i.effect ORDER BY i.ord))
        INTO v_new, v_result
        FROM (
            SELECT u.off, u.ord, CASE
                WHEN u.off IS NULL THEN 'unresolved'
                WHEN u.off = -3 THEN 'outside'
                WHEN u.off = -2 THEN 'mismatched'
                WHEN u.off = -1 AND u.kind = 'ok' THEN 'noop'
                WHEN u.off = -1 AND u.kind <> 'ok' THEN 'stale'
                WHEN u.ord = v_head AND c.batch_end IS NOT NULL THEN 'head'
                WHEN u.kind = 'ok' AND (u.off > least(v_signal_off - 1, v_failed)) IS NOT TRUE THEN 'applied'
                ELSE 'unapplied' END AS effect
            FROM unnest(v_kinds, p_offs) WITH ORDINALITY AS u (kind, off, ord)
        ) AS i;
    END IF;
    v_delta := greatest(v_new - c.committed, 0);
    v_consumed := COALESCE(p_count, greatest(v_new - v_first + 1, 0));

    -- Decide what happens to the leased batch.
    IF c.batch_end IS NOT NULL THEN
        IF v_signal IS NOT NULL THEN
            IF c.conflated THEN
                SELECT COALESCE(jsonb_object_agg(v_signal_off, m.n) FILTER (WHERE m.n > 0), '{}') INTO v_counts
                FROM (SELECT max(e.value::INT) AS n FROM jsonb_each(v_counts) AS e WHERE e.key::BIGINT > c.committed) AS m;
            END IF;
            v_retries := COALESCE((v_counts ->> v_signal_off::TEXT)::INT, 0);
            SELECT q AS queue, p.name INTO f
            FROM queen.log_partition_of_v1(c.partition_id) AS p JOIN queen.queues AS q ON q.id = p.queue_id;
            v_queue := queen.log_group_options_v1(f.queue, c.consumer_group);
            v_partition := f.name;
        END IF;
        v_action := CASE
            WHEN v_signal IS NULL AND v_new >= c.batch_end THEN 'complete'
            WHEN v_signal IS NULL THEN 'advance'
            WHEN v_signal = 'retry' THEN 'release'
            WHEN v_signal = 'unprocessable' AND v_queue.on_exhausted = 'halt' THEN 'halt'
            WHEN v_signal IN ('dlq', 'unprocessable') THEN 'dead_letter'
            WHEN v_retries < COALESCE(v_queue.retry_limit, 3) THEN 'count_retry'
            WHEN v_queue.on_exhausted = 'halt' THEN 'halt'
            WHEN (v_queue.dead_letter_queue OR v_queue.dlq_after_max_retries) IS NOT FALSE THEN 'dead_letter'
            ELSE 'drop'
        END;
    END IF;
    v_end := COALESCE(NOT p_keep_lease, v_action NOT IN ('advance', 'dead_letter'));

    v_last := CASE WHEN v_action IN ('dead_letter', 'drop') THEN v_signal_off ELSE v_new END;
    IF v_last > v_first AND c.batch_end IS NOT NULL AND p_count IS NULL THEN
        SELECT int8multirange(int8range(v_first, v_last)) - range_agg(int8range(u.off, u.off + 1)) INTO v_implicit
        FROM unnest(p_offs) AS u (off) WHERE u.off >= 0;
        IF NOT isempty(v_implicit) THEN
            c.implicit_acks := queen.log_implicit_acks_after_v1(c.implicit_acks, int8range(v_first, NULL), v_implicit, c.worker_id);
        END IF;
    END IF;

    IF v_action = 'count_retry' THEN
        v_counts := v_counts || jsonb_build_object(v_signal_off::TEXT, v_retries + 1);
    ELSIF v_action = 'drop' THEN
        c.gaps := queen.log_gaps_after_v1(c.gaps, v_new, v_signal_off);
        v_new := v_signal_off;
        v_consumed := v_consumed + 1;
    END IF;
    IF v_action IN ('count_retry', 'release') THEN
        v_delay := CASE WHEN v_signal = 'failed' THEN queen.log_failure_delay_v1(v_queue, c.consumer_group, v_retries, p_delays[v_head]) ELSE p_delays[v_head] END;
    END IF;
    IF queen.log_may_limit_v1(v_queue) AND v_end THEN
        -- A retry without a delay hands its own message back too, but every message with an error was begun.
        c.limited_until := queen.log_refund_worker_v1(c, GREATEST(
            v_signal_off - (v_signal = 'retry' AND p_delays[v_head] IS NULL)::INT,
            (SELECT max(u.off) FROM unnest(p_offs, p_errors) AS u (off, error) WHERE u.off >= v_signal_off AND u.error <> '')));
    END IF;
    IF v_action = 'release' AND c.concurrent AND (c.conflated OR v_signal_off = c.attempt_offset) AND v_delay IS NULL
       AND COALESCE(array_to_string(p_errors, ''), '') = '' THEN
        -- No handler has begun the batch. Its next delivery would otherwise look like one after a crash.
        c.attempt_count := greatest(c.attempt_count - 1, 0);
    END IF;
    IF v_counts <> '{}' THEN
        SELECT jsonb_object_agg(e.key, e.value), max(e.value::INT) INTO v_counts, v_max_retries
        FROM jsonb_each(v_counts) AS e
        WHERE e.key::BIGINT > v_new;
    END IF;

    IF c.conflated AND v_action IN ('complete', 'dead_letter', 'drop') THEN
        v_skipped := greatest(c.batch_end - c.committed - 1, 0);
        v_result := v_result || jsonb_build_object('conflated', v_skipped);
    END IF;

    IF v_action = 'halt' OR v_delay IS NOT NULL THEN
        c.failed_at := clock_timestamp();
        c.failed_offset := v_signal_off;
        c.retry_at := c.failed_at + v_delay * INTERVAL '1 millisecond';
        c.halted_offset := CASE WHEN v_action = 'halt' THEN v_signal_off END;
        -- attempt_count belongs to the first message of the batch.
        c.failed_attempts := greatest(v_retries + 1, CASE WHEN c.conflated OR v_signal_off = c.attempt_offset THEN c.attempt_count END);
        SELECT * INTO c.last_error, c.sealed_error FROM queen.log_failure_error_v1(c.partition_id, p_errors, p_sealed, v_head);
        v_result := v_result || jsonb_build_object('halted', v_action = 'halt', 'delayMs', COALESCE(v_delay, 0),
            'queue', v_queue.name, 'partition', v_partition);
    ELSIF v_new >= v_awaited THEN
        c.retry_at := NULL;
        c.failed_at := NULL;
        c.failed_attempts := NULL;
        c.last_error := NULL;
        c.sealed_error := NULL;
        v_result := v_result || '{"waitEnded": true}';
    END IF;

    IF c.range_end IS NOT NULL AND v_end THEN
        IF v_action IN ('count_retry', 'release', 'halt') THEN
            PERFORM queen.log_split_range_v1(c, v_new, v_signal_off, v_signal_off);
            v_new := v_signal_off - 1;
            c.range_end := v_signal_off;
            c.delivered_end := v_signal_off;
        END IF;
        IF v_action <> 'halt' AND v_delay IS NULL THEN
            c.retry_at := queen.log_due_again_v1(c.range_end, v_new);
        END IF;
    END IF;

    IF v_action <> 'advance' OR v_delta > 0 OR v_end THEN
        UPDATE queen.log_consumers AS l
        SET committed = v_new, progress_at = CASE WHEN v_new > l.committed AND NOT v_end THEN clock_timestamp() ELSE l.progress_at END,
            -- log_dlq_head_v3 counts a dead letter, and what its lease has skipped.
            total_consumed = c.total_consumed + v_consumed + CASE WHEN v_action <> 'dead_letter' THEN COALESCE(v_skipped, 0) ELSE 0 END,
            skipped = CASE WHEN v_action = 'drop' THEN queen.log_skipped_after_v1(l.skipped, v_new - 1, v_new, 'dropped') ELSE l.skipped END,
            worker_id = CASE WHEN NOT v_end THEN c.worker_id END,
            batch_end = CASE WHEN NOT v_end THEN c.batch_end END,
            superseded = queen.log_supersede_v1(c.superseded, CASE WHEN v_end AND v_action <> 'complete' THEN c.worker_id END),
            -- The lease must last until log_dlq_head_v3 is called. An ack that names no lease may
            -- find one that has expired but has not been claimed again.
            lease_expires_at = CASE
                WHEN v_action = 'dead_letter' THEN greatest(c.lease_expires_at, clock_timestamp() + INTERVAL '10 seconds')
                WHEN NOT v_end THEN c.lease_expires_at END,
            batch_retry_count = COALESCE(v_max_retries, 0),
            retry_counts = NULLIF(v_counts, '{}'), limited_until = c.limited_until, gaps = c.gaps, implicit_acks = c.implicit_acks,
            attempt_offset = CASE WHEN v_action <> 'complete' THEN c.attempt_offset END,
            attempt_count = CASE WHEN v_action <> 'complete' THEN c.attempt_count ELSE 0 END,
            retry_at = c.retry_at, halted_offset = c.halted_offset, failed_offset = c.failed_offset, failed_at = c.failed_at,
            failed_attempts = c.failed_attempts, last_error = c.last_error, sealed_error = c.sealed_error,
            range_end = c.range_end, delivered_end = c.delivered_end, writes = l.writes + 1, epoch = queen.log_epoch_v1(l.writes)
        WHERE l.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(c.partition_id, c.consumer_group) AS n);
    END IF;

    RETURN v_result || jsonb_build_object('ok', TRUE, 'acked', COALESCE(p_count, v_delta), 'released', v_end) || CASE v_action
        WHEN 'dead_letter' THEN jsonb_build_object('dlq', TRUE, 'off', v_signal_off,
            'partitionId', c.partition_id, 'group', c.consumer_group, 'worker', c.worker_id)
        WHEN 'drop' THEN jsonb_build_object('dropped', TRUE, 'off', v_signal_off)
        ELSE jsonb_build_object('off', v_new) END;
END
$$;
