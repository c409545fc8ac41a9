-- The causes of dead letters. Two dead letters have the same cause if their errors have the same
-- signature. The list, the summary, the redrive and the deletion all filter with
-- dlq_error_matches_v1, so they select the same rows.
--
-- SQL cannot read an encrypted error. A broker computes its cause and its signature, and searches it for errorContains.
--
-- Locks: only those of a SELECT.

-- Normalises an error text by replacing ids, dates and numbers with placeholders. services/internal/listing does the same for encrypted ones.
CREATE OR REPLACE FUNCTION queen.dlq_signature_v1(p_error TEXT)
RETURNS TEXT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT left(btrim(regexp_replace(regexp_replace(regexp_replace(regexp_replace(left(COALESCE(p_error, ''), 4096),
        '[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}|\m(?:0x)?(?=[0-9a-fA-F]*[a-fA-F])[0-9a-fA-F]{16,}\M', '<id>', 'g'),
        '\d{4}-\d{2}-\d{2}(?:[T ]\d{2}:\d{2}(?::\d{2}(?:\.\d+)?)?(?:Z|[+-]\d{2}(?::?\d{2})?)?)?', '<date>', 'g'),
        '\d+', '<n>', 'g'),
        '\s+', ' ', 'g')), 120)
$$;

-- Returns the cause of an error, which is the hash of its signature.
CREATE OR REPLACE FUNCTION queen.dlq_cause_v1(p_error TEXT)
RETURNS TEXT
LANGUAGE sql STABLE
AS $$
    SELECT left(encode(sha256(convert_to(queen.dlq_signature_v1(p_error), 'UTF8')), 'hex'), 32)
$$;

-- Shortens the error of a dead letter, whoever writes it, and sets its cause.
CREATE OR REPLACE FUNCTION queen.log_dlq_set_cause_v1()
RETURNS TRIGGER
LANGUAGE plpgsql
AS $$
BEGIN
    NEW.error := queen.short_error_v1(NEW.error);
    IF NEW.sealed_error IS NULL THEN
        NEW.cause := queen.dlq_cause_v1(NEW.error);
    END IF;
    RETURN NEW;
END
$$;

-- Reports whether a dead letter passes the filter keys errorContains and cause. The planner inlines
-- it, and a custom plan removes the conditions of absent keys. An encrypted error contains the text if
-- the id of its dead letter is a member of the filter key sealedMatches.
CREATE OR REPLACE FUNCTION queen.dlq_error_matches_v1(p_filters JSONB, p_error TEXT, p_cause TEXT, p_id UUID DEFAULT NULL, p_sealed JSONB DEFAULT NULL)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT (p_filters ->> 'errorContains' IS NULL OR CASE
                WHEN p_sealed IS NULL THEN strpos(queen.short_error_v1(p_error), p_filters ->> 'errorContains') > 0
                ELSE p_filters -> 'sealedMatches' ? p_id::TEXT END)
       AND (p_filters ->> 'cause' IS NULL OR COALESCE(p_cause, queen.dlq_cause_v1(p_error)) = p_filters ->> 'cause')
$$;

-- Returns the encrypted errors of the dead letters that match the filter keys of get_dlq_summary_v1, apart from errorContains.
-- The planner inlines it, so the rows are sent as they are found.
CREATE OR REPLACE FUNCTION queen.dlq_sealed_errors_v1(p_filters JSONB)
RETURNS TABLE (r_id UUID, r_sealed JSONB)
LANGUAGE sql STABLE
AS $$
    SELECT d.id, d.sealed_error
    FROM queen.queues AS q
    JOIN queen.log_partitions AS p ON p.queue_id = q.id
    JOIN queen.log_dlq AS d ON d.partition_id = p.id
    WHERE d.sealed_error IS NOT NULL AND q.tenant_id = (p_filters ->> '_tenant')::UUID
      AND (p_filters ->> 'queue' IS NULL OR q.name = p_filters ->> 'queue')
      AND (p_filters ->> 'partition' IS NULL OR p.name = ANY (queen.log_stored_names_v1(p_filters ->> 'partition')))
      AND (p_filters ->> 'consumerGroup' IS NULL OR d.consumer_group = p_filters ->> 'consumerGroup')
      AND (p_filters ->> 'from' IS NULL OR d.failed_at >= (p_filters ->> 'from')::TIMESTAMPTZ)
      AND (p_filters ->> 'to' IS NULL OR d.failed_at <= (p_filters ->> 'to')::TIMESTAMPTZ)
      AND (p_filters ->> 'cause' IS NULL OR d.cause = p_filters ->> 'cause')
$$;

-- Counts the dead letters that match the filter keys of get_dlq_messages_v1, in total and by queue,
-- and groups the newest p_examine of them by queue and cause. Both lists have up to p_limit entries.
CREATE OR REPLACE FUNCTION queen.get_dlq_summary_v1(p_filters JSONB, p_limit INT, p_examine INT)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    -- The most rows without a stored cause that are examined.
    c_computed  CONSTANT INT := 5000;
    v_tenant    UUID := p_filters ->> '_tenant';
    v_queue     TEXT := p_filters ->> 'queue';
    v_group     TEXT := p_filters ->> 'consumerGroup';
    v_partition TEXT := p_filters ->> 'partition';
    v_since     TIMESTAMPTZ := p_filters ->> 'from';
    v_until     TIMESTAMPTZ := p_filters ->> 'to';
    v_queues    UUID[] := queen.queue_ids_v1(v_tenant, v_queue);
    v_pids      UUID[] := queen.log_dlq_partitions_v1(v_queues, v_partition);
BEGIN
    RETURN (
        WITH matches AS MATERIALIZED (
            SELECT d.id, q.name::TEXT COLLATE "C" AS queue, d.consumer_group COLLATE "C" AS grp, d.failed_at, d.cause
            FROM queen.queues AS q
            JOIN queen.log_partitions AS p ON p.queue_id = q.id
            JOIN queen.log_dlq AS d ON d.partition_id = p.id
            WHERE q.tenant_id = v_tenant AND q.name ~ queen.listed_queues_v1()
              AND (v_queue IS NULL OR q.name = v_queue)
              AND (v_partition IS NULL OR p.name = ANY (queen.log_stored_names_v1(v_partition)))
              AND CASE WHEN v_pids IS NULL THEN p.queue_id = ANY (v_queues) ELSE d.partition_id = ANY (v_pids) END
              AND (v_group IS NULL OR d.consumer_group = v_group)
              AND (v_since IS NULL OR d.failed_at >= v_since)
              AND (v_until IS NULL OR d.failed_at <= v_until)
              AND queen.dlq_error_matches_v1(p_filters, d.error, d.cause, d.id, d.sealed_error)
        ), queues AS (
            SELECT m.queue, count(*) AS n, min(m.failed_at) AS oldest, max(m.failed_at) AS newest FROM matches AS m GROUP BY m.queue
        ), examined AS (
            SELECT x.id, x.queue, x.grp, x.failed_at,
                   COALESCE(x.cause, (SELECT queen.dlq_cause_v1(d.error) FROM queen.log_dlq AS d WHERE d.id = x.id)) COLLATE "C" AS cause
            FROM (
                SELECT m.*, count(*) FILTER (WHERE m.cause IS NULL) OVER (ORDER BY m.failed_at DESC, m.id DESC ROWS UNBOUNDED PRECEDING) AS computed
                FROM (SELECT * FROM matches AS a ORDER BY a.failed_at DESC, a.id DESC LIMIT p_examine) AS m
            ) AS x
            WHERE x.computed <= c_computed
        ), causes AS (
            SELECT e.queue, e.cause, count(*) AS n, min(e.failed_at) AS oldest, max(e.failed_at) AS newest,
                   (array_agg(e.id ORDER BY e.failed_at DESC, e.id DESC))[1] AS newest_id, (array_agg(DISTINCT e.grp ORDER BY e.grp))[:10] AS groups
            FROM examined AS e
            GROUP BY e.queue, e.cause
        )
        SELECT jsonb_build_object(
            'total', (SELECT COALESCE(sum(q.n), 0) FROM queues AS q),
            'queueCount', (SELECT count(*) FROM queues),
            'queues', (
                SELECT COALESCE(jsonb_agg(jsonb_build_object('queue', q.queue, 'count', q.n,
                    'oldest', queen.iso_ms_v1(q.oldest), 'newest', queen.iso_ms_v1(q.newest)) ORDER BY q.n DESC, q.queue), '[]')
                FROM (SELECT * FROM queues AS a ORDER BY a.n DESC, a.queue LIMIT p_limit) AS q),
            'examined', (SELECT COALESCE(sum(c.n), 0) FROM causes AS c),
            'causeCount', (SELECT count(*) FROM causes),
            'causes', (
                SELECT COALESCE(jsonb_agg(jsonb_build_object('queue', c.queue, 'cause', c.cause, 'text', queen.dlq_signature_v1(d.error),
                    'example', left(d.error, 1000), 'count', c.n, 'groups', c.groups,
                    'oldest', queen.iso_ms_v1(c.oldest), 'newest', queen.iso_ms_v1(c.newest))
                    || queen.sealed_error_members_v1(d.sealed_error) ORDER BY c.n DESC, c.queue, c.cause), '[]')
                FROM (SELECT * FROM causes AS a ORDER BY a.n DESC, a.queue, a.cause LIMIT p_limit) AS c
                JOIN queen.log_dlq AS d ON d.id = c.newest_id)));
END
$$;
