-- The stream cycle: state changes, sink messages and the source ack in one transaction.
--
-- Locks, in this order (invariant lock-order):
--   1. The query's advisory lock, shared. A reset or a deletion takes it exclusively (008). Unlike
--      a shared row lock, it makes new cycles wait behind them.
--   2. The advisory lock of the query and the partition, which serializes their cycles.
--   3. The query's row FOR KEY SHARE, then state rows.
--   4. The locks of log_push_multi_v1: queues, then the sink partitions by ascending id.
--   5. The source cursor FOR UPDATE or, without an ack, the source partition FOR KEY SHARE.
-- The order applies within one cycle. The broker sends one per transaction.

-- The most state that one cycle may write or one read may return, in bytes.
CREATE OR REPLACE FUNCTION queen.streams_max_bytes_v1()
RETURNS INTEGER
LANGUAGE sql IMMUTABLE
AS $$ SELECT 16777216 $$;

-- A row counts as at least this many bytes against that limit, which also bounds the number of rows.
CREATE OR REPLACE FUNCTION queen.streams_min_row_bytes_v1()
RETURNS INTEGER
LANGUAGE sql IMMUTABLE
AS $$ SELECT 64 $$;

-- Returns the size of a state row: its key and the text of its value. p_stored is used if it is known.
CREATE OR REPLACE FUNCTION queen.streams_row_bytes_v1(p_stored INTEGER, p_key TEXT, p_value JSONB)
RETURNS INTEGER
LANGUAGE sql STABLE
AS $$ SELECT COALESCE(p_stored, octet_length(p_key) + COALESCE(octet_length(p_value::TEXT), 0)) $$;

-- Returns one state row, if it exists. Callers turn enable_sort off, so that the range and the order
-- select the primary key. With an equality, the planner may prefer the index on the partition, and
-- read all of the partition's rows for each key. The body is a single SELECT, so that it is inlined.
CREATE OR REPLACE FUNCTION queen.streams_state_row_v1(p_query UUID, p_pid UUID, p_key TEXT)
RETURNS TABLE (r_ctid TID, key TEXT, value JSONB, updated_at TIMESTAMPTZ, version BIGINT, bytes INTEGER)
LANGUAGE sql STABLE
AS $$
    SELECT x.ctid, x.key, x.value, x.updated_at, x.version, x.bytes
    FROM queen_streams.state AS x
    WHERE x.query_id = p_query AND x.partition_id = p_pid AND x.key BETWEEN p_key AND p_key
    ORDER BY x.key
    LIMIT 1
$$;

-- Returns the key of a query's advisory lock.
CREATE OR REPLACE FUNCTION queen.streams_query_key_v1(p_query UUID)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$ SELECT hashtextextended(p_query::TEXT, 7) $$;

-- Rolls back the current cycle. log_streams_cycle_v2 reports the codes and the text. p_ack_code is as for log_ack_rejection_v1.
CREATE OR REPLACE FUNCTION queen.streams_reject_v1(p_code TEXT, p_text TEXT, p_ack_code TEXT DEFAULT '')
RETURNS VOID
LANGUAGE plpgsql
AS $$
BEGIN
    RAISE EXCEPTION USING MESSAGE = p_text, DETAIL = p_code, CONSTRAINT = p_ack_code, ERRCODE = 'QS001';
END
$$;

-- Applies the state operations of a cycle. The last operation on a key decides its value. Each
-- "expected_version" is compared with the row as it was before the cycle, and 0 stands for no row.
-- The caller holds the advisory locks.
CREATE OR REPLACE FUNCTION queen.streams_apply_state_v1(p_query UUID, p_pid UUID, p_ops JSONB)
RETURNS VOID
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_sort = off
SET jit = off
AS $$
DECLARE
    r         RECORD;
    v_version BIGINT := pg_current_xact_id()::TEXT::BIGINT;
    v_bytes   BIGINT;
BEGIN
    -- A plain DELETE of the query locks its row and then its state. The foreign key check alone would
    -- lock them in the opposite order.
    PERFORM FROM queen_streams.queries AS q WHERE q.id = p_query FOR KEY SHARE;
    IF NOT FOUND THEN
        PERFORM queen.streams_reject_v1('query_not_found', 'query not found');
    END IF;

    IF p_ops @? '$[*].expected_version' THEN
        SELECT o.op ->> 'key' AS key, o.op ->> 'expected_version' AS expected, COALESCE(s.version, 0) AS actual INTO r
        FROM jsonb_array_elements(p_ops) AS o (op)
        LEFT JOIN LATERAL queen.streams_state_row_v1(p_query, p_pid, o.op ->> 'key') AS s ON TRUE
        WHERE (o.op ->> 'expected_version')::BIGINT <> COALESCE(s.version, 0)
        LIMIT 1;
        IF FOUND THEN
            PERFORM queen.streams_reject_v1('state_conflict',
                format('state version mismatch: key %s has version %s, not %s', to_json(r.key), r.actual, r.expected));
        END IF;
    END IF;

    WITH ops AS MATERIALIZED (
        SELECT l.key, l.value, queen.streams_row_bytes_v1(NULL, l.key, l.value) AS bytes
        FROM (
            SELECT DISTINCT ON ((o.op ->> 'key') COLLATE "C") o.op ->> 'key' AS key,
                   CASE WHEN o.op ->> 'type' = 'upsert' THEN COALESCE(o.op -> 'value', '{}') END AS value
            FROM jsonb_array_elements(p_ops) WITH ORDINALITY AS o (op, ord)
            ORDER BY (o.op ->> 'key') COLLATE "C", o.ord DESC) AS l
    ), deleted AS (
        DELETE FROM queen_streams.state AS s
        WHERE s.ctid = ANY (ARRAY(
            SELECT f.r_ctid FROM ops AS o CROSS JOIN LATERAL queen.streams_state_row_v1(p_query, p_pid, o.key) AS f
            WHERE o.value IS NULL))
    ), written AS (
        INSERT INTO queen_streams.state AS s (query_id, partition_id, key, value, version, bytes)
        SELECT p_query, p_pid, o.key, o.value, v_version, o.bytes FROM ops AS o WHERE o.value IS NOT NULL
        ON CONFLICT (query_id, partition_id, key) DO UPDATE
        SET value = EXCLUDED.value, version = greatest(s.version + 1, v_version), bytes = EXCLUDED.bytes, updated_at = now()
    )
    SELECT sum(greatest(o.bytes, queen.streams_min_row_bytes_v1())) INTO v_bytes FROM ops AS o;
    -- A value can be longer as stored than as sent, and it must remain readable.
    IF v_bytes > queen.streams_max_bytes_v1() THEN
        PERFORM queen.streams_reject_v1('state_too_large', format('the state operations take %s bytes', v_bytes));
    END IF;
END
$$;

-- Returns the ascending offsets from p_first to p_last whose transaction id has the hash p_hash.
--
-- Ids below txns_start are only in the segments, which SQL cannot decode. p_old supplies them as
-- {from, to, hashesB64}, where the hashes end before "to". If it does not cover them, the cycle is
-- rejected with the code "purged" and the missing range as its text. Without p_old they are not found.
CREATE OR REPLACE FUNCTION queen.streams_find_v1(p_pid UUID, p_first BIGINT, p_last BIGINT, p_hash BYTEA, p_old JSONB)
RETURNS BIGINT[]
LANGUAGE plpgsql
AS $$
DECLARE
    v_old    BYTEA := decode(p_old ->> 'hashesB64', 'base64');
    v_old_to BIGINT := p_old ->> 'to';
    v_start  BIGINT;
    v_hashes BYTEA;
BEGIN
    -- One statement reads both, so that a purge cannot come between them.
    SELECT least(greatest(p.txns_start, p_first), p_last + 1), s.hashes INTO v_start, v_hashes
    FROM queen.log_partition_of_v1(p_pid) AS p
    LEFT JOIN LATERAL queen.log_span_hashes_v1(p_pid, greatest(p.txns_start, p_first) - 1, p_last) AS s ON TRUE;
    IF v_start > p_first AND ((p_old ->> 'from')::BIGINT > p_first OR v_old_to < v_start) THEN
        PERFORM queen.streams_reject_v1('purged', jsonb_build_object('from', p_first, 'to', v_start)::TEXT);
    END IF;
    RETURN ARRAY(
        SELECT f.off
        FROM (
            SELECT v_start + x.idx FROM queen.log_unnest_hashes(v_hashes) AS x WHERE x.h = p_hash
            UNION
            SELECT v_old_to - octet_length(v_old) / 16 + x.idx FROM queen.log_unnest_hashes(v_old) AS x WHERE x.h = p_hash
        ) AS f (off)
        WHERE f.off BETWEEN p_first AND p_last
        ORDER BY f.off);
END
$$;

-- Applies the ack of a cycle, which always needs a live lease. The cursor stays locked until the
-- commit, so no pop can take the batch over, and read the state, while the cycle is in progress.
--
-- p_ack may name a message, by the hash of its transaction id in "hashB64", by its "offset", or by both. "digestsB64" has
-- the digests of log_digest_seen_v1. With p_may_repeat, the cycle has nothing to commit twice.
--
-- With p_release, the cursor moves to the last message that the ack names, or else to the end of the batch. An id that
-- the batch does not have is rejected, unless "count" covers the batch or retention may have deleted the message.
-- Without, it moves to the message of the batch that the hash and the offset name, because a
-- runner may count its own records instead of messages. If several have that id, "count" selects one of them, or
-- else the first is taken, which skips nothing. If none has it, the cursor moves by "count" messages, at most to the
-- end of the batch. They are counted from the first one delivered, not in the segments: retention may have removed
-- some since. If the cursor passes more messages than "count", those before the last are implicit_acks.
--
-- Such an ack keeps its lease, so a client that repeats the request would apply the cycle twice. An
-- ack is therefore rejected if it names an acknowledged message of the batch, with or without p_release,
-- or if it counts messages and none is left. If it does not name exactly one message, only its digest shows a repeat.
CREATE OR REPLACE FUNCTION queen.streams_ack_v2(
    p_pid UUID, p_group TEXT, p_worker TEXT, p_ack JSONB, p_release BOOLEAN, p_may_repeat BOOLEAN, p_wait_ms INT)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    c          queen.log_consumers%ROWTYPE;
    v_ok       BOOLEAN := COALESCE((p_ack ->> 'ok')::BOOLEAN, TRUE);
    v_keep     BOOLEAN := v_ok AND NOT p_release;
    v_count    INT := greatest((p_ack ->> 'count')::INT, 0);
    v_hash     BYTEA := decode(p_ack ->> 'hashB64', 'base64');
    v_offset   BIGINT := p_ack ->> 'offset';
    v_digest   BYTEA := decode(p_ack ->> 'digestsB64', 'base64');
    v_upto     BIGINT;
    v_from     BIGINT;
    v_first    BIGINT;
    v_last     BIGINT;
    v_named    BIGINT[] := '{}';
    v_repeated BOOLEAN;
    v_result   JSONB;
BEGIN
    IF p_wait_ms > 0 THEN
        PERFORM set_config('lock_timeout', p_wait_ms::TEXT, TRUE);
    END IF;
    SELECT * INTO c FROM queen.log_consumers AS l
    WHERE queen.log_is_cursor_v1(l, p_pid, p_group) AND l.worker_id = NULLIF(p_worker, '')
    ORDER BY l.epoch DESC LIMIT 1 FOR UPDATE;
    IF NOT FOUND THEN
        PERFORM queen.streams_reject_v1('ack_rejected', 'invalid or expired lease', 'lease_lost');
    END IF;
    v_from := greatest(c.committed, CASE WHEN c.conflated THEN c.batch_end ELSE c.attempt_offset END - 1);
    -- attempt_offset is NULL once the whole batch is acknowledged.
    v_first := greatest(COALESCE(CASE WHEN c.conflated THEN c.batch_end ELSE c.attempt_offset END, c.committed), 0);
    v_last := COALESCE(c.batch_end, c.committed);
    v_upto := v_last;

    -- An ack that ends the lease usually is for its whole batch, and then needs no search.
    IF v_ok AND (v_keep OR (c.committed < c.attempt_offset) IS NOT TRUE OR c.committed + v_count <> v_last OR v_offset <> v_last) THEN
        IF v_hash IS NOT NULL THEN
            v_named := queen.streams_find_v1(p_pid, v_first, v_last, v_hash, p_ack -> 'old');
        END IF;
        IF v_offset IS NOT NULL THEN
            IF v_offset > v_last THEN
                PERFORM queen.streams_reject_v1('ack_rejected', format('invalid offset: %s is not in the leased batch', v_offset), 'invalid_offset');
            ELSIF v_from < ANY (v_named) AND v_offset <> ALL (v_named) THEN
                PERFORM queen.streams_reject_v1('ack_rejected', format('invalid offset: the message at %s has another transactionId', v_offset), 'invalid_offset');
            END IF;
            v_named := ARRAY[v_offset];
        END IF;
        IF p_release AND v_hash IS NOT NULL AND v_named = '{}' AND v_from + v_count < v_last
           AND v_first >= (SELECT p.log_start FROM queen.log_partition_of_v1(p_pid) AS p) THEN
            PERFORM queen.streams_reject_v1('ack_rejected', 'unknown message: the leased batch has none with this transactionId', 'unknown_message');
        END IF;
        v_repeated := v_named <> '{}' AND v_from >= ALL (v_named) AND NOT p_may_repeat;
        IF p_release AND v_named <> '{}' AND v_last > ALL (v_named) THEN
            SELECT max(n), max(n) - v_from INTO v_upto, v_count FROM unnest(v_named) AS n;
        END IF;
    END IF;
    IF v_keep THEN
        v_upto := least(v_from + v_count, v_last);
        IF v_named <> '{}' AND NOT (v_count > 0 AND v_from + v_count = ANY (v_named)) THEN
            SELECT min(n) INTO v_upto FROM unnest(v_named) AS n WHERE n > v_from;
            v_repeated := v_repeated OR v_from = ANY (v_named);
        END IF;
        v_repeated := v_repeated OR v_count > 0 AND v_from >= v_last;
        v_count := greatest(v_upto - v_from, 0);
        IF v_digest IS NOT NULL AND cardinality(v_named) <> 1 THEN
            IF v_repeated IS NOT TRUE AND queen.log_digest_seen_v1(c, v_digest) THEN
                PERFORM queen.streams_reject_v1('ack_rejected',
                    'already committed: an earlier cycle was equal to this one; if this one is for the next messages, add the offset of the last one',
                    'already_committed');
            END IF;
            PERFORM queen.log_digest_record_v1(p_pid, p_group, v_digest);
        END IF;
    END IF;
    IF v_repeated THEN
        PERFORM queen.streams_reject_v1('ack_rejected', 'already committed: an earlier cycle acknowledged this message', 'already_committed');
    END IF;

    v_count := CASE WHEN v_ok THEN greatest(v_count, 0) ELSE 0 END;
    v_result := queen.log_ack_decide_v3(c, p_worker, CASE WHEN v_ok AND v_upto > c.committed THEN ARRAY[v_upto] END,
        p_count => CASE WHEN v_upto - v_from <= greatest((p_ack ->> 'count')::INT, 1) THEN v_count END, p_keep_lease => v_keep);
    IF v_result ->> 'code' = 'consumer_not_found' THEN
        PERFORM queen.streams_reject_v1('ack_rejected', 'invalid or expired lease', 'lease_lost');
    ELSIF v_result ? 'error' THEN
        PERFORM queen.streams_reject_v1('ack_rejected', v_result ->> 'error', v_result ->> 'code');
    END IF;
    RETURN jsonb_build_object('success', TRUE, 'count', v_count, 'lease_released', NOT v_keep, 'dlq', FALSE)
        || CASE WHEN p_release AND v_upto < v_last THEN '{"partial": true}' ELSE '{}' END::JSONB;
END
$$;

-- Commits one cycle. p_cycle has query_id, partition_id, consumer_group, state_ops, worker, ack and release_lease. Without
-- an ack it is an idle flush, which needs no lease. The arrays are the sink segments, as for log_push_multi_v2. p_wait_ms
-- limits the wait for the cursor, unless it is 0 or NULL.
--
-- A rejected cycle is rolled back, and its result has "error" and "code", and for that code the range "purged" (see
-- streams_find_v1). Any other error aborts the call, so that the caller can retry it by its SQLSTATE.
--
-- The allocator stores nothing of a segment that has a duplicate. If the segment also has new
-- messages, the cycle is rejected with the code "duplicate", and the caller sends those again.
CREATE OR REPLACE FUNCTION queen.log_streams_cycle_v2(
    p_tenant        UUID,
    p_cycle         JSONB,
    p_wait_ms       INT,
    p_queues        TEXT[],
    p_partitions    TEXT[],
    p_msg_counts    INT[],
    p_hashes        BYTEA[],
    p_verified      BIGINT[],
    p_blobs         BYTEA[],
    p_pids          UUID[],
    p_windows       INT[],
    p_suspect_ords  INT[],
    p_suspect_bases BIGINT[]
)
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_query      UUID := NULLIF(p_cycle ->> 'query_id', '');
    v_pid        UUID := NULLIF(p_cycle ->> 'partition_id', '');
    v_group      TEXT := COALESCE(NULLIF(p_cycle ->> 'consumer_group', ''), '__QUEUE_MODE__');
    v_ops        JSONB := COALESCE(NULLIF(p_cycle -> 'state_ops', 'null'), '[]');
    v_sinks      INT := COALESCE(cardinality(p_queues), 0);
    v_ack        JSONB := CASE WHEN jsonb_typeof(p_cycle -> 'ack') = 'object' THEN p_cycle -> 'ack' END;
    v_release    BOOLEAN := COALESCE((p_cycle ->> 'release_lease')::BOOLEAN, TRUE);
    -- A cycle that only ends its lease has nothing to commit twice, so it may name an acknowledged message.
    v_may_repeat BOOLEAN := v_release AND v_ops = '[]' AND v_sinks = 0;
    v_queue      TEXT;
    v_partition  TEXT;
    v_clearing   BOOLEAN;
    v_unknown    RECORD;
    v_applied    INT := 0;
    v_pushed     JSONB := '[]';
    v_acked      JSONB;
    v_ack_code   TEXT;
    v_error      TEXT;
    v_code       TEXT;
BEGIN
    IF p_wait_ms > 0 AND v_ack IS NOT NULL THEN
        PERFORM queen.log_await_cursors_v2(p_tenant, ARRAY[v_pid], ARRAY[v_group], p_wait_ms);
    END IF;
    PERFORM queen.require_active_tenant_v1(p_tenant);
    BEGIN
        IF v_query IS NULL OR v_pid IS NULL THEN
            PERFORM queen.streams_reject_v1('bad_request', CASE WHEN v_query IS NULL THEN 'query_id' ELSE 'partition_id' END || ' is required');
        END IF;
        SELECT (SELECT q.name FROM queen.queues AS q WHERE q.id = p.queue_id AND q.tenant_id = p_tenant), p.name
        INTO v_queue, v_partition
        FROM queen.log_partition_of_v1(v_pid) AS p;
        IF v_queue IS NULL THEN
            v_partition := NULL;
            PERFORM queen.streams_reject_v1('partition_not_found', 'partition not found');
        ELSIF queen.log_unordered_v1(v_pid) THEN
            v_partition := queen.log_user_name_v1(v_partition);
            PERFORM queen.streams_reject_v1('bad_request', 'a stream query keeps state for each partition, so it needs messages that are pushed without ordered: false');
        END IF;

        PERFORM pg_advisory_xact_lock_shared(queen.streams_query_key_v1(v_query));
        SELECT q.clearing INTO v_clearing FROM queen_streams.queries AS q WHERE q.id = v_query AND q.tenant_id = p_tenant;
        IF v_clearing IS NOT FALSE THEN
            PERFORM queen.streams_reject_v1('query_not_found',
                CASE WHEN v_clearing THEN 'query is being reset or deleted' ELSE 'query not found' END);
        END IF;
        PERFORM pg_advisory_xact_lock(hashtextextended(v_query::TEXT || ':' || v_pid::TEXT, 0));

        IF v_ops <> '[]' THEN
            SELECT o.ord, o.op ->> 'type' AS type INTO v_unknown
            FROM jsonb_array_elements(v_ops) WITH ORDINALITY AS o (op, ord)
            WHERE (o.op ->> 'type' IN ('upsert', 'delete')) IS NOT TRUE
            LIMIT 1;
            IF FOUND THEN
                v_applied := v_unknown.ord - 1;
                PERFORM queen.streams_reject_v1('bad_request',
                    format('Unknown state_op type "%s": upsert and delete are allowed', v_unknown.type));
            END IF;
            PERFORM queen.streams_apply_state_v1(v_query, v_pid, v_ops);
            v_applied := jsonb_array_length(v_ops);
        END IF;

        IF v_sinks > 0 THEN
            v_pushed := queen.log_push_multi_v1(p_queues, p_partitions, p_msg_counts, p_hashes, p_verified, p_blobs,
                array_fill(p_tenant, ARRAY[cardinality(p_queues)]), p_pids, p_windows, p_suspect_ords, p_suspect_bases);
        END IF;
        FOR i IN 1..v_sinks LOOP
            IF jsonb_array_length(v_pushed -> (i - 1) -> 'dups') < p_msg_counts[i] THEN
                PERFORM queen.streams_reject_v1('duplicate', 'a sink segment has both duplicates and new messages');
            END IF;
        END LOOP;

        IF v_ack IS NOT NULL THEN
            v_acked := queen.streams_ack_v2(v_pid, v_group, p_cycle ->> 'worker', v_ack, v_release, v_may_repeat, p_wait_ms);
        ELSIF v_applied > 0 THEN
            -- Cleanup cannot see the new state yet. With an ack, the locked cursor keeps the partition.
            PERFORM FROM queen.log_partitions AS p WHERE queen.log_is_partition_v1(p, v_pid) ORDER BY p.epoch DESC LIMIT 1 FOR KEY SHARE;
            IF NOT FOUND THEN
                PERFORM queen.streams_reject_v1('partition_not_found', 'partition not found');
            END IF;
        END IF;
    EXCEPTION WHEN SQLSTATE 'QS001' THEN
        GET STACKED DIAGNOSTICS v_error = MESSAGE_TEXT, v_code = PG_EXCEPTION_DETAIL, v_ack_code = CONSTRAINT_NAME;
    END;
    -- A repeated cycle conflicts with its own first attempt. Its ack shows that, and is then rolled back.
    IF v_code = 'state_conflict' AND v_ack IS NOT NULL THEN
        BEGIN
            PERFORM queen.streams_ack_v2(v_pid, v_group, p_cycle ->> 'worker', v_ack, v_release, v_may_repeat, p_wait_ms);
            PERFORM queen.streams_reject_v1(v_code, v_error);
        EXCEPTION WHEN SQLSTATE 'QS001' THEN
            GET STACKED DIAGNOSTICS v_error = MESSAGE_TEXT, v_code = PG_EXCEPTION_DETAIL, v_ack_code = CONSTRAINT_NAME;
        END;
    END IF;
    RETURN jsonb_build_object(
            'success', v_error IS NULL, 'query_id', COALESCE(v_query::TEXT, ''), 'partition_id', COALESCE(v_pid::TEXT, ''),
            'queueName', v_queue, 'partitionName', v_partition, 'state_ops_applied', v_applied, 'push_results', v_pushed, 'ack_result', v_acked)
        || jsonb_strip_nulls(jsonb_build_object(
            'error', v_error, 'code', v_code, 'ack_code', NULLIF(v_ack_code, ''), 'purged', CASE WHEN v_code = 'purged' THEN v_error::JSONB END));
END
$$;

-- The form that Queen keeps from the original Queen. It commits one cycle for each element of p_requests, which has its
-- segments in "sink_segments", and returns an array of {idx, result}. A rejected element is rolled back alone.
--
-- Brokers of generation 8 set queen.cursor_wait_ms before they call it. Their "hashB64" has the hash in 16 bytes, the
-- offset in 8, and then the digests. A hash or an offset whose bits are all set is absent.
CREATE OR REPLACE FUNCTION queen.log_streams_cycle_v1(
    p_requests JSONB,
    p_tenant   UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    c_absent CONSTANT BYTEA := '\xffffffffffffffff';
    e        JSONB;
    s        RECORD;
    v_packed BYTEA;
    v_result JSONB;
    v_out    JSONB := '[]';
BEGIN
    FOR e IN SELECT jsonb_array_elements(NULLIF(p_requests, 'null')) LOOP
        v_packed := decode(e #>> '{ack,hashB64}', 'base64');
        IF length(v_packed) > 16 THEN
            e := jsonb_set(e, '{ack}', e -> 'ack' || jsonb_build_object(
                'hashB64', encode(NULLIF(substring(v_packed FOR 16), c_absent || c_absent), 'base64'),
                'offset', ('x' || encode(NULLIF(substring(v_packed FROM 17 FOR 8), c_absent), 'hex'))::BIT(64)::BIGINT,
                'digestsB64', encode(NULLIF(substring(v_packed FROM 25), ''), 'base64')));
        END IF;
        SELECT * INTO s FROM queen.log_segment_columns_v1(p_tenant, to_jsonb(ARRAY(
            SELECT '{"partition": "Default"}' || jsonb_strip_nulls(jsonb_array_elements(NULLIF(e -> 'sink_segments', 'null'))))));
        v_result := queen.log_streams_cycle_v2(p_tenant, e - 'sink_segments', NULLIF(current_setting('queen.cursor_wait_ms', TRUE), '')::INT,
            s.queues, s.partitions, s.counts, s.hashes, s.verified, s.blobs, s.pids, s.windows, s.suspect_ords, s.suspect_bases);
        v_result := v_result || jsonb_build_object('push_results', ARRAY(
            SELECT r.result || jsonb_build_object('queue', s.queues[r.ord], 'partition', queen.log_user_name_v1(s.partitions[r.ord]))
            FROM jsonb_array_elements(v_result -> 'push_results') WITH ORDINALITY AS r (result, ord) ORDER BY r.ord));
        v_out := v_out || jsonb_build_object('idx', COALESCE(e -> 'idx', e -> 'index', '0'), 'result', v_result);
    END LOOP;
    RETURN v_out;
END
$$;
