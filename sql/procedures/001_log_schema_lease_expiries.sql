-- Counting the leases that expire in a row without progress, as with a handler that is slower than its lease. Nothing
-- happens when a lease expires, so the claim that takes it over counts it. maxDeliveries has counts of its own.
--
-- Locks: only those of a SELECT.

-- Returns how many leases of a cursor have expired in a row, including one that nobody has taken over yet. The bodies in
-- this file are single expressions or SELECTs, so that the planner inlines them.
CREATE OR REPLACE FUNCTION queen.log_expiries_v1(c queen.log_consumers)
RETURNS INTEGER
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN c.attempt_offset > c.committed THEN COALESCE(c.expiries, 0) + (c.lease_expires_at < now() IS TRUE)::INT ELSE 0 END
$$;

-- Reports whether the lease of a cursor keeps expiring. A restart of a consumer can cause one or two expiries.
CREATE OR REPLACE FUNCTION queen.log_expiring_v1(c queen.log_consumers)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT c.expiries IS NOT NULL AND queen.log_expiries_v1(c) >= 3 AND c.halted_offset IS NULL AND (c.retry_at > now()) IS NOT TRUE
$$;

-- Says what is wrong with such a cursor, and what to do.
CREATE OR REPLACE FUNCTION queen.log_expiring_text_v1(c queen.log_consumers)
RETURNS TEXT
LANGUAGE sql STABLE
AS $$
    SELECT format('the lease has expired %s times in a row without an ack: extend the lease while the handler works, raise leaseTime, '
        'or pop fewer messages; maxDeliveries gives such a message up', queen.log_expiries_v1(c))
$$;

-- Lists the cursors whose leases keep expiring, unless they are paused or retention has deleted their batch.
CREATE OR REPLACE FUNCTION queen.log_expiring_cursors_v1()
RETURNS TABLE (r_tenant UUID, r_queue_id UUID, r_queue TEXT, r_group TEXT, r_pid UUID, r_partition TEXT, r_expiries INTEGER)
LANGUAGE sql STABLE
AS $$
    SELECT q.tenant_id, q.id, q.name::TEXT, c.consumer_group, p.id, p.name, queen.log_expiries_v1(c)
    FROM queen.log_consumers AS c
    JOIN queen.log_partitions AS p ON p.id = c.partition_id
    JOIN queen.queues AS q ON q.id = p.queue_id
    WHERE queen.log_expiring_v1(c) AND c.attempt_offset >= p.log_start
      AND (q.has_pauses AND queen.log_paused_until_v1(q.id, c.consumer_group, p.name) > now()) IS NOT TRUE
$$;
