-- Listing the messages of a partition by offset. It reads the segments and not the sidecar, so it
-- finds every retained message.
--
-- Locks: only those of a SELECT.

-- Returns up to p_limit messages from offset p_start downwards, as rows of list_messages_v1 without
-- txnHash. Returns NULL if the tenant has no such partition.
CREATE OR REPLACE FUNCTION queen.list_partition_messages_v1(p_tenant UUID, p_queue TEXT, p_partition TEXT, p_start BIGINT, p_limit INT)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v RECORD;
BEGIN
    SELECT p.id, p.last_offset, p.replay_end, g.r_done, g.r_leased, g.r_lease, g.r_committed, q.namespace, q.task, q.priority, q.has_sqs,
           (SELECT min(s.base_offset) FROM queen.log_segments AS s WHERE s.partition_id = p.id AND s.base_offset >= p.log_start) AS first_offset
    INTO v
    FROM queen.queues AS q
    CROSS JOIN LATERAL queen.log_partition_named_v1(q.id, p_partition) AS p
    CROSS JOIN LATERAL queen.log_consumption_v1(ARRAY[p.id]) AS g
    WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    IF NOT FOUND THEN
        RETURN NULL;
    END IF;
    RETURN jsonb_build_object(
        'queue', p_queue, 'partition', p_partition, 'partitionId', v.id, 'firstOffset', v.first_offset, 'lastOffset', v.last_offset,
        'messages', (
            SELECT COALESCE(jsonb_agg(jsonb_build_object(
                'partitionId', v.id, 'queuePath', p_queue || '/' || p_partition, 'queue', p_queue, 'partition', p_partition,
                'namespace', COALESCE(v.namespace, ''), 'task', COALESCE(v.task, ''), 'queuePriority', COALESCE(v.priority, 0),
                'status', t.r_status, 'queueStatus', t.r_status,
                'busStatus', jsonb_build_object('totalGroups', t.r_groups, 'consumedBy', t.r_consumed),
                'segment', jsonb_build_object('seq', m.base_offset, 'frameIdx', m.off - m.base_offset),
                'createdAt', queen.iso_ms_v1(m.created_at), 'leaseExpiresAt', queen.iso_ms_v1(v.r_lease)) || t.r_members
                ORDER BY m.off DESC), '[]')
            FROM (
                SELECT s.base_offset, s.created_at, generate_series(s.high, greatest(s.base_offset, s.high - (p_limit - s.above) + 1), -1) AS off
                FROM (
                    -- above is the number of listed messages in newer segments.
                    SELECT g.*, COALESCE(sum(g.high - g.base_offset + 1) OVER (
                        ORDER BY g.base_offset DESC ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING), 0)::BIGINT AS above
                    FROM (
                        SELECT x.base_offset, least(x.end_offset, p_start) AS high, x.created_at
                        FROM queen.log_segments AS x
                        WHERE x.partition_id = v.id AND x.base_offset BETWEEN v.first_offset AND p_start
                        ORDER BY x.base_offset DESC
                        LIMIT p_limit
                    ) AS g
                ) AS s
                WHERE s.above < p_limit
            ) AS m
            CROSS JOIN LATERAL queen.log_message_progress_v2(v.has_sqs, v.id, v.replay_end, m.off, v.r_done, v.r_leased, v.r_committed) AS t));
END
$$;

-- Reports whether the partitions that a filter of list_messages_v1 selects retain messages that the
-- listing leaves out, because their sidecar rows have been purged.
CREATE OR REPLACE FUNCTION queen.has_unlisted_messages_v1(p_filters JSONB)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
BEGIN
    RETURN EXISTS (
        SELECT FROM queen.queues AS q
        JOIN queen.log_partitions AS p ON p.queue_id = q.id
        WHERE q.tenant_id = (p_filters ->> '_tenant')::UUID AND q.name ~ queen.listed_queues_v1() AND p.txns_start > p.log_start
          AND (p_filters ->> 'queue' IS NULL OR q.name = p_filters ->> 'queue')
          AND (p_filters ->> 'namespace' IS NULL OR q.namespace = p_filters ->> 'namespace')
          AND (p_filters ->> 'task' IS NULL OR q.task = p_filters ->> 'task')
          AND (p_filters ->> 'partition' IS NULL OR p.name = p_filters ->> 'partition'));
END
$$;
