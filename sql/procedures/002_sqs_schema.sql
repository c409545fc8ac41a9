-- The tables of the SQS API. 002_sqs_schema_log.sql keeps them in step with the log, and 036_sqs*.sql has
-- the procedures.
--
-- Locks: only those of a SELECT.

-- Reports whether a partition is a message group, and not one of those for messages without a group.
CREATE OR REPLACE FUNCTION queen.sqs_is_group_v1(p_partition TEXT)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE
AS $$
    SELECT p_partition <> ALL ('{Default,sqs-0,sqs-1,sqs-2,sqs-3,sqs-4,sqs-5,sqs-6,sqs-7,sqs-8,sqs-9,sqs-10,sqs-11,sqs-12,sqs-13,sqs-14,sqs-15}')
$$;

-- Lists the open messages by state, for sums over a queue or a partition. Visible ones include those that wait
-- behind another message of their group. The body is a single SELECT, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.sqs_open_v1()
RETURNS TABLE (r_queue_id UUID, r_pid UUID, r_first BIGINT, r_last BIGINT, r_visible BIGINT, r_in_flight BIGINT, r_delayed BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT m.queue_id, m.partition_id, m.first_offset, m.last_offset,
           CASE WHEN NOT s.hidden THEN s.n ELSE 0 END,
           CASE WHEN s.hidden AND m.token IS NOT NULL THEN s.n ELSE 0 END,
           CASE WHEN s.hidden AND m.token IS NULL THEN s.n ELSE 0 END
    FROM queen.sqs_messages AS m
    CROSS JOIN LATERAL (SELECT m.last_offset - m.first_offset + 1, m.visible_at > greatest(statement_timestamp(), m.changed_at)) AS s (n, hidden)
$$;
