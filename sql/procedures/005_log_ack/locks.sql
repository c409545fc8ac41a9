-- Limits on the wait for a cursor, which queen.ack keeps locked for as long as an application's
-- transaction lasts (invariant application-delays-one-cursor).
--
-- Locks: log_consumers rows FOR SHARE, one at a time, each released at once.

-- Begins a call that will lock these cursors after other rows. It waits until each has been free, so that the wait holds
-- nothing that others need, and raises 55P03 after p_wait_ms. An application may lock a cursor afterwards, so the caller
-- also sets lock_timeout to p_wait_ms, after its last lock that is not a cursor's.
--
-- A claim leaves its own transaction id in xmax, so only other values can mean that the row is locked.
CREATE OR REPLACE FUNCTION queen.log_await_cursors_v2(p_tenant UUID, p_pids UUID[], p_groups TEXT[], p_wait_ms INTEGER)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_group TEXT;
BEGIN
    FOR i IN 1..COALESCE(cardinality(p_pids), 0) LOOP
        v_group := COALESCE(NULLIF(p_groups[i], ''), '__QUEUE_MODE__');
        PERFORM FROM queen.log_consumers AS c
        WHERE c.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(p_pids[i], v_group) AS n) AND c.xmax <> '0' AND c.xmax <> c.xmin;
        CONTINUE WHEN NOT FOUND;
        CONTINUE WHEN queen.log_owned_partitions_v1(p_tenant, ARRAY[p_pids[i]]) = '{}';
        BEGIN
            PERFORM set_config('lock_timeout', p_wait_ms::TEXT, TRUE);
            PERFORM FROM queen.log_consumers AS c WHERE queen.log_is_cursor_v1(c, p_pids[i], v_group) ORDER BY c.epoch DESC LIMIT 1 FOR SHARE;
            RAISE no_data_found;
        EXCEPTION WHEN no_data_found THEN
            NULL; -- the rollback releases the lock and restores lock_timeout
        END;
    END LOOP;
END
$$;
