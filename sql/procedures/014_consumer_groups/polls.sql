-- When each consumer group last sent a pop, which the API calls a poll. Brokers collect their pops in memory and write every few seconds.
--
-- Locks: rows of consumer_polls only. A write takes them in key order, and the purge skips locked rows.

-- Identifies what a pop asked for: a queue, or labels. The other names are empty. The names themselves
-- could exceed the size of an index entry.
CREATE OR REPLACE FUNCTION queen.consumer_poll_target_v1(p_queue TEXT, p_namespace TEXT, p_task TEXT)
RETURNS BIGINT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT hashtextextended(p_queue, hashtextextended(p_namespace, hashtextextended(p_task, 0)))
$$;

-- Records polls from aligned arrays. p_ages says how long ago each happened, so that a broker's clock does not matter.
CREATE OR REPLACE FUNCTION queen.consumer_polls_record_v1(
    p_tenants UUID[], p_groups TEXT[], p_queues TEXT[], p_namespaces TEXT[], p_tasks TEXT[], p_ages INTERVAL[])
RETURNS VOID
LANGUAGE sql VOLATILE
AS $$
    SELECT queen.register_writer_v1();
    -- The next write repeats what a crash loses, so the commit need not wait for the disk or a standby.
    SELECT set_config('synchronous_commit', 'off', TRUE);
    INSERT INTO queen.consumer_polls AS c (tenant_id, consumer_group, target, polled_at)
    SELECT u.tenant, u.name, queen.consumer_poll_target_v1(u.queue, u.namespace, u.task), now() - min(u.age)
    FROM unnest(p_tenants, p_groups, p_queues, p_namespaces, p_tasks, p_ages) AS u (tenant, name, queue, namespace, task, age)
    WHERE NOT EXISTS (SELECT FROM queen.suspended_tenants AS s WHERE s.tenant_id = u.tenant)
    GROUP BY 1, 2, 3
    ORDER BY 1, 2, 3
    ON CONFLICT (tenant_id, consumer_group, target) DO UPDATE SET polled_at = excluded.polled_at
    WHERE c.polled_at NOT BETWEEN excluded.polled_at AND clock_timestamp();
$$;

-- Returns when a group last polled a queue, by its name or by its labels, and whether it counts as polling.
-- Times in the future remain from before the clock was set back.
CREATE OR REPLACE FUNCTION queen.consumer_last_poll_v1(q queen.queues, p_group TEXT)
RETURNS TABLE (r_at TIMESTAMPTZ, r_polling BOOLEAN)
LANGUAGE sql STABLE
AS $$
    SELECT max(c.polled_at), max(c.polled_at) > now() - INTERVAL '15 seconds'
    FROM (VALUES (q.name, '', ''), ('', q.namespace, ''), ('', '', q.task), ('', q.namespace, q.task)) AS t (queue, namespace, task)
    CROSS JOIN LATERAL (
        SELECT x.polled_at FROM queen.consumer_polls AS x
        WHERE x.tenant_id = q.tenant_id AND x.consumer_group = p_group AND x.target = queen.consumer_poll_target_v1(t.queue, t.namespace, t.task)
        OFFSET 0
    ) AS c
    WHERE c.polled_at < now() + INTERVAL '1 minute'
$$;

-- Returns the groups that count as polling a queue by its name, as a member for the result of its deletion. Their
-- next pop creates the queue again. A webhook does not, because it is deleted with the queue. The function is STABLE, so
-- it does not see a deletion in the same statement.
CREATE OR REPLACE FUNCTION queen.consumer_polling_groups_v1(p_queue TEXT, p_tenant UUID)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_strip_nulls(jsonb_build_object('pollingGroups', jsonb_agg(c.consumer_group ORDER BY c.consumer_group COLLATE "C")))
    FROM queen.queues AS q
    JOIN queen.consumer_polls AS c ON c.tenant_id = q.tenant_id AND c.target = queen.consumer_poll_target_v1(q.name, '', '')
    CROSS JOIN LATERAL queen.consumer_last_poll_v1(q, c.consumer_group) AS l
    WHERE q.tenant_id = p_tenant AND q.name = p_queue AND l.r_polling
      AND NOT EXISTS (SELECT FROM queen.webhooks AS w WHERE w.tenant_id = p_tenant AND w.queue = p_queue AND w.consumer_group = c.consumer_group)
$$;

-- Deletes polls that are older than a week, a limited number per call.
CREATE OR REPLACE FUNCTION queen.consumer_polls_purge_v1()
RETURNS VOID
LANGUAGE sql VOLATILE
AS $$
    DELETE FROM queen.consumer_polls AS c
    WHERE c.ctid = ANY (ARRAY(
        SELECT x.ctid FROM queen.consumer_polls AS x
        WHERE x.polled_at NOT BETWEEN now() - INTERVAL '7 days' AND now() + INTERVAL '1 minute'
        LIMIT 100000 FOR UPDATE SKIP LOCKED))
$$;
