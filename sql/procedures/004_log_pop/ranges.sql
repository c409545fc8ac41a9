-- What log_claim_v2 does in an unordered partition: it chooses the cursor to take messages from, and assigns them to ranges, which it
-- then leases like any cursor (invariant ranges). 001_log_schema/ranges.sql describes the rows.
--
-- Locks: the caller holds the cursor of the partition. Ranges are taken FOR UPDATE SKIP LOCKED.

-- Merges two values of log_consumers.skipped, in any order, within the limit of log_skipped_after_v1.
CREATE OR REPLACE FUNCTION queen.log_skipped_merged_v1(p_first JSONB, p_second JSONB)
RETURNS JSONB
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    e        JSONB;
    v_merged JSONB;
    v_after  BIGINT;
BEGIN
    FOR e IN SELECT x FROM jsonb_array_elements(COALESCE(p_first, '[]') || COALESCE(p_second, '[]')) AS x ORDER BY x -> 0 LOOP
        v_after := greatest((e -> 0)::BIGINT - 1, (v_merged -> -1 -> 1)::BIGINT);
        IF (e -> 1)::BIGINT > v_after THEN
            v_merged := queen.log_skipped_after_v1(v_merged, v_after, (e -> 1)::BIGINT, e ->> 2);
        END IF;
    END LOOP;
    RETURN v_merged;
END
$$;

-- The longest time between two reviews of ranges that are in use.
CREATE OR REPLACE FUNCTION queen.log_review_interval_v1()
RETURNS INTERVAL
LANGUAGE sql IMMUTABLE
AS $$ SELECT INTERVAL '5 seconds' $$;

-- Does what acks leave undone, because they do not lock the cursor of the partition:
--   - it makes the ranges due whose lease has expired,
--   - it moves what they have skipped to the cursor, and the cursor to the first open message, and
--   - it deletes the ranges that are not in use, except for one, so that a quiet partition inserts none.
--
-- A finished range is deleted by the review after the one that finds it idle, so that a repeated ack can still be recognised.
-- One that has completed messages implicitly stays for longer, because their failures may still arrive (invariant failures-are-kept).
CREATE OR REPLACE FUNCTION queen.log_review_ranges_v1(p_pid UUID, p_group TEXT)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = on
SET jit = off
AS $$
DECLARE
    c_longest  CONSTANT INTERVAL := '30 seconds';
    c_late     CONSTANT INTERVAL := '10 minutes';
    v_now      TIMESTAMPTZ := clock_timestamp();
    v_last     UUID := queen.log_last_cursor_id_v1(p_pid);
    v_kept     UUID := (SELECT r.partition_id FROM queen.log_ranges_v1(p_pid, p_group) AS r WHERE r.range_end <= r.committed ORDER BY 1 LIMIT 1);
    r          RECORD;
    v_changed  TID[];
    v_deleted  TID[];
    v_skipped  JSONB[];
    v_gaps     INT8RANGE;
    v_low      BIGINT;
    v_next     TIMESTAMPTZ;
BEGIN
    FOR r IN
        SELECT x.ctid, x.skipped, x.gaps, x.range_end <= x.committed AND x.lease_acquired_at IS NULL AND x.partition_id IS DISTINCT FROM v_kept AS unused
        FROM queen.log_consumers AS x
        WHERE x.partition_id > p_pid AND x.partition_id <= v_last AND x.consumer_group = p_group AND (x.lease_expires_at >= v_now) IS NOT TRUE
          AND (x.skipped IS NOT NULL OR x.gaps IS NOT NULL OR CASE
               WHEN x.range_end > x.committed THEN x.retry_at IS NULL AND x.halted_offset IS NULL
               ELSE x.retry_at IS NOT NULL OR x.partition_id IS DISTINCT FROM v_kept AND (x.lease_acquired_at
                    BETWEEN v_now - CASE WHEN x.implicit_acks IS NULL THEN queen.log_review_interval_v1() ELSE c_late END AND v_now) IS NOT TRUE END)
        FOR UPDATE SKIP LOCKED
    LOOP
        IF r.unused THEN
            v_deleted := v_deleted || r.ctid;
        ELSE
            v_changed := v_changed || r.ctid;
        END IF;
        IF r.skipped IS NOT NULL THEN
            v_skipped := array_append(v_skipped, r.skipped);
        END IF;
        v_gaps := COALESCE(range_merge(v_gaps, r.gaps), v_gaps, r.gaps);
    END LOOP;
    IF v_deleted IS NOT NULL THEN
        DELETE FROM queen.log_consumers AS x WHERE x.ctid = ANY (v_deleted);
    END IF;
    IF v_changed IS NOT NULL THEN
        UPDATE queen.log_consumers AS x
        SET skipped = NULL, gaps = NULL,
            lease_acquired_at = CASE WHEN x.range_end > x.committed OR x.implicit_acks IS NOT NULL AND x.lease_acquired_at BETWEEN v_now - c_late AND v_now
                                     THEN x.lease_acquired_at END,
            retry_at = CASE WHEN x.range_end > x.committed AND x.halted_offset IS NULL THEN COALESCE(x.retry_at, v_now) END
        WHERE x.ctid = ANY (v_changed);
    END IF;

    -- A range that was locked may still have a record of skipped messages, and the cursor must not pass those.
    SELECT min(least(CASE WHEN x.range_end > x.committed THEN x.committed END, (x.skipped -> 0 -> 0)::BIGINT - 1, lower(x.gaps) - 1)),
           min(CASE WHEN x.range_end > x.committed AND x.retry_at IS NULL AND x.halted_offset IS NULL
                    THEN least(COALESCE(x.lease_expires_at, v_now), v_now + queen.log_review_interval_v1())
                    WHEN x.skipped IS NOT NULL OR x.gaps IS NOT NULL OR x.range_end <= x.committed AND x.partition_id IS DISTINCT FROM v_kept AND x.implicit_acks IS NULL
                    THEN v_now + queen.log_review_interval_v1()
                    WHEN x.range_end > x.committed OR x.partition_id IS DISTINCT FROM v_kept THEN v_now + c_longest END)
    INTO v_low, v_next
    FROM queen.log_ranges_v1(p_pid, p_group) AS x;
    UPDATE queen.log_consumers AS c
    SET committed = greatest(c.committed, least(v_low, c.assigned_end)), gaps = COALESCE(range_merge(c.gaps, v_gaps), c.gaps, v_gaps),
        skipped = CASE WHEN v_skipped IS NULL THEN c.skipped ELSE queen.log_skipped_merged_v1(c.skipped, (
            SELECT jsonb_agg(e) FROM unnest(v_skipped) AS s, jsonb_array_elements(s) AS e)) END,
        -- Reviews of very many ranges take at most a twentieth of the time.
        review_at = CASE WHEN v_next IS NOT NULL THEN greatest(v_next,
            v_now + least(greatest(20 * (clock_timestamp() - v_now), INTERVAL '250 milliseconds'), c_longest)) END,
        writes = c.writes + 1, epoch = queen.log_epoch_v1(c.writes)
    WHERE c.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(p_pid, p_group) AS n);
END
$$;

-- Runs up to p_limit of the reviews that no claim has made, as in a group whose workers have stopped, and returns their number.
CREATE OR REPLACE FUNCTION queen.log_review_overdue_v1(p_limit INTEGER)
RETURNS INTEGER
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_began TIMESTAMPTZ := clock_timestamp();
    v_done  INTEGER := 0;
    c       RECORD;
BEGIN
    PERFORM queen.register_writer_v1();
    FOR c IN
        SELECT x.partition_id, x.consumer_group FROM queen.log_consumers AS x
        WHERE x.review_at < v_began AND queen.log_partition_active_v1(x.partition_id) ORDER BY x.review_at LIMIT p_limit
    LOOP
        CONTINUE WHEN NOT queen.log_try_cursor_v1(c.partition_id, c.consumer_group);
        PERFORM queen.log_review_ranges_v1(c.partition_id, c.consumer_group);
        v_done := v_done + 1;
        -- Claims skip these cursors until the commit.
        IF clock_timestamp() > v_began + INTERVAL '20 milliseconds' THEN
            RETURN p_limit;
        END IF;
    END LOOP;
    RETURN v_done;
END
$$;

-- Returns the cursor from which a claim takes next: that of the partition, or a range that is due, which it locks. It returns NULL
-- if there is none besides those in p_tried. With p_new_first, messages that were never delivered come first.
--
-- A claim writes its leases at its end, so only its first call for a partition may pass p_review.
CREATE OR REPLACE FUNCTION queen.log_next_giver_v1(
    p_pid UUID, p_group TEXT, p_last_offset BIGINT, p_new_first BOOLEAN, p_tried UUID[], p_review BOOLEAN, p_now TIMESTAMPTZ)
RETURNS UUID
LANGUAGE plpgsql VOLATILE
SET enable_sort = off
AS $$
DECLARE
    c     queen.log_consumers;
    v_new UUID;
    v_due UUID;
BEGIN
    SELECT * INTO STRICT c FROM queen.log_consumer_of_v1(p_pid, p_group);
    IF p_last_offset > greatest(c.committed, c.assigned_end) AND p_pid <> ALL (p_tried) THEN
        v_new := p_pid;
    END IF;
    IF p_review AND c.review_at NOT BETWEEN p_now AND p_now + INTERVAL '1 minute' THEN
        PERFORM queen.log_review_ranges_v1(p_pid, p_group);
    END IF;
    IF queen.log_has_ranges_v1(c) AND (v_new IS NULL OR NOT p_new_first) THEN
        SELECT w.r_id INTO v_due
        FROM (SELECT * FROM queen.log_waiting_ranges_v1(p_pid, p_group) AS x WHERE x.r_at <= (SELECT clock_timestamp()) ORDER BY x.r_at OFFSET 0) AS w
        CROSS JOIN LATERAL (SELECT FROM queen.log_consumers AS k WHERE k.ctid = w.r_row AND w.r_id <> ALL (p_tried) FOR UPDATE SKIP LOCKED) AS locked
        LIMIT 1;
    END IF;
    RETURN COALESCE(v_due, v_new);
END
$$;

-- Returns p_count ranges for messages from p_first on, locked. They are finished ones from a random place on, and new ones if
-- few are finished there. The rows are thus reused, and their number follows that of the ranges in use at one time.
--
-- A range only moves forwards, so that what it remembers of earlier messages stays below its position.
CREATE OR REPLACE FUNCTION queen.log_take_ranges_v1(
    p_pid UUID, p_group TEXT, p_first BIGINT, p_count INTEGER, p_taken UUID[], OUT r_ids UUID[], OUT r_rows TID[])
LANGUAGE plpgsql VOLATILE
SET enable_sort = off
AS $$
DECLARE
    v_from UUID := queen.log_new_range_id_v1(p_pid);
    v_last UUID := queen.log_last_cursor_id_v1(p_pid);
BEGIN
    SELECT array_agg(f.partition_id), array_agg(f.ctid) INTO r_ids, r_rows
    FROM (
        SELECT locked.*
        FROM (
            (SELECT x.ctid, x.range_end <= x.committed AS finished FROM queen.log_consumers AS x
             WHERE x.partition_id > v_from AND x.partition_id <= v_last AND x.consumer_group = p_group ORDER BY x.partition_id)
            UNION ALL
            (SELECT x.ctid, x.range_end <= x.committed FROM queen.log_consumers AS x
             WHERE x.partition_id > p_pid AND x.partition_id <= v_from AND x.consumer_group = p_group ORDER BY x.partition_id)
            LIMIT 4 * p_count + 32) AS near
        CROSS JOIN LATERAL (
            SELECT k.partition_id, k.ctid FROM queen.log_consumers AS k
            WHERE near.finished AND k.ctid = near.ctid AND k.committed < p_first AND k.worker_id IS NULL AND k.partition_id <> ALL (p_taken)
            FOR UPDATE SKIP LOCKED) AS locked
        LIMIT p_count) AS f;
    IF COALESCE(cardinality(r_ids), 0) < p_count THEN
        WITH created AS (
            INSERT INTO queen.log_consumers (partition_id, consumer_group, range_end)
            SELECT queen.log_new_range_id_v1(p_pid), p_group, -1 FROM generate_series(COALESCE(cardinality(r_ids), 0) + 1, p_count)
            RETURNING partition_id, ctid)
        SELECT r_ids || array_agg(n.partition_id), r_rows || array_agg(n.ctid) INTO r_ids, r_rows FROM created AS n;
    END IF;
END
$$;

-- Records that a claim has taken the offsets p_first to p_last from the cursor p_giver. A range that is leased itself (p_in_place)
-- stays as it is. p_expires is the end of the lease, or NULL under autoAck, and p_limited the state of the partition's rate limit.
CREATE OR REPLACE FUNCTION queen.log_assigned_v1(
    p_pid UUID, p_group TEXT, p_giver UUID, p_in_place BOOLEAN, p_first BIGINT, p_last BIGINT, p_expires TIMESTAMPTZ, p_limited TIMESTAMPTZ, p_now TIMESTAMPTZ)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_new BOOLEAN := p_giver = p_pid;
BEGIN
    IF NOT (v_new OR p_in_place) THEN
        UPDATE queen.log_consumers AS r
        SET committed = p_last, gaps = queen.log_gaps_after_v1(r.gaps, r.committed, p_first), retry_at = CASE WHEN r.range_end > p_last THEN r.retry_at END,
            worker_id = NULL, batch_end = NULL, lease_expires_at = NULL, superseded = queen.log_supersede_v1(r.superseded, r.worker_id),
            batch_retry_count = 0, failed_at = NULL, last_error = NULL, sealed_error = NULL, failed_attempts = NULL
        WHERE r.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(p_giver, p_group) AS n);
    END IF;
    UPDATE queen.log_consumers AS c
    SET assigned_end = greatest(c.assigned_end, p_last), limited_until = COALESCE(p_limited, c.limited_until), lease_acquired_at = p_now,
        committed = CASE WHEN p_expires IS NULL AND NOT queen.log_has_ranges_v1(c) THEN p_last ELSE c.committed END,
        gaps = CASE WHEN v_new THEN queen.log_gaps_after_v1(c.gaps, greatest(c.committed, c.assigned_end), p_first) ELSE c.gaps END,
        total_consumed = c.total_consumed + CASE WHEN v_new THEN p_last - p_first + 1 ELSE 0 END,
        review_at = CASE WHEN p_expires IS NOT NULL OR queen.log_has_ranges_v1(c)
                         THEN least(c.review_at, p_expires, p_now + queen.log_review_interval_v1()) ELSE c.review_at END,
        writes = c.writes + 1, epoch = queen.log_epoch_v1(c.writes)
    WHERE c.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(p_pid, p_group) AS n);
END
$$;

-- Moves the cursor of a partition in which a claim has found nothing to deliver up to p_last: retention has deleted the messages before
-- p_gap_end, and the others are replays for other groups. A cursor with open ranges stays behind them.
CREATE OR REPLACE FUNCTION queen.log_pass_undeliverable_v1(p_pid UUID, p_group TEXT, p_gap_end BIGINT, p_last BIGINT)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    UPDATE queen.log_consumers AS c
    SET committed = CASE WHEN queen.log_has_ranges_v1(c) THEN c.committed ELSE p_last END,
        assigned_end = CASE WHEN queen.log_has_ranges_v1(c) THEN p_last END,
        gaps = queen.log_gaps_after_v1(c.gaps, greatest(c.committed, c.assigned_end), p_gap_end)
    WHERE c.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(p_pid, p_group) AS n);
END
$$;
