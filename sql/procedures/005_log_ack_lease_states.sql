-- What a consumer asks and reports while it works on a leased batch.
--
-- Locks: log_isolate_lease_v1 takes one log_consumers row FOR UPDATE SKIP LOCKED.

-- Returns the state of each lease on its cursor: held, paused (held, but the group is paused there) or ended.
-- A lease on a missing partition, or on one of another tenant, has ended.
CREATE OR REPLACE FUNCTION queen.log_lease_states_v1(p_tenant UUID, p_workers TEXT[], p_pids UUID[], p_groups TEXT[])
RETURNS TEXT[]
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    RETURN ARRAY(
        SELECT COALESCE((
            SELECT CASE WHEN (p.queue).has_pauses AND queen.log_paused_until_v1((p.queue).id, u.grp, p.name) > statement_timestamp()
                        THEN 'paused' ELSE 'held' END
            FROM queen.log_consumer_of_v1(u.pid, u.grp) AS c
            CROSS JOIN queen.log_candidate_v1(u.pid, NULL, NULL) AS p
            WHERE c.worker_id = u.worker AND c.lease_expires_at >= statement_timestamp() AND (p.queue).tenant_id = p_tenant), 'ended')
        FROM unnest(p_workers, p_pids, p_groups) WITH ORDINALITY AS u (worker, pid, grp, ord)
        ORDER BY u.ord);
END
$$;

-- Makes an expiry of a live lease count against its message, and returns the state of the lease. It returns
-- 'locked' if the caller must try again, and 'batch' if the lease has several messages in the partition.
CREATE OR REPLACE FUNCTION queen.log_isolate_lease_v1(p_tenant UUID, p_worker TEXT, p_pid UUID, p_group TEXT)
RETURNS TEXT
LANGUAGE plpgsql VOLATILE
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_state  TEXT := (queen.log_lease_states_v1(p_tenant, ARRAY[p_worker], ARRAY[p_pid], ARRAY[p_group]))[1];
    v_single BOOLEAN;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    IF v_state <> 'held' THEN
        RETURN v_state;
    END IF;
    SELECT c.conflated OR c.attempt_offset = c.batch_end INTO v_single
    FROM queen.log_consumers AS c WHERE c.partition_id = p_pid AND c.consumer_group = p_group AND c.worker_id = p_worker
    FOR UPDATE SKIP LOCKED;
    IF NOT FOUND THEN
        RETURN 'locked';
    ELSIF v_single IS NOT TRUE THEN
        RETURN 'batch';
    END IF;
    UPDATE queen.log_consumers AS c SET alone = TRUE WHERE c.partition_id = p_pid AND c.consumer_group = p_group;
    RETURN v_state;
END
$$;
