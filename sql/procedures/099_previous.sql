-- The functions that only the services of the previous release call, each a wrapper around its replacement.
-- They serve a rolling upgrade and a rollback, and the next release drops them.
--
-- Locks: those of the functions that they call.

-- The three ways to commit whole batches. The result of a round has no place for what a conflated lease has skipped.
CREATE OR REPLACE FUNCTION queen.log_ack_round_v1(p_pids UUID[], p_groups TEXT[], p_ends BIGINT[], p_workers TEXT[], p_counts INTEGER[], p_hashes BYTEA[])
RETURNS INTEGER[]
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    FOR i IN 1..cardinality(p_pids) LOOP
        PERFORM FROM queen.log_consumers AS c WHERE c.partition_id = p_pids[i] AND c.consumer_group = p_groups[i] AND c.conflated;
        IF FOUND THEN
            p_workers[i] := NULL;
        END IF;
    END LOOP;
    RETURN (SELECT array_agg(b.r_position) FROM queen.log_ack_batches_v1(p_pids, p_groups, p_ends, p_workers, p_counts, p_hashes) AS b);
END
$$;

CREATE OR REPLACE FUNCTION queen.log_ack_multi_v2(
    p_pids UUID[], p_groups TEXT[], p_ends BIGINT[], p_workers TEXT[], p_counts INT[], p_whole BOOLEAN, p_wait BOOLEAN, p_hashes BYTEA[],
    OUT r_errors TEXT[], OUT r_skipped BIGINT[])
LANGUAGE sql
AS $$
    SELECT array_agg(r.result ->> 'error' ORDER BY r.ord), array_agg((r.result ->> 'conflated')::BIGINT ORDER BY r.ord)
    FROM jsonb_array_elements(queen.log_ack_multi_v1(p_pids::TEXT[], p_groups, p_ends, p_workers, p_counts, p_whole, p_wait, p_hashes) -> 'results')
        WITH ORDINALITY AS r (result, ord)
$$;

CREATE OR REPLACE FUNCTION queen.log_ack_completed_v2(
    p_partition_id UUID, p_group TEXT, p_worker TEXT, p_hashes BYTEA, p_last BIGINT, p_old INT8RANGE, p_old_ids BYTEA)
RETURNS JSONB
LANGUAGE sql
AS $$
    SELECT queen.log_ack_by_hash_v3(p_partition_id, p_group, p_worker, array_agg(x.h ORDER BY x.idx), NULL,
        array_agg(p_last - octet_length(p_hashes) / 16 + 1 + x.idx ORDER BY x.idx) FILTER (WHERE p_last IS NOT NULL), p_old, p_old_ids)
    FROM queen.log_unnest_hashes(p_hashes) AS x
$$;

-- Precedes log_transaction_wire_v1 and log_streams_cycle_v1, which read the limit from the setting.
CREATE OR REPLACE FUNCTION queen.log_await_cursors_v1(p_tenant UUID, p_pids UUID[], p_groups TEXT[], p_wait_ms INTEGER)
RETURNS VOID
LANGUAGE plpgsql
AS $$
BEGIN
    PERFORM queen.log_await_cursors_v2(p_tenant, p_pids, p_groups, p_wait_ms);
    PERFORM set_config('queen.cursor_wait_ms', p_wait_ms::TEXT, TRUE);
END
$$;

-- The forms without encrypted errors.
CREATE OR REPLACE FUNCTION queen.log_ack_by_hash_v2(
    p_partition_id UUID, p_group TEXT, p_worker TEXT, p_hashes BYTEA[], p_statuses TEXT[], p_offsets BIGINT[], p_old INT8RANGE, p_old_ids BYTEA,
    p_delays INTEGER[] DEFAULT NULL, p_errors TEXT[] DEFAULT NULL)
RETURNS JSONB
LANGUAGE sql
AS $$
    SELECT queen.log_ack_by_hash_v3(p_partition_id, p_group, p_worker, p_hashes, p_statuses, p_offsets, p_old, p_old_ids, p_delays, p_errors)
$$;

CREATE OR REPLACE FUNCTION queen.log_dlq_head_v2(
    p_partition_id UUID, p_group TEXT, p_worker TEXT, p_off BIGINT, p_message_id UUID, p_txn TEXT, p_payload JSONB, p_error TEXT, p_key_id TEXT,
    p_cause TEXT DEFAULT NULL, p_headers JSONB DEFAULT NULL)
RETURNS JSONB
LANGUAGE sql
AS $$
    SELECT queen.log_dlq_head_v3(p_partition_id, p_group, p_worker, p_off, p_message_id, p_txn, p_payload, p_error, p_key_id, p_cause, p_headers)
$$;

CREATE OR REPLACE FUNCTION queen.log_dlq_shared_v1(
    p_pids UUID[], p_groups TEXT[], p_workers TEXT[], p_offs BIGINT[], p_message_ids UUID[], p_txns TEXT[],
    p_payloads TEXT[], p_errors TEXT[], p_key_ids TEXT[], p_causes TEXT[], p_headers TEXT[])
RETURNS JSONB
LANGUAGE sql
AS $$
    SELECT queen.log_dlq_shared_v2(p_pids, p_groups, p_workers, p_offs, p_message_ids, p_txns, p_payloads, p_errors, p_key_ids, p_causes, p_headers, NULL, NULL)
$$;

-- The forms that report no duplicates.
CREATE OR REPLACE FUNCTION queen.log_push_delayed_v1(
    p_tenant UUID, p_producer_sub TEXT, p_message_ids UUID[], p_queues TEXT[], p_partitions TEXT[], p_txns TEXT[],
    p_payloads TEXT[], p_sealed BOOLEAN[], p_headers TEXT[], p_delays_ms BIGINT[], p_times TIMESTAMPTZ[])
RETURNS VOID
LANGUAGE plpgsql
AS $$
BEGIN
    PERFORM queen.log_push_delayed_v2(p_tenant, p_producer_sub, p_message_ids, p_queues, p_partitions, p_txns,
        p_payloads, p_sealed, p_headers, p_delays_ms, p_times, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
END
$$;

CREATE OR REPLACE FUNCTION queen.log_staged_read_v1(
    p_shards SMALLINT[], p_max_rows INT, p_max_bytes INT, p_skip_tenants UUID[], p_skip_queues TEXT[], p_skip_partitions TEXT[])
RETURNS TABLE (
    r_shard SMALLINT, r_id BIGINT, r_place TID, r_tenant UUID, r_queue TEXT, r_partition TEXT, r_message_id UUID, r_txn TEXT,
    r_payload TEXT, r_headers TEXT, r_producer_sub TEXT, r_key_id TEXT, r_created TIMESTAMPTZ, r_size INT)
LANGUAGE sql STABLE
AS $$
    SELECT s.r_shard, s.r_id, s.r_place, s.r_tenant, s.r_queue, s.r_partition, s.r_message_id, s.r_txn,
           s.r_payload, s.r_headers, s.r_producer_sub, s.r_key_id, s.r_created, s.r_size
    FROM queen.log_staged_read_v2(p_shards, p_max_rows, p_max_bytes, p_skip_tenants, p_skip_queues, p_skip_partitions) AS s
$$;

-- Reports whether a lease is that of a pop with concurrent=true, which a broker shows with a UUID of version 8.
CREATE OR REPLACE FUNCTION queen.log_concurrent_lease_v1(p_worker TEXT)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE
AS $$
    SELECT p_worker LIKE '________-____-8___-____-____________'
$$;

CREATE OR REPLACE FUNCTION queen.log_pop_round_v1(
    p_tenants UUID[], p_queues TEXT[], p_groups TEXT[], p_workers TEXT[], p_budgets INTEGER[], p_max_partitions INTEGER[], p_max_bytes INTEGER[],
    p_lease_seconds INTEGER[], p_auto_ack BOOLEAN[], p_ends INTEGER[], p_pids UUID[], p_names TEXT[], p_known_bases BIGINT[], p_known_times TIMESTAMPTZ[])
RETURNS TABLE (r_ord INTEGER, r_state TEXT, r_pid UUID, r_last_offset BIGINT, r_attempt INTEGER,
               r_base BIGINT, r_start_idx INTEGER, r_take INTEGER, r_msg_count INTEGER, r_at TIMESTAMPTZ, r_blob BYTEA)
LANGUAGE plpgsql VOLATILE
SET work_mem = '64MB'
AS $$
BEGIN
    RETURN QUERY SELECT * FROM queen.log_pop_round_v2(
        p_tenants, p_queues, p_groups, ARRAY(SELECT generate_subscripts(p_groups, 1)), p_workers,
        ARRAY(SELECT queen.log_concurrent_lease_v1(w) FROM unnest(p_workers) AS w), p_budgets, p_max_partitions, p_max_bytes, p_lease_seconds, p_auto_ack, p_ends, p_pids, p_names, p_known_bases, p_known_times);
END
$$;

-- The list pop with arrays. A broker passes one element in each, and always asks for first contact.
CREATE OR REPLACE FUNCTION queen.log_pop_list_v3(
    p_tenant UUID, p_queue TEXT, p_group TEXT, p_partitions TEXT[], p_workers TEXT[], p_budgets INTEGER[], p_max_bytes BIGINT[],
    p_lease_seconds INTEGER[], p_skip_window BOOLEAN[], p_auto_ack BOOLEAN, p_max_partitions INTEGER, p_first_contact BOOLEAN,
    p_sub_mode TEXT, p_sub_from TEXT, p_fused BOOLEAN, p_conflated_max INTEGER, p_asked BOOLEAN,
    p_known_pids UUID[], p_known_bases BIGINT[], p_known_times TIMESTAMPTZ[], p_max_stored BIGINT, p_pids UUID[] DEFAULT NULL)
RETURNS TABLE (r_ord INTEGER, r_pid UUID, r_last_offset BIGINT, r_attempt INTEGER,
               r_base BIGINT, r_start_idx INTEGER, r_take INTEGER, r_msg_count INTEGER, r_created_at TIMESTAMPTZ, r_blob BYTEA,
               r_report JSONB)
LANGUAGE sql VOLATILE
SET work_mem = '64MB'
AS $$
    SELECT * FROM queen.log_pop_list_v4(
        p_tenant, p_group, p_workers[1], queen.log_concurrent_lease_v1(p_workers[1]), p_budgets[1], p_max_bytes[1], p_lease_seconds[1],
        p_auto_ack, p_max_partitions, p_sub_mode, p_sub_from, p_conflated_max, p_asked, p_known_pids, p_known_bases, p_known_times,
        p_max_stored, p_queue, p_partitions, p_pids, p_skip_window[1])
$$;

-- The pops in the binary format. log_pop_conflation_v1 precedes them in their transaction, and leaves settings for log_pop_pack_v1.
CREATE OR REPLACE FUNCTION queen.log_pop_conflation_v1(
    p_tenant UUID, p_group TEXT, p_queue TEXT, p_namespace TEXT, p_task TEXT, p_asked BOOLEAN, p_store BOOLEAN, p_auto_ack BOOLEAN,
    p_max INTEGER, p_conflated_max INTEGER, OUT r_any BOOLEAN, OUT r_all BOOLEAN)
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    SELECT * INTO r_any, r_all FROM queen.log_pop_conflation_v2(
        p_tenant, p_group, p_queue, p_namespace, p_task, p_asked, p_store, p_auto_ack, (current_setting('queen.pop_waited', TRUE) = 'on') IS TRUE);
    PERFORM set_config('queen.pop_asks_conflation', p_asked::text, TRUE),
        set_config('queen.pop_conflation', CASE WHEN r_all THEN p_conflated_max::text WHEN r_any THEN p_max::text ELSE '' END, TRUE);
END
$$;

CREATE OR REPLACE FUNCTION queen.log_pop_specific_bin_v1(
    p_queue TEXT, p_partition TEXT, p_group TEXT, p_budget INTEGER, p_lease_seconds INTEGER, p_worker TEXT, p_auto_ack BOOLEAN,
    p_sub_mode TEXT, p_sub_from TEXT, p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001',
    p_known_pids UUID[] DEFAULT NULL, p_known_bases BIGINT[] DEFAULT NULL, p_known_times TIMESTAMPTZ[] DEFAULT NULL)
RETURNS TABLE (meta JSONB, blobs BYTEA[])
LANGUAGE sql VOLATILE
SET work_mem = '64MB'
AS $$
    SELECT * FROM queen.log_pop_pack_v1(p_tenant, p_queue, p_partition, NULL, NULL, p_group, p_budget, p_lease_seconds, p_worker, p_auto_ack, 1,
        p_sub_mode, p_sub_from, p_known_pids, p_known_bases, p_known_times)
$$;

CREATE OR REPLACE FUNCTION queen.log_pop_discover_bin_v1(
    p_namespace TEXT, p_task TEXT, p_group TEXT, p_budget INTEGER, p_lease_seconds INTEGER, p_worker TEXT, p_auto_ack BOOLEAN,
    p_max_partitions INTEGER, p_sub_mode TEXT, p_sub_from TEXT, p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001')
RETURNS TABLE (meta JSONB, blobs BYTEA[])
LANGUAGE sql VOLATILE
SET work_mem = '64MB'
AS $$
    SELECT * FROM queen.log_pop_pack_v1(
        p_tenant, NULL, NULL, p_namespace, p_task, p_group, p_budget, p_lease_seconds, p_worker, p_auto_ack, p_max_partitions, p_sub_mode, p_sub_from)
$$;

-- Returns the blobs of such a pop, or raises if they exceed p_max bytes (0 or less: no limit).
CREATE OR REPLACE FUNCTION queen.log_pop_fit_v1(p_blobs BYTEA[], p_max BIGINT)
RETURNS BYTEA[]
LANGUAGE sql VOLATILE
AS $$
    SELECT CASE WHEN p_max > 0 AND pg_column_size(p_blobs) > p_max THEN queen.log_pop_reject_v1(pg_column_size(p_blobs)) ELSE p_blobs END
$$;

-- The forms without partition ids.
CREATE OR REPLACE FUNCTION queen.log_fetch_probe_v1(p_tenants UUID[], p_queues TEXT[], p_partitions TEXT[], p_offsets BIGINT[])
RETURNS INT[]
LANGUAGE sql STABLE
AS $$
    SELECT queen.log_fetch_probe_v2(p_tenants, p_queues, p_partitions, p_offsets, NULL)
$$;

CREATE OR REPLACE FUNCTION queen.log_fetch_v2(
    p_tenant UUID, p_queues TEXT[], p_partitions TEXT[], p_offsets BIGINT[], p_max_bytes BIGINT[], p_first INT, p_bytes BIGINT, p_memory BIGINT,
    p_segments INT, p_replays BOOLEAN)
RETURNS TABLE (r_ord INT, r_kind TEXT, r_start BIGINT, r_high BIGINT, r_bytes BIGINT,
               r_base BIGINT, r_end BIGINT, r_created_at TEXT, r_key_id TEXT, r_blob BYTEA)
LANGUAGE sql STABLE
AS $$
    SELECT f.r_ord, f.r_kind, f.r_start, f.r_high, f.r_bytes, f.r_base, f.r_end, f.r_created_at, f.r_key_id, f.r_blob
    FROM queen.log_fetch_v3(p_tenant, p_queues, p_partitions, p_offsets, NULL, p_max_bytes, p_first, p_bytes, p_memory, p_segments, p_replays) AS f
$$;

-- Probes one queue as log_probe_discovery_v1 probes those with some labels. It has no replacement.
CREATE OR REPLACE FUNCTION queen.log_probe_queue_v1(
    p_queue TEXT, p_group TEXT, p_tenant UUID, OUT r_pending BOOLEAN, OUT r_held BOOLEAN, OUT r_due_us BIGINT)
LANGUAGE plpgsql STABLE
SET jit = off
AS $$
DECLARE
    v_now   TIMESTAMPTZ := statement_timestamp();
    v_queue UUID;
    v_until TIMESTAMPTZ;
BEGIN
    SELECT q.id, z.r_until INTO v_queue, v_until
    FROM queen.queues AS q CROSS JOIN LATERAL queen.log_group_holds_v1(q.id, q.has_pauses OR q.has_limits, p_group, v_now) AS z
    WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    r_held := v_until IS NOT NULL;
    r_pending := NOT r_held AND queen.log_has_pending_v1(p_queue, p_group, p_tenant);
    r_due_us := CASE WHEN r_held THEN queen.log_wait_us_v1(v_until, v_now) ELSE queen.log_next_hold_end_v1(ARRAY[v_queue], p_group, v_now) END;
END
$$;

CREATE OR REPLACE FUNCTION queen.log_isolate_lease_v1(p_tenant UUID, p_worker TEXT, p_pid UUID, p_group TEXT)
RETURNS TEXT
LANGUAGE sql
AS $$
    SELECT queen.log_isolate_lease_v2(p_tenant, p_worker, p_pid, p_group, FALSE, FALSE)
$$;

CREATE OR REPLACE FUNCTION queen.log_wait_begin_v1(
    p_tenant UUID, p_queue TEXT, p_group TEXT, p_partition TEXT, p_pid UUID, p_offset BIGINT, p_limit INTEGER,
    OUT r_state TEXT, OUT r_pids UUID[], OUT r_froms BIGINT[], OUT r_tos BIGINT[])
LANGUAGE sql STABLE
AS $$
    SELECT w.r_state, w.r_pids, w.r_froms, w.r_tos
    FROM queen.log_wait_begin_v2(p_tenant, p_queue, p_group, p_partition, p_pid, p_offset, p_limit, NULL, NULL) AS w
$$;

CREATE OR REPLACE FUNCTION queen.group_limits_v1(p_max_queues INTEGER, p_limit INTEGER)
RETURNS TABLE (r_queue TEXT, r_group TEXT, r_rate DOUBLE PRECISION, r_partition_rate DOUBLE PRECISION)
LANGUAGE sql STABLE
AS $$
    SELECT l.r_queue, l.r_group, l.r_rate, l.r_partition_rate FROM queen.group_limits_v2(p_max_queues, p_limit) AS l
$$;
