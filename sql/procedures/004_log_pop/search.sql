-- Pops for which the database finds the candidates: in partition.sql by a name, and in wildcard.sql in a queue or by
-- labels. log_claim_v2 decides what they get.
--
-- Locks: those of log_pop_conflation_v2, then of finding the candidates, then of log_claim_v2, and if nothing
-- was claimed those of log_keep_cursor_v1 or log_pop_empty_scan_v1.

-- Calls log_claim_v2 under the planner's settings that it needs, which would not suit the search for candidates.
-- The first slice of a batch has the names of its partition and its queue in r_report, besides its r_history. The final
-- row has only r_report, with log_given_up_v1, and with log_pop_outlook_v1 if nothing was claimed.
CREATE OR REPLACE FUNCTION queen.log_claim_found_v1(
    p_pids UUID[], p_group TEXT, p_worker TEXT, p_worker_name TEXT, p_concurrent BOOLEAN, p_budget INTEGER, p_max_bytes BIGINT, p_lease_seconds INTEGER,
    p_auto_ack BOOLEAN, p_max_partitions INTEGER, p_sub_mode TEXT, p_sub_from TEXT, p_conflate BOOLEAN, p_asked BOOLEAN,
    p_known_pids UUID[], p_known_bases BIGINT[], p_known_times TIMESTAMPTZ[], p_max_stored BIGINT, p_range_size INTEGER)
RETURNS TABLE (r_ord INTEGER, r_pid UUID, r_last_offset BIGINT, r_attempt INTEGER,
               r_base BIGINT, r_start_idx INTEGER, r_take INTEGER, r_msg_count INTEGER, r_created_at TIMESTAMPTZ, r_blob BYTEA,
               r_report JSONB)
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_memoize = off
SET jit = off
AS $$
DECLARE
    v_named    UUID; -- the partition of the last slice
    v_given_up UUID[];
BEGIN
    FOR r_ord, r_pid, r_last_offset, r_attempt, r_base, r_start_idx, r_take, r_msg_count, r_created_at, r_blob, v_given_up, r_report IN
        SELECT * FROM queen.log_claim_v2(
            (SELECT q FROM queen.queues AS q WHERE q.id = (SELECT p.queue_id FROM queen.log_partition_of_v1(p_pids[1]) AS p)),
            p_group, p_pids, NULL, FALSE, p_worker, p_concurrent, p_budget, p_max_bytes, p_lease_seconds, p_auto_ack, p_max_partitions,
            p_sub_mode, p_sub_from, p_conflate, p_asked, p_known_pids, p_known_bases, p_known_times, p_max_stored, p_worker_name, p_range_size)
    LOOP
        EXIT WHEN r_pid IS NULL;
        IF r_pid IS DISTINCT FROM v_named OR r_report IS NOT NULL THEN
            SELECT COALESCE(r_report, '{}') || jsonb_build_object(
                       'partition', p.name, 'queue', (SELECT q.name FROM queen.queues AS q WHERE q.id = p.queue_id))
            INTO r_report FROM queen.log_partition_of_v1(r_pid) AS p;
            v_named := r_pid;
        END IF;
        RETURN NEXT;
    END LOOP;

    r_pid := NULL;
    r_report := '{}';
    IF v_given_up IS NOT NULL THEN
        r_report := queen.log_given_up_v1(v_given_up, p_group);
    END IF;
    IF v_named IS NULL AND p_pids <> '{}' THEN
        r_report := r_report || queen.log_pop_outlook_v1(p_pids, p_group);
    END IF;
    RETURN NEXT;
END
$$;

-- Pops from p_partition of p_queue, or if that is NULL from any partitions of p_queue, or if that is NULL too from the
-- queues with the labels. The parameters before those, and the rows, are as for log_pop_list_v4.
--
-- p_waited marks a later attempt of a waiting pop. The first attempt has created the queue, so a queue that is missing
-- now was deleted, and must not come back without its options.
--
-- There is always a final row. Its r_created_at is the time of the transaction, and its r_report has the members of
-- log_claim_found_v1 and those of these that are TRUE:
--   conflation      the group conflates on all of the queues
--   someConflation  it conflates on at least one
--   unregistered    see log_pop_partition_v2, log_pop_queue_v1 and log_pop_labels_v1
--   seeding         pages of its cursors are pending
--
-- work_mem is large enough for the largest response, which would otherwise need a temporary file that a full disk rejects.
CREATE OR REPLACE FUNCTION queen.log_pop_search_v1(
    p_tenant UUID, p_group TEXT, p_worker TEXT, p_concurrent BOOLEAN, p_budget INTEGER, p_max_bytes BIGINT, p_lease_seconds INTEGER,
    p_auto_ack BOOLEAN, p_max_partitions INTEGER, p_sub_mode TEXT, p_sub_from TEXT, p_conflated_max INTEGER, p_asked BOOLEAN,
    p_known_pids UUID[], p_known_bases BIGINT[], p_known_times TIMESTAMPTZ[], p_max_stored BIGINT,
    p_queue TEXT, p_partition TEXT, p_namespace TEXT, p_task TEXT, p_waited BOOLEAN, p_worker_name TEXT DEFAULT NULL,
    p_range_size INTEGER DEFAULT NULL)
RETURNS TABLE (r_ord INTEGER, r_pid UUID, r_last_offset BIGINT, r_attempt INTEGER,
               r_base BIGINT, r_start_idx INTEGER, r_take INTEGER, r_msg_count INTEGER, r_created_at TIMESTAMPTZ, r_blob BYTEA,
               r_report JSONB)
LANGUAGE plpgsql VOLATILE
SET work_mem = '64MB'
AS $$
DECLARE
    c_sample_max   CONSTANT INTEGER := 4096;
    v_size         INTEGER := CASE WHEN COALESCE(p_max_partitions, 0) <= 0 OR p_max_partitions >= 128 THEN 1024 ELSE GREATEST(4 * p_max_partitions, 64) END;
    v_now          TIMESTAMPTZ;
    v_any          BOOLEAN;
    v_all          BOOLEAN;
    v_queues       UUID[];
    v_unregistered BOOLEAN;
    v_pids         UUID[];
    v_new          BOOLEAN;
    v_open         UUID[];
    v_since        TIMESTAMPTZ;
    v_verified     TIMESTAMPTZ;
    v_seeding      BOOLEAN;
    v_empty        BOOLEAN := TRUE;
BEGIN
    IF p_conflated_max IS NOT NULL THEN
        SELECT * INTO v_any, v_all
        FROM queen.log_pop_conflation_v2(p_tenant, p_group, p_queue, p_namespace, p_task, p_asked, p_partition IS NOT NULL, p_auto_ack, p_waited);
        p_max_partitions := CASE WHEN v_all THEN p_conflated_max ELSE p_max_partitions END;
    END IF;

    -- 1. Find the partition, or the queues to sample. A search of queues writes without a claim, so it checks
    -- for a suspension first. For a partition, the functions that write make that check.
    IF p_partition IS NULL THEN
        PERFORM queen.require_active_tenant_v1(p_tenant);
    END IF;
    IF p_partition IS NOT NULL THEN
        SELECT x.p_sub_mode, x.p_sub_from, x.r_pids, x.r_new, x.r_new IS NULL INTO p_sub_mode, p_sub_from, v_pids, v_new, v_unregistered
        FROM queen.log_pop_partition_v2(p_tenant, p_queue, p_partition, p_group, p_waited, p_sub_mode, p_sub_from) AS x;
    ELSIF p_queue IS NOT NULL THEN
        SELECT * INTO v_queues, v_unregistered FROM queen.log_pop_queue_v1(p_tenant, p_queue, p_group, p_sub_mode, p_sub_from, p_asked, p_waited);
    ELSE
        SELECT * INTO v_queues, v_unregistered FROM queen.log_pop_labels_v1(p_tenant, p_namespace, p_task, p_group, p_sub_mode, p_sub_from, p_asked);
    END IF;

    -- 2. Claim. If a full sample yields nothing, a much larger one is tried, so that many delayed or empty partitions
    -- cannot hide a few that are due.
    v_now := clock_timestamp();
    r_report := '{}';
    WHILE COALESCE(v_queues, v_pids) IS NOT NULL LOOP
        IF v_queues IS NOT NULL THEN
            SELECT * INTO v_pids, v_open, v_since, v_verified, v_seeding FROM queen.log_pop_sample_v1(v_queues, p_group, v_size, v_now);
        END IF;
        FOR r_ord, r_pid, r_last_offset, r_attempt, r_base, r_start_idx, r_take, r_msg_count, r_created_at, r_blob, r_report IN
            SELECT * FROM queen.log_claim_found_v1(v_pids, p_group, p_worker, p_worker_name, p_concurrent, p_budget, p_max_bytes, p_lease_seconds, p_auto_ack,
                p_max_partitions, p_sub_mode, p_sub_from, v_any, p_asked, p_known_pids, p_known_bases, p_known_times, p_max_stored, p_range_size)
        LOOP
            EXIT WHEN r_pid IS NULL;
            v_empty := FALSE;
            RETURN NEXT;
        END LOOP;
        EXIT WHEN NOT v_empty OR r_report ? 'contended' OR cardinality(v_pids) < v_size OR v_size = c_sample_max;
        v_size := c_sample_max;
    END LOOP;

    -- 3. Prepare the next attempt of an empty pop.
    IF v_empty AND v_new THEN
        PERFORM queen.log_keep_cursor_v1(v_pids[1], p_group);
    ELSIF v_empty AND v_queues IS NOT NULL AND NOT r_report ? 'contended' THEN
        IF NOT v_seeding AND v_verified <= v_now - interval '30 seconds' THEN
            PERFORM queen.log_pop_empty_scan_v1(v_open, p_group, v_since, v_now, p_queue IS NOT NULL);
        END IF;
        -- The outlook knows nothing of held partitions, because they are not sampled.
        r_report := r_report || jsonb_build_object('dueUs', LEAST(queen.log_next_hold_end_v1(v_queues, p_group, v_now), (r_report ->> 'dueUs')::bigint));
    END IF;
    RETURN QUERY SELECT 0, NULL::UUID, 0::BIGINT, 0, 0::BIGINT, 0, 0, 0, now(), NULL::BYTEA, jsonb_strip_nulls(r_report || jsonb_build_object(
        'conflation', NULLIF(v_all, FALSE), 'someConflation', NULLIF(v_any, FALSE),
        'unregistered', NULLIF(v_unregistered, FALSE), 'seeding', NULLIF(v_seeding, FALSE)));
END
$$;
