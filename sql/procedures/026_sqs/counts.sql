-- The three counts of an SQS queue, at a cost that does not depend on its backlog (invariant open-messages). Whatever opens
-- or deletes messages records that in sqs_counts. The messages in flight are limited, and are counted in their index.
--
-- Locks: a session's own rows of sqs_counts, after all others. sqs_merge_counts_v1 takes those of other sessions with SKIP LOCKED.
-- sqs_recount_v1 tries an advisory lock on the queue (hash seed 52).

-- Records that p_n messages were opened or, if it is negative, deleted. p_delayed_until is their visible_at if they have no token.
CREATE OR REPLACE FUNCTION queen.sqs_count_v1(p_queue_id UUID, p_n BIGINT, p_delayed_until TIMESTAMPTZ)
RETURNS VOID
LANGUAGE plpgsql
AS $$
DECLARE
    v_delayed BIGINT := CASE WHEN p_delayed_until > clock_timestamp() THEN p_n ELSE 0 END;
BEGIN
    INSERT INTO queen.sqs_counts AS c VALUES (p_queue_id, '-infinity', pg_backend_pid(), p_n, v_delayed)
    ON CONFLICT (queue_id, due_at, session) DO UPDATE SET open = c.open + p_n, delayed = c.delayed + v_delayed;
    IF v_delayed <> 0 THEN
        INSERT INTO queen.sqs_counts AS c VALUES (p_queue_id, date_trunc('second', p_delayed_until), pg_backend_pid(), 0, -v_delayed)
        ON CONFLICT (queue_id, due_at, session) DO UPDATE SET delayed = c.delayed - v_delayed;
    END IF;
END
$$;

-- Counts the messages in flight, without reading the others.
CREATE OR REPLACE FUNCTION queen.sqs_in_flight_v1(p_queue_id UUID)
RETURNS BIGINT
LANGUAGE sql STABLE
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
    SELECT count(*) FROM queen.sqs_messages AS m WHERE m.queue_id = p_queue_id AND num_nonnulls(m.token) = 1 AND m.visible_at > statement_timestamp()
$$;

-- Counts the open messages of a queue. Up to c_rows rows are counted themselves, so that an autoscaler's choice between none and
-- some never depends on sqs_counts. Beyond that, a delay counts as ended up to a second early.
CREATE OR REPLACE FUNCTION queen.sqs_counts_v1(p_queue_id UUID, OUT r_visible BIGINT, OUT r_in_flight BIGINT, OUT r_delayed BIGINT)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    c_rows CONSTANT INT := 200;
    v_rows INT;
BEGIN
    SELECT count(*), COALESCE(sum(o.r_visible), 0), COALESCE(sum(o.r_in_flight), 0), COALESCE(sum(o.r_delayed), 0)
    INTO v_rows, r_visible, r_in_flight, r_delayed
    FROM (SELECT x.* FROM queen.sqs_open_v1() AS x WHERE x.r_queue_id = p_queue_id LIMIT c_rows + 1) AS o;
    IF v_rows > c_rows THEN
        r_in_flight := queen.sqs_in_flight_v1(p_queue_id);
        SELECT greatest(sum(c.open) - r_in_flight - greatest(sum(c.delayed), 0), 0), greatest(sum(c.delayed), 0) INTO r_visible, r_delayed
        FROM queen.sqs_counts AS c WHERE c.queue_id = p_queue_id AND c.due_at <= statement_timestamp();
    END IF;
END
$$;

-- Corrects sqs_counts by the difference to the open messages. Writers change both together, so one snapshot shows it without
-- stopping them. Two calls at once would correct it twice, hence the lock.
CREATE OR REPLACE FUNCTION queen.sqs_recount_v1(p_queue_id UUID)
RETURNS VOID
LANGUAGE plpgsql
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    IF NOT pg_try_advisory_xact_lock(hashtextextended(p_queue_id::TEXT, 52)) THEN
        RETURN;
    END IF;
    WITH actual AS (
        SELECT CASE WHEN m.token IS NULL AND m.visible_at > now() THEN date_trunc('second', m.visible_at) END AS until,
               sum(m.last_offset - m.first_offset + 1) AS n
        FROM queen.sqs_messages AS m WHERE m.queue_id = p_queue_id GROUP BY 1
    )
    INSERT INTO queen.sqs_counts AS c
    SELECT p_queue_id, CASE WHEN d.due_at > now() THEN d.due_at ELSE '-infinity' END, pg_backend_pid(), sum(d.open), sum(d.delayed)
    FROM (
        SELECT x.due_at, -x.open, -x.delayed FROM queen.sqs_counts AS x WHERE x.queue_id = p_queue_id
        UNION ALL SELECT NULL, a.n, CASE WHEN a.until IS NULL THEN 0 ELSE a.n END FROM actual AS a
        UNION ALL SELECT a.until, 0, -a.n FROM actual AS a WHERE a.until IS NOT NULL
    ) AS d (due_at, open, delayed)
    GROUP BY 2
    HAVING sum(d.open) <> 0 OR sum(d.delayed) <> 0
    ON CONFLICT (queue_id, due_at, session) DO UPDATE SET open = c.open + excluded.open, delayed = c.delayed + excluded.delayed;
END
$$;

-- Merges the due rows of one queue that has many, and reports whether it found one. A small queue is also recounted, which
-- removes what a change of the clock or an incomplete copy has left wrong.
CREATE OR REPLACE FUNCTION queen.sqs_merge_counts_v1()
RETURNS BOOLEAN
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_queue UUID := (
        SELECT s.queue_id FROM queen.sqs_queues AS s
        WHERE (SELECT NOT queen.queue_suspended_v1(s.queue_id) FROM queen.sqs_counts AS c
               WHERE c.queue_id = s.queue_id AND c.due_at <= now() OFFSET 64 LIMIT 1)
        LIMIT 1);
    v_merged INT;
BEGIN
    IF v_queue IS NULL THEN
        RETURN FALSE;
    END IF;
    PERFORM queen.register_writer_v1();
    WITH merged AS (
        DELETE FROM queen.sqs_counts AS c WHERE c.ctid = ANY (ARRAY(
            SELECT x.ctid FROM queen.sqs_counts AS x
            WHERE x.queue_id = v_queue AND x.due_at <= now() AND (x.due_at, x.session) <> ('-infinity', pg_backend_pid())
            LIMIT 10000 FOR UPDATE SKIP LOCKED))
        RETURNING c.open, c.delayed
    ), added AS (
        INSERT INTO queen.sqs_counts AS c
        SELECT v_queue, '-infinity', pg_backend_pid(), sum(m.open), sum(m.delayed) FROM merged AS m HAVING count(*) > 0
        ON CONFLICT (queue_id, due_at, session) DO UPDATE SET open = c.open + excluded.open, delayed = c.delayed + excluded.delayed
    )
    SELECT count(*) INTO v_merged FROM merged;
    PERFORM queen.sqs_recount_v1(v_queue) WHERE NOT EXISTS (SELECT FROM queen.sqs_messages AS m WHERE m.queue_id = v_queue OFFSET 1000);
    RETURN v_merged > 0;
END
$$;
