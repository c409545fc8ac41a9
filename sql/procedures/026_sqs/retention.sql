-- How the MessageRetentionPeriod of an SQS queue relates to its options (invariant sqs-retention).
--
-- In a queue that CreateQueue made, it is retentionSeconds. If that rule is off, or the queue was native first, the queue has
-- a period of its own. That ends a message only for SQS consumers (036_sqs_expiry.sql), and the log keeps it until the native
-- groups have read it too. In a queue that was native first, only the options delete from the log.
--
-- Locks: only those of a SELECT.

-- Returns the age at which the options of a queue delete unread messages, or NULL.
CREATE OR REPLACE FUNCTION queen.queue_max_age_v1(q queen.queues)
RETURNS INT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT least(CASE WHEN q.retention_enabled AND q.retention_seconds > 0 THEN q.retention_seconds END,
                 CASE WHEN q.max_wait_time_seconds > 0 THEN q.max_wait_time_seconds END)
$$;

-- Returns the period of its own that an SQS queue has, or NULL.
CREATE OR REPLACE FUNCTION queen.sqs_own_period_v1(q queen.queues, s queen.sqs_queues)
RETURNS INT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT CASE WHEN (q.retention_enabled AND q.retention_seconds > 0) IS NOT TRUE THEN COALESCE((s.attributes ->> 'MessageRetentionPeriod')::INT, 1209600)
                WHEN s.adopted THEN (s.attributes ->> 'MessageRetentionPeriod')::INT END
$$;

-- Returns the time before which that period has ended the messages of a queue, or NULL. Those that were stored
-- before retention_since get a whole period from then.
CREATE OR REPLACE FUNCTION queen.sqs_own_cutoff_v1(p_queue_id UUID)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN (
        SELECT c.at FROM queen.queues AS q, queen.sqs_queues AS s, LATERAL (SELECT now() - make_interval(secs => queen.sqs_own_period_v1(q, s))) AS c (at)
        WHERE q.id = p_queue_id AND s.queue_id = p_queue_id AND s.retention_since < c.at
          AND (queen.queue_max_age_v1(q) <= queen.sqs_own_period_v1(q, s)) IS NOT TRUE);
END
$$;
