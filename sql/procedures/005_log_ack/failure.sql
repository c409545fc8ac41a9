-- What follows a failure: the message at which a partition waits or has stopped.
-- log_ack_decide_v3 applies these rules.
--
-- Locks: none.

-- Returns the offset that no ack may reach, or NULL if there is none: that of a halted message, or of one
-- that is given up and not yet a dead letter. Such a cursor has no lease, so acks by offset need no check.
CREATE OR REPLACE FUNCTION queen.log_stopped_at_v1(c queen.log_consumers)
RETURNS BIGINT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT COALESCE(c.halted_offset, CASE WHEN c.given_up_offset > c.committed THEN c.given_up_offset END)
$$;

-- Explains to a consumer why no ack may reach log_stopped_at_v1. Returns NULL if there is no such offset.
CREATE OR REPLACE FUNCTION queen.log_stop_reason_v1(c queen.log_consumers)
RETURNS TEXT
LANGUAGE sql STABLE
AS $$
    SELECT CASE
        WHEN c.halted_offset IS NOT NULL THEN format(
            'partition halted: no ack passes the message at offset %s until the partition is resumed or the message is skipped', c.halted_offset)
        WHEN c.given_up_offset > c.committed THEN format('%sno ack passes the message at offset %s, which becomes a dead letter',
            CASE WHEN c.expired_offset = c.given_up_offset THEN 'maxDeliveries reached: ' END, c.given_up_offset) END
$$;

-- Returns the result of an ack that reaches log_stopped_at_v1.
CREATE OR REPLACE FUNCTION queen.log_stop_rejection_v1(c queen.log_consumers)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT queen.log_ack_rejection_v1(CASE WHEN c.halted_offset IS NULL THEN 'message_given_up' ELSE 'partition_halted' END, queen.log_stop_reason_v1(c))
$$;

-- Returns the offset of the message that holds a group up in a partition, or NULL if nothing is
-- pending. That is the message that failed, or else the next one to acknowledge. c is NULL for a
-- group without a cursor.
CREATE OR REPLACE FUNCTION queen.log_head_v1(c queen.log_consumers, p_log_start BIGINT, p_last_offset BIGINT)
RETURNS BIGINT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT CASE
        WHEN queen.log_stopped_at_v1(c) > c.committed THEN queen.log_stopped_at_v1(c)
        WHEN c.retry_at IS NOT NULL AND c.failed_offset > c.committed THEN c.failed_offset
        WHEN c.conflated AND c.batch_end > c.committed THEN c.batch_end
        WHEN greatest(c.committed + 1, p_log_start) <= p_last_offset THEN greatest(c.committed + 1, p_log_start) END
$$;

-- Returns the queue options that decide what follows a failure, for the views of a queue and of a message.
CREATE OR REPLACE FUNCTION queen.queue_failure_options_v1(p_queue queen.queues)
RETURNS JSONB
LANGUAGE sql IMMUTABLE
AS $$
    SELECT jsonb_build_object(
        'retryBackoff', p_queue.retry_backoff,
        'retryMaxDelay', p_queue.retry_max_delay,
        'maxDeliveries', p_queue.max_deliveries,
        'onExhausted', p_queue.on_exhausted)
$$;
