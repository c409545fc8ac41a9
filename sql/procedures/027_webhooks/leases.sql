-- Which broker runs which webhook (invariant one-broker-per-webhook). Each broker calls webhooks_sync_v1 once a second.
--
-- Locks: the caller's own lease, and then other leases and webhook rows with SKIP LOCKED.

-- Lists the webhooks that brokers should run. The body is a single SELECT so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.webhooks_to_run_v1()
RETURNS SETOF queen.webhooks
LANGUAGE sql STABLE
AS $$
    SELECT w.* FROM queen.webhooks AS w WHERE NOT EXISTS (SELECT FROM queen.suspended_tenants AS s WHERE s.tenant_id = w.tenant_id)
$$;

-- Renews a lease, or creates it if p_new is set, and deletes those that have expired. It returns FALSE if the
-- lease is gone. The row lock decides between a renewal and a deletion.
CREATE OR REPLACE FUNCTION queen.webhook_lease_renew_v1(p_lease UUID, p_broker TEXT, p_new BOOLEAN)
RETURNS BOOLEAN
LANGUAGE plpgsql
AS $$
BEGIN
    UPDATE queen.webhook_leases AS l SET renewed_at = now() WHERE l.id = p_lease;
    IF NOT FOUND THEN
        IF NOT p_new THEN
            RETURN FALSE;
        END IF;
        INSERT INTO queen.webhook_leases (id, broker) VALUES (p_lease, p_broker);
    END IF;
    DELETE FROM queen.webhook_leases AS l WHERE l.id = ANY (ARRAY(
        SELECT x.id FROM queen.webhook_leases AS x WHERE x.renewed_at < now() - INTERVAL '15 seconds' FOR UPDATE SKIP LOCKED));
    -- Invariant clock-set-back.
    UPDATE queen.webhook_leases AS l SET renewed_at = clock_timestamp() WHERE l.id = ANY (ARRAY(
        SELECT x.id FROM queen.webhook_leases AS x WHERE x.renewed_at > clock_timestamp() FOR UPDATE SKIP LOCKED));
    RETURN TRUE;
END
$$;

-- Returns a webhook's status without the responses of its endpoint that are in the clear.
CREATE OR REPLACE FUNCTION queen.webhook_without_responses_v1(p_status JSONB)
RETURNS JSONB
LANGUAGE sql IMMUTABLE
AS $$
    SELECT p_status || jsonb_build_object('recentErrors', jsonb_agg(e.error - 'response' ORDER BY e.ord))
    FROM jsonb_array_elements(p_status -> 'recentErrors') WITH ORDINALITY AS e (error, ord)
$$;

-- Stores what a broker reports about its webhooks, and returns the ids of those that were not locked. A
-- webhook that has stopped leaves the lease. A response can quote its message, so a queue that encrypts keeps only encrypted ones.
CREATE OR REPLACE FUNCTION queen.webhooks_report_v1(p_lease UUID, p_reports JSONB)
RETURNS SETOF UUID
LANGUAGE sql
AS $$
    WITH reports AS MATERIALIZED (
        SELECT r.* FROM jsonb_to_recordset(p_reports) AS r (id UUID, status JSONB, "waitMs" BIGINT, stopped BOOLEAN)
        JOIN queen.webhooks AS w ON w.id = r.id AND w.lease_id = p_lease
        WHERE NOT EXISTS (SELECT FROM queen.suspended_tenants AS s WHERE s.tenant_id = w.tenant_id)
        FOR NO KEY UPDATE OF w SKIP LOCKED)
    UPDATE queen.webhooks AS w
    SET status = CASE WHEN r.status @? '$.recentErrors[*].response' AND queen.queue_encrypts_v1(w.tenant_id, w.queue)
                      THEN queen.webhook_without_responses_v1(r.status) ELSE r.status END,
        status_key_id = jsonb_path_query_first(r.status, '$.recentErrors[*].sealedResponse.kid') #>> '{}',
        wait = tstzrange(now(), now() + r."waitMs" * INTERVAL '1 millisecond'),
        lease_id = CASE WHEN NOT r.stopped THEN p_lease END, left_at = CASE WHEN r.stopped THEN now() ELSE w.left_at END
    FROM reports AS r WHERE w.id = r.id
    RETURNING w.id
$$;

-- Puts up to p_count webhooks that no broker runs under a lease. If more are waiting, the tenants take turns, and
-- so do the webhooks of each, by the time at which they last left a broker. The one whose settings reach c_bytes is the
-- last, because a broker that lacks the memory for all of them reads those that wait again and again.
CREATE OR REPLACE FUNCTION queen.webhooks_take_v1(p_lease UUID, p_count INTEGER)
RETURNS VOID
LANGUAGE plpgsql
AS $$
DECLARE
    c_bytes CONSTANT INTEGER := 262144;
    v_bytes INTEGER := 0;
    v_id    UUID;
    v_ids   UUID[];
    -- A join in the locking statement would take a lease that is newer than its snapshot for one that is gone.
    v_gone  UUID[] := ARRAY(SELECT w.lease_id FROM queen.webhooks AS w EXCEPT SELECT l.id FROM queen.webhook_leases AS l);
BEGIN
    FOREACH v_id IN ARRAY ARRAY(
        SELECT x.id
        FROM (
            SELECT f.id, f.since, row_number() OVER (PARTITION BY f.tenant_id ORDER BY f.since) AS turn
            FROM (
                SELECT r.id, r.tenant_id, COALESCE(r.left_at, r.created_at) AS since
                FROM queen.webhooks_to_run_v1() AS r WHERE r.lease_id IS NULL OR r.lease_id = ANY (v_gone)
            ) AS f
        ) AS n
        JOIN queen.webhooks AS x ON x.id = n.id AND (x.lease_id IS NULL OR x.lease_id = ANY (v_gone))
        ORDER BY n.turn, n.since
        LIMIT p_count
        FOR NO KEY UPDATE OF x SKIP LOCKED)
    LOOP
        v_ids := v_ids || v_id;
        v_bytes := v_bytes + (SELECT octet_length(w.settings::TEXT) FROM queen.webhooks AS w WHERE w.id = v_id);
        EXIT WHEN v_bytes >= c_bytes;
    END LOOP;
    UPDATE queen.webhooks AS w
    SET lease_id = p_lease, status = w.status - 'inFlight',
        -- A broker that lost its lease may have begun a request that it never reported, but not in the last 5 seconds.
        wait = CASE WHEN w.lease_id IS NULL THEN w.wait ELSE
            tstzrange(now(), greatest(now(), upper(w.wait), now() + make_interval(secs => 1 / (w.settings ->> 'ratePerSecond')::FLOAT8 - 5))) END
    WHERE w.id = ANY (v_ids);
END
$$;

-- Does all of a broker's periodic work. Without webhooks it writes nothing. p_takes says that the broker accepts
-- webhooks; otherwise its lease ends when p_running, the revisions that it runs, is empty. The result has:
--   version, all  a digest of the set of webhooks, and their names unless p_version is that digest
--   reported      see webhooks_report_v1
--   leased        the broker has its lease
--   share         how many webhooks it should run at most
--   held          the ids of those that it has
--   changed       the definitions of those among them whose revision it does not run
--   unassigned    how many webhooks have no broker
CREATE OR REPLACE FUNCTION queen.webhooks_sync_v1(
    p_lease UUID, p_broker TEXT, p_new BOOLEAN, p_takes BOOLEAN, p_version BIGINT, p_running UUID[], p_reports JSONB)
RETURNS JSONB
LANGUAGE plpgsql
SET jit = off
AS $$
DECLARE
    v_version BIGINT := (SELECT bit_xor(uuid_hash_extended(w.id, 0)) FROM queen.webhooks AS w);
    v_result  JSONB := jsonb_build_object('version', COALESCE(v_version, 0));
    v_leased  BOOLEAN;
    v_share   INTEGER;
    v_running INTEGER;
BEGIN
    IF v_version IS NULL AND p_new THEN
        RETURN v_result;
    END IF;
    PERFORM queen.register_writer_v1();
    IF v_version IS NOT NULL AND (p_takes OR cardinality(p_running) > 0) THEN
        v_leased := queen.webhook_lease_renew_v1(p_lease, p_broker, p_new);
        UPDATE queen.webhook_leases AS l SET takes = p_takes WHERE l.id = p_lease AND l.takes <> p_takes;
    ELSE
        DELETE FROM queen.webhook_leases AS l WHERE l.id = p_lease;
    END IF;
    IF p_reports <> '[]' THEN
        v_result := v_result || jsonb_build_object('reported', ARRAY(SELECT queen.webhooks_report_v1(p_lease, p_reports)));
    END IF;
    IF v_leased THEN
        SELECT ceil(count(*)::NUMERIC / (SELECT greatest(count(*), 1) FROM queen.webhook_leases AS l WHERE l.takes)) * p_takes::INT,
               count(*) FILTER (WHERE w.lease_id = p_lease)
        INTO v_share, v_running FROM queen.webhooks_to_run_v1() AS w;
        IF v_running < v_share THEN
            PERFORM queen.webhooks_take_v1(p_lease, least(v_share - v_running, 200)); -- the limit bounds the response and the first pops
        END IF;
        SELECT v_result || jsonb_build_object('leased', TRUE, 'share', v_share, 'held', jsonb_agg(w.id),
                   'changed', jsonb_agg(queen.webhook_definition_v1(w) || jsonb_build_object('status', w.status,
                       'waitMs', ceil(extract(epoch FROM upper(w.wait) - greatest(now(), lower(w.wait))) * 1000)))
                   FILTER (WHERE w.revision NOT IN (SELECT unnest(p_running))))
        INTO v_result FROM queen.webhooks_to_run_v1() AS w WHERE w.lease_id = p_lease;
    END IF;
    IF v_version <> p_version THEN -- the digest again, because the names have a newer snapshot
        SELECT v_result || jsonb_build_object('version', bit_xor(uuid_hash_extended(w.id, 0)),
                   'all', jsonb_agg(jsonb_build_object('tenant', w.tenant_id, 'queue', w.queue, 'group', w.consumer_group)))
        INTO v_result FROM queen.webhooks AS w;
    END IF;
    RETURN v_result || jsonb_build_object('unassigned', (
        SELECT count(*) FROM queen.webhooks_to_run_v1() AS w
        WHERE NOT EXISTS (SELECT FROM queen.webhook_leases AS l WHERE l.id = w.lease_id AND l.renewed_at >= now() - INTERVAL '15 seconds')));
END
$$;

-- Returns the database's time, and the time up to which all brokers have read the changes of webhooks. A broker
-- that has missed three calls is not counted.
CREATE OR REPLACE FUNCTION queen.webhooks_synced_v1(OUT r_now TIMESTAMPTZ, OUT r_synced TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT now(), least(now(), min(l.renewed_at)) FROM queen.webhook_leases AS l WHERE l.renewed_at > now() - INTERVAL '3 seconds'
$$;

-- Reports whether a pop by labels covers one of some queues.
CREATE OR REPLACE FUNCTION queen.labels_match_any_v1(p_tenant UUID, p_queues TEXT[], p_namespace TEXT, p_task TEXT)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT EXISTS (
        SELECT FROM queen.queues AS q
        WHERE q.tenant_id = p_tenant AND q.name = ANY (p_queues) AND p_namespace IN ('', q.namespace) AND p_task IN ('', q.task))
$$;
