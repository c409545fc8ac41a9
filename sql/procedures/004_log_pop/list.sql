-- Pops of partitions that the broker names from its hot list. log_claim_v2 decides what they get.
--
-- Locks: those of log_claim_v2.

-- Describes what a list pop did not deliver. Members without a value are left out.
--   unseeded    the group is not registered on the queue; a wildcard pop registers it
--   conflation  the group conflates
--   skipped     the candidates that were examined and not served, and with p_range_size the unordered ones, as in log_claim_skipped_v1
--   givenUp     as in log_given_up_v1
CREATE OR REPLACE FUNCTION queen.log_pop_report_v1(
    p_queue_id UUID, p_group TEXT, p_partitions TEXT[], p_skip_window BOOLEAN, p_unseeded BOOLEAN, p_conflated BOOLEAN,
    p_examined INTEGER, p_served INTEGER[], p_given_up UUID[])
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_report JSONB := jsonb_build_object('unseeded', NULLIF(p_unseeded, FALSE), 'conflation', NULLIF(p_conflated, FALSE));
BEGIN
    IF p_examined IS NOT NULL THEN
        SELECT v_report || jsonb_build_object('skipped', jsonb_agg(jsonb_build_object(
                   'at', s.r_ord, 'state', s.r_state, 'until', queen.iso_us_v1(s.r_until), 'delayUs', s.r_delay_us)))
        INTO v_report
        FROM queen.log_claim_skipped_v1(p_group, NULL, p_queue_id, p_partitions, p_skip_window, p_examined, COALESCE(p_served, '{}')) AS s;
    END IF;
    IF p_given_up IS NOT NULL THEN
        v_report := v_report || queen.log_given_up_v1(p_given_up, p_group);
    END IF;
    RETURN jsonb_strip_nulls(v_report);
END
$$;

-- Claims from candidates of the broker's hot list, and returns the slices of log_claim_v2, which describes most
-- of the parameters. It creates no queue, registers no group and moves no watermark. If there is something
-- to report, a final row has only r_report (see log_pop_report_v1 and log_limit_report_v1). The r_report of a slice is its r_history.
--
-- p_pids is NULL, or has an element for each of p_partitions: its id if the broker knows that, else NULL.
--
-- A broker that can conflate passes p_conflated_max, the limit on partitions for a group that conflates.
-- Nothing is examined for an unregistered group that conflates or asks to, because the wildcard pop must
-- store the policy first.
--
-- work_mem is large enough for the largest response, which would otherwise spill to a file.
CREATE OR REPLACE FUNCTION queen.log_pop_list_v4(
    p_tenant UUID, p_group TEXT, p_worker TEXT, p_concurrent BOOLEAN, p_budget INTEGER, p_max_bytes BIGINT, p_lease_seconds INTEGER,
    p_auto_ack BOOLEAN, p_max_partitions INTEGER, p_sub_mode TEXT, p_sub_from TEXT, p_conflated_max INTEGER, p_asked BOOLEAN,
    p_known_pids UUID[], p_known_bases BIGINT[], p_known_times TIMESTAMPTZ[], p_max_stored BIGINT,
    p_queue TEXT, p_partitions TEXT[], p_pids UUID[], p_skip_window BOOLEAN, p_worker_name TEXT DEFAULT NULL, p_range_size INTEGER DEFAULT NULL)
RETURNS TABLE (r_ord INTEGER, r_pid UUID, r_last_offset BIGINT, r_attempt INTEGER,
               r_base BIGINT, r_start_idx INTEGER, r_take INTEGER, r_msg_count INTEGER, r_created_at TIMESTAMPTZ, r_blob BYTEA,
               r_report JSONB)
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_memoize = off
SET jit = off
SET work_mem = '64MB'
AS $$
DECLARE
    v_found     RECORD;
    v_conflated BOOLEAN;
    v_served    INTEGER[];
    v_given_up  UUID[];
BEGIN
    -- conflation is NULL if the group is not registered.
    SELECT q AS queue, (
        SELECT m.conflation FROM queen.consumer_groups_metadata AS m
        WHERE m.tenant_id = p_tenant AND m.consumer_group = p_group AND m.queue_id = q.id AND m.partition_name = '') AS conflation
    INTO v_found
    FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    IF v_found.conflation IS NOT FALSE THEN
        IF NOT FOUND THEN
            RETURN;
        ELSIF p_conflated_max IS NOT NULL AND v_found.conflation THEN
            IF p_auto_ack THEN
                PERFORM queen.log_reject_auto_ack_v1();
            END IF;
            v_conflated := TRUE;
            p_max_partitions := p_conflated_max;
        ELSIF p_conflated_max IS NOT NULL AND (p_asked OR queen.log_conflates_v1(p_tenant, (v_found.queue).id, p_group)) THEN
            RETURN;
        END IF;
    END IF;

    FOR r_ord, r_pid, r_last_offset, r_attempt, r_base, r_start_idx, r_take, r_msg_count, r_created_at, r_blob, v_given_up, r_report IN
        SELECT * FROM queen.log_claim_v2(v_found.queue, p_group, p_pids, p_partitions, p_skip_window, p_worker, p_concurrent,
            p_budget, p_max_bytes, p_lease_seconds, p_auto_ack, p_max_partitions, p_sub_mode, p_sub_from, v_conflated, FALSE,
            p_known_pids, p_known_bases, p_known_times, p_max_stored, p_worker_name, p_range_size)
    LOOP
        EXIT WHEN r_pid IS NULL;
        IF p_range_size IS NULL OR NOT queen.log_unordered_v1(r_pid) THEN
            v_served := array_append(v_served, r_ord);
        END IF;
        RETURN NEXT;
    END LOOP;

    IF r_pid IS NULL OR v_found.conflation IS NOT FALSE OR queen.log_may_limit_v1(v_found.queue) THEN
        r_report := queen.log_pop_report_v1((v_found.queue).id, p_group, p_partitions, p_skip_window, v_found.conflation IS NULL, v_conflated,
            CASE WHEN r_pid IS NULL THEN r_ord END, v_served, v_given_up);
        IF queen.log_may_limit_v1(v_found.queue) THEN
            r_report := r_report || queen.log_limit_report_v1((v_found.queue).id, p_group);
        END IF;
        RETURN QUERY SELECT 0, NULL::UUID, 0::BIGINT, 0, 0::BIGINT, 0, 0, 0, now(), NULL::BYTEA, r_report;
    END IF;
END
$$;
