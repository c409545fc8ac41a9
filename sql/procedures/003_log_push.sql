-- Push: the dedup probe, and assigning offsets. log_push_lanes_v1 is the only function that assigns
-- offsets. log_push_one_v1 calls it with one partition and log_push_multi_v1 with a bundle.
--
-- Locks, in this order (invariant lock-order):
--   1. Only if something is missing or a partition occurs twice: queue rows FOR KEY SHARE and
--      the provisioning inserts, each ordered by its unique key.
--   2. All partition rows FOR NO KEY UPDATE, in one statement, by ascending id. FOR UPDATE would
--      block the key-share lock that creating a cursor takes.
--   3. The shared advisory locks of log_admit_write_v1.
-- Segments, sidecar rows and rows of log_segment_keys are written last.
-- Re-applying is safe: CREATE OR REPLACE, and each DROP shares a transaction with its CREATE. A
-- running call finishes with the body that it started with.
--
-- The functions pin plan_cache_mode and enable_seqscan. With array arguments PostgreSQL would
-- always build a custom plan, which costs more than the work, and a generic plan made on small
-- tables would scan them until the next ANALYZE.
--
-- A bundle uses one lock statement, one update and two inserts for all its partitions, which is
-- much cheaper than a call per segment (see BenchmarkPushBundle). Locked rows are updated by ctid,
-- which cannot change while the lock is held. A partition is locked with a backward index scan,
-- which reaches the newest row version first. An equality lookup would read from the oldest, and a
-- long-running transaction can keep thousands of old versions.

-- These functions call each other by their new signatures, so they are replaced in one transaction.
BEGIN;

-- The dedup probe. For each partition whose p_from is not NULL, it finds the incoming messages that
-- are already stored above p_from and not before p_since, with the lowest offset of each. Below
-- p_from it reads only the sidecar rows named by p_suspect_ords (the partition's position) and
-- p_suspect_bases. It returns one row of JSON text per partition that has duplicates. Probing a
-- whole window is slow, so callers should pass a recent p_from (invariant
-- no-dedup-scan-under-lock).
--
-- The intended plan builds a hash table of the incoming hashes and streams the stored ones through
-- it. Two things keep that plan regardless of statistics. The outer OFFSET 0 unnests the stored
-- hashes before the join; otherwise a plan made on a small sidecar uses a nested loop over the
-- window. And the incoming hashes are passed as an array, which the planner estimates at ten rows,
-- against a thousand for log_unnest_hashes.
--
-- "|| ''" inside the inner OFFSET 0 detoasts each value once. Slicing the column directly would
-- detoast it once per message.
DROP FUNCTION IF EXISTS queen.log_push_probe_v1(UUID[], BYTEA[], BIGINT[], BIGINT[], TIMESTAMPTZ[]);
DROP FUNCTION IF EXISTS queen.log_push_probe_v1(UUID[], BYTEA[], BIGINT[], BIGINT[], TIMESTAMPTZ[], INT[], BIGINT[]);
CREATE FUNCTION queen.log_push_probe_v1(
    p_pids          UUID[],
    p_hashes        BYTEA[],
    p_from          BIGINT[],
    p_floor         BIGINT[],
    p_since         TIMESTAMPTZ[],
    p_suspect_ords  INT[],
    p_suspect_bases BIGINT[]
)
RETURNS TABLE (r_ord BIGINT, r_verdict TEXT)
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_mergejoin = off
SET enable_memoize = off
SET max_parallel_workers_per_gather = 0
SET jit = off
AS $$
DECLARE
    v_ords BIGINT[];
    v_idxs INT[];
    v_hs   BYTEA[];
BEGIN
    SELECT array_agg(u.ord), array_agg(x.idx), array_agg(x.h)
    INTO v_ords, v_idxs, v_hs
    FROM unnest(p_hashes, p_from) WITH ORDINALITY AS u (hashes, from_off, ord)
    CROSS JOIN LATERAL queen.log_unnest_hashes(u.hashes) AS x
    WHERE u.from_off IS NOT NULL;

    RETURN QUERY
    SELECT d.ord, concat('{"status":"duplicate","partitionId":"', p_pids[d.ord::INT], '","dups":[',
                         string_agg(concat('{"i":', d.idx, ',"off":', d.off, '}'), ',' ORDER BY d.idx), ']}')
    FROM (
        SELECT i.ord, i.idx, min(f.off) AS off
        FROM (
            SELECT s.ord, s.base_offset + x.idx AS off, x.h
            FROM (
                SELECT u.ord, w.base_offset, w.hashes
                FROM unnest(p_pids, p_from, p_floor, p_since)
                     WITH ORDINALITY AS u (pid, from_off, floor_off, since, ord)
                -- Start at the row that contains from_off, because it may extend beyond it.
                LEFT JOIN LATERAL (
                    SELECT t.base_offset
                    FROM queen.log_txns AS t
                    WHERE t.partition_id = u.pid AND t.base_offset >= u.floor_off AND t.base_offset <= u.from_off
                    ORDER BY t.base_offset DESC
                    LIMIT 1
                ) AS b ON TRUE
                CROSS JOIN LATERAL (
                    SELECT t.base_offset, t.hashes || ''::BYTEA AS hashes
                    FROM queen.log_txns AS t
                    WHERE t.partition_id = u.pid
                      AND t.base_offset >= COALESCE(b.base_offset, u.floor_off)
                      AND t.end_offset > u.from_off
                      AND COALESCE(t.clock_at, t.created_at) >= u.since
                    OFFSET 0
                ) AS w
                WHERE u.from_off IS NOT NULL
                UNION ALL
                SELECT u.ord, w.base_offset, w.hashes
                FROM unnest(p_suspect_ords, p_suspect_bases) AS u (ord, base)
                CROSS JOIN LATERAL (
                    SELECT t.base_offset, t.hashes || ''::BYTEA AS hashes
                    FROM queen.log_txns AS t
                    WHERE t.partition_id = p_pids[u.ord]
                      AND t.base_offset = u.base
                      AND t.base_offset >= p_floor[u.ord]
                      AND t.end_offset <= p_from[u.ord]
                      AND COALESCE(t.clock_at, t.created_at) >= p_since[u.ord]
                    OFFSET 0
                ) AS w
            ) AS s
            CROSS JOIN LATERAL queen.log_unnest_hashes(s.hashes) AS x
            OFFSET 0
        ) AS f
        JOIN unnest(v_ords, v_idxs, v_hs) AS i (ord, idx, h) ON i.ord = f.ord AND i.h = f.h
        GROUP BY i.ord, i.idx
    ) AS d
    GROUP BY d.ord;
END
$$;

-- Assigns offsets and stores one segment in each of the given partitions, which must be distinct.
-- The arrays are aligned by position. A non-NULL entry of p_windows overrides the queue's dedup
-- window.
--
-- p_verified is the offset up to which the caller has already checked for duplicates. It counts
-- only for the partition id in p_mark_pids (invariant partition-identity); otherwise it is treated
-- as -1, which probes the whole window. The value -2 skips the probe, because every transaction id
-- was generated for this request. p_suspect_ords and p_suspect_bases name sidecar rows below
-- p_verified that must be probed anyway.
--
-- p_wait_ms controls what happens when another transaction holds a partition: NULL waits, 0 returns
-- 'busy' for that partition and writes the others, and a positive value waits that long and then
-- raises lock_not_available. If p_queues, p_partitions and p_tenants are given, they must match the
-- partitions, so that a stale cached id cannot write to the wrong one.
--
-- created_at is read after all locks are held and is never before the partition's last_write_at or
-- newest sidecar row, so it cannot decrease when the clock steps back. last_write_at lags by at
-- most a second, so the sidecar is not read for a partition that has been idle for longer. If that puts
-- created_at ahead of the clock, clock_at records the clock.
--
-- A blob may begin with a key id (see log_blob_key_id_v1). If it does not and its queue has
-- encryptionEnabled, a session with a key gets QE001 (invariant encryption-in-sql).
--
-- The age watermarks are set only when the partition has no segments or no sidecar rows. Otherwise
-- they are left alone, because changing an indexed column prevents a HOT update.
-- log_watermark_walk_step_v1 repairs a NULL watermark on a partition that has rows.
DROP FUNCTION IF EXISTS queen.log_push_lanes_v1(UUID[], INT[], BYTEA[], BIGINT[], BYTEA[], INT[], UUID[], INT[]);
CREATE OR REPLACE FUNCTION queen.log_push_lanes_v1(
    p_pids          UUID[],
    p_msg_counts    INT[],
    p_hashes        BYTEA[],
    p_verified      BIGINT[],
    p_blobs         BYTEA[],
    p_windows       INT[],
    p_mark_pids     UUID[],
    p_mark_windows  INT[],
    p_suspect_ords  INT[] DEFAULT NULL,
    p_suspect_bases BIGINT[] DEFAULT NULL,
    p_wait_ms       INT DEFAULT NULL,
    p_queues        TEXT[] DEFAULT NULL,
    p_partitions    TEXT[] DEFAULT NULL,
    p_tenants       UUID[] DEFAULT NULL
)
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_n         INT := cardinality(p_pids);
    -- The locked partitions. v_ords holds their positions in the input.
    v_ords      INT[];
    v_rows      TID[];
    v_queue_ids UUID[];
    v_last      BIGINT[];
    v_floor     BIGINT[];
    v_written   TIMESTAMPTZ[];
    v_window    INT[];
    v_floors    BIGINT[];
    v_from      BIGINT[];
    v_since     TIMESTAMPTZ[];
    v_found     INT;
    v_existing  INT;
    v_ord       INT;
    v_probe     BOOLEAN := FALSE;
    v_now       TIMESTAMPTZ;
    v_clock     TIMESTAMPTZ;
    v_partition RECORD;
    v_secs      INT;
    v_encrypts  BOOLEAN;
    v_key_id    TEXT;
    v_sealed    BOOLEAN;
    v_key_ords  INT[]; -- the positions whose queue has encryptionEnabled
    v_start     BIGINT;
    v_skip_ords BIGINT[];
    -- Results stay text until the end, because nesting a jsonb value decodes and rebuilds it.
    v_skipped   TEXT[];
    v_dup_ords  BIGINT[];
    v_dups      TEXT[];
    v_out       JSONB;
BEGIN
    IF p_wait_ms > 0 THEN
        PERFORM set_config('lock_timeout', p_wait_ms::TEXT, TRUE);
    END IF;

    -- Most bundles have one partition. For those, plain statements cost less than starting the
    -- set-based ones.
    IF v_n = 1 THEN
        IF p_wait_ms = 0 THEN
            SELECT p.ctid AS held, p.last_offset, p.txns_start, p.last_write_at, p.queue_id, p.name INTO v_partition
            FROM queen.log_partitions AS p WHERE p.id BETWEEN p_pids[1] AND p_pids[1] ORDER BY p.id DESC LIMIT 1
            FOR NO KEY UPDATE SKIP LOCKED;
        ELSE
            SELECT p.ctid AS held, p.last_offset, p.txns_start, p.last_write_at, p.queue_id, p.name INTO v_partition
            FROM queen.log_partitions AS p WHERE p.id BETWEEN p_pids[1] AND p_pids[1] ORDER BY p.id DESC LIMIT 1
            FOR NO KEY UPDATE;
        END IF;
        IF NOT FOUND AND p_wait_ms = 0 AND EXISTS (SELECT 1 FROM queen.log_partitions AS p WHERE p.id = p_pids[1]) THEN
            RETURN jsonb_build_array(jsonb_build_object('status', 'busy', 'partitionId', p_pids[1]));
        END IF;
        v_now := clock_timestamp();
        SELECT COALESCE(p_windows[1], q.dedup_window_seconds), q.encryption_enabled INTO v_secs, v_encrypts
        FROM queen.queues AS q
        WHERE q.id = v_partition.queue_id
          AND (p_partitions IS NULL OR (v_partition.name = p_partitions[1] AND q.name = p_queues[1] AND q.tenant_id = p_tenants[1]));
        IF NOT FOUND THEN
            RAISE EXCEPTION 'QPUSH partition % vanished mid-push', p_pids[1] USING ERRCODE = 'serialization_failure';
        END IF;
        PERFORM queen.log_admit_write_v1(ARRAY[v_partition.queue_id]);
        v_key_id := queen.log_blob_key_id_v1(p_blobs[1]);
        IF v_encrypts AND v_key_id IS NULL THEN
            PERFORM queen.reject_plaintext_v1();
        END IF;
        v_start := v_partition.txns_start - 1;
        IF p_mark_pids[1] = p_pids[1] AND p_verified[1] <= v_partition.last_offset AND v_secs <= p_mark_windows[1] THEN
            v_start := greatest(v_start, p_verified[1]);
        END IF;
        IF v_secs > 0 AND p_verified[1] IS DISTINCT FROM -2
           AND (v_partition.last_offset > v_start OR p_suspect_ords IS NOT NULL) THEN
            SELECT ('[' || d.r_verdict || ']')::JSONB INTO v_out
            FROM queen.log_push_probe_v1(p_pids, p_hashes, ARRAY[v_start], ARRAY[v_partition.txns_start],
                ARRAY[v_now - make_interval(secs => v_secs)],
                p_suspect_ords, p_suspect_bases) AS d;
            IF FOUND THEN
                RETURN v_out;
            END IF;
        END IF;
        IF v_now <= v_partition.last_write_at + INTERVAL '1 second' THEN
            v_clock := v_now;
            v_now := greatest(v_now, v_partition.last_write_at, (
                SELECT t.created_at FROM queen.log_txns AS t
                WHERE t.partition_id = p_pids[1] AND t.base_offset >= v_partition.txns_start
                ORDER BY t.base_offset DESC LIMIT 1));
        END IF;
        UPDATE queen.log_partitions AS p
        SET last_offset = v_partition.last_offset + p_msg_counts[1],
            oldest_live_at = CASE WHEN p.log_start > v_partition.last_offset THEN v_now ELSE p.oldest_live_at END,
            oldest_txn_at = CASE WHEN p.txns_start > v_partition.last_offset THEN v_now ELSE p.oldest_txn_at END,
            last_write_at = CASE WHEN v_now > p.last_write_at + INTERVAL '1 second' THEN v_now ELSE p.last_write_at END
        WHERE p.ctid = v_partition.held;
        INSERT INTO queen.log_segments (partition_id, base_offset, end_offset, created_at, clock_at, key_id, blob)
        VALUES (p_pids[1], v_partition.last_offset + 1, v_partition.last_offset + p_msg_counts[1], v_now, NULLIF(v_clock, v_now), v_key_id,
            CASE WHEN v_key_id IS NULL THEN p_blobs[1] ELSE substring(p_blobs[1] FROM 25) END);
        INSERT INTO queen.log_txns (partition_id, base_offset, end_offset, created_at, clock_at, hashes)
        VALUES (p_pids[1], v_partition.last_offset + 1, v_partition.last_offset + p_msg_counts[1], v_now, NULLIF(v_clock, v_now), p_hashes[1]);
        IF v_key_id IS NOT NULL THEN
            INSERT INTO queen.log_segment_keys (key_id, partition_id, base_offset) VALUES (v_key_id, p_pids[1], v_partition.last_offset + 1)
            ON CONFLICT (key_id, partition_id) DO UPDATE SET base_offset = EXCLUDED.base_offset;
        END IF;
        RETURN jsonb_build_array(jsonb_build_object('status', 'queued', 'partitionId', p_pids[1],
            'baseOffset', v_partition.last_offset + 1, 'createdAt', queen.iso_us_v1(v_now)));
    END IF;

    -- Locking returns the newest version of each row. Skipped and nonexistent partitions are absent
    -- from the result. SKIP LOCKED can still wait while it follows a row's update chain, so both
    -- forms lock in id order.
    IF p_wait_ms = 0 THEN
        SELECT count(*), array_agg(u.ord), array_agg(p.ctid), array_agg(p.last_offset), array_agg(p.txns_start), array_agg(p.last_write_at),
               array_agg(COALESCE(p_windows[u.ord], q.dedup_window_seconds)), array_agg(u.ord) FILTER (WHERE q.encryption_enabled), array_agg(p.queue_id)
        INTO v_found, v_ords, v_rows, v_last, v_floor, v_written, v_window, v_key_ords, v_queue_ids
        FROM (SELECT generate_series(1, v_n), unnest(p_pids), unnest(p_queues), unnest(p_partitions) ORDER BY 2) AS u (ord, pid, queue, partition)
        CROSS JOIN LATERAL (
            SELECT x.ctid, x.queue_id, x.name, x.last_offset, x.txns_start, x.last_write_at
            FROM queen.log_partitions AS x WHERE x.id BETWEEN u.pid AND u.pid ORDER BY x.id DESC LIMIT 1
            FOR NO KEY UPDATE SKIP LOCKED) AS p
        CROSS JOIN LATERAL (
            SELECT x.dedup_window_seconds, x.encryption_enabled FROM queen.queues AS x
            WHERE x.id = p.queue_id AND (p_partitions IS NULL OR (p.name = u.partition AND x.name = u.queue AND x.tenant_id = p_tenants[u.ord]))
            OFFSET 0) AS q;
    ELSE
        SELECT count(*), array_agg(u.ord), array_agg(p.ctid), array_agg(p.last_offset), array_agg(p.txns_start), array_agg(p.last_write_at),
               array_agg(COALESCE(p_windows[u.ord], q.dedup_window_seconds)), array_agg(u.ord) FILTER (WHERE q.encryption_enabled), array_agg(p.queue_id)
        INTO v_found, v_ords, v_rows, v_last, v_floor, v_written, v_window, v_key_ords, v_queue_ids
        FROM (SELECT generate_series(1, v_n), unnest(p_pids), unnest(p_queues), unnest(p_partitions) ORDER BY 2) AS u (ord, pid, queue, partition)
        CROSS JOIN LATERAL (
            SELECT x.ctid, x.queue_id, x.name, x.last_offset, x.txns_start, x.last_write_at
            FROM queen.log_partitions AS x WHERE x.id BETWEEN u.pid AND u.pid ORDER BY x.id DESC LIMIT 1
            FOR NO KEY UPDATE) AS p
        CROSS JOIN LATERAL (
            SELECT x.dedup_window_seconds, x.encryption_enabled FROM queen.queues AS x
            WHERE x.id = p.queue_id AND (p_partitions IS NULL OR (p.name = u.partition AND x.name = u.queue AND x.tenant_id = p_tenants[u.ord]))
            OFFSET 0) AS q;
    END IF;
    PERFORM queen.log_admit_write_v1(v_queue_ids);
    v_now := clock_timestamp();

    IF v_key_ords IS NOT NULL THEN
        FOREACH v_ord IN ARRAY v_key_ords LOOP
            IF queen.log_blob_key_id_v1(p_blobs[v_ord]) IS NULL THEN
                PERFORM queen.reject_plaintext_v1();
            END IF;
        END LOOP;
    END IF;

    IF v_found < v_n THEN
        SELECT COALESCE(array_agg(u.ord), '{}'), count(p.id) INTO v_skip_ords, v_existing
        FROM unnest(p_pids) WITH ORDINALITY AS u (pid, ord)
        LEFT JOIN (queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id)
            ON p.id = u.pid
            AND (p_partitions IS NULL OR (p.name = p_partitions[u.ord::INT] AND q.name = p_queues[u.ord::INT] AND q.tenant_id = p_tenants[u.ord::INT]))
        WHERE v_ords IS NULL OR u.ord <> ALL (v_ords);
        -- Raise 40001: nothing was written, and a retry provisions the partition again.
        IF v_existing < v_n - v_found OR p_wait_ms IS DISTINCT FROM 0 THEN
            RAISE EXCEPTION 'QPUSH partition % vanished mid-push', (
                SELECT u.pid FROM unnest(p_pids) AS u (pid)
                WHERE NOT EXISTS (SELECT 1 FROM queen.log_partitions AS p WHERE p.id = u.pid) LIMIT 1
            ) USING ERRCODE = 'serialization_failure';
        END IF;
        SELECT array_agg(concat('{"status":"busy","partitionId":"', p_pids[o::INT], '"}')) INTO v_skipped
        FROM unnest(v_skip_ords) AS o;
    END IF;

    IF (-2 = ALL (p_verified)) IS NOT TRUE THEN
        -- These arrays are aligned with the bundle, with NULL where no probe is needed. Usually
        -- none is, and a loop finds that out faster than a statement would start.
        v_from := array_fill(NULL::BIGINT, ARRAY[v_n]);
        v_floors := v_from;
        v_since := array_fill(NULL::TIMESTAMPTZ, ARRAY[v_n]);
        FOR v_i IN 1..v_found LOOP
            v_ord := v_ords[v_i];
            v_start := greatest(v_floor[v_i] - 1, CASE
                WHEN p_mark_pids[v_ord] = p_pids[v_ord] AND p_verified[v_ord] <= v_last[v_i] AND v_window[v_i] <= p_mark_windows[v_ord]
                THEN p_verified[v_ord] END);
            IF v_window[v_i] > 0 AND p_verified[v_ord] IS DISTINCT FROM -2
               AND (v_last[v_i] > v_start OR v_ord = ANY (p_suspect_ords)) THEN
                v_probe := TRUE;
                v_from[v_ord] := v_start;
                v_floors[v_ord] := v_floor[v_i];
                v_since[v_ord] := v_now - make_interval(secs => v_window[v_i]);
            END IF;
        END LOOP;
        IF v_probe THEN
            SELECT array_agg(d.r_ord), array_agg(d.r_verdict) INTO v_dup_ords, v_dups
            FROM queen.log_push_probe_v1(p_pids, p_hashes, v_from, v_floors, v_since, p_suspect_ords, p_suspect_bases) AS d;
            v_skip_ords := v_skip_ords || v_dup_ords;
            v_skipped := v_skipped || v_dups;
        END IF;
    END IF;

    IF cardinality(v_skip_ords) = v_n THEN
        RETURN (SELECT ('[' || string_agg(v.result, ',' ORDER BY v.ord) || ']')::JSONB FROM unnest(v_skip_ords, v_skipped) AS v (ord, result));
    END IF;

    -- Blobs and hashes are indexed by position, because unnest would copy them and spill to disk
    -- above work_mem.
    WITH part AS (
        UPDATE queen.log_partitions AS p
        SET last_offset = p.last_offset + p_msg_counts[u.ord],
            oldest_live_at = CASE WHEN p.log_start > p.last_offset THEN u.stamp ELSE p.oldest_live_at END,
            oldest_txn_at = CASE WHEN p.txns_start > p.last_offset THEN u.stamp ELSE p.oldest_txn_at END,
            last_write_at = CASE WHEN u.stamp > p.last_write_at + INTERVAL '1 second' THEN u.stamp ELSE p.last_write_at END
        FROM (
            SELECT h.ord, h.held, greatest(v_now, h.written, CASE WHEN v_now <= h.written + INTERVAL '1 second' THEN (
                SELECT t.created_at FROM queen.log_txns AS t
                WHERE t.partition_id = p_pids[h.ord] AND t.base_offset >= h.floor_off
                ORDER BY t.base_offset DESC LIMIT 1) END) AS stamp
            FROM (SELECT unnest(v_ords), unnest(v_rows), unnest(v_floor), unnest(v_written)) AS h (ord, held, floor_off, written)
            WHERE (h.ord = ANY (v_skip_ords)) IS NOT TRUE
            OFFSET 0) AS u
        WHERE p.ctid = u.held
        RETURNING u.ord, p.id AS pid, p.last_offset - p_msg_counts[u.ord] + 1 AS base, p.last_offset AS tip, u.stamp,
                  queen.log_blob_key_id_v1(p_blobs[u.ord]) AS key_id
    ), stored AS (
        INSERT INTO queen.log_segments (partition_id, base_offset, end_offset, created_at, clock_at, key_id, blob)
        SELECT l.pid, l.base, l.tip, l.stamp, NULLIF(v_now, l.stamp), l.key_id,
               CASE WHEN l.key_id IS NULL THEN p_blobs[l.ord] ELSE substring(p_blobs[l.ord] FROM 25) END
        FROM part AS l
    ), hashed AS (
        INSERT INTO queen.log_txns (partition_id, base_offset, end_offset, created_at, clock_at, hashes)
        SELECT l.pid, l.base, l.tip, l.stamp, NULLIF(v_now, l.stamp), p_hashes[l.ord] FROM part AS l
    )
    SELECT ('[' || string_agg(v.result, ',' ORDER BY v.ord) || ']')::JSONB, bool_or(v.sealed)
    INTO v_out, v_sealed
    FROM (
        SELECT l.ord::BIGINT, l.key_id IS NOT NULL AS sealed, concat('{"status":"queued","partitionId":"', l.pid,
                   '","baseOffset":', l.base, ',"createdAt":"', queen.iso_us_v1(l.stamp), '"}') AS result
        FROM part AS l
        UNION ALL
        SELECT unnest(v_skip_ords), FALSE, unnest(v_skipped)
    ) AS v;
    -- This is a statement of its own, so that bundles in the clear do not pay for it.
    IF v_sealed THEN
        INSERT INTO queen.log_segment_keys (key_id, partition_id, base_offset)
        SELECT queen.log_blob_key_id_v1(p_blobs[h.ord]), p_pids[h.ord], h.last_offset + 1
        FROM unnest(v_ords, v_last) AS h (ord, last_offset)
        WHERE (h.ord = ANY (v_skip_ords)) IS NOT TRUE AND queen.log_blob_key_id_v1(p_blobs[h.ord]) IS NOT NULL
        ON CONFLICT (key_id, partition_id) DO UPDATE SET base_offset = EXCLUDED.base_offset;
    END IF;
    RETURN v_out;
END
$$;

-- Pushes a bundle of segments in one transaction and returns the results in input order. A
-- 'duplicate' or 'busy' result affects only its own segment; an exception aborts the whole bundle.
--
-- p_pids holds the partition ids that the caller knows, NULL elsewhere. p_windows holds the dedup
-- windows for which p_verified was computed. If all ids are known, the names are only checked, not
-- resolved. A partition that has since been deleted or recreated then raises serialization_failure,
-- and the caller retries without ids, because provisioning must happen before the locks are taken.
-- A p_verified value without the matching id is treated as -1. p_suspect_segs (1-based segment
-- positions) and p_suspect_bases name additional sidecar rows to probe. p_wait_ms is as in
-- log_push_lanes_v1.
--
-- A partition may occur more than once. Its segments then get offsets in input order, and later
-- ones are probed against earlier ones unless p_verified is -2. Such a bundle always waits for its
-- locks.
DROP FUNCTION IF EXISTS queen.log_push_multi_v1(TEXT[], TEXT[], INT[], BYTEA[], BIGINT[], BYTEA[], UUID[], UUID[], INT[]);
CREATE OR REPLACE FUNCTION queen.log_push_multi_v1(
    p_queues        TEXT[],
    p_partitions    TEXT[],
    p_msg_counts    INT[],
    p_hashes        BYTEA[],
    p_verified      BIGINT[],
    p_blobs         BYTEA[],
    p_tenants       UUID[] DEFAULT NULL,
    p_pids          UUID[] DEFAULT NULL,
    p_windows       INT[] DEFAULT NULL,
    p_suspect_segs  INT[] DEFAULT NULL,
    p_suspect_bases BIGINT[] DEFAULT NULL,
    p_wait_ms       INT DEFAULT NULL
)
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
DECLARE
    v_n        INT := COALESCE(cardinality(p_queues), 0);
    v_tenants  UUID[] := p_tenants;
    v_pids     UUID[];
    v_found    INT;
    v_distinct INT;
    v_seg      INT := 0;
    v_hashes   BYTEA;
    v_known    BOOLEAN := TRUE; -- every segment has a known and distinct partition id
    v_at       INT[];
    v_part     JSONB;
    v_out      JSONB[];
BEGIN
    IF ROW (v_n, v_n, v_n, v_n, v_n) IS DISTINCT FROM ROW (
        COALESCE(cardinality(p_partitions), 0), COALESCE(cardinality(p_msg_counts), 0),
        COALESCE(cardinality(p_hashes), 0), COALESCE(cardinality(p_verified), 0), COALESCE(cardinality(p_blobs), 0))
       OR cardinality(p_pids) <> v_n OR cardinality(p_windows) <> v_n
       OR cardinality(p_suspect_segs) IS DISTINCT FROM cardinality(p_suspect_bases) THEN
        RAISE EXCEPTION 'QMULTI misaligned arrays' USING ERRCODE = 'invalid_parameter_value';
    END IF;
    IF cardinality(p_tenants) <> v_n THEN
        RAISE EXCEPTION 'QMULTI misaligned tenants' USING ERRCODE = 'invalid_parameter_value';
    END IF;
    IF v_n = 0 THEN
        RETURN '[]';
    END IF;
    IF v_tenants IS NULL THEN
        v_tenants := array_fill('00000000-0000-0000-0000-000000000001'::UUID, ARRAY[v_n]);
    END IF;
    FOREACH v_hashes IN ARRAY p_hashes LOOP
        v_seg := v_seg + 1;
        IF (p_msg_counts[v_seg] > 0 AND octet_length(v_hashes) = 16 * p_msg_counts[v_seg]::BIGINT) IS NOT TRUE THEN
            RAISE EXCEPTION 'QPUSH bad segment: the count is below 1 or does not match the hashes'
                USING ERRCODE = 'invalid_parameter_value';
        END IF;
        v_known := v_known AND p_pids[v_seg] IS NOT NULL AND array_position(p_pids, p_pids[v_seg]) = v_seg;
    END LOOP;

    IF v_known THEN
        RETURN queen.log_push_lanes_v1(p_pids, p_msg_counts, p_hashes, p_verified, p_blobs, NULL, p_pids, p_windows,
            p_suspect_segs, p_suspect_bases, p_wait_ms, p_queues, p_partitions, v_tenants);
    END IF;

    FOR v_try IN 1..2 LOOP
        SELECT array_agg(p.id ORDER BY u.ord), count(p.id), count(DISTINCT p.id)
        INTO v_pids, v_found, v_distinct
        FROM unnest(v_tenants, p_queues, p_partitions) WITH ORDINALITY AS u (tenant, queue, partition, ord)
        LEFT JOIN queen.queues AS q ON q.tenant_id = u.tenant AND q.name = u.queue
        LEFT JOIN LATERAL queen.log_partition_named_v1(q.id, u.partition) AS p ON TRUE;
        EXIT WHEN v_found = v_n;
        IF v_try = 1 THEN
            PERFORM queen.log_provision_v1(v_tenants, p_queues, p_partitions);
        END IF;
    END LOOP;
    IF v_found < v_n THEN
        -- With valid names, only a concurrent deletion can cause this.
        RAISE EXCEPTION 'QMULTI resolved % of % segments', v_found, v_n
            USING ERRCODE = CASE WHEN '' = ANY (p_queues)
                    OR array_position(p_queues, NULL) IS NOT NULL OR array_position(p_partitions, NULL) IS NOT NULL
                    OR array_position(v_tenants, NULL) IS NOT NULL
                THEN 'invalid_parameter_value' ELSE 'serialization_failure' END;
    END IF;

    IF v_distinct = v_n THEN
        RETURN queen.log_push_lanes_v1(v_pids, p_msg_counts, p_hashes, p_verified, p_blobs, NULL, p_pids, p_windows,
            p_suspect_segs, p_suspect_bases, p_wait_ms);
    END IF;

    -- Repeated partitions are written in rounds. The first round contains every partition once, so
    -- it takes all the locks in order. Suspect rows are addressed by position, which rounds change,
    -- so p_verified is ignored if there are any.
    PERFORM queen.log_hold_queues_v1(v_pids);
    v_out := array_fill(NULL::JSONB, ARRAY[v_n]);
    FOR v_at IN
        SELECT array_agg(k.ord ORDER BY k.ord)
        FROM (
            SELECT u.ord::INT AS ord, row_number() OVER (PARTITION BY u.pid ORDER BY u.ord) AS round
            FROM unnest(v_pids) WITH ORDINALITY AS u (pid, ord)
        ) AS k
        GROUP BY k.round
        ORDER BY k.round
    LOOP
        SELECT queen.log_push_lanes_v1(array_agg(v_pids[a] ORDER BY a), array_agg(p_msg_counts[a] ORDER BY a),
                   array_agg(p_hashes[a] ORDER BY a), array_agg(p_verified[a] ORDER BY a),
                   array_agg(p_blobs[a] ORDER BY a), NULL,
                   array_agg(CASE WHEN p_suspect_segs IS NULL THEN p_pids[a] END ORDER BY a),
                   array_agg(p_windows[a] ORDER BY a))
        INTO v_part
        FROM unnest(v_at) AS a;
        FOR v_i IN 1..cardinality(v_at) LOOP
            v_out[v_at[v_i]] := v_part -> (v_i - 1);
        END LOOP;
    END LOOP;
    RETURN to_jsonb(v_out);
END
$$;

COMMIT;
