-- Choosing the rows of a move or a promotion (invariant staged-fairness).
--
-- If the waiting rows fit into the step, it takes them all. Otherwise each tenant gets an equal share of
-- its rows and bytes, and each queue an equal part of its tenant's share, but at least one row. The oldest
-- rows fill what is left. Both kinds are the first rows of their partitions, which keeps the order.
--
-- Suspended tenants are left out.
--
-- Tenants and queues are found with one index probe each. The search for a tenant's queues is limited,
-- and starts at a random key so that all get their turn. A key is compared with BETWEEN and repeated in
-- ORDER BY, so that the planner cannot use the primary key instead.
--
-- Locks: only those of a SELECT.

-- Returns what a staged row counts towards the bytes of a step. The payload is not detoasted.
CREATE OR REPLACE FUNCTION queen.log_staged_size_v1(p_payload TEXT, p_headers JSONB, p_txn TEXT)
RETURNS INT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT octet_length(p_payload) + COALESCE(octet_length(p_headers::TEXT), 0) + COALESCE(octet_length(p_txn), 0)
$$;

-- Returns the first of the given rows that fit into a step, without repetitions.
CREATE OR REPLACE FUNCTION queen.log_staged_fit_v1(p_places TID[], p_sizes INT[], p_max_rows INT, p_max_bytes INT)
RETURNS TID[]
LANGUAGE sql IMMUTABLE
AS $$
    SELECT array_agg(w.place)
    FROM (
        SELECT u.place, sum(u.size) OVER (ORDER BY min(u.ord)) - u.size AS before
        FROM unnest(p_places, p_sizes) WITH ORDINALITY AS u (place, size, ord)
        GROUP BY u.place, u.size
        ORDER BY min(u.ord)
        LIMIT p_max_rows) AS w
    WHERE w.before < p_max_bytes
$$;

-- Lists the queues that have rows in a shard, up to 32 for each tenant.
CREATE OR REPLACE FUNCTION queen.log_staged_senders_v1(p_shard SMALLINT, p_from BIGINT)
RETURNS TABLE (r_tenant UUID, r_key BIGINT)
LANGUAGE plpgsql STABLE
SET enable_sort = off
AS $$
DECLARE
    v_start  BIGINT := COALESCE((queen.scan_starts_v1('log_staged'))[p_shard + 1], 0);
    v_lowest BIGINT;
    v_first  BIGINT;
BEGIN
    r_tenant := '00000000-0000-0000-0000-000000000000';
    LOOP
        SELECT s.tenant_id, hashtextextended(s.queue, 0) INTO r_tenant, v_lowest FROM queen.log_staged AS s
        WHERE s.shard = p_shard AND s.tenant_id > r_tenant AND s.id >= v_start ORDER BY 1, 2 LIMIT 1;
        EXIT WHEN NOT FOUND;
        CONTINUE WHEN EXISTS (SELECT FROM queen.suspended_tenants AS x WHERE x.tenant_id = r_tenant);
        r_key := p_from;
        v_first := NULL;
        FOR i IN 1..32 LOOP
            r_key := COALESCE((
                SELECT hashtextextended(s.queue, 0) FROM queen.log_staged AS s
                WHERE s.shard = p_shard AND s.tenant_id = r_tenant AND hashtextextended(s.queue, 0) > r_key ORDER BY 1 LIMIT 1), v_lowest);
            EXIT WHEN r_key = v_first;
            v_first := COALESCE(v_first, r_key);
            RETURN NEXT;
        END LOOP;
    END LOOP;
END
$$;

-- Lists the queues that have due delayed rows. It examines up to 1,000 queues of each tenant.
CREATE OR REPLACE FUNCTION queen.log_delayed_senders_v1(p_from BIGINT)
RETURNS TABLE (r_tenant UUID, r_key BIGINT)
LANGUAGE plpgsql STABLE
SET enable_sort = off
AS $$
DECLARE
    v_start  TIMESTAMPTZ := queen.scan_time_v1((queen.scan_starts_v1('log_staged_delayed'))[1]);
    v_lowest RECORD;
    v_first  BIGINT;
    v_due    TIMESTAMPTZ;
BEGIN
    r_tenant := '00000000-0000-0000-0000-000000000000';
    LOOP
        SELECT d.tenant_id, hashtextextended(d.queue, 0) AS key, d.deliver_at INTO v_lowest FROM queen.log_staged_delayed AS d
        WHERE d.tenant_id > r_tenant AND d.deliver_at >= v_start ORDER BY 1, 2, 3 LIMIT 1;
        EXIT WHEN NOT FOUND;
        r_tenant := v_lowest.tenant_id;
        CONTINUE WHEN EXISTS (SELECT FROM queen.suspended_tenants AS x WHERE x.tenant_id = r_tenant);
        r_key := p_from;
        v_first := NULL;
        FOR i IN 1..1000 LOOP
            SELECT hashtextextended(d.queue, 0), d.deliver_at INTO r_key, v_due FROM queen.log_staged_delayed AS d
            WHERE d.tenant_id = r_tenant AND hashtextextended(d.queue, 0) > r_key ORDER BY 1, 2 LIMIT 1;
            r_key := COALESCE(r_key, v_lowest.key);
            EXIT WHEN r_key = v_first;
            v_first := COALESCE(v_first, r_key);
            IF COALESCE(v_due, v_lowest.deliver_at) <= now() THEN
                RETURN NEXT;
            END IF;
        END LOOP;
    END LOOP;
END
$$;

-- Divides a step among the given queues, which may be repeated. r_peers is the number of queues of the
-- same tenant. If the minimum of one row overfills the step, the rows are taken in the order of
-- (row number - r_lead) * r_peers, which is random within a turn and favours no tenant.
-- A single queue needs no share, so the result is then empty.
CREATE OR REPLACE FUNCTION queen.log_staged_shares_v1(p_tenants UUID[], p_keys BIGINT[], p_max_rows INT, p_max_bytes INT)
RETURNS TABLE (r_tenant UUID, r_key BIGINT, r_positions INT[], r_rows BIGINT, r_bytes BIGINT, r_peers BIGINT, r_lead DOUBLE PRECISION)
LANGUAGE sql VOLATILE
AS $$
    SELECT q.tenant, q.key, q.positions, greatest(p_max_rows / t.n / q.peers, 1), greatest(p_max_bytes / t.n / q.peers, 1), q.peers, random()
    FROM (
        SELECT u.tenant, u.key, array_agg(u.ord::INT ORDER BY u.ord) AS positions, count(*) OVER (PARTITION BY u.tenant) AS peers
        FROM unnest(p_tenants, p_keys) WITH ORDINALITY AS u (tenant, key, ord)
        GROUP BY u.tenant, u.key) AS q
    CROSS JOIN (SELECT count(DISTINCT u) AS n FROM unnest(p_tenants) AS u) AS t
    WHERE t.n * q.peers > 1
$$;

-- Returns the staged rows of a shard, apart from those that log_staged_read_v2 leaves out. The body is a
-- single SELECT, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_staged_rows_v2(p_shard SMALLINT, p_skip_tenants UUID[], p_skip_queues TEXT[], p_skip_partitions TEXT[])
RETURNS TABLE (
    shard SMALLINT, id BIGINT, place TID, tenant_id UUID, queue TEXT, "partition" TEXT, message_id UUID, txn TEXT,
    payload TEXT, headers TEXT, producer_sub TEXT, key_id TEXT, created_at TIMESTAMPTZ, size INT, report_duplicate BOOLEAN
)
LANGUAGE sql STABLE
AS $$
    SELECT s.shard, s.id, s.ctid, s.tenant_id, s.queue, s."partition", s.message_id, s.txn,
           s.payload, s.headers::TEXT, s.producer_sub, s.key_id, s.created_at, queen.log_staged_size_v1(s.payload, s.headers, s.txn), s.report_duplicate
    FROM queen.log_staged AS s
    WHERE s.shard = p_shard
      AND (p_skip_queues IS NULL OR
           (s.tenant_id, s.queue) NOT IN (
               SELECT k.tenant, k.queue FROM unnest(p_skip_tenants, p_skip_queues, p_skip_partitions) AS k (tenant, queue, name)
               WHERE k.name IS NULL)
           AND (s.tenant_id, s.queue, s."partition") NOT IN (
               SELECT * FROM unnest(p_skip_tenants, p_skip_queues, p_skip_partitions) AS k (tenant, queue, name)
               WHERE k.name IS NOT NULL))
$$;

-- Returns the oldest of those rows, shard after shard. The planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_staged_oldest_v2(
    p_shards SMALLINT[], p_max_rows INT, p_skip_tenants UUID[], p_skip_queues TEXT[], p_skip_partitions TEXT[])
RETURNS TABLE (
    shard SMALLINT, id BIGINT, place TID, tenant_id UUID, queue TEXT, "partition" TEXT, message_id UUID, txn TEXT,
    payload TEXT, headers TEXT, producer_sub TEXT, key_id TEXT, created_at TIMESTAMPTZ, size INT, report_duplicate BOOLEAN
)
LANGUAGE sql STABLE
AS $$
    SELECT r.*
    FROM unnest(p_shards) AS u (shard)
    CROSS JOIN LATERAL (
        SELECT s.* FROM queen.log_staged_rows_v2(u.shard, p_skip_tenants, p_skip_queues, p_skip_partitions) AS s
        CROSS JOIN LATERAL queen.scan_tenant_v1(s.tenant_id) AS n
        WHERE s.id >= COALESCE((SELECT queen.scan_starts_v1('log_staged'))[u.shard + 1], 0) AND n.active
        ORDER BY s.id LIMIT p_max_rows) AS r
    LIMIT p_max_rows
$$;

-- Chooses the rows for log_staged_read_v2, whose parameters and planner settings it has. It returns NULL
-- if there is nothing to share, because all rows fit or belong to one queue.
CREATE OR REPLACE FUNCTION queen.log_staged_choose_v1(
    p_shards SMALLINT[], p_max_rows INT, p_max_bytes INT, p_skip_tenants UUID[], p_skip_queues TEXT[], p_skip_partitions TEXT[])
RETURNS TID[]
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_from    BIGINT := hashfloat8extended(random(), 0);
    v_oldest  RECORD;
    v_senders RECORD;
    v_shared  RECORD;
BEGIN
    SELECT array_agg(r.place) AS places, array_agg(r.size) AS sizes, count(*) >= p_max_rows OR sum(r.size) >= p_max_bytes AS cut
    INTO v_oldest
    FROM queen.log_staged_oldest_v2(p_shards, p_max_rows, p_skip_tenants, p_skip_queues, p_skip_partitions) AS r;
    IF v_oldest.cut IS NOT TRUE THEN
        RETURN NULL;
    END IF;

    SELECT array_agg(u.shard) AS shards, array_agg(s.r_tenant) AS tenants, array_agg(s.r_key) AS keys INTO v_senders
    FROM unnest(p_shards) AS u (shard) CROSS JOIN LATERAL queen.log_staged_senders_v1(u.shard, v_from) AS s;

    SELECT array_agg(w.place ORDER BY w.turn, w.place) AS places, array_agg(w.size ORDER BY w.turn, w.place) AS sizes INTO v_shared
    FROM queen.log_staged_shares_v1(v_senders.tenants, v_senders.keys, p_max_rows, p_max_bytes) AS q
    CROSS JOIN LATERAL (
        SELECT r.place, r.size, sum(r.size) OVER so_far - r.size AS before, (count(*) OVER so_far - q.r_lead) * q.r_peers AS turn
        FROM unnest(q.r_positions) AS u (at)
        CROSS JOIN LATERAL (
            SELECT s.place, s.size FROM queen.log_staged_rows_v2(v_senders.shards[u.at], p_skip_tenants, p_skip_queues, p_skip_partitions) AS s
            WHERE s.tenant_id = q.r_tenant AND hashtextextended(s.queue, 0) BETWEEN q.r_key AND q.r_key
            ORDER BY hashtextextended(s.queue, 0), s.id LIMIT q.r_rows) AS r
        WINDOW so_far AS (ROWS UNBOUNDED PRECEDING)
        LIMIT q.r_rows) AS w
    WHERE w.before < q.r_bytes;
    IF v_shared.places IS NULL THEN
        RETURN NULL;
    END IF;
    RETURN queen.log_staged_fit_v1(v_shared.places || v_oldest.places, v_shared.sizes || v_oldest.sizes, p_max_rows, p_max_bytes);
END
$$;

-- Returns the delayed rows that may be promoted. The planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_delayed_rows_v1(p_skip_tenants UUID[], p_skip_queues TEXT[])
RETURNS TABLE (place TID, deliver_at TIMESTAMPTZ, id BIGINT, tenant_id UUID, key BIGINT, size INT)
LANGUAGE sql STABLE
AS $$
    SELECT d.ctid, d.deliver_at, d.id, d.tenant_id, hashtextextended(d.queue, 0), octet_length(d.payload)
    FROM queen.log_staged_delayed AS d
    WHERE d.deliver_at <= now() AND (p_skip_queues IS NULL OR (d.tenant_id, d.queue) NOT IN (SELECT * FROM unnest(p_skip_tenants, p_skip_queues)))
$$;

-- Chooses the rows for log_staged_promote_v1, whose parameters and planner settings it has.
CREATE OR REPLACE FUNCTION queen.log_delayed_choose_v1(p_max_rows INT, p_max_bytes INT)
RETURNS TID[]
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_skip    RECORD;
    v_oldest  RECORD;
    v_senders RECORD;
    v_shared  RECORD;
BEGIN
    SELECT array_agg(k.tenant_id) AS tenants, array_agg(k.queue) AS queues INTO v_skip FROM queen.log_staged_deletions AS k;

    SELECT array_agg(w.place ORDER BY w.before) AS places, array_agg(w.size ORDER BY w.before) AS sizes,
           count(*) >= p_max_rows OR sum(w.size) >= p_max_bytes AS cut
    INTO v_oldest
    FROM (
        SELECT r.place, r.size, sum(r.size) OVER (ROWS UNBOUNDED PRECEDING) - r.size AS before
        FROM (
            SELECT d.place, d.size FROM queen.log_delayed_rows_v1(v_skip.tenants, v_skip.queues) AS d
            CROSS JOIN LATERAL queen.scan_tenant_v1(d.tenant_id) AS n
            WHERE d.deliver_at >= queen.scan_time_v1((SELECT queen.scan_starts_v1('log_staged_delayed'))[1]) AND n.active
            ORDER BY d.deliver_at, d.id LIMIT p_max_rows) AS r) AS w
    WHERE w.before < p_max_bytes;
    IF v_oldest.cut IS NOT TRUE THEN
        RETURN v_oldest.places;
    END IF;

    SELECT array_agg(s.r_tenant) AS tenants, array_agg(s.r_key) AS keys INTO v_senders
    FROM queen.log_delayed_senders_v1(hashfloat8extended(random(), 0)) AS s;

    SELECT array_agg(w.place ORDER BY w.turn, w.place) AS places, array_agg(w.size ORDER BY w.turn, w.place) AS sizes INTO v_shared
    FROM queen.log_staged_shares_v1(v_senders.tenants, v_senders.keys, p_max_rows, p_max_bytes) AS q
    CROSS JOIN LATERAL (
        SELECT r.place, r.size, sum(r.size) OVER so_far - r.size AS before, (count(*) OVER so_far - q.r_lead) * q.r_peers AS turn
        FROM (
            SELECT d.place, d.size FROM queen.log_delayed_rows_v1(v_skip.tenants, v_skip.queues) AS d
            WHERE d.tenant_id = q.r_tenant AND d.key BETWEEN q.r_key AND q.r_key
            ORDER BY d.key, d.deliver_at, d.id LIMIT q.r_rows) AS r
        WINDOW so_far AS (ROWS UNBOUNDED PRECEDING)) AS w
    WHERE w.before < q.r_bytes;
    IF v_shared.places IS NULL THEN
        RETURN v_oldest.places;
    END IF;
    RETURN queen.log_staged_fit_v1(v_shared.places || v_oldest.places, v_shared.sizes || v_oldest.sizes, p_max_rows, p_max_bytes);
END
$$;
