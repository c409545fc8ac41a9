-- Released functions for positions and fetches that this build does not call.
--
-- Locks: only those of a SELECT.
-- Re-applying is safe: CREATE OR REPLACE only.

-- Returns the next offset that a cursor needs and the number of messages it has yet to consume.
CREATE OR REPLACE FUNCTION queen.log_cursor_lag_v1(p_log_start BIGINT, p_last_offset BIGINT, p_committed BIGINT)
RETURNS TABLE (r_wanted BIGINT, r_lag BIGINT)
LANGUAGE sql IMMUTABLE
AS $$
    SELECT greatest(p_committed + 1, p_log_start), greatest(p_last_offset - greatest(p_committed, p_log_start - 1), 0)
$$;

-- Computes, for one partition, the next offset that the slowest group needs and the numbers of
-- retained and pending messages. A NULL p_slowest means that no group has a position.
CREATE OR REPLACE FUNCTION queen.log_lane_figures_v1(p_log_start BIGINT, p_last_offset BIGINT, p_slowest BIGINT)
RETURNS TABLE (r_wanted BIGINT, r_total BIGINT, r_pending BIGINT)
LANGUAGE sql IMMUTABLE
AS $$
    SELECT greatest(COALESCE(p_slowest, -1) + 1, p_log_start),
           greatest(p_last_offset - p_log_start + 1, 0),
           greatest(p_last_offset - greatest(COALESCE(p_slowest, -1), p_log_start - 1), 0)
$$;

-- log_readers_v2 without r_pending.
CREATE OR REPLACE FUNCTION queen.log_readers_v1(p_first UUID DEFAULT NULL, p_last UUID DEFAULT NULL)
RETURNS TABLE (
    r_tenant UUID, r_queue_id UUID, r_group TEXT, r_pid UUID, r_name TEXT, r_log_start BIGINT, r_last BIGINT, r_oldest TIMESTAMPTZ,
    r_has_cursor BOOLEAN, r_committed BIGINT, r_next BIGINT, r_worker TEXT, r_consumed BIGINT, r_halted BOOLEAN, r_retry_at TIMESTAMPTZ,
    r_leased_until TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT r.r_tenant, r.r_queue_id, r.r_group, r.r_pid, r.r_name, r.r_log_start, r.r_last, r.r_oldest,
           r.r_has_cursor, r.r_committed, r.r_next, r.r_worker, r.r_consumed, r.r_halted, r.r_retry_at, r.r_leased_until
    FROM queen.log_readers_v2(p_first, p_last) AS r
$$;

-- log_fetch_positions_v2 with the replays for one group.
CREATE OR REPLACE FUNCTION queen.log_fetch_positions_v1(p_tenants UUID[], p_queues TEXT[], p_partitions TEXT[], p_offsets BIGINT[])
RETURNS TABLE (r_ord INT, r_state TEXT, r_start BIGINT, r_high BIGINT, r_pid UUID, r_visible TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT p.r_ord, p.r_state, p.r_start, p.r_high, p.r_pid, p.r_visible
    FROM queen.log_fetch_positions_v2(p_tenants, p_queues, p_partitions, p_offsets, TRUE) AS p
$$;

-- log_fetch_v3 for brokers before generation 8, which would take a gap for damage.
CREATE OR REPLACE FUNCTION queen.log_fetch_v1(
    p_tenant UUID, p_queues TEXT[], p_partitions TEXT[], p_offsets BIGINT[], p_max_bytes BIGINT[], p_first INT, p_bytes BIGINT, p_memory BIGINT,
    p_segments INT)
RETURNS TABLE (r_ord INT, r_kind TEXT, r_start BIGINT, r_high BIGINT, r_bytes BIGINT,
               r_base BIGINT, r_end BIGINT, r_created_at TEXT, r_key_id TEXT, r_blob BYTEA)
LANGUAGE sql STABLE
AS $$
    SELECT f.r_ord, f.r_kind, f.r_start, f.r_high, f.r_bytes, f.r_base, f.r_end, f.r_created_at, f.r_key_id, f.r_blob
    FROM queen.log_fetch_v3(p_tenant, p_queues, p_partitions, p_offsets, NULL, p_max_bytes, p_first, p_bytes, p_memory, p_segments, TRUE) AS f
$$;

-- The former name of log_status_ranges_v1.
CREATE OR REPLACE FUNCTION queen.sqs_status_ranges_v1(p_pid UUID, p_low BIGINT, p_high BIGINT, p_status TEXT, p_limit BIGINT)
RETURNS TABLE (r_low BIGINT, r_high BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT * FROM queen.log_status_ranges_v1(p_pid, p_low, p_high, p_status, p_limit)
$$;
