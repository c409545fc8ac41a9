-- queen.ack: the ack that an application runs inside its own transaction.
--
-- Locks: one log_consumers row FOR UPDATE, until the caller's transaction ends.

-- Does the work of queen.ack with the rights of the schema's owner.
--
--   QA001  the lease is lost; also for a missing partition and for one of another tenant
--   QA002  the offset is at or below the cursor
--   QA003  the offset is not in the leased batch
--   22004  partition_id or offset is NULL
--   22023  consumer_group or lease_id is too long
--
-- A halted cursor has no lease, so no call passes a halt (invariant no-ack-passes-a-halt). A sequential
-- scan would make serializable transactions on different cursors conflict.
CREATE OR REPLACE FUNCTION queen.application_ack_v1(
    p_caller queen.application_caller, p_partition_id UUID, p_consumer_group TEXT, p_lease_id TEXT, p_offset BIGINT)
RETURNS VOID
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_tenant UUID := queen.application_require_active_v1(queen.application_tenant_v2(p_caller, NULL, p_partition_id));
    -- Without COLLATE, these would take the collation of the caller's arguments.
    v_group  TEXT COLLATE "default" := COALESCE(NULLIF(p_consumer_group COLLATE "C", ''), '__QUEUE_MODE__');
    v_lease  TEXT COLLATE "default" := p_lease_id;
    c        queen.log_consumers%ROWTYPE;
    v_first  BIGINT; -- the first delivered message that is not acknowledged
BEGIN
    -- An operator who revokes queen.ack expects that to be enough.
    IF has_function_privilege(p_caller, 'queen.ack(uuid, text, text, bigint)'::regprocedure, 'EXECUTE') IS NOT TRUE THEN
        RAISE EXCEPTION 'permission denied for function ack' USING ERRCODE = 'insufficient_privilege';
    END IF;
    IF p_partition_id IS NULL OR p_offset IS NULL THEN
        RAISE EXCEPTION 'queen.ack: % is NULL; pass the value from the popped message',
            CASE WHEN p_partition_id IS NULL THEN 'partition_id' ELSE 'offset' END USING ERRCODE = 'null_value_not_allowed';
    END IF;

    -- A consumer that lost its lease does not wait for the new holder's transaction. Above READ COMMITTED,
    -- the snapshot may be older than the pop, and locking the row turns that into a serialization failure.
    SELECT l.* INTO c
    FROM queen.log_consumers AS l
    WHERE queen.log_is_cursor_v1(l, p_partition_id, v_group)
      AND v_tenant = (SELECT (SELECT q.tenant_id FROM queen.queues AS q WHERE q.id = p.queue_id)
                      FROM queen.log_partition_of_v1(p_partition_id) AS p)
      AND (l.worker_id = v_lease OR current_setting('transaction_isolation') IN ('repeatable read', 'serializable'))
    ORDER BY l.epoch DESC LIMIT 1 FOR UPDATE;

    -- log_lease_fault_v1 accepts an empty lease id.
    IF v_lease <> '' AND c.batch_end IS NOT NULL AND queen.log_lease_fault_v1(v_lease, c.worker_id, c.lease_expires_at) IS NULL THEN
        v_first := greatest(c.committed + 1, CASE WHEN c.conflated THEN c.batch_end ELSE c.attempt_offset END);
        IF p_offset <= c.committed THEN
            RAISE EXCEPTION 'queen.ack: offset % is already acknowledged; the cursor is at %', p_offset, c.committed
                USING ERRCODE = 'QA002';
        ELSIF p_offset NOT BETWEEN v_first AND c.batch_end THEN
            RAISE EXCEPTION 'queen.ack: offset % is not in the leased batch, which has the offsets % to %', p_offset, v_first, c.batch_end
                USING ERRCODE = 'QA003';
        END IF;
        -- This fails only if the lease has expired since the check above.
        IF queen.log_ack_decide_v3(c, v_lease, ARRAY[p_offset]) -> 'ok' = 'true' THEN
            RETURN;
        END IF;
    END IF;
    -- No lease has such names, so a valid call does not pay for this check.
    IF greatest(octet_length(v_group), octet_length(v_lease)) > 1024 THEN
        RAISE EXCEPTION 'queen.ack: % is longer than the 1024 bytes that are allowed',
            CASE WHEN octet_length(v_group) > 1024 THEN 'consumer_group' ELSE 'lease_id' END USING ERRCODE = 'invalid_parameter_value';
    END IF;
    RAISE EXCEPTION 'queen.ack: the lease is lost: group % has no live lease % on partition %',
        quote_literal(v_group), quote_nullable(v_lease), p_partition_id
        USING ERRCODE = 'QA001',
              HINT = 'Roll back. The lease has expired or ended, or the arguments are not those of the popped message.';
END
$$;

-- Completes a leased batch up to an offset. Below the batch's end, the lease stays on the rest. The function runs
-- with its caller's rights, because only then is current_user the caller.
CREATE OR REPLACE FUNCTION queen.ack(partition_id UUID, consumer_group TEXT, lease_id TEXT, "offset" BIGINT)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    PERFORM queen.application_ack_v1(CURRENT_USER::TEXT COLLATE "default", partition_id, consumer_group, lease_id, "offset");
END
$$;
