-- The positions of consumer groups: where each group stands in each partition that it reads, whether
-- or not it has a cursor there yet.
--
-- Locks: only those of a SELECT.

-- Returns one row for each group and partition of a tenant. Each of the other parameters filters
-- unless it is NULL.
--
-- r_since is when the message at r_next was written, if that is known without reading a segment, and
-- r_bound is a lower bound of that time. As in log_stuck_v1, a pause of the whole group marks only
-- the partitions with pending messages. The body is a single SELECT so that the planner inlines it;
-- callers need custom plans, which drop the unused filters.
CREATE OR REPLACE FUNCTION queen.log_positions_v1(p_tenant UUID, p_queue_id UUID, p_group TEXT, p_pid UUID)
RETURNS TABLE (
    r_queue_id UUID,
    r_group    TEXT,
    r_pid      UUID,
    r_name     TEXT,
    r_next     BIGINT,
    r_pending  BIGINT,
    r_since    TIMESTAMPTZ,
    r_bound    TIMESTAMPTZ,
    r_consumed BIGINT,
    r_state    TEXT
)
LANGUAGE sql STABLE
AS $$
    SELECT l.r_queue_id, l.r_group, l.r_pid, l.r_name, l.r_next, l.r_pending,
           CASE WHEN l.r_next = l.r_log_start THEN l.r_oldest END, COALESCE(l.r_oldest, '-infinity'),
           l.r_consumed,
           CASE WHEN l.r_halted THEN 'halted'
                WHEN z.id IS NOT NULL OR g.id IS NOT NULL AND l.r_pending > 0 THEN 'paused'
                WHEN l.r_retry_at > now() THEN 'waiting'
                WHEN l.r_leased_until > now() THEN 'leased'
                WHEN l.r_pending > 0 THEN 'pending'
                ELSE 'caught_up' END
    FROM queen.log_readers_v3() AS l
    LEFT JOIN queen.log_pauses AS z
        ON z.queue_id = l.r_queue_id AND z.consumer_group = l.r_group AND z.partition_name = queen.log_user_name_v1(l.r_name)
       AND z.paused_until > now()
    LEFT JOIN queen.log_pauses AS g
        ON g.queue_id = l.r_queue_id AND g.consumer_group = l.r_group AND g.partition_name IS NULL AND g.paused_until > now()
    WHERE l.r_tenant = p_tenant AND (p_queue_id IS NULL OR l.r_queue_id = p_queue_id)
      AND (p_group IS NULL OR l.r_group = p_group) AND (p_pid IS NULL OR l.r_pid = p_pid)
$$;

-- Describes one row of log_positions_v1 in full. The attempts, retries and error are those of the
-- message that a skip would dead-letter.
CREATE OR REPLACE FUNCTION queen.log_position_json_v1(q queen.queues, p_group TEXT, p_pid UUID, p_next BIGINT, p_state TEXT)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
DECLARE
    p           queen.log_partitions;
    c           queen.log_consumers;
    v_conflates BOOLEAN := queen.log_conflates_v1(q.tenant_id, q.id, p_group) IS TRUE;
    v_head      BIGINT;
    v_pending   BIGINT;
    v_state     TEXT;
    v_since     TIMESTAMPTZ;
    v_lag_since TIMESTAMPTZ;
    v_until     TIMESTAMPTZ;
    v_retries   INTEGER;
    v_leased    BOOLEAN;
    v_failed    BOOLEAN;
    v_members   JSONB;
BEGIN
    SELECT * INTO p FROM queen.log_partitions AS x WHERE x.id = p_pid;
    SELECT * INTO c FROM queen.log_consumers AS x WHERE x.partition_id = p_pid AND x.consumer_group = p_group;
    v_members := jsonb_build_object('totalConsumed', COALESCE(queen.log_total_consumed_v1(c), 0));
    IF queen.log_unordered_v1(p_pid) THEN
        SELECT v_members || jsonb_build_object('leasedMessages', COALESCE(s.r_leased, 0), 'heldMessages', s.r_held) INTO v_members
        FROM queen.log_range_sums_v1(p_pid, p_group) AS s;
    END IF;
    c := queen.log_shown_v1(c);
    c.committed := COALESCE(c.committed, p_next - 1);
    c.consumer_group := p_group;
    v_head := queen.log_skip_offset_v1(q, p, c, v_conflates);
    v_since := CASE WHEN p_next <= p.last_offset THEN queen.log_oldest_pending_at_v1(p_pid, p_next) END;
    v_until := queen.log_held_until_v2(q.id, q.has_pauses OR q.has_limits, p_group, p.name, c);
    v_retries := queen.log_retry_counts_v1(c.committed, c.batch_retry_count, c.retry_counts) ->> v_head::TEXT;
    v_leased := c.lease_expires_at > now();
    v_failed := num_nonnulls(c.halted_offset, c.retry_at) > 0 AND c.failed_at IS NOT NULL;
    v_pending := (SELECT f.r_pending FROM queen.log_pending_v1(p.id, p.log_start, p.last_offset, p.replay_end, p_group, p_next - 1) AS f);
    v_lag_since := v_since;
    IF q.has_sqs AND p_group = '__sqs__' THEN
        v_head := NULL; -- this group cannot skip
        SELECT b.r_pending, b.r_since, CASE WHEN p_state = 'pending' AND b.r_in_flight > 0 THEN 'leased' END INTO v_pending, v_lag_since, v_state
        FROM queen.sqs_group_backlog_v1(p_group, p_pid, p_next, v_pending) AS b;
    END IF;
    RETURN v_members || queen.log_name_json_v1('partition', p.name) || jsonb_build_object(
        'consumerGroup', p_group,
        'partitionId', p.id,
        'state', COALESCE(v_state, p_state),
        'hasCursor', c.partition_id IS NOT NULL,
        'nextOffset', p_next,
        'pending', COALESCE(v_pending, 0),
        'nextMessageAt', queen.iso_ms_v1(v_since),
        'lagSeconds', queen.seconds_since_v1(v_lag_since),
        'leaseExpiresAt', CASE WHEN v_leased THEN queen.iso_ms_v1(c.lease_expires_at) END,
        'leaseEndOffset', CASE WHEN v_leased THEN c.batch_end END,
        -- attempt_count belongs to the first message of a batch. Later ones have only their retries.
        'attempts', greatest(
            CASE WHEN v_failed THEN c.failed_attempts END,
            CASE WHEN c.attempt_offset = v_head OR v_conflates AND c.attempt_offset = c.committed + 1 THEN c.attempt_count END,
            COALESCE(v_retries, 0) + COALESCE(c.batch_end >= v_head, FALSE)::INT),
        'retriesUsed', COALESCE(v_retries, 0),
        'retryLimit', COALESCE((queen.log_group_options_v1(q, p_group)).retry_limit, 3),
        'lastError', CASE WHEN v_failed THEN c.last_error END,
        'failedAt', CASE WHEN v_failed THEN queen.iso_ms_v1(c.failed_at) END,
        'haltedOffset', c.halted_offset,
        'skipOffset', v_head,
        'until', CASE WHEN v_until > now() THEN queen.iso_ms_v1(NULLIF(v_until, 'infinity')) END,
        'groupPaused', EXISTS (SELECT FROM queen.log_group_pause_v1(q.id, p_group)),
        'partitionPaused', EXISTS (
            SELECT FROM queen.log_pauses AS z
            WHERE z.queue_id = q.id AND z.consumer_group = p_group AND z.partition_name = queen.log_user_name_v1(p.name) AND z.paused_until > now()),
        'conflation', v_conflates)
        || CASE WHEN queen.log_worker_holds_v1(c) THEN jsonb_strip_nulls(jsonb_build_object(
               'worker', c.worker_name, 'leasedAt', queen.iso_ms_v1(c.lease_acquired_at), 'runningSince', queen.iso_ms_v1(queen.log_running_since_v1(c)),
               'longRunning', NULLIF(queen.log_long_running_v1(c), FALSE))) ELSE '{}' END
        || queen.sealed_error_members_v1(CASE WHEN v_failed THEN c.sealed_error END)
        || CASE WHEN queen.log_expiring_v1(c) AND c.attempt_offset >= p.log_start AND p_state <> 'paused'
                THEN jsonb_build_object('leaseExpiries', queen.log_expiries_v1(c)) ELSE '{}' END;
END
$$;

-- Converts a time to the rank by which a sorted list pages: the earliest first, and NULL last. Such a
-- list is ordered by rank and name, and its page token is "rank.name".
CREATE OR REPLACE FUNCTION queen.page_rank_v1(p_at TIMESTAMPTZ)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN isfinite(p_at) THEN (date_part('epoch', p_at) * 1000000)::BIGINT ELSE 9223372036854775807 END
$$;

-- Lists a page of a group's positions in a queue, and counts all of them by state. p_sort is lag,
-- pending or name. The page starts after (p_rank, p_after), unless p_after is NULL.
CREATE OR REPLACE FUNCTION queen.log_position_page_v1(
    p_tenant UUID, p_queue TEXT, p_group TEXT, p_state TEXT, p_sort TEXT, p_rank BIGINT, p_after TEXT, p_limit INTEGER)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET work_mem = '32MB'
SET jit = off
AS $$
DECLARE
    v_queue  queen.queues;
    v_rows   JSONB[];
    v_tokens TEXT[];
    v_states JSONB;
BEGIN
    SELECT * INTO v_queue FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    IF NOT FOUND THEN
        RETURN jsonb_build_object('error', 'Queue not found');
    END IF;
    WITH positions AS MATERIALIZED (
        SELECT l.r_pid, l.r_name COLLATE "C" AS name, l.r_next, x.r_state, CASE
                   WHEN p_sort = 'pending' THEN -b.r_pending
                   WHEN p_sort = 'name' OR x.r_state <> p_state THEN 0
                   ELSE (SELECT queen.page_rank_v1(t.at) FROM (SELECT b.r_since AS at OFFSET 0) AS t) END AS rank
        FROM queen.log_positions_v1(p_tenant, v_queue.id, p_group, NULL) AS l
        CROSS JOIN LATERAL queen.log_backlog_v1(l.r_pid, l.r_next, l.r_pending, p_group, l.r_since) AS b
        CROSS JOIN LATERAL (SELECT CASE WHEN b.r_in_flight > 0 AND l.r_state = 'pending' THEN 'leased' ELSE l.r_state END AS r_state) AS x
    ), page AS (
        SELECT l.* FROM positions AS l
        WHERE (p_state IS NULL OR l.r_state = p_state) AND (p_after IS NULL OR (l.rank, l.name) > (p_rank, p_after))
        ORDER BY l.rank, l.name
        LIMIT p_limit + 1
    )
    SELECT array_agg(queen.log_position_json_v1(v_queue, p_group, l.r_pid, l.r_next, l.r_state) ORDER BY l.rank, l.name),
           array_agg(l.rank || '.' || l.name ORDER BY l.rank, l.name),
           (SELECT jsonb_object_agg(s.r_state, s.n) FROM (SELECT x.r_state, count(*) AS n FROM positions AS x GROUP BY x.r_state) AS s)
    INTO v_rows, v_tokens, v_states
    FROM page AS l;
    RETURN queen.page_v1('cursors', v_rows, v_tokens, p_limit) || jsonb_build_object(
        'retryLimit', COALESCE((queen.log_group_options_v1(v_queue, p_group)).retry_limit, 3),
        'states', '{"halted": 0, "paused": 0, "waiting": 0, "leased": 0, "pending": 0, "caught_up": 0}' || COALESCE(v_states, '{}'));
END
$$;

-- Sums the positions of a tenant's groups, with one element for each group and queue, in no order.
-- p_queue filters unless it is NULL. A group that is only subscribed, paused or limited is included. The
-- broker sorts and pages the result.
CREATE OR REPLACE FUNCTION queen.log_group_summaries_v1(p_tenant UUID, p_queue TEXT)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET work_mem = '32MB'
SET jit = off
AS $$
DECLARE
    v_queue_id UUID := (SELECT q.id FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue);
    v_queues   UUID[] := queen.queue_ids_v1(p_tenant, p_queue);
BEGIN
    IF p_queue IS NOT NULL AND v_queue_id IS NULL THEN
        RETURN '[]';
    END IF;
    RETURN (
        WITH sums AS (
            SELECT l.r_queue_id AS queue_id, l.r_group AS name, count(*) AS partitions, sum(l.r_pending) AS pending,
                   sum(l.r_consumed) AS consumed, count(*) FILTER (WHERE l.r_pending > 0) AS with_pending,
                   count(*) FILTER (WHERE l.r_state = 'leased') AS leased, count(*) FILTER (WHERE l.r_state = 'waiting') AS waiting,
                   count(*) FILTER (WHERE l.r_state = 'halted') AS halted, count(*) FILTER (WHERE l.r_state = 'paused') AS paused,
                   min(l.r_since) FILTER (WHERE l.r_pending > 0) AS oldest,
                   array_agg(l.r_pid) FILTER (WHERE l.r_pending > 0 AND l.r_since IS NULL) AS ids,
                   array_agg(l.r_next) FILTER (WHERE l.r_pending > 0 AND l.r_since IS NULL) AS wanted,
                   array_agg(l.r_bound) FILTER (WHERE l.r_pending > 0 AND l.r_since IS NULL) AS bounds
            FROM (SELECT * FROM queen.log_positions_v1(p_tenant, v_queue_id, NULL, NULL) WHERE p_queue IS NOT NULL OR r_queue_id = ANY (v_queues) OFFSET 0) AS l
            GROUP BY l.r_queue_id, l.r_group
        ), known AS (
            SELECT k.r_queue_id AS queue_id, k.r_group AS name FROM queen.log_known_groups_v1(p_tenant, v_queue_id) AS k
        )
        SELECT COALESCE(jsonb_agg(jsonb_build_object(
                   'name', g.name,
                   'queue', q.name,
                   'state', CASE WHEN g.halted > 0 THEN 'halted' WHEN z.id IS NOT NULL THEN 'paused'
                                 WHEN queen.seconds_since_v1(o.r_at) > 300 THEN 'lagging' WHEN g.pending > 0 THEN 'pending' ELSE 'caught_up' END,
                   'pending', COALESCE(b.r_pending, g.pending, 0),
                   'lagSeconds', queen.seconds_since_v1(o.r_at),
                   'lagRank', queen.page_rank_v1(o.r_at),
                   'partitions', COALESCE(g.partitions, 0),
                   'partitionsPending', COALESCE(g.with_pending, 0),
                   'partitionsLeased', COALESCE(b.r_busy, g.leased, 0),
                   'partitionsWaiting', COALESCE(g.waiting, 0),
                   'partitionsHalted', COALESCE(g.halted, 0),
                   'partitionsPaused', COALESCE(g.paused, 0),
                   'paused', z.id IS NOT NULL,
                   'limits', (SELECT queen.log_limits_json_v1(l) FROM queen.log_limits AS l WHERE l.queue_id = q.id AND l.consumer_group = g.name),
                   'running', (SELECT cardinality((queen.log_running_v1(l.running, g.name)).r_cursors) FROM queen.log_limits AS l
                       WHERE l.queue_id = q.id AND l.consumer_group = g.name AND l.max_running IS NOT NULL),
                   -- As log_conflates_v1, which would be planned again for each group.
                   'conflation', (SELECT m.conflation FROM queen.consumer_groups_metadata AS m
                       WHERE m.tenant_id = p_tenant AND m.consumer_group = g.name AND m.queue_id = q.id ORDER BY m.partition_name LIMIT 1) IS TRUE,
                   'consumers', CASE
                       WHEN poll.r_polling THEN 'polling'
                       -- A paused partition does not count as leased, although it keeps its lease.
                       WHEN COALESCE(b.r_busy, g.leased) > 0 OR g.paused > 0 AND EXISTS (
                           SELECT FROM queen.log_partitions AS p
                           CROSS JOIN LATERAL queen.log_consumer_of_v1(p.id, g.name) AS c
                           WHERE p.queue_id = q.id AND queen.log_leased_v1(c) IS NOT NULL) THEN 'busy'
                       ELSE 'none' END,
                   'lastPollAt', queen.iso_ms_v1(poll.r_at),
                   'totalConsumed', COALESCE(g.consumed, 0)) || COALESCE(b.r_json, '{}')), '[]')
        FROM (sums FULL JOIN known USING (queue_id, name)) AS g
        JOIN queen.queues AS q ON q.id = g.queue_id AND q.tenant_id = p_tenant
        LEFT JOIN LATERAL (SELECT * FROM queen.sqs_queue_backlog_v1(g.queue_id) WHERE g.name = '__sqs__' OFFSET 0) AS b ON TRUE
        CROSS JOIN LATERAL (
            SELECT CASE WHEN b.r_pending IS NULL THEN x.r_at ELSE b.r_since END AS r_at
            FROM queen.log_oldest_of_v1(g.ids, g.wanted, g.bounds, g.oldest) AS x
            OFFSET 0
        ) AS o
        CROSS JOIN LATERAL queen.consumer_last_poll_v1(q, g.name) AS poll
        LEFT JOIN LATERAL queen.log_group_pause_v1(g.queue_id, g.name) AS z ON TRUE
    );
END
$$;

-- Reports what a seek would do in a queue or, unless p_partition is NULL, in one partition. The
-- target and the errors are those of log_seek_step_v1 and log_seek_partition_v1. Where a group has
-- neither a cursor nor a subscription, all messages count as pending.
CREATE OR REPLACE FUNCTION queen.log_seek_preview_v1(
    p_tenant UUID, p_queue TEXT, p_partition TEXT, p_group TEXT, p_to_end BOOLEAN, p_timestamp TIMESTAMPTZ, p_offset BIGINT)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET work_mem = '32MB'
SET jit = off
AS $$
DECLARE
    v_queue_id  UUID := (SELECT q.id FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue);
    v_partition queen.log_partitions;
    v_since     TIMESTAMPTZ := COALESCE((SELECT r.r_at FROM queen.log_subscription_record_v1(v_queue_id, p_group) AS r), '-infinity');
    v_error     JSONB;
BEGIN
    IF p_partition IS NOT NULL THEN
        SELECT * INTO v_partition FROM queen.log_one_log_named_v1(v_queue_id, p_partition);
        v_error := queen.log_seek_partition_fault_v1(v_partition, p_offset);
    ELSIF NOT EXISTS (SELECT FROM queen.log_partitions AS p WHERE p.queue_id = v_queue_id) THEN
        v_error := queen.log_seek_queue_fault_v1(p_group, p_queue);
    END IF;
    IF v_error IS NOT NULL THEN
        RETURN v_error;
    END IF;
    RETURN (
        SELECT jsonb_build_object('success', TRUE, 'dryRun', TRUE, 'consumerGroup', p_group, 'queueName', p_queue,
                   'partitions', count(*) FILTER (WHERE l.distance <> 0 OR s.passed > 0 OR s.deleted > 0 OR s.in_flight),
                   'skipped', COALESCE(sum(COALESCE(s.passed, greatest(l.distance, 0))), 0),
                   'redelivered', COALESCE(sum(COALESCE(s.deleted, greatest(-l.distance, 0))), 0),
                   'leasesEnded', count(*) FILTER (WHERE l.lease_expires_at > now() OR s.in_flight),
                   'haltsEnded', count(l.halted_offset))
        FROM (
            SELECT p.id, c.lease_expires_at, (queen.log_shown_v1(c)).halted_offset, t.next, p.last_offset, p.replay_end, before.r_wanted AS wanted,
                   queen.log_has_ranges_v1(c) AS ranges, after.r_pending AS pending, before.r_pending - after.r_pending AS distance
            FROM queen.log_partitions AS p
            LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
            CROSS JOIN LATERAL queen.log_next_at_v1(p, p_timestamp) AS target
            CROSS JOIN LATERAL queen.log_next_at_v1(p, v_since) AS seed
            CROSS JOIN LATERAL (SELECT COALESCE(p_offset, CASE WHEN p_to_end THEN p.last_offset + 1 ELSE target.r_next END) AS next) AS t
            CROSS JOIN LATERAL queen.log_pending_v1(p.id, p.log_start, p.last_offset, p.replay_end, p_group, COALESCE(c.committed, seed.r_next - 1)) AS before
            CROSS JOIN LATERAL queen.log_pending_v1(p.id, p.log_start, p.last_offset, p.replay_end, p_group, t.next - 1) AS after
            WHERE p.queue_id = v_queue_id AND (p_partition IS NULL OR p.id = v_partition.id OR p_offset IS NULL AND p.name = queen.log_stored_name_v1(p_partition, FALSE))
            OFFSET 0
        ) AS l
        -- SQS consumers lose the open messages before the target, and get the deleted ones from there on again.
        LEFT JOIN LATERAL (
            SELECT sum(greatest(least(o.r_last + 1, l.next) - o.r_first, 0))::BIGINT AS passed, bool_or(o.r_in_flight > 0) AS in_flight,
                   l.pending - sum(greatest(o.r_last + 1 - greatest(o.r_first, l.next), 0))::BIGINT AS deleted
            FROM queen.sqs_open_v1() AS o
            WHERE o.r_pid = l.id HAVING p_group = '__sqs__'
            UNION ALL -- so it is with unordered messages
            SELECT queen.log_count_offsets_v1(o.pending * int8multirange(int8range(NULL, l.next))), (queen.log_range_sums_v1(l.id, p_group)).r_leased > 0,
                   l.last_offset + 1 - l.next - queen.log_count_not_pending_v1(l.id, p_group, l.next)
                   - queen.log_count_offsets_v1(o.pending * int8multirange(int8range(l.next, NULL)))
            FROM queen.log_unordered_pending_v1(l.id, p_group, l.wanted, l.last_offset, l.replay_end) AS o (pending)
            WHERE l.ranges
        ) AS s ON TRUE
    );
END
$$;
