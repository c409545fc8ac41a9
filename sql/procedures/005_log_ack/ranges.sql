-- Dividing a range, so that its other messages do not wait for one that has failed or takes long (invariant ranges).
--
-- Locks: the caller of log_split_range_v1 holds the range. log_shorten_leases_v1 takes ranges FOR UPDATE SKIP LOCKED.

-- Puts the open messages of a range that lie outside p_first to p_last into new ranges, which are due at once. The caller
-- narrows the range itself. queen.ack never reaches this function.
CREATE OR REPLACE FUNCTION queen.log_split_range_v1(c queen.log_consumers, p_committed BIGINT, p_first BIGINT, p_last BIGINT)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    INSERT INTO queen.log_consumers (partition_id, consumer_group, committed, range_end, retry_at, lease_acquired_at, attempt_offset, attempt_count)
    SELECT queen.log_new_range_id_v1(c.partition_id), c.consumer_group, u.after, u.last, queen.log_due_again_v1(u.last, u.after), c.lease_acquired_at,
           u.after + 1, CASE WHEN c.lease_expires_at < clock_timestamp() THEN c.attempt_count ELSE 0 END -- a dead worker may have begun any of them
    FROM (VALUES (p_committed, p_first - 1), (p_last, c.range_end)) AS u (after, last)
    WHERE u.last > u.after;
END
$$;

-- Ends each lease after the message at its offset, and hands the later ones back. It returns the states:
--   shortened  the lease has no later message now
--   locked     a transaction, such as one with queen.ack, holds the range
--   ended      as for log_lease_states_v1
CREATE OR REPLACE FUNCTION queen.log_shorten_leases_v1(p_tenant UUID, p_workers TEXT[], p_pids UUID[], p_groups TEXT[], p_offsets BIGINT[])
RETURNS TEXT[]
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_active BOOLEAN := queen.require_active_tenant_v1(p_tenant);
    v_states TEXT[] := queen.log_lease_states_v1(p_tenant, p_workers, p_pids, p_groups);
    c        queen.log_consumers;
    v_last   BIGINT;
BEGIN
    FOR i IN 1..cardinality(p_pids) LOOP
        CONTINUE WHEN v_states[i] = 'ended';
        SELECT * INTO c FROM queen.log_consumers AS x
        WHERE x.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(p_pids[i], p_groups[i]) AS n) FOR UPDATE SKIP LOCKED;
        v_states[i] := CASE WHEN NOT FOUND THEN 'locked' WHEN c.worker_id = p_workers[i] THEN 'shortened' ELSE 'ended' END;
        v_last := greatest(p_offsets[i], c.committed);
        CONTINUE WHEN v_states[i] <> 'shortened' OR (v_last < c.range_end) IS NOT TRUE;
        PERFORM queen.log_split_range_v1(c, c.committed, c.committed + 1, v_last);
        IF queen.log_may_limit_v1((SELECT p.queue FROM queen.log_candidate_v1(c.partition_id, NULL, NULL) AS p)) THEN
            PERFORM queen.log_refund_worker_v1(c, v_last);
        END IF;
        -- If an ack has completed that message meanwhile, nothing is left of the lease.
        UPDATE queen.log_consumers AS x
        SET range_end = v_last, delivered_end = v_last, batch_end = NULLIF(v_last, x.committed), superseded = queen.log_supersede_v1(x.superseded, x.worker_id),
            worker_id = CASE WHEN v_last > x.committed THEN x.worker_id END, lease_expires_at = CASE WHEN v_last > x.committed THEN x.lease_expires_at END
        WHERE x.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(p_pids[i], p_groups[i]) AS n);
    END LOOP;
    RETURN v_states;
END
$$;
