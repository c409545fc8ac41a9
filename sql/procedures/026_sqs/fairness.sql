-- Fair queues: in a standard queue, the messages of a noisy group are delivered after all others.
--
-- As at Amazon, a group with a backlog is noisy if it has more than a tenth of the consumers' time, or more than a tenth and at
-- least 30 of the messages in flight. Its time is the moving average of its messages in flight, which receives sample. It
-- stays noisy down to half that share, so it keeps about that much however many other messages wait. Among noisy groups,
-- the one with the fewest messages in flight comes first.
--
-- Locks: the queue's row of sqs_fairness with SKIP LOCKED, after those of a receive.

-- Lists the rows from which a receive can take, with whether their groups are noisy. The planner inlines it.
CREATE OR REPLACE FUNCTION queen.sqs_visible_v1(p_queue_id UUID, p_from TIMESTAMPTZ, p_until TIMESTAMPTZ, p_paused UUID[], p_noisy UUID[])
RETURNS TABLE (r_pid UUID, r_last BIGINT, r_visible_at TIMESTAMPTZ, r_noisy BOOLEAN)
LANGUAGE sql STABLE
AS $$
    SELECT m.partition_id, m.last_offset, m.visible_at, m.grouped AND m.partition_id = ANY (p_noisy) FROM queen.sqs_messages AS m
    WHERE m.queue_id = p_queue_id AND m.blocked = FALSE AND m.visible_at BETWEEN p_from AND p_until
      AND p_paused IS NOT NULL AND m.partition_id <> ALL (p_paused)
    ORDER BY m.visible_at, m.first_offset
$$;

-- Lists the visible rows of one group, oldest first. The planner inlines it.
CREATE OR REPLACE FUNCTION queen.sqs_group_rows_v1(p_queue_id UUID, p_pid UUID, p_from TIMESTAMPTZ, p_now TIMESTAMPTZ)
RETURNS TABLE (r_last BIGINT, r_visible_at TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT m.last_offset, m.visible_at FROM queen.sqs_messages AS m
    WHERE m.grouped AND m.queue_id = p_queue_id AND m.partition_id = p_pid AND m.visible_at BETWEEN p_from AND p_now
    ORDER BY m.visible_at, m.first_offset
$$;

-- Is like sqs_candidates_v1 for a queue with noisy groups. The first part finds a quiet message that was committed late, once
-- it is among the oldest. The second one is limited, and sqs_sample_groups_v1 moves its start past a larger backlog.
CREATE OR REPLACE FUNCTION queen.sqs_fair_candidates_v1(
    p_queue_id UUID, p_from TIMESTAMPTZ, p_now TIMESTAMPTZ, p_paused UUID[], p_noisy UUID[], p_quiet_from TIMESTAMPTZ)
RETURNS TABLE (r_pid UUID, r_last BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT v.r_pid, v.r_last
    FROM (SELECT * FROM queen.sqs_visible_v1(p_queue_id, p_from, least(p_quiet_from - INTERVAL '1 microsecond', p_now), p_paused, p_noisy) LIMIT 10) AS v
    WHERE NOT v.r_noisy
    UNION ALL
    SELECT v.r_pid, v.r_last
    FROM (SELECT * FROM queen.sqs_visible_v1(p_queue_id, greatest(p_from, p_quiet_from), p_now, p_paused, p_noisy) LIMIT 5000) AS v
    WHERE NOT v.r_noisy
    UNION ALL
    SELECT n.pid, g.r_last FROM unnest(p_noisy) AS n (pid) CROSS JOIN LATERAL queen.sqs_group_rows_v1(p_queue_id, n.pid, p_from, p_now) AS g
    WHERE p_paused IS NOT NULL AND n.pid <> ALL (p_paused)
$$;

-- Samples the messages in flight after a receive that has left some visible, the oldest of them since p_from, and decides which
-- groups are noisy. With many in flight it does so less often, to take about a twentieth of the time.
CREATE OR REPLACE FUNCTION queen.sqs_sample_groups_v1(p_queue_id UUID, p_from TIMESTAMPTZ, p_paused UUID[])
RETURNS VOID
LANGUAGE plpgsql
AS $$
DECLARE
    c_seconds CONSTANT INT := 30; -- the time constant of the average
    c_groups  CONSTANT INT := 40;
    c_passed  CONSTANT INT := 50000; -- the noisy rows that one call passes
    v_now     TIMESTAMPTZ := clock_timestamp();
    f         queen.sqs_fairness;
    v_kept    FLOAT8; -- the weight of the previous average
    v_were    UUID[]; -- the groups that were noisy
    v_quiet   TIMESTAMPTZ;
    v_behind  BOOLEAN;
BEGIN
    SELECT x.* INTO f FROM queen.sqs_fairness AS x WHERE x.queue_id = p_queue_id AND v_now NOT BETWEEN x.sampled_at AND x.next_at
    FOR NO KEY UPDATE SKIP LOCKED;
    IF NOT FOUND THEN
        INSERT INTO queen.sqs_fairness AS x (queue_id) SELECT p_queue_id WHERE NOT EXISTS (SELECT FROM queen.sqs_fairness AS y WHERE y.queue_id = p_queue_id)
        ON CONFLICT DO NOTHING
        RETURNING x.* INTO f;
        IF NOT FOUND THEN
            RETURN;
        END IF;
    END IF;
    IF f.sampled_at NOT BETWEEN v_now - INTERVAL '5 minutes' AND v_now THEN
        SELECT '{}', '-infinity', '{}', '{}', '{}', v_now INTO f.noisy, f.quiet_from, f.pids, f.in_flight, f.loads, f.sampled_at;
    END IF;
    v_kept := exp(extract(epoch FROM f.sampled_at - v_now)::FLOAT8 / c_seconds);

    WITH counted AS (
        SELECT u.pid, sum(u.n)::INT AS n, sum(u.load) AS load
        FROM (
            -- The new sample has a small weight at once, so that it decides while there is no history.
            SELECT CASE WHEN m.grouped THEN m.partition_id END, 1, 1e-5::FLOAT8 FROM queen.sqs_messages AS m
            WHERE m.queue_id = p_queue_id AND num_nonnulls(m.token) = 1 AND m.visible_at > v_now
            UNION ALL
            SELECT o.pid, 0, o.load * v_kept + o.n * (1 - v_kept) FROM unnest(f.pids, f.in_flight, f.loads) AS o (pid, n, load) WHERE o.load > 1e-9
        ) AS u (pid, n, load)
        GROUP BY u.pid
    ), shares AS (
        SELECT c.pid, c.n, c.pid = ANY (f.noisy) AS was_noisy, sum(c.load) OVER () AS total,
               greatest(c.load, CASE WHEN c.pid IS NOT NULL AND c.n >= 30 AND 10 * c.n > sum(c.n) OVER () THEN 0.101 * sum(c.load) OVER () END) AS load
        FROM counted AS c
    ), busiest AS (
        SELECT CASE WHEN s.place <= c_groups THEN s.pid END AS pid, sum(s.n)::INT AS n, sum(s.load) AS load,
               bool_or(s.load > s.total * CASE WHEN s.was_noisy THEN 0.05 ELSE 0.1 END) AS heavy
        FROM (SELECT x.*, row_number() OVER (ORDER BY x.load DESC) AS place FROM shares AS x) AS s
        GROUP BY 1
    )
    SELECT array_agg(b.pid), array_agg(b.n), array_agg(b.load),
           COALESCE(array_agg(b.pid ORDER BY b.n, b.load) FILTER (WHERE b.heavy AND (
               SELECT TRUE FROM queen.sqs_group_rows_v1(p_queue_id, b.pid, p_from, v_now) LIMIT 1)), '{}'),
           f.noisy
    INTO f.pids, f.in_flight, f.loads, f.noisy, v_were
    FROM busiest AS b;

    -- The rows of a group that has become quiet lie before quiet_from.
    SELECT least(f.quiet_from, min((SELECT g.r_visible_at FROM queen.sqs_group_rows_v1(p_queue_id, w.pid, '-infinity', v_now) AS g LIMIT 1)))
    INTO f.quiet_from FROM unnest(v_were) AS w (pid) WHERE w.pid <> ALL (f.noisy);
    IF f.noisy <> '{}' THEN
        SELECT v.r_visible_at, v.r_noisy INTO v_quiet, v_behind
        FROM (SELECT x.*, row_number() OVER () AS place FROM queen.sqs_visible_v1(p_queue_id, greatest(p_from, f.quiet_from), v_now, p_paused, f.noisy) AS x) AS v
        WHERE NOT v.r_noisy OR v.place = c_passed
        LIMIT 1;
        f.quiet_from := least(v_quiet, v_now - INTERVAL '250 milliseconds'); -- later rows may not be committed yet
    END IF;
    UPDATE queen.sqs_fairness AS x
    SET noisy = f.noisy, quiet_from = f.quiet_from, pids = COALESCE(f.pids, '{}'), in_flight = COALESCE(f.in_flight, '{}'), loads = COALESCE(f.loads, '{}'),
        sampled_at = v_now,
        next_at = v_now + CASE WHEN v_behind THEN '0' ELSE least(20 * (clock_timestamp() - v_now - INTERVAL '1 millisecond'), '2 seconds') END
    WHERE x.queue_id = p_queue_id;
END
$$;
