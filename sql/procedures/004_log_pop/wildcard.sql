-- Finds the candidates of wildcard and discovery pops, for log_pop_search_v1. Nothing here claims.
--
-- Locks: those of log_subscribe_v1, and after those of the claim consumer_watermarks rows FOR UPDATE SKIP
-- LOCKED. The queue of a new watermark is locked FOR SHARE SKIP LOCKED. FOR KEY SHARE would not do: on a
-- row that was just updated it waits for the holder of the new version, which may be a deletion that
-- is waiting for this pop's cursors.

-- Maintains the empty-scan watermarks after a scan at p_now found nothing to claim. A watermark moves
-- only if nothing is pending even when leases are ignored, because a backlog behind a lease must stay
-- in the scan; otherwise only the time of the check is recorded. With p_create, a queue without a row
-- gets one that starts at the epoch. Locked rows, and new rows beyond the transaction's limit on
-- advisory locks, are left to the next scan.
--
-- A held partition counts as pending. The second watermark passes it (see holds.sql), and
-- is valid for twice the interval between these scans.
--
-- The rows are locked before the check. A seek takes the same locks, so either this check sees the
-- moved cursor or the seek resets the watermark afterwards. The scan used the watermark p_since, which
-- a seek may have reset in the meantime.
CREATE OR REPLACE FUNCTION queen.log_pop_empty_scan_v1(
    p_queue_ids UUID[], p_group TEXT, p_since TIMESTAMPTZ, p_now TIMESTAMPTZ, p_create BOOLEAN)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    v_old     UUID[];
    v_new     UUID[];
    v_since   TIMESTAMPTZ;
    v_scanned TIMESTAMPTZ;
    v_unheld  TIMESTAMPTZ;
    v_until   TIMESTAMPTZ := p_now + interval '1 minute';
BEGIN
    v_old := ARRAY(
        SELECT w.queue_id FROM queen.consumer_watermarks AS w
        WHERE w.queue_id = ANY (p_queue_ids) AND w.consumer_group = p_group
        ORDER BY w.queue_id FOR UPDATE SKIP LOCKED);
    v_new := ARRAY(
        SELECT l.id
        FROM (SELECT u.id, u.tenant_id FROM queen.queues AS u
              WHERE u.id = ANY (p_queue_ids) AND NOT EXISTS (
                  SELECT 1 FROM queen.consumer_watermarks AS w WHERE w.queue_id = u.id AND w.consumer_group = p_group)
              OFFSET 0) AS l
        WHERE queen.log_try_lock_queue_v1(l.tenant_id, l.id, p_group, TRUE));
    IF v_old = '{}' AND v_new = '{}' THEN
        RETURN;
    END IF;
    SELECT least(p_since, min(COALESCE(w.last_empty_scan_at, '1970-01-01T00:00:00Z'))) INTO v_since
    FROM unnest(p_queue_ids) AS q (id)
    LEFT JOIN queen.consumer_watermarks AS w ON w.queue_id = q.id AND w.consumer_group = p_group;
    v_scanned := CASE WHEN EXISTS (
        SELECT 1 FROM queen.log_partitions AS p
        LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
        WHERE p.queue_id = ANY (p_queue_ids) AND queen.log_written_since_v1(p.last_write_at, p.written_at, v_since - interval '2 minutes')
          AND (c.partition_id IS NULL OR p.last_offset > c.committed)
    ) THEN '1970-01-01T00:00:00Z' ELSE p_now END;
    IF v_scanned <> p_now THEN
        v_unheld := queen.log_unheld_from_v1(p_queue_ids, p_group, v_since, p_now, v_until);
    END IF;
    UPDATE queen.consumer_watermarks AS w
    SET last_empty_scan_at = GREATEST(w.last_empty_scan_at, v_scanned), updated_at = p_now, unheld_from = v_unheld, unheld_until = v_until
    WHERE w.queue_id = ANY (v_old) AND w.consumer_group = p_group;
    IF p_create OR v_scanned = p_now OR v_unheld IS NOT NULL THEN
        INSERT INTO queen.consumer_watermarks (queue_id, consumer_group, last_empty_scan_at, updated_at, unheld_from, unheld_until)
        SELECT q.id, p_group, v_scanned, p_now, v_unheld, v_until
        FROM queen.queues AS q
        WHERE q.id = ANY (v_new)
          AND NOT EXISTS (SELECT 1 FROM queen.consumer_watermarks AS w WHERE w.queue_id = q.id AND w.consumer_group = p_group)
        ORDER BY q.id
        FOR SHARE OF q SKIP LOCKED
        ON CONFLICT DO NOTHING;
    END IF;
END
$$;

-- Returns up to p_size candidates from some queues. They are a random sample, so that competing
-- consumers spread out, of the partitions written since the watermark. Two minutes of slack cover
-- pushes that commit late. Queues with a higher priority come first. Held partitions are never sampled.
-- In a single queue with fair shares, the candidates come from a larger sample, and the shares take turns.
CREATE OR REPLACE FUNCTION queen.log_pop_sample_v1(
    p_queue_ids    UUID[],
    p_group        TEXT,
    p_size         INTEGER,
    p_now          TIMESTAMPTZ,
    OUT r_pids     UUID[],
    OUT r_open     UUID[],      -- the queues in which the group is not paused as a whole
    OUT r_since    TIMESTAMPTZ, -- this and the next are the least of log_search_scope_v3
    OUT r_verified TIMESTAMPTZ,
    OUT r_seeding  BOOLEAN      -- pages of cursors are pending
)
LANGUAGE plpgsql VOLATILE
SET jit = off
AS $$
DECLARE
    v_pauses_or_limits BOOLEAN;
    v_ranked           BOOLEAN; -- the priorities differ
    v_fair             queen.queues := (SELECT q FROM queen.queues AS q WHERE q.id = p_queue_ids[1] AND q.fairness_separator <> '' AND cardinality(p_queue_ids) = 1);
    v_seeding          TIMESTAMPTZ[] := ARRAY(SELECT queen.log_seeding_from_v1(q.id, p_group) FROM unnest(p_queue_ids) AS q (id));
    v_horizons         TIMESTAMPTZ[];
BEGIN
    SELECT array_agg(u.id), min(s.r_since), min(s.r_verified), bool_or(s.r_pauses_or_limits), min(q.priority) < max(q.priority),
           array_agg(CASE WHEN s.r_pauses_or_limits THEN queen.log_limit_horizon_v1(u.id, p_group, p_now) END)
    INTO r_open, r_since, r_verified, v_pauses_or_limits, v_ranked, v_horizons
    FROM unnest(p_queue_ids) AS u (id)
    CROSS JOIN LATERAL (SELECT x.has_pauses, x.has_limits, x.priority FROM queen.queues AS x WHERE x.id = u.id OFFSET 0) AS q
    CROSS JOIN LATERAL queen.log_search_scope_v3(u.id, q.has_pauses OR q.has_limits, p_group, p_now) AS s;

    r_seeding := array_remove(v_seeding, NULL) <> '{}';
    -- EXECUTE plans for these very queues (invariant own-cost). plan_cache_mode would also apply to each nested call.
    EXECUTE $q$ SELECT ARRAY(
        SELECT p.id
        FROM queen.log_partitions AS p
        LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = $1
        WHERE p.queue_id = ANY ($2)
          AND queen.log_written_since_v1(p.last_write_at, p.written_at, $3)
          AND COALESCE(queen.log_worth_claim_v1(c, p.last_offset, $6), queen.log_worth_contact_v1(
                  p.id, p.log_start, p.last_offset, p.last_write_at, $4[array_position($5, p.queue_id)]))
          AND (c.worker_id IS NULL OR c.lease_expires_at IS NULL OR c.lease_expires_at < $6)
          AND CASE WHEN c.limited_until > $6 AND c.limited_until <= $7[array_position($2, p.queue_id)] THEN FALSE
                   ELSE (queen.log_held_until_v2(p.queue_id, $8, $1, p.name, c) > $6) IS NOT TRUE END
        ORDER BY CASE WHEN $9 THEN (SELECT q.priority FROM queen.queues AS q WHERE q.id = p.queue_id) END DESC, random()
        LIMIT $10) $q$
    INTO r_pids
    USING p_group, r_open, r_since - interval '2 minutes', v_seeding, p_queue_ids, p_now, v_horizons, v_pauses_or_limits, v_ranked,
          CASE WHEN v_fair.id IS NULL THEN p_size ELSE 16384 END;
    IF v_fair.id IS NOT NULL THEN
        r_pids := queen.log_in_turns_v1(v_fair, r_pids, p_size);
    END IF;
END
$$;

-- Returns the queue of a wildcard pop, or NULL if there is nothing to search, after creating it and registering the
-- group if necessary. r_unregistered means that another transaction prevented one of those, or that the queue
-- was deleted while the pop waited. The mode 'registered' creates neither.
CREATE OR REPLACE FUNCTION queen.log_pop_queue_v1(
    p_tenant UUID, p_queue TEXT, p_group TEXT, p_sub_mode TEXT, p_sub_from TEXT, p_asked BOOLEAN, p_waited BOOLEAN,
    OUT r_queue_ids UUID[], OUT r_unregistered BOOLEAN)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_queue UUID := (SELECT q.id FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue);
BEGIN
    IF v_queue IS NULL AND p_waited THEN
        r_unregistered := TRUE;
        RETURN;
    ELSIF v_queue IS NULL AND p_queue <> '' AND p_sub_mode IS DISTINCT FROM 'registered' THEN
        IF NOT queen.log_try_provision_v1(p_tenant, p_queue, NULL) THEN
            r_unregistered := TRUE;
            RETURN;
        END IF;
        v_queue := (SELECT q.id FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue);
    END IF;
    IF NOT queen.log_group_known_v1(p_tenant, v_queue, p_group) THEN
        IF NOT queen.log_subscribe_v1(p_tenant, v_queue, p_group, p_sub_mode, p_sub_from, FALSE, p_asked) THEN
            RETURN;
        END IF;
        r_unregistered := NOT queen.log_group_known_v1(p_tenant, v_queue, p_group);
    END IF;
    r_queue_ids := ARRAY[v_queue];
END
$$;

-- Returns the queues of a tenant that carry the labels, of which an empty one matches all. The group is registered
-- for the labels. The time of that registration decides where it starts in queues created later, so it misses nothing
-- pushed since. If another pop is registering the group at this moment, the result is NULL with r_unregistered.
CREATE OR REPLACE FUNCTION queen.log_pop_labels_v1(
    p_tenant UUID, p_namespace TEXT, p_task TEXT, p_group TEXT, p_sub_mode TEXT, p_sub_from TEXT, p_asked BOOLEAN,
    OUT r_queue_ids UUID[], OUT r_unregistered BOOLEAN)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_tail  BOOLEAN := FALSE;
    v_new   UUID[];
    v_queue UUID;
BEGIN
    IF NOT queen.log_discovery_known_v1(p_tenant, p_group, p_namespace, p_task) THEN
        IF NOT pg_try_advisory_xact_lock(hashtextextended(
            p_tenant::text || '/' || p_group || '/' || p_namespace || '/' || p_task, 43)) THEN
            r_unregistered := TRUE;
            RETURN;
        END IF;
        INSERT INTO queen.consumer_groups_metadata
            (tenant_id, consumer_group, queue_id, namespace, task, subscription_mode, subscription_timestamp)
        SELECT p_tenant, p_group, NULL, p_namespace, p_task, s.r_mode, s.r_at
        FROM queen.log_subscription_v1(p_group, p_sub_mode, p_sub_from) AS s
        ON CONFLICT DO NOTHING;
        v_tail := FOUND;
    END IF;

    r_queue_ids := ARRAY(
        SELECT q.id FROM queen.queues AS q
        WHERE q.tenant_id = p_tenant AND (p_namespace = '' OR q.namespace = p_namespace) AND (p_task = '' OR q.task = p_task)
        ORDER BY q.id);
    v_new := ARRAY(SELECT q.id FROM unnest(r_queue_ids) AS q (id) WHERE NOT queen.log_group_known_v1(p_tenant, q.id, p_group) ORDER BY q.id);
    -- If this lock is not granted, only some queues are registered. Later pops register the others,
    -- and the registration for the labels decides where the group starts in them.
    IF cardinality(v_new) > queen.log_queue_locks_left_v1() THEN
        PERFORM queen.log_try_lock_group_v1(p_tenant, p_group);
    END IF;
    FOREACH v_queue IN ARRAY v_new LOOP
        IF NOT queen.log_subscribe_v1(p_tenant, v_queue, p_group, p_sub_mode, p_sub_from, v_tail, p_asked) THEN
            r_queue_ids := array_remove(r_queue_ids, v_queue);
        END IF;
    END LOOP;
END
$$;
