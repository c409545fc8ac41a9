-- Pushes, acks, key operations and timer operations in one transaction.
--
-- Locks, in this order: queen.kv rows, queen.log_timers rows (024_kv and 025_timers give their order), queue rows
-- and provisioning inserts, log_partitions rows FOR NO KEY UPDATE ascending by id, then log_consumers
-- rows as in ack.sql. Acknowledged ids are searched for before any lock is taken.

-- Converts one ack of a transaction into the arguments of log_ack_by_hash_v3. The query does not sort,
-- so the arrays keep the order of the items.
CREATE OR REPLACE FUNCTION queen.log_transaction_items_v1(p_ack JSONB)
RETURNS TABLE (hashes BYTEA[], statuses TEXT[], offsets BIGINT[], old_range INT8RANGE, old_ids BYTEA)
LANGUAGE sql STABLE
AS $$
    SELECT array_agg(decode(h.item ->> 'h', 'hex')),
           array_agg(COALESCE(h.item ->> 'status', CASE WHEN h.item -> 'ok' = 'false' THEN 'failed' ELSE 'completed' END)),
           array_agg((h.item ->> 'offset')::BIGINT),
           CASE WHEN p_ack ? 'old' THEN int8range((p_ack #>> '{old,from}')::BIGINT, (p_ack #>> '{old,to}')::BIGINT) END,
           decode(p_ack #>> '{old,hashesB64}', 'base64')
    FROM jsonb_array_elements(p_ack -> 'acks') AS h (item)
$$;

-- Runs log_ack_seek_v2 for one ack of a transaction.
CREATE OR REPLACE FUNCTION queen.log_transaction_seek_v1(p_group TEXT, p_ack JSONB)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    a RECORD;
    s RECORD;
BEGIN
    IF jsonb_typeof(p_ack -> 'acks') IS DISTINCT FROM 'array' THEN
        RETURN '{}';
    END IF;
    SELECT * INTO a FROM queen.log_transaction_items_v1(p_ack);
    s := queen.log_ack_seek_v2((p_ack ->> 'partitionId')::UUID, p_group, p_ack ->> 'worker', a.hashes, a.offsets, a.old_range, a.old_ids);
    IF s.o_purged IS NOT NULL THEN
        RETURN queen.log_ack_purged_v1(s.o_purged);
    END IF;
    RETURN jsonb_build_object('committed', s.o_committed, 'batchEnd', s.o_batch_end, 'offs', s.o_offs::TEXT);
END
$$;

-- Applies one ack of a transaction, and raises if it is rejected. "worker" names a lease that must be
-- live on the cursor. "workers" serves requests that do not say which lease belongs to which partition:
-- the cursor's lease must be live and in that list. If both are missing or empty, no lease is checked.
-- p_found is the result of log_transaction_seek_v1. "delays", "errors" and "sealedErrors" are as for log_ack_decide_v3.
-- "digest" identifies the request, in hexadecimal digits, if its items do not show a repeat for certain.
CREATE OR REPLACE FUNCTION queen.log_transaction_ack_v1(p_pid UUID, p_group TEXT, p_ack JSONB, p_found JSONB)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_worker TEXT := p_ack ->> 'worker';
    v_digest BYTEA := decode(p_ack ->> 'digest', 'hex');
    v_seen   BOOLEAN;
    v_leased BOOLEAN;
    v_holder TEXT;
    v_stop   TEXT;
    v_result JSONB;
BEGIN
    IF v_digest IS NOT NULL THEN
        SELECT queen.log_digest_seen_v1(c, v_digest), c.batch_end IS NOT NULL INTO v_seen, v_leased
        FROM queen.log_consumers AS c
        WHERE queen.log_is_cursor_v1(c, p_pid, p_group)
        ORDER BY c.epoch DESC LIMIT 1 FOR UPDATE;
    END IF;
    IF COALESCE(v_worker, '') = '' AND jsonb_typeof(p_ack -> 'workers') = 'array' AND p_ack -> 'workers' <> '[]' THEN
        -- The holder cannot change under the lock. The ack itself checks the expiry.
        SELECT c.worker_id, queen.log_stop_reason_v1(c) INTO v_holder, v_stop
        FROM queen.log_consumers AS c
        WHERE queen.log_is_cursor_v1(c, p_pid, p_group)
        ORDER BY c.epoch DESC LIMIT 1 FOR UPDATE;
        IF FOUND AND (COALESCE(v_holder, '') = '' OR NOT p_ack -> 'workers' ? v_holder) THEN
            v_result := queen.log_ack_rejection_v1('lease_lost', 'invalid or expired lease', v_stop);
        END IF;
        v_worker := v_holder;
    END IF;

    IF v_result IS NOT NULL THEN
        NULL;
    ELSIF jsonb_typeof(p_ack -> 'acks') = 'array' THEN
        SELECT queen.log_ack_found_v1(p_pid, p_group, v_worker, a.hashes, a.statuses, a.offsets, a.old_range, a.old_ids,
                   (p_found ->> 'committed')::BIGINT, (p_found ->> 'batchEnd')::BIGINT, (p_found ->> 'offs')::BIGINT[],
                   CASE WHEN p_ack ? 'delays' THEN ARRAY(SELECT jsonb_array_elements_text(p_ack -> 'delays')::INT) END,
                   CASE WHEN p_ack ? 'errors' THEN ARRAY(SELECT jsonb_array_elements_text(p_ack -> 'errors')) END, p_ack -> 'sealedErrors')
        INTO v_result
        FROM queen.log_transaction_items_v1(p_ack) AS a;
    ELSE
        -- The caller has checked that the tenant owns the partition, and ids are never reused.
        v_result := queen.log_ack_at_v1(p_pid, p_group, v_worker, (p_ack ->> 'uptoOff')::BIGINT,
            COALESCE((p_ack ->> 'ok')::BOOLEAN, TRUE), COALESCE((p_ack ->> 'count')::INT, 0),
            COALESCE((p_ack ->> 'whole')::BOOLEAN, FALSE));
    END IF;

    IF v_result ? 'purged' THEN
        -- The retry sees the purge during its search, and returns the range to read.
        RAISE EXCEPTION 'QTXN the ids of a leased batch were purged meanwhile; transaction rolled back'
            USING ERRCODE = 'serialization_failure';
    END IF;
    -- Without any lease, the repeat of a transaction is rejected for naming a message that was not delivered. Its digest tells more.
    IF (v_result ->> 'ok')::BOOLEAN IS NOT TRUE AND (v_seen AND NOT v_leased AND COALESCE(v_worker, '') = '') IS NOT TRUE THEN
        RAISE EXCEPTION 'QTXN ack failed: %; transaction rolled back',
            concat_ws('; ', COALESCE(v_result ->> 'error', 'partition not found'), v_result ->> 'detail')
            USING ERRCODE = 'QT001', CONSTRAINT = COALESCE(v_result ->> 'code', 'consumer_not_found');
    END IF;
    IF v_result -> 'effects' ? 'unresolved' THEN
        RAISE EXCEPTION 'QTXN ack references unknown transactionId; transaction rolled back'
            USING ERRCODE = 'QT001', CONSTRAINT = 'unknown_message', DETAIL = (
                SELECT jsonb_agg(p_ack -> 'acks' -> (e.ord::INT - 1) -> 'h' ORDER BY e.ord)
                FROM jsonb_array_elements_text(v_result -> 'effects') WITH ORDINALITY AS e (effect, ord)
                WHERE e.effect = 'unresolved');
    END IF;
    IF v_result -> 'effects' ?| ARRAY['mismatched', 'outside'] THEN
        RAISE EXCEPTION 'QTXN ack failed: %; transaction rolled back', (
            SELECT format(CASE e.effect
                       WHEN 'outside' THEN 'invalid offset: %s is not in the leased batch'
                       ELSE 'invalid offset: the message at %s has another transactionId' END,
                   p_ack -> 'acks' -> (e.ord::INT - 1) ->> 'offset')
            FROM jsonb_array_elements_text(v_result -> 'effects') WITH ORDINALITY AS e (effect, ord)
            WHERE e.effect IN ('mismatched', 'outside')
            ORDER BY e.ord
            LIMIT 1)
            USING ERRCODE = 'QT001', CONSTRAINT = 'invalid_offset';
    END IF;
    IF v_seen THEN
        RAISE EXCEPTION 'QTXN ack failed: already committed: an earlier transaction was equal to this one; %; transaction rolled back',
            'if this one is for another message with the same transactionId, add its offset'
            USING ERRCODE = 'QT001', CONSTRAINT = 'already_committed';
    END IF;
    IF v_result ? 'dlq' THEN
        -- A broker stores the dead letter after the commit. Giving the message up now keeps it from being delivered
        -- again if that fails, and ends the lease, so that the transaction cannot be repeated meanwhile.
        UPDATE queen.log_consumers AS c
        SET worker_id = NULL, batch_end = NULL, lease_expires_at = NULL, superseded = queen.log_supersede_v1(c.superseded, c.worker_id),
            given_up_offset = (v_result ->> 'off')::BIGINT, failed_at = clock_timestamp(), failed_attempts = c.attempt_count,
            total_consumed = c.total_consumed + COALESCE((v_result ->> 'conflated')::BIGINT, 0),
            (last_error, sealed_error) = (SELECT * FROM queen.log_failure_error_v1(p_pid, ARRAY(SELECT jsonb_array_elements_text(p_ack -> 'errors')),
                p_ack -> 'sealedErrors', array_position(ARRAY(SELECT jsonb_array_elements_text(v_result -> 'effects')), 'head')))
        WHERE c.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(p_pid, p_group) AS n);
    END IF;
    -- The digest is kept only if a repeat could pass: no batch is left and the ack needs no lease, or the rest
    -- of the batch has the same ids again.
    IF v_digest IS NOT NULL AND (CASE
        WHEN v_result ? 'dlq' THEN FALSE
        WHEN v_result -> 'released' = 'true' OR NOT v_leased THEN COALESCE(v_worker, '') = ''
        ELSE (-1 = ANY ((queen.log_transaction_seek_v1(p_group, p_ack) ->> 'offs')::BIGINT[])) IS NOT TRUE END)
    THEN
        PERFORM queen.log_digest_record_v1(p_pid, p_group, v_digest);
    END IF;
    RETURN v_result;
END
$$;

-- Raises if an item of an ack had no effect, because the rest of the transaction would then be committed
-- twice: now and with the ack that did or will settle the message. p_result is that of log_transaction_ack_v1.
--
-- p_later says that the transaction has already moved this cursor, so only p_found shows what was settled before
-- it. A transaction with p_only_acks has nothing to commit twice, and reports the items behind a failure as a batch
-- ack does. "failed" and "retry" behind a failure get what they ask for, which is another delivery.
CREATE OR REPLACE FUNCTION queen.log_transaction_require_applied_v1(p_ack JSONB, p_found JSONB, p_result JSONB, p_later BOOLEAN, p_only_acks BOOLEAN)
RETURNS VOID
LANGUAGE plpgsql
AS $$
DECLARE
    v_effects JSONB := p_result -> 'effects';
    v_code    TEXT;
    v_reason  TEXT;
BEGIN
    IF v_effects ?| ARRAY['noop', 'stale'] AND (NOT p_later OR -1 = ANY ((p_found ->> 'offs')::BIGINT[])) THEN
        v_code := 'already_committed';
        v_reason := 'already committed: the cursor had moved past a message before this transaction';
    ELSIF p_only_acks OR NOT v_effects ? 'unapplied' THEN
        RETURN;
    ELSIF NOT v_effects ? 'head' THEN
        v_code := 'not_leased';
        v_reason := 'a message is not leased, so its ack has no effect';
    ELSIF EXISTS (
        SELECT FROM ROWS FROM (jsonb_array_elements_text(v_effects), jsonb_array_elements(p_ack -> 'acks')) AS i (effect, item)
        WHERE i.effect = 'unapplied' AND (i.item ->> 'status' IN ('failed', 'retry') OR i.item -> 'ok' = 'false') IS NOT TRUE
    ) THEN
        v_code := 'after_failure';
        v_reason := 'a message comes after one that is not completed, so it will be delivered again; leave out its ack and its output';
    END IF;
    IF v_reason IS NOT NULL THEN
        RAISE EXCEPTION 'QTXN ack failed: %; transaction rolled back', v_reason USING ERRCODE = 'QT001', CONSTRAINT = v_code;
    END IF;
END
$$;

-- Reports whether one ack of a transaction has been applied before. It takes no lock.
CREATE OR REPLACE FUNCTION queen.log_transaction_repeats_v1(p_group TEXT, p_ack JSONB)
RETURNS BOOLEAN
LANGUAGE plpgsql
AS $$
DECLARE
    v_pid UUID := p_ack ->> 'partitionId';
BEGIN
    RETURN (-1 = ANY ((queen.log_transaction_seek_v1(p_group, p_ack) ->> 'offs')::BIGINT[])) IS TRUE
        OR EXISTS (
            SELECT FROM queen.log_consumer_of_v1(v_pid, p_group) AS c WHERE queen.log_digest_seen_v1(c, decode(p_ack ->> 'digest', 'hex')))
        OR p_ack ? 'worker' AND (
            SELECT queen.log_lease_completed_v1(v_pid, p_group, p_ack ->> 'worker',
                COALESCE((p_ack ->> 'uptoOff')::BIGINT, (SELECT max(o) FROM unnest(a.offsets) AS o WHERE o >= 0)), a.hashes)
            FROM queen.log_transaction_items_v1(p_ack) AS a);
END
$$;

-- Applies the key operations of a transaction. In a repeat, a required write conflicts with the first attempt
-- before the acks are reached. Clients rely on that error, so it stays, and its hint reports the earlier commit.
CREATE OR REPLACE FUNCTION queen.log_transaction_keys_v1(p_ops JSONB, p_tenant UUID, p_acks JSONB)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_detail TEXT;
BEGIN
    IF p_acks = '[]' OR NOT p_ops @? '$[*] ? (@.required == true)' THEN
        RETURN queen.kv_apply_v1(p_ops, p_tenant, now(), TRUE); -- without the cost of a subtransaction
    END IF;
    BEGIN
        RETURN queen.kv_apply_v1(p_ops, p_tenant, now(), TRUE);
    EXCEPTION WHEN check_violation THEN
        -- The earlier search does not do, because the write may have waited for the first attempt to commit.
        IF SQLERRM = 'kv_precondition_failed' AND EXISTS (
            SELECT FROM jsonb_array_elements(p_acks) AS a (ack)
            WHERE queen.log_transaction_repeats_v1(COALESCE(a.ack ->> 'group', '__QUEUE_MODE__'), a.ack)
        ) THEN
            GET STACKED DIAGNOSTICS v_detail = PG_EXCEPTION_DETAIL;
            RAISE EXCEPTION USING MESSAGE = SQLERRM, ERRCODE = SQLSTATE, DETAIL = v_detail,
                HINT = 'already committed: an ack was applied before this transaction';
        END IF;
        RAISE;
    END;
END
$$;

-- Applies pushes, acks, "kv" and "timers" atomically. The result has "kv" and "timers" only if the
-- request has them. Every rejection raises, and nothing is caught here:
--   23505  QDUP: a pushed transaction id is already stored
--   QT001  QTXN: an ack was rejected; the error's constraint name is the code of log_ack_rejection_v1
--   22023  the request is malformed
--   40001  a queue was deleted concurrently, or an id in p_pids is stale
--   other  errors of the key and timer procedures, such as 23514 for a failed precondition
--
-- p has everything but the pushes, whose arrays are those of log_push_multi_v2. p_wait_ms limits the wait for
-- each cursor, unless it is 0 or NULL.
--
-- With "requireConditions", a key write that can be refused is required unless it says otherwise, if the request has
-- anything besides key operations. That would otherwise commit although the condition has failed.
--
-- If acks that carry "old" need more ids from the segments (see log_ack_locate_v1), nothing is applied
-- and the result is "purged", with a range or null for each ack.
CREATE OR REPLACE FUNCTION queen.log_transaction_v1(
    p               JSONB,
    p_wait_ms       INT,
    p_queues        TEXT[],
    p_partitions    TEXT[],
    p_msg_counts    INT[],
    p_hashes        BYTEA[],
    p_verified      BIGINT[],
    p_blobs         BYTEA[],
    p_pids          UUID[],
    p_windows       INT[],
    p_suspect_ords  INT[],
    p_suspect_bases BIGINT[]
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_tenant UUID := COALESCE((p ->> '_tenant')::UUID, '00000000-0000-0000-0000-000000000001');
    v_acks   JSONB := COALESCE(NULLIF(p -> 'acks', 'null'), '[]');
    v_pushes INT := COALESCE(cardinality(p_queues), 0);
    v_pushed JSONB := '[]';
    v_acked  JSONB[] := '{}';
    v_found  JSONB[] := '{}';
    v_purged BOOLEAN := FALSE;
    v_cursor TEXT; -- the partition and group of the previous ack
    v_result JSONB;
    v_extras JSONB := '{}';
    r        RECORD;
BEGIN
    IF p_wait_ms > 0 AND v_acks <> '[]' THEN
        PERFORM queen.log_await_cursors_v2(v_tenant, array_agg((a.ack ->> 'partitionId')::UUID), array_agg(a.ack ->> 'group'), p_wait_ms)
        FROM jsonb_array_elements(v_acks) AS a (ack);
    END IF;
    PERFORM queen.require_active_tenant_v1(v_tenant);
    SELECT a.ack ->> 'partitionId' AS pid INTO r
    FROM jsonb_array_elements(v_acks) AS a (ack)
    WHERE NOT EXISTS (
        SELECT FROM queen.log_partition_of_v1((a.ack ->> 'partitionId')::UUID) AS l
        JOIN queen.queues AS q ON q.id = l.queue_id
        WHERE q.tenant_id = v_tenant)
    LIMIT 1;
    IF FOUND THEN
        RAISE EXCEPTION 'QTXN ack references partition % that does not exist or is not owned by the tenant; transaction rolled back', r.pid
            USING ERRCODE = 'QT001', CONSTRAINT = 'consumer_not_found';
    END IF;
    FOR r IN SELECT k.key, p -> k.key AS ops FROM unnest(ARRAY['kv', 'timers']) AS k (key) LOOP
        IF jsonb_typeof(r.ops) NOT IN ('array', 'null') THEN
            RAISE EXCEPTION 'QTXN % must be an array or null, not %; transaction rolled back', r.key, jsonb_typeof(r.ops)
                USING ERRCODE = 'invalid_parameter_value';
        END IF;
    END LOOP;

    -- Search for the acknowledged ids before taking any lock.
    FOR r IN
        SELECT a.ack, COALESCE(a.ack ->> 'group', '__QUEUE_MODE__') AS grp
        FROM jsonb_array_elements(v_acks) WITH ORDINALITY AS a (ack, ord)
        ORDER BY a.ord
    LOOP
        v_result := queen.log_transaction_seek_v1(r.grp, r.ack);
        v_found := v_found || v_result;
        v_purged := v_purged OR v_result ? 'purged';
    END LOOP;
    IF v_purged THEN
        RETURN jsonb_build_object('ok', FALSE, 'purged', (
            SELECT jsonb_agg(f.found -> 'purged' ORDER BY f.ord) FROM unnest(v_found) WITH ORDINALITY AS f (found, ord)));
    END IF;

    -- Keys and timers come before every lock on the log, and use the same timestamp.
    IF jsonb_array_length(NULLIF(p -> 'kv', 'null')) > 0 THEN
        v_result := p -> 'kv';
        IF p ? 'requireConditions' AND (v_pushes > 0 OR v_acks <> '[]' OR p ? 'timers') THEN
            SELECT jsonb_agg(CASE WHEN jsonb_typeof(u.op) = 'object' AND (u.op ->> 'op' IN ('putIfAbsent', 'incr') OR u.op -> 'expect' <> 'null')
                                  THEN '{"required": true}' || u.op ELSE u.op END ORDER BY u.ord)
            INTO v_result FROM jsonb_array_elements(v_result) WITH ORDINALITY AS u (op, ord);
        END IF;
        v_extras := jsonb_build_object('kv', queen.log_transaction_keys_v1(v_result, v_tenant, v_acks));
    END IF;
    IF jsonb_array_length(NULLIF(p -> 'timers', 'null')) > 0 THEN
        -- A cancel must not come too late while the rest of the transaction commits.
        SELECT jsonb_agg(CASE WHEN u.op ->> 'op' = 'cancel' THEN u.op || '{"_force":true}' ELSE u.op END ORDER BY u.ord) INTO v_result
        FROM jsonb_array_elements(p -> 'timers') WITH ORDINALITY AS u (op, ord);
        v_extras := v_extras || jsonb_build_object('timers', queen.log_timers_apply_v1(v_result, v_tenant, p ->> '_producerSub', now()));
    END IF;

    IF v_pushes > 0 THEN
        v_pushed := queen.log_push_multi_v1(p_queues, p_partitions, p_msg_counts, p_hashes, p_verified, p_blobs,
            array_fill(v_tenant, ARRAY[cardinality(p_queues)]), p_pids, p_windows, p_suspect_ords, p_suspect_bases);
    END IF;
    FOR i IN 1..v_pushes LOOP
        IF v_pushed -> (i - 1) ->> 'status' <> 'queued' THEN
            RAISE EXCEPTION 'QDUP duplicate messages in queue "%" partition "%"; transaction rolled back', p_queues[i], queen.log_user_name_v1(p_partitions[i])
                USING ERRCODE = 'unique_violation';
        END IF;
    END LOOP;

    IF p_wait_ms > 0 AND v_acks <> '[]' THEN
        PERFORM set_config('lock_timeout', p_wait_ms::TEXT, TRUE);
    END IF;
    FOR r IN
        SELECT a.ack, a.ord, (a.ack ->> 'partitionId')::UUID AS pid, g.name AS grp
        FROM jsonb_array_elements(v_acks) WITH ORDINALITY AS a (ack, ord)
        CROSS JOIN LATERAL (SELECT COALESCE(a.ack ->> 'group', '__QUEUE_MODE__') AS name) AS g
        ORDER BY (a.ack ->> 'partitionId')::UUID, g.name COLLATE "C", a.ord
    LOOP
        v_result := queen.log_transaction_ack_v1(r.pid, r.grp, r.ack, v_found[r.ord]);
        IF v_result ? 'effects' THEN
            PERFORM queen.log_transaction_require_applied_v1(r.ack, v_found[r.ord], v_result,
                (r.pid::TEXT || r.grp = v_cursor) IS TRUE, v_pushes = 0 AND v_extras = '{}');
        END IF;
        v_cursor := r.pid::TEXT || r.grp;
        v_acked := v_acked || (v_result || jsonb_build_object('index', r.ord - 1));
    END LOOP;
    RETURN v_extras || jsonb_build_object('ok', TRUE, 'pushes', v_pushed, 'acks', to_jsonb(v_acked));
END
$$;
