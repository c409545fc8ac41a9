-- Storing a dead letter. SQL cannot decode a segment, so the broker reads the message and passes it in.
--
-- Locks: one log_consumers row FOR UPDATE.

-- Stores a dead letter and moves the cursor to its message. The lease, a wait and a halt end, and the
-- next message starts with fresh budgets. The payload may be an envelope under the key p_key_id. In that case
-- p_error is not stored, but its envelope p_sealed_error, with the p_error_cause that the broker has computed (029_dead_letters/causes.sql).
--
-- p_cause is NULL if an ack asked for the dead letter. A repeated call then finds the lease gone or, if
-- no worker is given, the cursor past the message. The other causes need no lease. They take effect only
-- if the cursor still is as the caller saw it, so a repeat, a seek or a second caller stores nothing:
--   skip      p_off must be log_head_v1
--   given up  the claim must have given up the message at p_off
--   late      the message was completed implicitly under p_worker; the cursor and its lease stay as they are
-- With these, a NULL payload means that retention has deleted the message, and no dead letter is stored.
CREATE OR REPLACE FUNCTION queen.log_dlq_head_v3(
    p_partition_id UUID,
    p_group        TEXT,
    p_worker       TEXT,
    p_off          BIGINT,
    p_message_id   UUID,
    p_txn          TEXT,
    p_payload      JSONB,
    p_error        TEXT,
    p_key_id       TEXT,
    p_cause        TEXT DEFAULT NULL,
    p_headers      JSONB DEFAULT NULL,
    p_sealed_error JSONB DEFAULT NULL,
    p_error_cause  TEXT DEFAULT NULL
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    c       queen.log_consumers%ROWTYPE;
    v_store BOOLEAN := p_cause IS NULL OR p_payload IS NOT NULL;
    v_first BIGINT;
    v_head  BIGINT;
    v_error TEXT;
    v_id    UUID;
BEGIN
    PERFORM queen.require_active_partitions_v1(ARRAY[p_partition_id]);
    IF v_store AND p_key_id IS NULL THEN
        PERFORM queen.reject_plaintext_v1()
        FROM queen.log_partition_of_v1(p_partition_id) AS p JOIN queen.queues AS q ON q.id = p.queue_id
        WHERE q.encryption_enabled;
    END IF;
    SELECT * INTO c
    FROM queen.log_consumers AS l
    WHERE queen.log_is_cursor_v1(l, p_partition_id, p_group)
    ORDER BY l.epoch DESC LIMIT 1 FOR UPDATE;
    IF NOT FOUND OR queen.log_partition_deleted_v1(p_partition_id) THEN
        RETURN queen.log_no_cursor_v1(p_partition_id, p_group);
    END IF;

    IF c.given_up_offset = p_off AND p_off > c.committed AND p_cause IS NULL AND hashtext(p_worker) = c.superseded[1] THEN
        NULL; -- a transaction asked for the dead letter, and has ended its lease
    ELSIF p_cause IS NULL THEN
        v_error := queen.log_lease_fault_v1(p_worker, c.worker_id, c.lease_expires_at);
        IF v_error IS NOT NULL THEN
            RETURN queen.log_ack_rejection_v1('lease_lost', v_error);
        ELSIF COALESCE(p_worker, '') = '' AND c.committed >= p_off THEN
            v_error := 'already committed: the cursor moved past this message before this ack';
        ELSIF p_off >= queen.log_stopped_at_v1(c) THEN
            RETURN queen.log_stop_rejection_v1(c);
        END IF;
    ELSIF p_cause = 'late' THEN
        -- A merged range of implicit_acks can cover a dead letter.
        IF NOT p_off <@ queen.log_implicit_acks_v1(c, p_worker)
           OR EXISTS (SELECT FROM queen.log_dlq AS d WHERE d.partition_id = queen.log_pid_v1(p_partition_id) AND d."offset" = p_off AND d.consumer_group = p_group) THEN
            v_error := 'already committed: the cursor moved past this message before this ack';
        END IF;
    ELSE
        SELECT CASE WHEN queen.log_has_ranges_v1(c) THEN NULL -- a claim has assigned the message since the skip began
                    WHEN p_cause = 'skip' THEN queen.log_head_v1(c, p.log_start, least(p.last_offset, c.range_end))
                    WHEN p_cause = 'given up' AND c.given_up_offset > c.committed THEN c.given_up_offset END
        INTO v_head
        FROM queen.log_partition_of_v1(p_partition_id) AS p;
        v_error := CASE WHEN v_head IS DISTINCT FROM p_off THEN 'the message is no longer at the head of the partition' END;
    END IF;
    IF v_error IS NOT NULL THEN
        RETURN queen.log_ack_rejection_v1('already_committed', v_error);
    END IF;

    IF v_store THEN
        INSERT INTO queen.log_dlq
            (partition_id, consumer_group, "offset", message_id, transaction_id, payload, headers, error, sealed_error, cause, key_id, retry_count)
        VALUES (queen.log_pid_v1(p_partition_id), p_group, p_off, p_message_id, p_txn, p_payload, p_headers,
            CASE WHEN p_key_id IS NULL THEN p_error ELSE queen.hidden_error_v1(p_sealed_error) END, p_sealed_error, p_error_cause, p_key_id,
            COALESCE((queen.log_retry_counts_v1(c.committed, c.batch_retry_count, c.retry_counts) ->> p_off::TEXT)::INT, 0))
        RETURNING id INTO v_id;
    END IF;
    IF p_cause = 'late' THEN
        UPDATE queen.log_consumers AS l
        SET implicit_acks = queen.log_implicit_acks_after_v1(c.implicit_acks, int8range(p_off, p_off + 1), '{}', NULL),
            skipped = CASE WHEN EXISTS (SELECT FROM jsonb_array_elements(c.skipped) AS e WHERE p_off BETWEEN (e -> 0)::BIGINT AND (e -> 1)::BIGINT) THEN c.skipped ELSE (
                SELECT jsonb_agg(e ORDER BY e -> 0)
                FROM jsonb_array_elements(queen.log_skipped_after_v1(c.skipped, p_off - 1, p_off, 'dead_letter')) AS e) END
        WHERE l.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(p_partition_id, p_group) AS n);
        RETURN jsonb_build_object('ok', TRUE, 'id', v_id);
    END IF;
    v_first := greatest(c.committed + 1, c.attempt_offset);
    UPDATE queen.log_consumers AS l
    SET committed = greatest(c.committed, p_off), worker_id = NULL, lease_expires_at = NULL, batch_end = NULL,
        attempt_offset = NULL, attempt_count = 0, batch_retry_count = 0, retry_counts = NULL,
        retry_at = queen.log_due_again_v1(c.range_end, greatest(c.committed, p_off)),
        halted_offset = NULL, given_up_offset = NULL, failed_at = NULL, last_error = NULL, sealed_error = NULL, failed_attempts = NULL,
        superseded = queen.log_supersede_v1(l.superseded, l.worker_id),
        limited_until = CASE WHEN p_cause IS NULL AND c.batch_end > p_off THEN queen.log_refund_worker_v1(c, p_off) ELSE c.limited_until END,
        gaps = queen.log_gaps_after_v1(c.gaps, c.committed, p_off),
        -- The ack that asks for a dead letter has recorded these itself.
        implicit_acks = CASE WHEN p_cause = 'skip' AND p_off > v_first AND c.conflated IS NOT TRUE
            THEN queen.log_implicit_acks_after_v1(c.implicit_acks, int8range(v_first, NULL), int8multirange(int8range(v_first, p_off)), NULL)
            ELSE c.implicit_acks END,
        skipped = queen.log_skipped_after_v1(c.skipped, greatest(c.committed, p_off - 1), greatest(c.committed, p_off),
            CASE p_cause WHEN 'skip' THEN 'skip' ELSE 'dead_letter' END),
        total_consumed = c.total_consumed + CASE WHEN c.conflated AND c.batch_end = p_off THEN greatest(p_off - c.committed, 1) ELSE 1 END
    WHERE l.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(p_partition_id, p_group) AS n);
    RETURN jsonb_build_object('ok', TRUE, 'id', v_id);
END
$$;
