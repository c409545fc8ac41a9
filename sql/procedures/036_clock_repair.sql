-- Repairing stored times after the clock was set back (invariant clock-set-back). A row that was written
-- later than now counts as written now, and its deadline moves back with it. Brokers and sweepers call
-- these functions through services/internal/clockwatch.
--
-- Rows are compared with clock_timestamp(). An earlier reading would make a row that has just been
-- committed look as if it were ahead. Each function changes at most p_limit rows of a table, and returns
-- how many it changed.
--
-- Locks: rows with SKIP LOCKED, which leaves a locked row to a later call. Only clock_repair_cursors_v1
-- waits, for the locks of log_group_moved_v1. It takes those of several groups, so it gives up soon.
-- clock_repair_sqs_v1 also takes those of sqs_recount_v1, last.

-- Repairs search watermarks and subscriptions. Once the clock has caught up with one of these, it looks
-- true and still hides the messages that were pushed in between.
CREATE OR REPLACE FUNCTION queen.clock_repair_groups_v1(p_limit INT)
RETURNS INT
LANGUAGE plpgsql
SET jit = off
AS $$
DECLARE
    v_watermarks INT;
    v_groups     INT;
BEGIN
    UPDATE queen.consumer_groups_metadata AS m
    SET subscription_timestamp = queen.log_subscription_start_v1(m.subscription_mode, m.created_at, m.subscription_timestamp),
        seed_from = queen.log_subscription_start_v1(m.subscription_mode, m.created_at, m.seed_from),
        created_at = clock_timestamp()
    WHERE m.id = ANY (ARRAY(
        SELECT x.id FROM queen.consumer_groups_metadata AS x WHERE x.created_at > clock_timestamp() LIMIT p_limit FOR NO KEY UPDATE SKIP LOCKED));
    GET DIAGNOSTICS v_groups = ROW_COUNT;

    DELETE FROM queen.consumer_watermarks AS w
    WHERE w.ctid = ANY (ARRAY(
        SELECT x.ctid FROM queen.consumer_watermarks AS x WHERE greatest(x.last_empty_scan_at, x.updated_at) > clock_timestamp()
        LIMIT p_limit FOR UPDATE SKIP LOCKED));
    GET DIAGNOSTICS v_watermarks = ROW_COUNT;
    RETURN v_groups + v_watermarks;
END
$$;

-- Starts leases and retry delays again, so that each lasts its full length and no longer.
CREATE OR REPLACE FUNCTION queen.clock_repair_cursors_v1(p_limit INT)
RETURNS INT
LANGUAGE plpgsql
SET jit = off
SET lock_timeout = '200ms'
SET TimeZone = 'UTC' -- a day in an interval must be 24 hours
AS $$
DECLARE
    v_rows   TID[] := ARRAY(
        SELECT x.ctid FROM queen.log_consumers AS x
        WHERE x.worker_id IS NOT NULL AND queen.log_lease_start_v1(x) > clock_timestamp() OR x.retry_at IS NOT NULL AND x.failed_at > clock_timestamp()
           OR x.range_end IS NOT NULL AND x.failed_at IS NULL AND x.retry_at > clock_timestamp()
        LIMIT p_limit FOR UPDATE SKIP LOCKED);
    v_pids   UUID[];
    v_groups TEXT[];
BEGIN
    IF v_rows = '{}' THEN
        RETURN 0;
    END IF;
    WITH repaired AS (
        UPDATE queen.log_consumers AS c
        SET lease_expires_at = c.lease_expires_at - greatest(queen.log_lease_start_v1(c) - clock_timestamp(), '0'),
            lease_acquired_at = c.lease_acquired_at - greatest(c.lease_acquired_at - clock_timestamp(), '0'),
            retry_at = c.retry_at - greatest(COALESCE(c.failed_at, CASE WHEN c.range_end IS NOT NULL THEN c.retry_at END) - clock_timestamp(), '0'),
            failed_at = c.failed_at - greatest(c.failed_at - clock_timestamp(), '0')
        WHERE c.ctid = ANY (v_rows)
        RETURNING c.partition_id, c.consumer_group, c.retry_at IS NOT NULL AS waits
    )
    SELECT array_agg(r.partition_id) FILTER (WHERE r.waits), array_agg(r.consumer_group) FILTER (WHERE r.waits)
    INTO v_pids, v_groups FROM repaired AS r;

    -- These holds now end earlier than brokers and watermarks expect (invariant lost-hints).
    IF v_pids IS NOT NULL THEN
        PERFORM queen.log_group_moved_v1(g.queue_id, g.name)
        FROM (SELECT DISTINCT (SELECT p.queue_id FROM queen.log_partition_of_v1(u.pid) AS p) AS queue_id, u.name
              FROM unnest(v_pids, v_groups) AS u (pid, name) ORDER BY 1, 2) AS g;
    END IF;
    RETURN cardinality(v_rows);
END
$$;

-- Starts the claims and backoffs of timers again. A due time moves only as far as p_witness, the time on
-- another machine, agrees, and not at all if that is NULL. Otherwise a database clock that is behind for
-- a moment would make timers fire early.
CREATE OR REPLACE FUNCTION queen.clock_repair_timers_v1(p_limit INT, p_witness TIMESTAMPTZ)
RETURNS INT
LANGUAGE plpgsql
SET jit = off
SET TimeZone = 'UTC'
AS $$
DECLARE
    v_rows TID[] := ARRAY(
        SELECT x.ctid FROM queen.log_timers AS x
        WHERE (x.claimed_until IS NOT NULL OR x.updated_at > p_witness) AND x.updated_at > clock_timestamp()
        LIMIT p_limit FOR UPDATE SKIP LOCKED);
    v_now  TIMESTAMPTZ := clock_timestamp(); -- read once, so that the timers of one request keep their order
BEGIN
    IF v_rows = '{}' THEN
        RETURN 0;
    END IF;
    UPDATE queen.log_timers AS t
    SET (deliver_at, claimed_until, updated_at) = (
        SELECT CASE WHEN t.claimed_until IS NULL THEN t.deliver_at - a.ahead
                    -- The claim has overwritten the time of scheduling, but the timer's delay had passed.
                    WHEN t.created_at > v_now THEN least(t.deliver_at, v_now)
                    ELSE t.deliver_at END,
               t.claimed_until - a.ahead, t.updated_at - a.ahead
        FROM (SELECT t.updated_at - greatest(v_now, CASE WHEN t.claimed_until IS NULL THEN p_witness END)) AS a (ahead))
    WHERE t.ctid = ANY (v_rows);
    RETURN cardinality(v_rows);
END
$$;

-- Dates dead letters back, because a redrive and a purge take only those that failed before they began.
-- p_witness is as in clock_repair_timers_v1. The order by failure is kept among those of one call.
CREATE OR REPLACE FUNCTION queen.clock_repair_dead_letters_v1(p_limit INT, p_witness TIMESTAMPTZ)
RETURNS INT
LANGUAGE plpgsql
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_ids UUID[] := ARRAY(
        SELECT x.id FROM queen.log_dlq AS x WHERE x.failed_at > p_witness AND x.failed_at > clock_timestamp()
        ORDER BY x.failed_at LIMIT p_limit FOR UPDATE SKIP LOCKED);
    v_now TIMESTAMPTZ := greatest(clock_timestamp(), p_witness);
BEGIN
    IF v_ids = '{}' THEN
        RETURN 0;
    END IF;
    UPDATE queen.log_dlq AS d SET failed_at = v_now - (cardinality(v_ids) - array_position(v_ids, d.id)) * INTERVAL '1 microsecond'
    WHERE d.id = ANY (v_ids);
    RETURN cardinality(v_ids);
END
$$;

-- Starts the delays and visibility timeouts of SQS messages again. It reads only the hidden ones. With a plain join
-- to the cursors, the planner may read them once for each cursor. The counts of delayed messages are corrected too.
CREATE OR REPLACE FUNCTION queen.clock_repair_sqs_v1(p_limit INT)
RETURNS INT
LANGUAGE plpgsql
SET enable_seqscan = off
SET jit = off
SET TimeZone = 'UTC'
AS $$
DECLARE
    v_rows   INT;
    v_queues UUID[];
BEGIN
    WITH repaired AS (
        UPDATE queen.sqs_messages AS m
        SET visible_at = m.visible_at - (m.changed_at - now()), received_at = m.received_at - (m.changed_at - now()),
            stored_at = least(m.stored_at, now()), changed_at = now()
        WHERE m.ctid = ANY (ARRAY(
            SELECT a.place FROM queen.sqs_queues AS s
            CROSS JOIN LATERAL (
                SELECT x.ctid AS place FROM queen.sqs_messages AS x
                CROSS JOIN LATERAL (
                    SELECT FROM queen.log_consumers AS c WHERE c.partition_id = x.partition_id AND c.consumer_group = '__sqs__'
                    FOR UPDATE SKIP LOCKED) AS locked
                WHERE x.queue_id = s.queue_id AND x.blocked IN (FALSE, TRUE) AND x.visible_at > now() AND x.changed_at > clock_timestamp()
                FOR UPDATE OF x SKIP LOCKED) AS a
            LIMIT p_limit))
        RETURNING m.queue_id, m.token IS NULL AS delayed
    )
    SELECT count(*), array_agg(DISTINCT r.queue_id) FILTER (WHERE r.delayed) INTO v_rows, v_queues FROM repaired AS r;

    -- sqs_counts still has the old ends of the delays. A recount reads a whole queue, so it waits for the last call of a repair.
    -- A queue that another call has repaired shows by its counts: they expect a last delay that no message has.
    IF v_rows < p_limit THEN
        PERFORM queen.sqs_recount_v1(s.queue_id) FROM queen.sqs_queues AS s
        WHERE (s.queue_id = ANY (v_queues) OR EXISTS (
            SELECT FROM (
                SELECT c.due_at FROM queen.sqs_counts AS c WHERE c.queue_id = s.queue_id AND c.due_at > now()
                GROUP BY c.due_at HAVING sum(c.delayed) <> 0 ORDER BY c.due_at DESC LIMIT 1) AS latest
            WHERE latest.due_at > clock_timestamp() AND NOT EXISTS (
                SELECT FROM queen.sqs_messages AS m
                WHERE m.queue_id = s.queue_id AND m.blocked IN (FALSE, TRUE) AND m.token IS NULL
                  AND m.visible_at >= latest.due_at AND m.visible_at < latest.due_at + INTERVAL '1 second'
                OFFSET 0)))
          AND NOT queen.queue_suspended_v1(s.queue_id);
    END IF;
    RETURN v_rows;
END
$$;

-- Dates the usage of keys and timers back, because no measurement replaces a newer one.
CREATE OR REPLACE FUNCTION queen.clock_repair_usage_v1(p_limit INT)
RETURNS INT
LANGUAGE sql VOLATILE
AS $$
    WITH repaired AS (
        UPDATE queen.kv_usage AS u SET computed_at = now()
        WHERE u.tenant_id = ANY (ARRAY(
            SELECT x.tenant_id FROM queen.kv_usage AS x WHERE x.computed_at > clock_timestamp() LIMIT p_limit FOR UPDATE SKIP LOCKED))
        RETURNING 1
    )
    SELECT count(*)::INT FROM repaired
$$;

-- Lists the timings of the schedules that were planned later than now. Intervals have empty texts.
CREATE OR REPLACE FUNCTION queen.clock_schedules_ahead_v1(p_limit INT)
RETURNS TABLE (r_cron TEXT, r_timezone TEXT, r_now TIMESTAMPTZ)
LANGUAGE sql VOLATILE
SET jit = off
AS $$
    SELECT DISTINCT COALESCE(s.cron, ''), COALESCE(s.timezone, ''), now()
    FROM queen.log_schedules AS s WHERE queen.log_schedule_ahead_v1(s) LIMIT p_limit
$$;

-- Plans those schedules again. SQL cannot evaluate a cron expression, so the caller passes the next two
-- instants of each timing. The second is for a schedule that has just fired the first. An overdue
-- instant stays due.
CREATE OR REPLACE FUNCTION queen.clock_repair_schedules_v1(
    p_limit INT, p_crons TEXT[], p_timezones TEXT[], p_first TIMESTAMPTZ[], p_second TIMESTAMPTZ[])
RETURNS INT
LANGUAGE sql VOLATILE
SET jit = off
AS $$
    WITH ahead AS MATERIALIZED (
        SELECT x.tenant_id, x.queue, x.schedule_key,
               CASE WHEN x.every_ms IS NOT NULL THEN date_trunc('milliseconds', clock_timestamp(), 'UTC') + x.every_ms * INTERVAL '1 millisecond'
                    WHEN x.last_at = u.first_at THEN u.second_at ELSE u.first_at END AS next_at
        FROM queen.log_schedules AS x
        JOIN unnest(p_crons, p_timezones, p_first, p_second) AS u (cron, timezone, first_at, second_at)
            ON u.cron = COALESCE(x.cron, '') AND u.timezone = COALESCE(x.timezone, '')
        WHERE queen.log_schedule_ahead_v1(x)
        LIMIT p_limit FOR UPDATE OF x SKIP LOCKED
    ), repaired AS (
        UPDATE queen.log_schedules AS s
        SET next_at = least(s.next_at, a.next_at), retry_at = CASE WHEN s.retry_at IS NOT NULL THEN clock_timestamp() END, planned_at = clock_timestamp()
        FROM ahead AS a
        WHERE s.tenant_id = a.tenant_id AND s.queue = a.queue AND s.schedule_key = a.schedule_key
        RETURNING 1
    )
    SELECT count(*)::INT FROM repaired
$$;
