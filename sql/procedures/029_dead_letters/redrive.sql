-- Redrive: replaying the dead letters of a queue that match a filter. The broker chooses messages
-- with log_redrive_plan_v1, reads them with log_redrive_read_v1, and commits them in steps with
-- log_redrive_move_v1. A message is identified by its partition and offset, and has one dead letter
-- for each group that gave it up. A dead letter of the group __send__ has the offset -1 and is a
-- message of its own.
--
-- The filter keys are _tenant, queue, toQueue and, optionally, consumerGroup, partition, from and to
-- (failed_at, inclusive), errorContains (plain text), cause, and unreadable (the ids of dead letters
-- that the broker could not decrypt, or that are too large for a segment).
--
-- Locks: log_redrive_move_v1 runs the provisioning inserts and then takes the locks of
-- log_dlq_move_v1. log_redrive_drop_v1 locks only dead letters, by ascending id.

-- Lists the dead letters that match a filter, each with what a redrive does with it:
--   ready       it is replayed
--   replayed    its message was already replayed to toQueue, so it is only deleted
--   timer, keyMissing, unreadable    it cannot be replayed and stays
-- The body is a single SELECT, so that the planner inlines it. Callers use custom plans, which
-- remove the conditions of absent keys.
CREATE OR REPLACE FUNCTION queen.log_redrive_matches_v1(p_filters JSONB, p_from TIMESTAMPTZ, p_to TIMESTAMPTZ, p_unreadable UUID[])
RETURNS TABLE (r_id UUID, r_pid UUID, r_offset BIGINT, r_failed_at TIMESTAMPTZ, r_replayed_to TEXT[], r_state TEXT)
LANGUAGE sql STABLE
AS $$
    SELECT d.id, d.partition_id, d."offset", d.failed_at, d.replayed_to,
           CASE WHEN d.consumer_group = '__timer__' THEN 'timer'
                WHEN p_filters ->> 'toQueue' = ANY (d.replayed_to) THEN 'replayed'
                WHEN NOT queen.has_key_v1(d.key_id) THEN 'keyMissing'
                WHEN d.id = ANY (p_unreadable) THEN 'unreadable'
                ELSE 'ready' END
    FROM queen.log_dlq AS d
    WHERE (p_filters ->> 'consumerGroup' IS NULL OR d.consumer_group = p_filters ->> 'consumerGroup')
      AND queen.dlq_error_matches_v1(p_filters, d.error, d.cause, d.id, d.sealed_error)
      AND (p_from IS NULL OR d.failed_at >= p_from)
      AND (p_to IS NULL OR d.failed_at <= p_to)
$$;

-- Lists the partitions that a filter covers. The planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_redrive_partitions_v1(p_filters JSONB, p_queue_id UUID)
RETURNS TABLE (r_pid UUID)
LANGUAGE sql STABLE
AS $$
    SELECT p.id FROM queen.log_partitions AS p
    WHERE p.queue_id = p_queue_id AND (p_filters ->> 'partition' IS NULL OR p.name = ANY (queen.log_stored_names_v1(p_filters ->> 'partition')))
$$;

-- Converts the keys of a filter whose casts the planner would otherwise repeat for every row.
-- r_queue_id is NULL for an unknown queue.
CREATE OR REPLACE FUNCTION queen.log_redrive_filter_v1(
    p_filters JSONB, OUT r_queue_id UUID, OUT r_from TIMESTAMPTZ, OUT r_to TIMESTAMPTZ, OUT r_unreadable UUID[])
LANGUAGE sql STABLE
AS $$
    SELECT (SELECT q.id FROM queen.queues AS q WHERE q.tenant_id = (p_filters ->> '_tenant')::UUID AND q.name = p_filters ->> 'queue'),
           (p_filters ->> 'from')::TIMESTAMPTZ, (p_filters ->> 'to')::TIMESTAMPTZ,
           ARRAY(SELECT jsonb_array_elements_text(p_filters -> 'unreadable')::UUID)
$$;

-- Counts the messages that are ready, and the dead letters in each other state. Returns an object
-- keyed by state, or NULL for an unknown queue. With the filter key "most" it stops at that many ready dead letters,
-- and then counts no others.
CREATE OR REPLACE FUNCTION queen.log_redrive_count_v1(p_filters JSONB)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    f       RECORD := queen.log_redrive_filter_v1(p_filters);
    v_most  BIGINT := p_filters ->> 'most';
    v_ready JSONB;
BEGIN
    IF f.r_queue_id IS NULL THEN
        RETURN NULL;
    END IF;
    SELECT jsonb_build_object('ready', count(DISTINCT (x.r_pid, x.r_offset)) FILTER (WHERE x.r_offset >= 0) + count(*) FILTER (WHERE x.r_offset < 0))
    INTO v_ready
    FROM (
        SELECT m.r_pid, m.r_offset
        FROM queen.log_redrive_partitions_v1(p_filters, f.r_queue_id) AS p
        CROSS JOIN LATERAL (
            SELECT * FROM queen.log_redrive_matches_v1(p_filters, f.r_from, f.r_to, f.r_unreadable) WHERE r_pid = p.r_pid AND r_state = 'ready' OFFSET 0) AS m
        LIMIT COALESCE(v_most, 0)
    ) AS x
    HAVING count(*) = v_most;
    IF FOUND THEN
        RETURN v_ready;
    END IF;
    RETURN (
        SELECT jsonb_build_object('ready', COALESCE(sum(c.ready), 0), 'replayed', COALESCE(sum(c.replayed), 0), 'timer', COALESCE(sum(c.timer), 0),
                   'keyMissing', COALESCE(sum(c.key_missing), 0), 'unreadable', COALESCE(sum(c.unreadable), 0))
        FROM queen.log_redrive_partitions_v1(p_filters, f.r_queue_id) AS p
        CROSS JOIN LATERAL (
            SELECT count(DISTINCT m.r_offset) FILTER (WHERE m.r_state = 'ready' AND m.r_offset >= 0)
                       + count(*) FILTER (WHERE m.r_state = 'ready' AND m.r_offset < 0) AS ready,
                   count(*) FILTER (WHERE m.r_state = 'replayed') AS replayed, count(*) FILTER (WHERE m.r_state = 'timer') AS timer,
                   count(*) FILTER (WHERE m.r_state = 'keyMissing') AS key_missing, count(*) FILTER (WHERE m.r_state = 'unreadable') AS unreadable
            FROM queen.log_redrive_matches_v1(p_filters, f.r_from, f.r_to, f.r_unreadable) AS m
            WHERE m.r_pid = p.r_pid
        ) AS c);
END
$$;

-- Chooses up to p_limit ready messages, each with the ids of its matching dead letters. The oldest
-- dead letters decide how many messages each partition contributes. Those are its lowest offsets,
-- because groups need not give messages up in offset order. Those without an offset come first, by age.
--
-- r_oldest is the oldest failure in the partition. The first row's value is the oldest of all, and a
-- later call can use it as the filter key "from". r_now lets that call leave out newer dead letters.
CREATE OR REPLACE FUNCTION queen.log_redrive_plan_v1(p_filters JSONB, p_limit INT)
RETURNS TABLE (r_ids UUID[], r_oldest TIMESTAMPTZ, r_now TIMESTAMPTZ)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    f      RECORD := queen.log_redrive_filter_v1(p_filters);
    v_pids UUID[] := queen.log_dlq_partitions_v1(ARRAY[f.r_queue_id], p_filters ->> 'partition');
BEGIN
    RETURN QUERY
    SELECT x.ids, s.oldest, now()
    FROM (
        SELECT o.r_pid, count(DISTINCT o.r_offset) FILTER (WHERE o.r_offset >= 0) + count(*) FILTER (WHERE o.r_offset < 0) AS n,
               min(o.r_failed_at) AS oldest
        FROM (
            SELECT m.r_pid, m.r_offset, m.r_failed_at
            FROM queen.log_redrive_partitions_v1(p_filters, f.r_queue_id) AS p
            JOIN queen.log_redrive_matches_v1(p_filters, f.r_from, f.r_to, f.r_unreadable) AS m ON m.r_pid = p.r_pid
            WHERE COALESCE(m.r_state = 'ready', FALSE) -- a plain equality is estimated to match few rows, which leads to a full sort
              AND (v_pids IS NULL OR m.r_pid = ANY (v_pids))
            ORDER BY m.r_failed_at
            LIMIT p_limit
        ) AS o
        GROUP BY o.r_pid
    ) AS s
    CROSS JOIN LATERAL (
        (SELECT m.r_offset, m.r_failed_at, ARRAY[m.r_id] AS ids
         FROM queen.log_redrive_matches_v1(p_filters, f.r_from, f.r_to, f.r_unreadable) AS m
         WHERE m.r_pid = s.r_pid AND m.r_offset < 0 AND COALESCE(m.r_state = 'ready', FALSE)
         ORDER BY m.r_failed_at, m.r_id
         LIMIT s.n)
        UNION ALL
        (SELECT m.r_offset, NULL, array_agg(m.r_id)
         FROM queen.log_redrive_matches_v1(p_filters, f.r_from, f.r_to, f.r_unreadable) AS m
         WHERE m.r_pid = s.r_pid AND m.r_offset >= 0 AND COALESCE(m.r_state = 'ready', FALSE)
         GROUP BY m.r_offset
         ORDER BY m.r_offset
         LIMIT s.n)
        ORDER BY 1, 2, 3
        LIMIT s.n
    ) AS x
    ORDER BY s.oldest, s.r_pid, x.r_offset, x.r_failed_at, x.ids;
END
$$;

-- Reads the dead letters of a plan in order, up to the one that exceeds p_bytes. r_ord is the
-- position in p_ids. Those that are gone, or whose message has been replayed to p_to_queue since the
-- plan was made, are left out.
CREATE OR REPLACE FUNCTION queen.log_redrive_read_v1(p_ids UUID[], p_to_queue TEXT, p_bytes BIGINT)
RETURNS TABLE (r_ord INT, r_partition TEXT, r_payload TEXT, r_sealed BOOLEAN, r_headers TEXT)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_bytes   BIGINT := 0;
    v_payload JSONB;
BEGIN
    FOR r_ord, r_partition, v_payload, r_sealed, r_headers IN
        SELECT u.ord, (SELECT p.name FROM queen.log_partitions AS p WHERE p.id = d.partition_id), d.payload, d.key_id IS NOT NULL,
               queen.log_dlq_headers_v1(d.transaction_id, d.headers)::TEXT
        FROM unnest(p_ids) WITH ORDINALITY AS u (id, ord)
        CROSS JOIN LATERAL (SELECT * FROM queen.log_dlq AS x WHERE x.id = u.id OFFSET 0) AS d
        WHERE (p_to_queue = ANY (d.replayed_to)) IS NOT TRUE
        ORDER BY u.ord
    LOOP
        r_payload := COALESCE(v_payload::TEXT, 'null');
        RETURN NEXT;
        v_bytes := v_bytes + octet_length(r_payload) + COALESCE(octet_length(r_headers), 0);
        EXIT WHEN v_bytes >= p_bytes;
    END LOOP;
END
$$;

-- Appends one segment to each of the named partitions, which must be distinct, and deletes the dead
-- letters p_ids. Returns FALSE and stores no message if another call has taken one of them. The
-- dedup window is not searched, because the deletion already prevents a second copy. log_dlq_move_v1 describes p_only_group.
CREATE OR REPLACE FUNCTION queen.log_redrive_move_v1(
    p_tenant UUID, p_queue TEXT, p_partitions TEXT[], p_counts INT[], p_hashes BYTEA[], p_blobs BYTEA[], p_ids UUID[], p_only_group TEXT DEFAULT NULL)
RETURNS BOOLEAN
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_n    INT := cardinality(p_partitions);
    v_pids UUID[];
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    PERFORM queen.log_dlq_provision_v1(p_tenant, p_queue, p_partitions, p_ids);
    SELECT array_agg(p.id ORDER BY u.ord) INTO v_pids
    FROM queen.queues AS q
    CROSS JOIN unnest(p_partitions) WITH ORDINALITY AS u (name, ord)
    CROSS JOIN LATERAL queen.log_partition_named_v1(q.id, u.name) AS p
    WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    RETURN queen.log_dlq_move_v1(p_tenant, p_queue, v_pids, p_counts, p_hashes, p_blobs, array_fill(-2::BIGINT, ARRAY[v_n]), NULL, p_ids, TRUE,
        p_only_group) IS NOT NULL;
END
$$;

-- Lists the groups that have dead letters in a queue, with the oldest first, and whether each still reads the queue. p_group
-- filters unless it is NULL.
CREATE OR REPLACE FUNCTION queen.log_dlq_groups_v1(p_tenant UUID, p_queue TEXT, p_group TEXT)
RETURNS TABLE (r_group TEXT, r_reads BOOLEAN)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_queue UUID := (SELECT q.id FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue);
BEGIN
    IF p_group IS NOT NULL THEN
        RETURN QUERY SELECT p_group, queen.log_group_reads_v1(v_queue, p_group);
        RETURN;
    END IF;
    RETURN QUERY
    WITH RECURSIVE firsts (pid, name, at) AS ( -- the oldest dead letter of each partition and group
        SELECT p.id, '' COLLATE "default", NULL::TIMESTAMPTZ FROM queen.log_partitions AS p WHERE p.queue_id = v_queue
        UNION ALL
        SELECT f.pid, n.* FROM firsts AS f CROSS JOIN LATERAL (
            SELECT d.consumer_group, d.failed_at FROM queen.log_dlq AS d
            WHERE d.partition_id = f.pid AND d.consumer_group > f.name AND length(d.consumer_group) >= 0
            ORDER BY d.consumer_group, d.failed_at LIMIT 1) AS n)
    SELECT f.name, queen.log_group_reads_v1(v_queue, f.name) FROM firsts AS f WHERE f.at IS NOT NULL GROUP BY f.name ORDER BY min(f.at), f.name;
END
$$;

-- Reports whether a replay to all groups of p_to_queue could repeat a message for one that has not given it up. That is a named
-- group that reads p_queue too. It is any group if those that failed read p_to_queue, because the message may have come from there.
-- p_group is that of the dead letters, or NULL for any.
CREATE OR REPLACE FUNCTION queen.log_replay_repeats_v1(p_tenant UUID, p_queue TEXT, p_to_queue TEXT, p_group TEXT)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT EXISTS (
        SELECT FROM queen.queues AS q
        JOIN queen.queues AS t ON t.tenant_id = p_tenant AND t.name = p_to_queue
        CROSS JOIN LATERAL (
            SELECT s.r_group FROM queen.log_subscribers_v1() AS s WHERE s.r_tenant = p_tenant AND s.r_queue_id = q.id
            UNION -- A group that pops partitions by name has no subscription.
            SELECT c.consumer_group FROM queen.log_partitions AS p JOIN queen.log_consumers AS c ON c.partition_id = p.id
            WHERE p.queue_id = q.id AND t.id <> q.id) AS r (name)
        JOIN queen.log_dlq_groups_v1(p_tenant, p_queue, p_group) AS g ON g.r_group NOT IN (r.name, '__send__', '__timer__')
        WHERE q.tenant_id = p_tenant AND q.name = p_queue AND r.name <> '__QUEUE_MODE__' AND queen.log_group_reads_v1(t.id, r.name))
    OR (SELECT bool_and(g.r_group <> '__QUEUE_MODE__' AND queen.log_group_reads_v1(t.id, g.r_group))
        FROM queen.queues AS t, queen.log_dlq_groups_v1(p_tenant, p_queue, p_group) AS g
        WHERE t.tenant_id = p_tenant AND t.name = p_to_queue AND g.r_group NOT IN ('__send__', '__timer__')) IS TRUE
$$;

-- Deletes up to p_rows matching dead letters whose message was already replayed, and returns their
-- number.
CREATE OR REPLACE FUNCTION queen.log_redrive_drop_v1(p_filters JSONB, p_rows INT)
RETURNS BIGINT
LANGUAGE plpgsql
SET plan_cache_mode = force_custom_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    f     RECORD := queen.log_redrive_filter_v1(p_filters);
    v_ids UUID[];
BEGIN
    PERFORM queen.require_active_queue_v1(f.r_queue_id);
    v_ids := ARRAY(
        SELECT m.r_id
        FROM queen.log_redrive_partitions_v1(p_filters, f.r_queue_id) AS p
        JOIN queen.log_redrive_matches_v1(p_filters, f.r_from, f.r_to, f.r_unreadable) AS m ON m.r_pid = p.r_pid
        WHERE m.r_replayed_to IS NOT NULL AND m.r_state = 'replayed'
        LIMIT p_rows);
    v_ids := ARRAY(SELECT d.id FROM queen.log_dlq AS d WHERE d.id = ANY (v_ids) ORDER BY d.id FOR UPDATE);
    DELETE FROM queen.log_dlq AS d WHERE d.id = ANY (v_ids);
    RETURN cardinality(v_ids);
END
$$;
