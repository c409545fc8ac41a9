-- maxDeliveries: finding the message whose leases keep expiring, and giving it up. Nothing happens when
-- a lease expires, so the next claim does this work. An ack that comes first ends the lease, which then
-- does not count. All state is keyed by offset, so acks need not reset it.
--
-- Locks: the caller holds the cursor.

-- Reports whether a claim must call log_check_deliveries_v1 for a cursor that it has locked. Any lease
-- on such a cursor has expired. The body is a single expression, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_suspect_v1(p_max_deliveries INTEGER, c queen.log_consumers)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE
AS $$
    SELECT c.given_up_offset > c.committed OR p_max_deliveries > 0 AND (c.worker_id IS NOT NULL OR c.suspect_end > c.committed)
$$;

-- Counts the expired lease of a cursor, and gives a message up once maxDeliveries of its leases have
-- expired. SQL cannot read a segment, so a message for the dead-letter queue is only marked. The
-- result tells the claim what to do:
--   updated   read the cursor again
--   alone     deliver one message, in a response of its own
--   given up  skip the partition and report it, so that a broker stores the dead letter
CREATE OR REPLACE FUNCTION queen.log_check_deliveries_v1(p_pid UUID, p_group TEXT)
RETURNS TEXT
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    c           queen.log_consumers%ROWTYPE;
    q           queen.queues%ROWTYPE;
    v_queue     UUID;
    v_start     BIGINT;
    v_exhausted BOOLEAN;
BEGIN
    SELECT * INTO STRICT c FROM queen.log_consumer_of_v1(p_pid, p_group);
    IF c.given_up_offset > c.committed THEN
        -- As in log_due_at_v1, only another broker may be able to store the dead letter.
        UPDATE queen.log_consumers AS l SET retry_at = clock_timestamp() + INTERVAL '1 second'
        WHERE c.range_end IS NOT NULL AND l.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(p_pid, p_group) AS n);
        RETURN 'given up';
    END IF;
    SELECT p.queue_id, p.log_start INTO v_queue, v_start FROM queen.log_partition_of_v1(p_pid) AS p;
    SELECT * INTO q FROM queen.queues AS x WHERE x.id = v_queue;

    IF c.worker_id IS NOT NULL THEN
        c.expiries := COALESCE(c.expiries, 0) + 1;
        c.first_expiry_at := COALESCE(c.first_expiry_at, c.lease_expires_at);
        c.suspect_end := GREATEST(c.suspect_end, c.batch_end);
        IF c.alone THEN
            c.expired_count := CASE WHEN c.expired_offset = c.batch_end THEN c.expired_count + 1 ELSE 1 END;
            c.expired_offset := c.batch_end;
        END IF;
    END IF;
    v_exhausted := c.expired_offset > c.committed AND c.expired_offset >= v_start AND c.expired_count >= NULLIF(q.max_deliveries, 0);
    IF c.worker_id IS NULL AND v_exhausted IS NOT TRUE THEN
        RETURN 'alone';
    END IF;

    IF v_exhausted THEN
        c.failed_at := clock_timestamp();
        c.failed_attempts := c.expired_count;
        c.sealed_error := NULL;
        c.last_error := format('maxDeliveries (%s) reached: the lease of this message expired %s without an ack',
            q.max_deliveries, CASE c.expired_count WHEN 1 THEN '1 time' ELSE c.expired_count || ' times' END);
        IF q.on_exhausted = 'halt' THEN
            c.halted_offset := c.expired_offset;
        ELSIF COALESCE(q.dead_letter_queue, TRUE) OR COALESCE(q.dlq_after_max_retries, TRUE) THEN
            c.given_up_offset := c.expired_offset;
        ELSE
            c.committed := c.expired_offset;
            c.skipped := queen.log_skipped_after_v1(c.skipped, c.committed - 1, c.committed, 'dropped');
            c.total_consumed := c.total_consumed + 1;
            c.batch_retry_count := 0;
        END IF;
    END IF;
    UPDATE queen.log_consumers AS l
    SET worker_id = NULL, batch_end = NULL, lease_expires_at = NULL, superseded = queen.log_supersede_v1(l.superseded, l.worker_id),
        suspect_end = c.suspect_end, expired_offset = c.expired_offset, expired_count = c.expired_count,
        expiries = CASE WHEN v_exhausted IS NOT TRUE THEN c.expiries END, first_expiry_at = CASE WHEN v_exhausted IS NOT TRUE THEN c.first_expiry_at END,
        failed_at = c.failed_at, failed_attempts = c.failed_attempts, last_error = c.last_error, sealed_error = c.sealed_error,
        halted_offset = c.halted_offset, given_up_offset = c.given_up_offset,
        retry_at = CASE WHEN c.range_end IS NULL OR c.range_end > c.committed AND c.halted_offset IS NULL THEN l.retry_at END,
        committed = c.committed, skipped = c.skipped, total_consumed = c.total_consumed, batch_retry_count = c.batch_retry_count
    WHERE l.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(p_pid, p_group) AS n);
    RETURN 'updated';
END
$$;

-- Describes the given-up messages of the partitions that a claim reported, as a member of its report.
CREATE OR REPLACE FUNCTION queen.log_given_up_v1(p_pids UUID[], p_group TEXT)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    RETURN (
        SELECT jsonb_build_object('givenUp', jsonb_agg(jsonb_build_object(
                   'queue', (p.queue).name, 'partition', p.name, 'partitionId', x.pid, 'offset', c.given_up_offset, 'error', c.last_error)))
        FROM unnest(p_pids) AS x (pid)
        CROSS JOIN LATERAL queen.log_candidate_v1(x.pid, NULL, NULL) AS p
        CROSS JOIN LATERAL queen.log_consumer_of_v1(x.pid, p_group) AS c);
END
$$;
