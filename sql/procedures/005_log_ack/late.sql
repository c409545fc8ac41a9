-- Failures that an ack reported without effect, because another ack had passed the message or the lease had ended
-- (invariant failures-are-kept).
--
-- Locks: one log_consumers row, taken after the search for the ids.

-- Takes the items of such an ack, whose p_offsets are negative where they have none. "offsets" has for each item the offset
-- of its message if that was completed implicitly, and otherwise null. The caller stores those as dead letters, and checks
-- their ids, which the sidecar may no longer have. If "purged" is not empty, the caller searches the segments of that range
-- for the items without an offset, and calls again with what it has found. "stored" is TRUE if an item is already such a dead letter
-- of the lease p_worker, as when a request is repeated.
--
-- A message that is still ahead of the cursor will be delivered again, once nothing else can pass it: an ack without a
-- lease id while the expired lease is still there, or the skip of a later message at which the partition is held up.
CREATE OR REPLACE FUNCTION queen.log_ack_late_v1(p_partition_id UUID, p_group TEXT, p_worker TEXT, p_hashes BYTEA[], p_offsets BIGINT[])
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    -- How far back an item without an offset is searched for, in the sidecar and in the segments.
    c_sidecar  CONSTANT INT := 100000;
    c_segments CONSTANT INT := 10000;
    v_active   BOOLEAN := queen.require_active_partitions_v1(ARRAY[p_partition_id]);
    c          queen.log_consumers%ROWTYPE;
    v_start    BIGINT := (SELECT p.txns_start FROM queen.log_partition_of_v1(p_partition_id) AS p);
    v_first    BIGINT;
    v_passed   INT8MULTIRANGE;
    v_stored   INT8MULTIRANGE;
    v_wanted   INT8MULTIRANGE;
    v_range    INT8RANGE;
    v_offs     BIGINT[];
    v_ahead    BIGINT;
BEGIN
    SELECT * INTO c FROM queen.log_consumer_of_v1(p_partition_id, p_group);
    v_passed := queen.log_implicit_acks_v1(c, p_worker);
    v_first := greatest(c.committed + 1, c.attempt_offset);
    -- Any other dead letter would have ended the lease.
    SELECT COALESCE(range_agg(int8range((e ->> 0)::BIGINT, (e ->> 1)::BIGINT, '[]') * int8range(c.attempt_offset, NULL)), '{}') INTO v_stored
    FROM jsonb_array_elements(c.skipped) AS e WHERE e ->> 2 = 'dead_letter' AND c.worker_id = p_worker;
    v_wanted := v_passed + v_stored + int8multirange(int8range(v_first, greatest(v_first, CASE
        WHEN c.worker_id = p_worker AND c.lease_expires_at < clock_timestamp() AND c.conflated IS NOT TRUE THEN c.batch_end
        WHEN (c.retry_at IS NOT NULL OR c.halted_offset IS NOT NULL) AND c.conflated IS NOT TRUE
             AND (p_worker = '' OR hashtext(p_worker) = c.superseded[1]) THEN COALESCE(c.halted_offset, c.failed_offset) END)));
    IF c.partition_id IS NULL OR isempty(v_wanted) THEN
        RETURN '{}';
    END IF;

    v_offs := queen.log_ack_check_offsets_v1(queen.log_pid_v1(p_partition_id), -1, NULL, p_hashes, p_offsets, NULL, v_start, NULL);
    FOR v_range IN
        SELECT r FROM unnest(v_wanted * int8multirange(int8range(greatest(v_start, upper(v_wanted) - c_sidecar), NULL))) AS r ORDER BY r DESC
    LOOP
        EXIT WHEN array_position(v_offs, NULL) IS NULL;
        SELECT array_agg(COALESCE(u.off, CASE WHEN u.given < 0 THEN u.found END) ORDER BY u.ord) INTO v_offs
        FROM unnest(v_offs, p_offsets, queen.log_ack_resolve_v1(queen.log_pid_v1(p_partition_id), lower(v_range), upper(v_range) - 1, p_hashes))
             WITH ORDINALITY AS u (off, given, found, ord);
    END LOOP;

    SELECT min(o) INTO v_ahead FROM unnest(v_offs) AS o WHERE o <@ (v_wanted - v_passed - v_stored);
    IF v_ahead IS NOT NULL AND c.batch_end IS NOT NULL THEN
        UPDATE queen.log_consumers AS l SET batch_end = v_ahead
        WHERE queen.log_is_cursor_v1(l, p_partition_id, p_group) AND l.worker_id = p_worker
          AND v_ahead > l.committed AND v_ahead < l.batch_end;
    ELSIF v_ahead IS NOT NULL THEN
        UPDATE queen.log_consumers AS l
        SET failed_offset = v_ahead, halted_offset = CASE WHEN l.halted_offset IS NOT NULL THEN v_ahead END, failed_attempts = 1,
            last_error = 'the message was reported as failed after a later one had ended its lease', sealed_error = NULL
        WHERE queen.log_is_cursor_v1(l, p_partition_id, p_group) AND l.batch_end IS NULL
          AND v_ahead > l.committed AND v_ahead < COALESCE(l.halted_offset, l.failed_offset);
    END IF;
    IF v_ahead IS NOT NULL AND NOT FOUND AND v_ahead <= (SELECT l.committed FROM queen.log_consumer_of_v1(p_partition_id, p_group) AS l) THEN
        -- An ack has passed the message meanwhile.
        RETURN queen.log_ack_late_v1(p_partition_id, p_group, p_worker, p_hashes, p_offsets);
    END IF;

    v_range := range_merge(v_wanted * int8multirange(int8range(NULL, v_start)));
    RETURN jsonb_build_object(
        'offsets', (SELECT jsonb_agg(CASE WHEN u.off <@ v_passed THEN u.off END ORDER BY u.ord) FROM unnest(v_offs) WITH ORDINALITY AS u (off, ord)),
        'stored', EXISTS (SELECT FROM unnest(v_offs) AS o WHERE o <@ v_stored),
        'purged', CASE WHEN NOT isempty(v_range) AND array_position(v_offs, NULL) IS NOT NULL THEN
            jsonb_build_object('from', greatest(lower(v_range), upper(v_range) - c_segments), 'to', upper(v_range)) END);
END
$$;
