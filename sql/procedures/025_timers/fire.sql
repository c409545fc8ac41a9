-- Firing, failing and dead-lettering the timers that a sweeper has claimed.
--
-- A timer is delivered exactly once because the push and the deletion of its row commit together;
-- the dedup window plays no part. The holder of a row's claim token may fire it until
-- claimed_until. The cost of firing grows mainly with the number of partitions (see
-- BenchmarkDrain).
--
-- The timers of a suspended tenant are left as they are, claims included, and their segments are stale.
--
-- Timers are found by a LATERAL subquery for each key. A plain join reads all of them if the table has filled since it
-- was vacuumed empty.
--
-- Locks, in this order: rows of queen.log_timers in ascending byte order of (tenant_id, queue,
-- log_timer_lock_place_v1); then, for firing and dead-lettering, the locks of a push (003_log_push/push.sql).
-- No timer row is locked after a row of the log. Firing uses SKIP LOCKED on timer rows, so it
-- cannot deadlock on them.

-- Returns the keys that claimed timers have now. A timer has moved if a new one took its key during the claim.
CREATE OR REPLACE FUNCTION queen.log_timers_current_keys_v1(p_tenants UUID[], p_queues TEXT[], p_keys TEXT[], p_tokens UUID[])
RETURNS TEXT[]
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN ARRAY(
        SELECT COALESCE((
            SELECT t.timer_key FROM queen.log_timers AS t
            WHERE t.tenant_id = u.tenant AND t.queue = u.queue AND t.timer_key = queen.log_timer_moved_key_v1(u.token)), u.key)
        FROM unnest(p_tenants, p_queues, p_keys, p_tokens) WITH ORDINALITY AS u (tenant, queue, key, token, ord)
        ORDER BY u.ord);
END
$$;

-- Returns a timer's place in the lock order of its queue. A timer that has moved keeps the place of its former key,
-- because a request that waited for the row during the move holds its lock, and goes on to later keys. That request
-- next locks the timer that has taken the key, so the timers of one key are ordered by age.
CREATE OR REPLACE FUNCTION queen.log_timer_lock_place_v1(p_tenant UUID, p_queue TEXT, p_key TEXT)
RETURNS TEXT[]
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    IF p_key COLLATE "C" < queen.log_timer_keys_end_v1() THEN
        RETURN ARRAY[p_key, 'newest']; -- sorts after any time
    END IF;
    RETURN (SELECT ARRAY[t.former_key, queen.iso_us_v1(t.created_at), t.timer_key] FROM queen.log_timers AS t
            WHERE t.tenant_id = p_tenant AND t.queue = p_queue COLLATE "C" AND t.timer_key = p_key COLLATE "C");
END
$$;

-- Fires claimed timers: pushes the segments that a sweeper has packed from them and deletes their
-- rows. p_keys, p_seg_of (1-based segment position) and p_tokens list the timers, in message order
-- within each segment. A segment is stale if the caller no longer has the claim on one of its timers, or if it would
-- overtake an earlier timer. It then writes and provisions nothing, and its timers can be claimed again at once.
--
-- A segment is also stale if its partition stays locked for 250 ms, so that it does not delay the others.
-- Its timers then back off for a second.
--
-- log_push_multi_v2 locks the partitions and assigns the offsets. Its dedup probe is skipped,
-- because deleting the row is what makes a timer fire once.
CREATE OR REPLACE FUNCTION queen.log_timers_fire_v1(
    p_tenants    UUID[],
    p_queues     TEXT[],
    p_partitions TEXT[],
    p_msg_counts INT[],
    p_hashes     BYTEA[],
    p_blobs      BYTEA[],
    p_keys       TEXT[],
    p_seg_of     INT[],
    p_tokens     UUID[],
    p_now        TIMESTAMPTZ DEFAULT NULL
)
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
AS $$
DECLARE
    v_now      TIMESTAMPTZ := COALESCE(p_now, now());
    v_n        INT := COALESCE(cardinality(p_tenants), 0);
    v_keys     INT := COALESCE(cardinality(p_keys), 0);
    v_error    TEXT;
    v_rows     TID[];
    v_segs     INT[];
    v_live     INT[];
    v_distinct INT;
    v_current  TEXT[] := p_keys;
    v_busy     INT[] := '{}';
    v_wait_ms  INT;
    v_hashes   BYTEA[]; -- of the live segments, if some are stale
    v_blobs    BYTEA[];
    v_pids     UUID[];
    v_pushed   JSONB := '[]';
    v_done     INT;
    v_skip     UUID[] := queen.suspended_among_v1(p_tenants);
BEGIN
    v_error := queen.log_timers_fire_fault_v1(v_n, cardinality(p_queues), cardinality(p_partitions), p_msg_counts, p_hashes,
        cardinality(p_blobs), v_keys, p_seg_of, cardinality(p_tokens));
    IF v_error IS NOT NULL THEN
        RAISE EXCEPTION 'QFIRE %', v_error USING ERRCODE = 'invalid_parameter_value';
    ELSIF v_n = 0 THEN
        RETURN '[]';
    END IF;

    -- Lock the timers whose claim is still valid: the token matches and the lease has not expired.
    FOR v_pass IN 1..2 LOOP
        SELECT array_agg(h.ctid), array_agg(h.seg), count(DISTINCT h.ctid) INTO v_rows, v_segs, v_done
        FROM (
            SELECT t.ctid, u.seg
            FROM unnest(v_current, p_seg_of, p_tokens) AS u (key, seg, token)
            CROSS JOIN LATERAL (
                SELECT x.ctid FROM queen.log_timers AS x
                WHERE x.tenant_id = p_tenants[u.seg] AND x.queue = p_queues[u.seg] AND x.timer_key = u.key
                  AND x.claim_token = u.token AND x.claimed_until > v_now AND x.tenant_id <> ALL (v_skip)
                FOR UPDATE SKIP LOCKED) AS t
        ) AS h;
        EXIT WHEN cardinality(v_rows) = v_keys OR v_pass = 2;
        v_current := queen.log_timers_current_keys_v1(
            ARRAY(SELECT p_tenants[s] FROM unnest(p_seg_of) AS s), ARRAY(SELECT p_queues[s] FROM unnest(p_seg_of) AS s), p_keys, p_tokens);
    END LOOP;
    IF v_done < cardinality(v_rows) THEN
        RAISE EXCEPTION 'QFIRE a timer is named twice' USING ERRCODE = 'invalid_parameter_value';
    END IF;

    SELECT COALESCE(array_agg(s.seg ORDER BY s.seg)
               FILTER (WHERE NOT queen.log_timers_overtake_v1(s.part, s.deliver_at, s.message_id, p_msg_counts[s.seg])), '{}'),
           count(DISTINCT (p_tenants[s.seg], p_queues[s.seg], p_partitions[s.seg])), count(*)
    INTO v_live, v_distinct, v_done
    FROM (
        -- The last timer of each segment.
        SELECT DISTINCT ON (h.seg) h.seg, count(*) OVER (PARTITION BY h.seg) AS owned, t.*
        FROM unnest(v_rows, v_segs) AS h (place, seg)
        CROSS JOIN LATERAL (
            SELECT queen.log_timer_partition_v1(x.tenant_id, x.queue, x."partition") AS part, x.deliver_at, x.message_id
            FROM queen.log_timers AS x WHERE x.ctid = h.place OFFSET 0) AS t
        ORDER BY h.seg, t.deliver_at DESC, t.message_id DESC
    ) AS s
    WHERE s.owned = p_msg_counts[s.seg];
    IF v_distinct < v_done THEN
        RAISE EXCEPTION 'QFIRE two segments of one partition' USING ERRCODE = 'invalid_parameter_value';
    END IF;

    IF v_live <> '{}' THEN
        v_pids := queen.log_resolve_partitions_v2(
            ARRAY(SELECT p_tenants[l] FROM unnest(v_live) AS l), ARRAY(SELECT p_queues[l] FROM unnest(v_live) AS l),
            ARRAY(SELECT p_partitions[l] FROM unnest(v_live) AS l));
        IF cardinality(v_live) < v_n THEN
            v_hashes := ARRAY(SELECT p_hashes[l] FROM unnest(v_live) AS l);
            v_blobs := ARRAY(SELECT p_blobs[l] FROM unnest(v_live) AS l);
        END IF;
        FOREACH v_wait_ms IN ARRAY '{250,0}'::INT[] LOOP
            BEGIN
                v_pushed := queen.log_push_lanes_v1(v_pids, ARRAY(SELECT p_msg_counts[l] FROM unnest(v_live) AS l), COALESCE(v_hashes, p_hashes),
                    array_fill(-2::BIGINT, ARRAY[cardinality(v_live)]), COALESCE(v_blobs, p_blobs), NULL, v_pids, NULL, p_wait_ms => v_wait_ms);
                EXIT;
            EXCEPTION WHEN lock_not_available THEN
                IF v_wait_ms = 0 THEN
                    RAISE;
                END IF;
            END;
        END LOOP;
        v_busy := ARRAY(SELECT l.seg FROM unnest(v_live) WITH ORDINALITY AS l (seg, ord) WHERE v_pushed -> (l.ord::INT - 1) ->> 'status' = 'busy');

        DELETE FROM queen.log_timers AS t
        WHERE t.ctid = ANY (ARRAY(SELECT h.place FROM unnest(v_rows, v_segs) AS h (place, seg) WHERE h.seg = ANY (v_live) AND h.seg <> ALL (v_busy)));
        GET DIAGNOSTICS v_done = ROW_COUNT;
        IF v_done <> (SELECT COALESCE(sum(p_msg_counts[l]), 0) FROM unnest(v_live) AS l WHERE l <> ALL (v_busy))
           OR jsonb_array_length(v_pushed) <> cardinality(v_live) OR jsonb_path_exists(v_pushed, '$[*].status ? (@ != "queued" && @ != "busy")') THEN
            RAISE EXCEPTION 'QFIRE delivered % timers in % segments: %', v_done, cardinality(v_live), v_pushed USING ERRCODE = 'internal_error';
        END IF;
    END IF;

    UPDATE queen.log_timers AS t
    SET claim_token = NULL, updated_at = v_now,
        claimed_until = CASE WHEN h.seg = ANY (v_busy) THEN v_now + INTERVAL '1.25 seconds' ELSE v_now END,
        last_error = CASE WHEN h.seg = ANY (v_busy) THEN 'another transaction has locked the partition' ELSE t.last_error END
    FROM unnest(v_rows, v_segs) AS h (place, seg)
    WHERE t.ctid = h.place AND (h.seg <> ALL (v_live) OR h.seg = ANY (v_busy));

    RETURN (
        SELECT jsonb_agg(CASE WHEN l.place IS NULL OR s = ANY (v_busy)
            THEN jsonb_build_object('result', 'stale', 'queue', p_queues[s], 'partition', p_partitions[s])
            ELSE jsonb_build_object('result', 'fired', 'queue', p_queues[s], 'partition', p_partitions[s], 'timers', p_msg_counts[s],
                'partitionId', v_pids[l.place], 'baseOffset', v_pushed -> (l.place - 1) -> 'baseOffset',
                'createdAt', v_pushed -> (l.place - 1) -> 'createdAt') END ORDER BY s)
        FROM generate_series(1, v_n) AS s
        CROSS JOIN LATERAL (SELECT array_position(v_live, s) AS place) AS l
    );
EXCEPTION WHEN SQLSTATE 'QC001' THEN -- a tenant was suspended during this call, which must not fail the others
    RETURN queen.log_timers_fire_v1(p_tenants, p_queues, p_partitions, p_msg_counts, p_hashes, p_blobs, p_keys, p_seg_of, p_tokens, p_now);
END
$$;

-- Returns why the arguments of log_timers_fire_v1 are inconsistent, or NULL if they are valid.
CREATE OR REPLACE FUNCTION queen.log_timers_fire_fault_v1(
    p_segments   INT,
    p_queues     INT,
    p_partitions INT,
    p_msg_counts INT[],
    p_hashes     BYTEA[],
    p_blobs      INT,
    p_keys       INT,
    p_seg_of     INT[],
    p_tokens     INT
)
RETURNS TEXT
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
    IF ROW (p_segments, p_segments, p_segments, p_segments, p_segments, p_keys, p_keys) IS DISTINCT FROM ROW (
        COALESCE(p_queues, 0), COALESCE(p_partitions, 0), COALESCE(cardinality(p_msg_counts), 0), COALESCE(cardinality(p_hashes), 0),
        COALESCE(p_blobs, 0), COALESCE(cardinality(p_seg_of), 0), COALESCE(p_tokens, 0)) THEN
        RETURN 'misaligned arrays';
    ELSIF p_segments > 0 AND p_keys = 0 THEN
        RETURN 'no timers';
    ELSIF EXISTS (SELECT FROM unnest(p_seg_of) AS g (seg) WHERE (g.seg BETWEEN 1 AND p_segments) IS NOT TRUE) THEN
        RETURN 'a timer refers to an unknown segment';
    ELSIF EXISTS (
        SELECT FROM unnest(p_msg_counts, p_hashes) AS s (n, hashes)
        WHERE (s.n >= 1) IS NOT TRUE OR octet_length(s.hashes) IS DISTINCT FROM 16 * s.n::BIGINT
    ) THEN
        RETURN 'bad segment: the count is below 1 or does not match the hashes';
    ELSIF p_segments <> (
        SELECT count(*)
        FROM (SELECT FROM unnest(p_seg_of) AS g (seg) GROUP BY g.seg HAVING count(*) = p_msg_counts[g.seg]) AS s
    ) THEN
        RETURN 'a segment has different numbers of timers and messages';
    END IF;
    RETURN NULL;
END
$$;

-- Releases claimed timers after a failure and hides them for a backoff period. The result lists
-- those that have used up their attempts, for the caller to dead-letter. The commit is
-- asynchronous; if a crash loses it, the lease simply expires.
CREATE OR REPLACE FUNCTION queen.log_timers_fail_v1(
    p_tenants       UUID[],
    p_queues        TEXT[],
    p_keys          TEXT[],
    p_tokens        UUID[],
    p_backoff_ms    INT DEFAULT 1000,
    p_error         TEXT DEFAULT NULL,
    p_count_attempt BOOLEAN DEFAULT TRUE,
    p_max_attempts  INT DEFAULT 5,
    p_now           TIMESTAMPTZ DEFAULT NULL
)
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
AS $$
DECLARE
    v_n       INT := COALESCE(cardinality(p_keys), 0);
    v_row     TID;
    v_rows    TID[];
    v_keys    TEXT[]; -- as the caller knows them
    v_out     JSONB;
    v_skip    UUID[] := queen.suspended_among_v1(p_tenants);
    r         RECORD;
BEGIN
    IF ROW (v_n, v_n, v_n) IS DISTINCT FROM ROW (
        COALESCE(cardinality(p_tenants), 0), COALESCE(cardinality(p_queues), 0), COALESCE(cardinality(p_tokens), 0)) THEN
        RAISE EXCEPTION 'QTIMERFAIL misaligned arrays' USING ERRCODE = 'invalid_parameter_value';
    END IF;
    PERFORM set_config('synchronous_commit', 'off', TRUE);
    FOR r IN
        SELECT d.* FROM unnest(p_tenants, p_queues, p_keys, p_tokens) AS d (tenant, queue, key, token)
        WHERE d.tenant <> ALL (v_skip)
        ORDER BY d.tenant, d.queue COLLATE "C", queen.log_timer_lock_place_v1(d.tenant, d.queue, d.key) COLLATE "C"
    LOOP
        -- The second pass finds a timer that has moved, also while the first one waited for it.
        FOR v_pass IN 1..2 LOOP
            SELECT t.ctid INTO v_row FROM queen.log_timers AS t
            WHERE t.tenant_id = r.tenant AND t.queue = r.queue AND t.claim_token = r.token
              AND t.timer_key = CASE v_pass WHEN 1 THEN r.key ELSE queen.log_timer_moved_key_v1(r.token) END
            FOR UPDATE;
            CONTINUE WHEN NOT FOUND;
            v_rows := v_rows || v_row;
            v_keys := v_keys || r.key;
            EXIT;
        END LOOP;
    END LOOP;
    WITH failed AS (
        UPDATE queen.log_timers AS t
        SET claim_token = NULL, last_error = p_error, updated_at = COALESCE(p_now, now()),
            claimed_until = COALESCE(p_now, now()) + greatest(COALESCE(p_backoff_ms, 1000), 0) * INTERVAL '1 millisecond',
            attempts = t.attempts + CASE WHEN COALESCE(p_count_attempt, TRUE) THEN 1 ELSE 0 END
        FROM unnest(v_rows, v_keys) AS h (place, key)
        WHERE t.ctid = h.place
        RETURNING t.tenant_id, t.queue, h.key AS timer_key, t.attempts
    )
    SELECT jsonb_build_object('failed', count(*), 'exhausted', COALESCE(jsonb_agg(
               jsonb_build_object('tenant', f.tenant_id, 'queue', f.queue, 'timerKey', f.timer_key, 'attempts', f.attempts)
               ORDER BY f.queue, f.timer_key, f.tenant_id) FILTER (WHERE f.attempts >= COALESCE(p_max_attempts, 5)), '[]'))
    INTO v_out
    FROM failed AS f;
    RETURN v_out;
END
$$;

-- Moves timers that have used up their attempts to the dead letters of their partition, with group
-- __timer__ and offset -1. The partition is created if needed, and locked so that cleanup cannot
-- delete it before the dead letter is visible. Timers that were rescheduled or are claimed are
-- skipped. An entry of p_key_ids that is not empty marks the payload as an envelope under that key.
CREATE OR REPLACE FUNCTION queen.log_timers_dlq_v1(
    p_tenants      UUID[],
    p_queues       TEXT[],
    p_keys         TEXT[],
    p_payloads     JSONB[],
    p_errors       TEXT[],
    p_min_attempts INT DEFAULT 5,
    p_now          TIMESTAMPTZ DEFAULT NULL,
    p_key_ids      TEXT[] DEFAULT NULL
)
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
AS $$
DECLARE
    v_n       INT := COALESCE(cardinality(p_keys), 0);
    v_rows    TID[];
    v_ords    INT[];
    v_tenants UUID[];
    v_queues  TEXT[];
    v_parts   TEXT[];
    v_pids    UUID[];
    v_locked  INT;
    v_skip    UUID[] := queen.suspended_among_v1(p_tenants);
BEGIN
    IF ROW (v_n, v_n, v_n, v_n) IS DISTINCT FROM ROW (COALESCE(cardinality(p_tenants), 0), COALESCE(cardinality(p_queues), 0),
        COALESCE(cardinality(p_payloads), 0), COALESCE(cardinality(p_errors), 0)) THEN
        RAISE EXCEPTION 'QTIMERDLQ misaligned arrays' USING ERRCODE = 'invalid_parameter_value';
    END IF;
    SELECT array_agg(h.ctid), array_agg(h.ord), array_agg(h.tenant_id), array_agg(h.queue), array_agg(h.partition_name)
    INTO v_rows, v_ords, v_tenants, v_queues, v_parts
    FROM (
        SELECT t.ctid, u.ord::INT AS ord, t.tenant_id, t.queue, t."partition" AS partition_name
        FROM (
            SELECT d.tenant, d.queue, d.key, min(d.ord) AS ord
            FROM unnest(p_tenants, p_queues, p_keys) WITH ORDINALITY AS d (tenant, queue, key, ord)
            GROUP BY d.tenant, d.queue, d.key
            ORDER BY d.tenant, d.queue COLLATE "C", queen.log_timer_lock_place_v1(d.tenant, d.queue, d.key) COLLATE "C"
        ) AS u
        CROSS JOIN LATERAL (
            SELECT x.ctid, x.tenant_id, x.queue, x."partition" FROM queen.log_timers AS x
            WHERE x.tenant_id = u.tenant AND x.queue = u.queue AND x.timer_key = u.key
              AND x.attempts >= COALESCE(p_min_attempts, 5) AND x.claim_token IS NULL AND x.tenant_id <> ALL (v_skip)
            FOR UPDATE) AS t
    ) AS h;
    IF v_rows IS NOT NULL THEN
        PERFORM queen.reject_plaintext_v1()
        FROM unnest(v_ords) AS o
        WHERE COALESCE(p_key_ids[o], '') = '' AND queen.queue_encrypts_v1(p_tenants[o], p_queues[o]);
        v_pids := queen.log_resolve_partitions_v2(v_tenants, v_queues, v_parts);
        PERFORM FROM queen.log_partitions AS p WHERE p.id = ANY (v_pids) ORDER BY p.id FOR KEY SHARE;
        GET DIAGNOSTICS v_locked = ROW_COUNT;
        IF v_locked < (SELECT count(DISTINCT u.pid) FROM unnest(v_pids) AS u (pid)) THEN
            RAISE EXCEPTION 'QTIMERDLQ a partition vanished' USING ERRCODE = 'serialization_failure';
        END IF;
        INSERT INTO queen.log_dlq
            (partition_id, consumer_group, "offset", message_id, transaction_id, payload, error, retry_count, failed_at, key_id, headers)
        SELECT h.pid, '__timer__', -1, t.message_id, t.txn, p_payloads[h.ord], p_errors[h.ord], t.attempts, COALESCE(p_now, now()),
               NULLIF(p_key_ids[h.ord], ''), t.headers
        FROM unnest(v_rows, v_ords, v_pids) AS h (place, ord, pid)
        JOIN queen.log_timers AS t ON t.ctid = h.place;
        DELETE FROM queen.log_timers AS t WHERE t.ctid = ANY (v_rows);
    END IF;
    RETURN jsonb_build_object('archived', COALESCE(cardinality(v_rows), 0), 'skipped', v_n - COALESCE(cardinality(v_rows), 0));
EXCEPTION WHEN SQLSTATE 'QC001' THEN -- a tenant was suspended during this call, which must not fail the others
    RETURN queen.log_timers_dlq_v1(p_tenants, p_queues, p_keys, p_payloads, p_errors, p_min_attempts, p_now, p_key_ids);
END
$$;
