-- Ack: move a group's cursor, give a lease back, dead-letter the head, and do
-- pushes and acks in one transaction.
--
-- Locks: acks take one log_consumers row each, FOR UPDATE, in the order of
-- (partition_id, consumer_group COLLATE "C") where there are several, and no
-- partition row. (The second update of a cursor in a transaction checks its foreign key again,
-- which takes that row FOR KEY SHARE: who has it FOR UPDATE must not wait for a cursor.)
-- The transaction takes, in order: rows of queen.kv, rows of
-- queen.log_timers (024 and 025 say in which order), queue rows and provisioning inserts,
-- log_partitions rows ascending by id FOR NO KEY UPDATE, then consumers. No partition is
-- searched while a row of it is locked, see log_ack_seek_v2.
--
-- Measured on PostgreSQL 15, one message in a transaction of its own: the lease of
-- log_pop_specific_bin_v1 and its positional ack write 454 bytes of WAL (740 with
-- an index of workers), the lease and its ack by hash 511 (800).
--
-- Re-applying is safe: create-only table and indexes, CREATE OR REPLACE with
-- unchanged signatures; where one has changed, the old one is dropped in the
-- transaction that creates the new one.

-- Dead letters are snapshots: they outlive the segment they were cut from, so
-- partition_id has no foreign key. Only an operator, a replay or the deletion of
-- the queue removes a row.
CREATE TABLE IF NOT EXISTS queen.log_dlq (
    id             UUID PRIMARY KEY DEFAULT gen_random_uuid(),
    partition_id   UUID NOT NULL,
    consumer_group TEXT NOT NULL,
    "offset"       BIGINT NOT NULL,
    message_id     UUID,
    transaction_id TEXT,
    payload        JSONB,
    error          TEXT,
    retry_count    INTEGER,
    failed_at      TIMESTAMPTZ NOT NULL DEFAULT now()
);

CREATE INDEX IF NOT EXISTS idx_log_dlq_partition_failed_at ON queen.log_dlq (partition_id, failed_at DESC);

-- Dead letters of many partitions in the order in which they are listed, and those of
-- single messages. They are written too rarely for two more indexes to cost anything.
CREATE INDEX IF NOT EXISTS idx_log_dlq_failed_at ON queen.log_dlq (failed_at DESC, id DESC);
CREATE INDEX IF NOT EXISTS idx_log_dlq_offset ON queen.log_dlq (partition_id, "offset");

-- An index of the leases by worker would cost every pop and every ack its HOT
-- update; renewals find their rows in another way, see log_find_leases_v1. The one
-- that generation 1 had goes, under a lock that is taken only where there is one.
DO $$
BEGIN
    IF to_regclass('queen.idx_log_consumers_worker') IS NOT NULL THEN
        DROP INDEX IF EXISTS queen.idx_log_consumers_worker;
    END IF;
END
$$;

-- Why a worker may not touch a row, NULL when it may. Without a worker nothing
-- is checked. VOLATILE, since the clock is read after the row lock was waited for.
CREATE OR REPLACE FUNCTION queen.log_lease_fault_v1(p_worker TEXT, p_holder TEXT, p_expires TIMESTAMPTZ)
RETURNS TEXT
LANGUAGE sql VOLATILE
AS $$
    SELECT CASE WHEN COALESCE(p_worker, '') <> ''
                 AND (p_holder IS DISTINCT FROM p_worker OR p_expires IS NULL OR p_expires < clock_timestamp())
                THEN 'invalid or expired lease' END
$$;

-- Why a positional ack may not act on a row, NULL when it may. Without an offset
-- it only gives the lease back. p_whole admits nothing but a batch of which no
-- part is committed: the hash form would call that part a no-op.
CREATE OR REPLACE FUNCTION queen.log_position_fault_v1(
    p_worker    TEXT,
    p_upto      BIGINT,
    p_whole     BOOLEAN,
    p_holder    TEXT,
    p_expires   TIMESTAMPTZ,
    p_batch_end BIGINT,
    p_first     BIGINT,
    p_committed BIGINT
)
RETURNS TEXT
LANGUAGE sql VOLATILE
AS $$
    SELECT CASE WHEN COALESCE(p_worker, '') <> ''
                 AND (p_holder IS DISTINCT FROM p_worker OR p_expires IS NULL OR p_expires < clock_timestamp())
                THEN 'invalid or expired lease'
                WHEN p_upto IS NULL THEN NULL
                WHEN p_batch_end IS NULL THEN 'no leased batch'
                WHEN p_whole AND (p_committed < p_first) IS NOT TRUE THEN 'batch partly committed' END
$$;

-- A positional ack: commits a leased batch up to an offset, or (p_ok false or no
-- offset) only gives the lease back. The lease ends in either case, so callers
-- use it for whole batches.
--
-- Almost every call is good, and then is one UPDATE: it waits for a locked row and
-- judges the version it gets. Taking the lock first costs as much again (measured
-- with its transaction: 27 us and 175 bytes of WAL against 40 us and 231; 55 us and
-- 306 bytes while there was an index of workers). Only a refusal looks again, for
-- its reason.
BEGIN;
DROP FUNCTION IF EXISTS queen.log_ack_at_v1(UUID, TEXT, TEXT, BIGINT, BOOLEAN, INTEGER);
CREATE OR REPLACE FUNCTION queen.log_ack_at_v1(
    p_partition_id UUID,
    p_group        TEXT,
    p_worker       TEXT,
    p_upto         BIGINT,
    p_ok           BOOLEAN DEFAULT TRUE,
    p_acked_count  INTEGER DEFAULT 0,
    p_whole        BOOLEAN DEFAULT FALSE
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    c       queen.log_consumers%ROWTYPE;
    v_fault TEXT;
    v_upto  BIGINT := CASE WHEN COALESCE(p_ok, TRUE) THEN p_upto END;
    v_count INT := CASE WHEN v_upto IS NULL THEN 0 ELSE greatest(COALESCE(p_acked_count, 0), 0) END;
BEGIN
    LOOP
        -- Beyond the batch counts as its end; a cursor never moves back.
        UPDATE queen.log_consumers AS l
        SET committed = CASE WHEN v_upto IS NULL THEN l.committed ELSE greatest(l.committed, least(v_upto, l.batch_end)) END,
            worker_id = NULL, lease_expires_at = NULL, batch_end = NULL,
            batch_retry_count = CASE WHEN v_upto > l.committed THEN 0 ELSE l.batch_retry_count END,
            attempt_offset = CASE WHEN v_upto >= l.batch_end THEN NULL ELSE l.attempt_offset END,
            attempt_count = CASE WHEN v_upto >= l.batch_end THEN 0 ELSE l.attempt_count END,
            total_consumed = l.total_consumed + v_count
        WHERE l.partition_id = p_partition_id AND l.consumer_group = p_group
          AND queen.log_position_fault_v1(p_worker, v_upto, p_whole, l.worker_id, l.lease_expires_at, l.batch_end,
                  l.attempt_offset, l.committed) IS NULL;
        IF FOUND THEN
            RETURN jsonb_build_object('ok', TRUE, 'acked', v_count);
        END IF;

        SELECT * INTO c
        FROM queen.log_consumers AS l
        WHERE l.partition_id = p_partition_id AND l.consumer_group = p_group
        FOR UPDATE;
        IF NOT FOUND THEN
            RETURN jsonb_build_object('ok', FALSE, 'error', 'consumer not found');
        END IF;
        v_fault := queen.log_position_fault_v1(p_worker, v_upto, p_whole, c.worker_id, c.lease_expires_at, c.batch_end,
            c.attempt_offset, c.committed);
        -- Without one the row has changed since the statement began: now it cannot.
        IF v_fault IS NOT NULL THEN
            RETURN jsonb_build_object('ok', FALSE, 'error', v_fault);
        END IF;
    END LOOP;
END
$$;
COMMIT;

-- log_ack_at_v1 for a partition addressed by names.
CREATE OR REPLACE FUNCTION queen.log_ack_v1(
    p_queue       TEXT,
    p_partition   TEXT,
    p_group       TEXT,
    p_worker      TEXT,
    p_upto        BIGINT,
    p_ok          BOOLEAN DEFAULT TRUE,
    p_acked_count INTEGER DEFAULT 0,
    p_tenant      UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_pid UUID := queen.log_partition_id_v1(p_tenant, p_queue, p_partition);
BEGIN
    IF v_pid IS NULL THEN
        RETURN jsonb_build_object('ok', FALSE, 'error', 'partition not found');
    END IF;
    RETURN queen.log_ack_at_v1(v_pid, p_group, p_worker, p_upto, p_ok, p_acked_count);
END
$$;

-- The hashes of the offsets in (p_after, p_end], one after the other; fewer where a
-- sidecar row is missing. One row of a single SELECT, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_span_hashes_v1(p_pid UUID, p_after BIGINT, p_end BIGINT)
RETURNS TABLE (hashes BYTEA)
LANGUAGE sql STABLE
AS $$
    SELECT string_agg(s.part, ''::BYTEA)
    FROM (
        SELECT substr(t.hashes, 1 + 16 * greatest(p_after + 1 - t.base_offset, 0)::INT,
                   16 * (least(t.end_offset, p_end) - greatest(t.base_offset, p_after + 1) + 1)::INT) AS part
        FROM queen.log_txns AS t
        WHERE t.partition_id = p_pid AND t.base_offset <= p_end AND t.end_offset > p_after
          AND t.base_offset >= (
              SELECT f.base_offset FROM queen.log_txns AS f
              WHERE f.partition_id = p_pid AND f.base_offset <= p_after + 1
              ORDER BY f.base_offset DESC LIMIT 1)
        ORDER BY t.base_offset
    ) AS s
$$;

-- Full-batch advances of many cursors in one transaction, answered in input
-- order. A second row for one cursor finds the lease gone and is rejected.
-- Without p_wait a row that somebody has locked is left alone and answered
-- "busy", so that one held cursor does not hold up the others.
--
-- A caller that has not delivered a batch does not know its end, and names its
-- messages in p_hashes: 16 bytes each, NULL for the other rows. Unless they are the
-- leased batch, whole and in order, the row is refused. An end above 0 in such a row is
-- the offset that the client gave for the last message, and has to match as well.
--
-- Starting a statement is most of what a small call costs, so the one that does the
-- work is as plain as can be, and reasons are sought only for what it has left. Arrays
-- are unnested in a select list, which stores none of them. A version of a row that is
-- newer than the statement has another ctid, and counts as busy.
--
-- One row is the business of log_ack_at_v1. The settings keep the plan a lookup by
-- primary key for each row under any statistics, and keep it from being made anew
-- with every call (400 us for one row).
BEGIN;
DROP FUNCTION IF EXISTS queen.log_ack_multi_v1(TEXT[], TEXT[], BIGINT[], TEXT[], INT[]);
DROP FUNCTION IF EXISTS queen.log_ack_multi_v1(TEXT[], TEXT[], BIGINT[], TEXT[], INT[], BOOLEAN, BOOLEAN);
CREATE OR REPLACE FUNCTION queen.log_ack_multi_v1(
    p_pids    TEXT[],
    p_groups  TEXT[],
    p_ends    BIGINT[],
    p_workers TEXT[],
    p_counts  INT[],
    p_whole   BOOLEAN DEFAULT FALSE,
    p_wait    BOOLEAN DEFAULT TRUE,
    p_hashes  BYTEA[] DEFAULT NULL
)
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_n       INT := COALESCE(cardinality(p_pids), 0);
    v_pids    UUID[] := p_pids::UUID[];
    v_ends    BIGINT[] := p_ends;
    v_unlike  INT[]; -- the rows whose hashes are not their batch
    v_done    INT[];
    v_results JSONB;
BEGIN
    IF ROW (v_n, v_n, v_n, v_n) IS DISTINCT FROM ROW (
        COALESCE(cardinality(p_groups), 0), COALESCE(cardinality(p_ends), 0),
        COALESCE(cardinality(p_workers), 0), COALESCE(cardinality(p_counts), 0))
       OR cardinality(p_hashes) <> v_n THEN
        RAISE EXCEPTION 'QACKM misaligned arrays: % partitions, % groups, % ends, % workers, % counts', v_n,
            cardinality(p_groups), cardinality(p_ends), cardinality(p_workers), cardinality(p_counts)
            USING ERRCODE = 'invalid_parameter_value';
    END IF;
    IF v_n = 0 THEN
        RETURN '{"ok": true, "results": []}';
    END IF;
    IF p_wait THEN
        PERFORM FROM unnest(v_pids, p_groups) AS u (pid, grp)
        JOIN queen.log_consumers AS l ON l.partition_id = u.pid AND l.consumer_group = u.grp
        ORDER BY l.partition_id, l.consumer_group COLLATE "C"
        FOR UPDATE OF l;
    END IF;

    IF p_hashes IS NOT NULL THEN
        SELECT array_agg(COALESCE(b.batch_end, u.upto) ORDER BY u.ord),
               array_agg(u.ord) FILTER (WHERE u.hashes IS NOT NULL AND b.batch_end IS NULL)
        INTO v_ends, v_unlike
        FROM (SELECT generate_series(1, v_n), unnest(v_pids), unnest(p_groups), unnest(p_ends), unnest(p_workers), unnest(p_hashes))
             AS u (ord, pid, grp, upto, worker, hashes)
        LEFT JOIN LATERAL (
            SELECT c.batch_end FROM queen.log_consumers AS c
            WHERE c.partition_id = u.pid AND c.consumer_group = u.grp AND c.worker_id = u.worker
              AND 16 * (c.batch_end - c.committed) = octet_length(u.hashes)
              AND (u.upto > 0 AND u.upto <> c.batch_end) IS NOT TRUE
              AND u.hashes = (SELECT s.hashes FROM queen.log_span_hashes_v1(c.partition_id, c.committed, c.batch_end) AS s)
            OFFSET 0) AS b ON TRUE;
    END IF;

    WITH done AS (
        UPDATE queen.log_consumers AS l
        SET committed = CASE WHEN u.upto IS NULL THEN l.committed ELSE greatest(l.committed, least(u.upto, l.batch_end)) END,
            worker_id = NULL, lease_expires_at = NULL, batch_end = NULL,
            batch_retry_count = CASE WHEN u.upto > l.committed THEN 0 ELSE l.batch_retry_count END,
            attempt_offset = CASE WHEN u.upto >= l.batch_end THEN NULL ELSE l.attempt_offset END,
            attempt_count = CASE WHEN u.upto >= l.batch_end THEN 0 ELSE l.attempt_count END,
            total_consumed = l.total_consumed + CASE WHEN u.upto IS NULL THEN 0 ELSE greatest(u.n, 0) END
        FROM (SELECT generate_series(1, v_n), unnest(v_pids), unnest(p_groups), unnest(v_ends), unnest(p_workers), unnest(p_counts))
             AS u (ord, pid, grp, upto, worker, n)
        CROSS JOIN LATERAL (
            SELECT c.ctid FROM queen.log_consumers AS c
            WHERE c.partition_id = u.pid AND c.consumer_group = u.grp AND (u.ord = ANY (v_unlike)) IS NOT TRUE
              AND queen.log_position_fault_v1(u.worker, u.upto, p_whole, c.worker_id, c.lease_expires_at, c.batch_end,
                      c.attempt_offset, c.committed) IS NULL
            FOR UPDATE SKIP LOCKED) AS held
        WHERE l.ctid = held.ctid
        RETURNING u.ord, CASE WHEN u.upto IS NULL THEN 0 ELSE greatest(u.n, 0) END AS acked
    )
    SELECT array_agg(d.ord), jsonb_agg(jsonb_build_object('ok', TRUE, 'acked', d.acked, 'error', NULL))
    INTO v_done, v_results
    FROM (SELECT * FROM done ORDER BY ord) AS d;

    IF cardinality(v_done) IS DISTINCT FROM v_n THEN
        SELECT jsonb_agg(COALESCE(v_results -> (array_position(v_done, u.ord::INT) - 1),
                   jsonb_build_object('ok', FALSE, 'acked', 0, 'error', COALESCE(
                       CASE WHEN c.partition_id IS NULL THEN 'consumer not found' END,
                       queen.log_position_fault_v1(u.worker, u.upto, p_whole, c.worker_id, c.lease_expires_at, c.batch_end,
                           c.attempt_offset, c.committed),
                       CASE WHEN u.ord = ANY (v_unlike) THEN 'not the leased batch' WHEN p_wait THEN 'no leased batch' ELSE 'busy' END)))
                   ORDER BY u.ord)
        INTO v_results
        FROM unnest(v_pids, p_groups, v_ends, p_workers) WITH ORDINALITY AS u (pid, grp, upto, worker, ord)
        LEFT JOIN LATERAL (
            SELECT * FROM queen.log_consumers AS l WHERE l.partition_id = u.pid AND l.consumer_group = u.grp OFFSET 0) AS c ON TRUE;
    END IF;
    RETURN jsonb_build_object('ok', TRUE, 'results', v_results);
END
$$;
COMMIT;
