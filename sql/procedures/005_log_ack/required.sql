-- The acks and the lease renewal that Queen keeps from the original Queen, as wrappers. No service calls them.
--
-- Locks: those of the functions that they call.

-- Calls log_ack_at_v1 for a partition given by name.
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
        RETURN queen.log_ack_rejection_v1('consumer_not_found', 'partition not found');
    END IF;
    RETURN queen.log_ack_at_v1(v_pid, p_group, p_worker, p_upto, p_ok, p_acked_count);
END
$$;

-- Returns the results of log_ack_multi_v2 as JSON, for ids given as text.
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
AS $$
DECLARE
    v_n INT := COALESCE(cardinality(p_pids), 0);
    r   RECORD;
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
    r := queen.log_ack_multi_v2(p_pids::UUID[], p_groups, p_ends, p_workers, p_counts, p_whole, p_wait, p_hashes);
    RETURN (
        SELECT jsonb_build_object('ok', TRUE, 'results', jsonb_agg(
            jsonb_build_object('ok', u.error IS NULL, 'error', u.error,
                'acked', CASE WHEN u.error IS NULL AND (u.upto IS NOT NULL OR u.hashes IS NOT NULL) THEN greatest(u.n, 0) ELSE 0 END)
            || CASE WHEN u.skipped IS NULL THEN '{}' ELSE jsonb_build_object('conflated', u.skipped) END ORDER BY u.ord))
        FROM unnest(r.r_errors, r.r_skipped, p_ends, p_counts, p_hashes) WITH ORDINALITY AS u (error, skipped, upto, n, hashes, ord));
END
$$;

-- log_ack_by_hash_v3 for a caller that has neither offsets nor ids read from segments.
CREATE OR REPLACE FUNCTION queen.log_ack_by_hash_v1(
    p_partition_id UUID, p_group TEXT, p_worker TEXT, p_hashes BYTEA[], p_statuses TEXT[])
RETURNS JSONB
LANGUAGE sql
AS $$
    SELECT queen.log_ack_by_hash_v3(p_partition_id, p_group, p_worker, p_hashes, p_statuses, NULL, NULL, NULL)
$$;

-- log_dlq_head_v3 for a message that is not encrypted and has no headers.
CREATE OR REPLACE FUNCTION queen.log_dlq_head_v1(
    p_partition_id UUID, p_group TEXT, p_worker TEXT, p_off BIGINT, p_message_id UUID, p_txn TEXT, p_payload JSONB, p_error TEXT)
RETURNS JSONB
LANGUAGE sql
AS $$
    SELECT queen.log_dlq_head_v3(p_partition_id, p_group, p_worker, p_off, p_message_id, p_txn, p_payload, p_error, NULL)
$$;

-- Renews every live lease of a worker.
CREATE OR REPLACE FUNCTION queen.log_renew_lease_v1(p_worker TEXT, p_seconds INTEGER)
RETURNS JSONB
LANGUAGE sql VOLATILE
AS $$
    SELECT queen.log_renew_lanes_v1(p_worker, p_seconds, array_agg(f.partition_id), array_agg(f.consumer_group))
    FROM queen.log_find_leases_v1(ARRAY[p_worker]) AS f
$$;
