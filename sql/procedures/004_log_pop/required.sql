-- The pops that Queen keeps from the original Queen, as wrappers. No service of this release calls them.
--
-- Locks: those of the functions that they call.

-- Returns the result of log_pop_search_v1 in the binary format. meta has the final report, and lists the partitions in
-- the order of delivery, each with its name, id, queue, deliveryAttempt, segments (seq is the base offset) and the members
-- of log_claim_history_v1. blobs has the stored segments in the same order.
--
-- Only brokers of the previous release make the transaction settings (see log_pop_conflation_v1) and mark a lease id as concurrent.
CREATE OR REPLACE FUNCTION queen.log_pop_pack_v1(
    p_tenant UUID, p_queue TEXT, p_partition TEXT, p_namespace TEXT, p_task TEXT, p_group TEXT, p_budget INTEGER, p_lease_seconds INTEGER,
    p_worker TEXT, p_auto_ack BOOLEAN, p_max_partitions INTEGER, p_sub_mode TEXT, p_sub_from TEXT,
    p_known_pids UUID[] DEFAULT NULL, p_known_bases BIGINT[] DEFAULT NULL, p_known_times TIMESTAMPTZ[] DEFAULT NULL)
RETURNS TABLE (meta JSONB, blobs BYTEA[])
LANGUAGE plpgsql VOLATILE
SET jit = off
SET work_mem = '64MB' -- as in log_pop_search_v1
AS $$
BEGIN
    RETURN QUERY
    WITH claim AS MATERIALIZED (
        SELECT * FROM queen.log_pop_search_v1(
            p_tenant, p_group, p_worker, queen.log_concurrent_lease_v1(p_worker),
            p_budget, NULLIF(current_setting('queen.pop_max_bytes', TRUE), '')::bigint, p_lease_seconds, p_auto_ack,
            p_max_partitions, p_sub_mode, p_sub_from, NULLIF(current_setting('queen.pop_conflation', TRUE), '')::int,
            (current_setting('queen.pop_asks_conflation', TRUE) = 'true') IS TRUE, p_known_pids, p_known_bases, p_known_times, 0,
            p_queue, p_partition, COALESCE(p_namespace, ''), COALESCE(p_task, ''), (current_setting('queen.pop_waited', TRUE) = 'on') IS TRUE)
    ), parts AS (
        SELECT c.r_ord, (array_agg(c.r_report ORDER BY c.r_base))[1] || jsonb_build_object(
                   'partitionId', c.r_pid, 'deliveryAttempt', c.r_attempt,
                   'segments', jsonb_agg(jsonb_build_object(
                       'seq', c.r_base, 'startOff', c.r_start_idx, 'take', c.r_take, 'msgCount', c.r_msg_count,
                       'createdAt', queen.iso_us_v1(c.r_created_at)) ORDER BY c.r_base)) AS part
        FROM claim AS c
        WHERE c.r_pid IS NOT NULL
        GROUP BY c.r_ord, c.r_pid, c.r_attempt
    )
    SELECT r.r_report || jsonb_build_object('partitions', COALESCE((SELECT jsonb_agg(l.part ORDER BY l.r_ord) FROM parts AS l), '[]')),
           ARRAY(SELECT c.r_blob FROM claim AS c WHERE c.r_pid IS NOT NULL ORDER BY c.r_ord, c.r_base)
    FROM claim AS r WHERE r.r_pid IS NULL;
END
$$;

-- Merges meta and blobs into one document, with each blob in base64. It removes the MIME line breaks
-- that encode() inserts.
CREATE OR REPLACE FUNCTION queen.log_pop_inline_v1(p_meta JSONB, p_blobs BYTEA[])
RETURNS JSONB
LANGUAGE sql IMMUTABLE
AS $$
    SELECT jsonb_build_object('partitions', COALESCE(jsonb_agg(x.part ORDER BY x.part_ord), '[]'))
    FROM (
        SELECT n.part_ord, n.part || jsonb_build_object('segments', jsonb_agg(
                   n.segment || jsonb_build_object('blob', replace(encode(p_blobs[n.i], 'base64'), E'\n', '')) ORDER BY n.i)) AS part
        FROM (
            SELECT l.ord AS part_ord, l.value - 'segments' AS part, s.value AS segment,
                   row_number() OVER (ORDER BY l.ord, s.ord)::int AS i
            FROM jsonb_array_elements(p_meta -> 'partitions') WITH ORDINALITY AS l (value, ord)
            CROSS JOIN LATERAL jsonb_array_elements(l.value -> 'segments') WITH ORDINALITY AS s (value, ord)
        ) AS n
        GROUP BY n.part_ord, n.part
    ) AS x
$$;

-- Claims from one partition given by name. It creates neither the queue nor the partition.
CREATE OR REPLACE FUNCTION queen.log_pop_v1(
    p_queue                TEXT,
    p_partition            TEXT,
    p_group                TEXT,
    p_budget               INTEGER,
    p_lease_seconds        INTEGER,
    p_worker               TEXT,
    p_auto_ack             BOOLEAN DEFAULT FALSE,
    p_sub_mode             TEXT DEFAULT 'all',
    p_sub_from             TEXT DEFAULT '',
    p_skip_window_debounce BOOLEAN DEFAULT FALSE,
    p_tenant               UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS TABLE (r_base BIGINT, r_start_idx INTEGER, r_take INTEGER, r_msg_count INTEGER, r_created_at TIMESTAMPTZ, r_blob BYTEA)
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_memoize = off
SET jit = off
AS $$
BEGIN
    RETURN QUERY
    SELECT c.r_base, c.r_start_idx, c.r_take, c.r_msg_count, c.r_created_at, c.r_blob
    FROM queen.log_claim_v2(
        (SELECT q FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue), p_group,
        ARRAY[queen.log_partition_id_v1(p_tenant, p_queue, p_partition)], NULL, p_skip_window_debounce, p_worker, FALSE, p_budget, 0,
        p_lease_seconds, p_auto_ack, 1, p_sub_mode, p_sub_from, FALSE, FALSE, NULL, NULL, NULL, 0) AS c
    WHERE c.r_pid IS NOT NULL
    ORDER BY c.r_base;
END
$$;

-- Returns the pop of one partition as JSON. If messages are delivered, the partition id comes from the
-- claim, so it is never empty. Otherwise it is looked up afterwards, under a snapshot at least as new.
CREATE OR REPLACE FUNCTION queen.log_pop_specific_v1(
    p_queue         TEXT,
    p_partition     TEXT,
    p_group         TEXT,
    p_budget        INTEGER,
    p_lease_seconds INTEGER,
    p_worker        TEXT,
    p_auto_ack      BOOLEAN,
    p_sub_mode      TEXT,
    p_sub_from      TEXT,
    p_tenant        UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_partition JSONB;
BEGIN
    SELECT queen.log_pop_inline_v1(x.meta, x.blobs) -> 'partitions' -> 0 INTO v_partition
    FROM queen.log_pop_pack_v1(p_tenant, COALESCE(p_queue, ''), COALESCE(p_partition, ''), NULL, NULL, p_group, p_budget, p_lease_seconds, p_worker,
                               p_auto_ack, 1, p_sub_mode, p_sub_from) AS x;
    RETURN jsonb_build_object(
        'segments', COALESCE(v_partition -> 'segments', '[]'),
        'partitionId', COALESCE(v_partition ->> 'partitionId', queen.log_partition_id_v1(p_tenant, p_queue, p_partition)::text, ''),
        'deliveryAttempt', COALESCE(v_partition -> 'deliveryAttempt', '1'));
END
$$;

-- Pops from any partitions of a queue.
CREATE OR REPLACE FUNCTION queen.log_pop_wildcard_bin_v1(
    p_queue TEXT, p_group TEXT, p_budget INTEGER, p_lease_seconds INTEGER, p_worker TEXT, p_auto_ack BOOLEAN, p_max_partitions INTEGER,
    p_sub_mode TEXT, p_sub_from TEXT, p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001')
RETURNS TABLE (meta JSONB, blobs BYTEA[])
LANGUAGE sql VOLATILE
SET work_mem = '64MB'
AS $$
    SELECT * FROM queen.log_pop_pack_v1(
        p_tenant, COALESCE(p_queue, ''), NULL, NULL, NULL, p_group, p_budget, p_lease_seconds, p_worker, p_auto_ack, p_max_partitions, p_sub_mode, p_sub_from)
$$;

-- Returns log_pop_wildcard_bin_v1 as one JSON document.
CREATE OR REPLACE FUNCTION queen.log_pop_wildcard_wire_v1(
    p_queue          TEXT,
    p_group          TEXT,
    p_budget         INTEGER,
    p_lease_seconds  INTEGER,
    p_worker         TEXT,
    p_auto_ack       BOOLEAN,
    p_max_partitions INTEGER,
    p_sub_mode       TEXT,
    p_sub_from       TEXT,
    p_tenant         UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    RETURN (SELECT queen.log_pop_inline_v1(x.meta, x.blobs) FROM queen.log_pop_wildcard_bin_v1(
        p_queue, p_group, p_budget, p_lease_seconds, p_worker, p_auto_ack, p_max_partitions, p_sub_mode, p_sub_from, p_tenant) AS x);
END
$$;

-- Returns the pop of the queues with some labels as one JSON document.
CREATE OR REPLACE FUNCTION queen.log_pop_discover_wire_v1(
    p_namespace      TEXT,
    p_task           TEXT,
    p_group          TEXT,
    p_budget         INTEGER,
    p_lease_seconds  INTEGER,
    p_worker         TEXT,
    p_auto_ack       BOOLEAN,
    p_max_partitions INTEGER,
    p_sub_mode       TEXT,
    p_sub_from       TEXT,
    p_tenant         UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    RETURN (SELECT queen.log_pop_inline_v1(x.meta, x.blobs) FROM queen.log_pop_pack_v1(
        p_tenant, NULL, NULL, p_namespace, p_task, p_group, p_budget, p_lease_seconds, p_worker, p_auto_ack, p_max_partitions,
        p_sub_mode, p_sub_from) AS x);
END
$$;

-- Returns the result of log_pop_list_v4 as JSON. It ignores repeated and NULL candidates. meta and blobs
-- are as in log_pop_pack_v1. A blob is NULL if p_known_* have its partition and creation time.
--
-- states has an element for each candidate that was examined: took (with lastOff), empty, or leased
-- (with until). A candidate with offsets beyond its cursor is never reported as empty, because a
-- concurrent autoAck pop leaves no lease behind. It is reported as leased for 250 ms instead, with
-- locked or delayedUs. A held candidate has held; if the hold has no end, it is reported as empty, so
-- that the broker does not try it again. Every element has unseeded while the group is not registered.
CREATE OR REPLACE FUNCTION queen.log_pop_list_v1(
    p_queue          TEXT,
    p_group          TEXT,
    p_partitions     TEXT[],
    p_budget         INTEGER,
    p_lease_seconds  INTEGER,
    p_worker         TEXT,
    p_auto_ack       BOOLEAN,
    p_max_partitions INTEGER,
    p_sub_mode       TEXT,
    p_sub_from       TEXT,
    p_skip_window    BOOLEAN DEFAULT FALSE,
    p_tenant         UUID DEFAULT '00000000-0000-0000-0000-000000000001',
    p_known_pids     UUID[] DEFAULT NULL,
    p_known_times    TIMESTAMPTZ[] DEFAULT NULL,
    p_max_bytes      BIGINT DEFAULT NULL,
    p_conflated_max  INTEGER DEFAULT NULL,
    p_asked          BOOLEAN DEFAULT FALSE -- the request asks for conflation
)
RETURNS TABLE (meta JSONB, blobs BYTEA[], states JSONB)
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET jit = off
AS $$
DECLARE
    v_names TEXT[] := ARRAY(
        SELECT u.name FROM unnest(p_partitions) WITH ORDINALITY AS u (name, ord) WHERE u.name IS NOT NULL GROUP BY u.name ORDER BY min(u.ord));
BEGIN
    RETURN QUERY
    WITH claim AS MATERIALIZED (
        SELECT * FROM queen.log_pop_list_v4(
            p_tenant, p_group, p_worker, FALSE, p_budget, p_max_bytes, p_lease_seconds, p_auto_ack, p_max_partitions, p_sub_mode, p_sub_from,
            p_conflated_max, p_asked, NULL, NULL, NULL, 0, p_queue, v_names, NULL, p_skip_window)
    ), report AS (
        SELECT COALESCE((SELECT c.r_report FROM claim AS c WHERE c.r_pid IS NULL), '{}') AS doc
    ), served AS (
        SELECT c.r_ord AS at, min(c.r_last_offset) AS last, jsonb_build_object(
                   'partition', v_names[c.r_ord], 'partitionId', c.r_pid, 'deliveryAttempt', c.r_attempt, 'segments', jsonb_agg(jsonb_build_object(
                       'seq', c.r_base, 'startOff', c.r_start_idx, 'take', c.r_take, 'msgCount', c.r_msg_count,
                       'createdAt', queen.iso_us_v1(c.r_created_at)) ORDER BY c.r_base)) AS doc
        FROM claim AS c WHERE c.r_pid IS NOT NULL
        GROUP BY c.r_ord, c.r_pid, c.r_attempt
    ), examined AS (
        SELECT s.at, jsonb_build_object('s', 'took', 'lastOff', s.last) AS doc FROM served AS s
        UNION ALL
        SELECT s.at, jsonb_build_object(
                   's', CASE WHEN s.until IS NULL THEN 'empty' ELSE 'leased' END, 'until', s.until, 'delayedUs', s."delayUs",
                   'locked', NULLIF(s.state = 'locked', FALSE), 'held', NULLIF(s.state = 'held', FALSE))
        FROM report AS r, jsonb_to_recordset(r.doc -> 'skipped') AS s (at INTEGER, state TEXT, until TEXT, "delayUs" BIGINT)
    )
    SELECT jsonb_strip_nulls(jsonb_build_object('givenUp', r.doc -> 'givenUp', 'conflation', r.doc -> 'conflation'))
               || jsonb_build_object('partitions', (SELECT COALESCE(jsonb_agg(s.doc ORDER BY s.at), '[]') FROM served AS s)),
           ARRAY(SELECT CASE WHEN array_positions(p_known_times, c.r_created_at) && array_positions(p_known_pids, c.r_pid) THEN NULL ELSE c.r_blob END
                 FROM claim AS c WHERE c.r_pid IS NOT NULL ORDER BY c.r_ord, c.r_base),
           (SELECT COALESCE(jsonb_agg(jsonb_strip_nulls(
                       e.doc || jsonb_build_object('p', v_names[e.at], 'unseeded', r.doc -> 'unseeded')) ORDER BY e.at), '[]')
            FROM examined AS e)
    FROM report AS r;
END
$$;

-- log_hotlist_reseed_v2 without held partitions.
CREATE OR REPLACE FUNCTION queen.log_hotlist_reseed_v1(
    p_queue    TEXT,
    p_group    TEXT,
    p_after_id UUID,
    p_limit    INTEGER,
    p_tenant   UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS TABLE (r_id UUID, r_name TEXT)
LANGUAGE sql STABLE
AS $$
    SELECT x.r_id, x.r_name FROM queen.log_hotlist_reseed_v2(p_queue, p_group, p_after_id, p_limit, p_tenant, 0) AS x
$$;
