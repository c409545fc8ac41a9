-- Polling for due timers and claiming them. 025_log_timers_sweeper_fire.sql delivers the claimed ones.
--
-- Locks: a claim takes rows of queen.log_timers with SKIP LOCKED, so it cannot deadlock on them.
-- Re-applying is safe: CREATE OR REPLACE, and each DROP shares a transaction with its CREATE.

-- Reports whether this session has no key to encrypt with although a queue has encryptionEnabled.
-- If not, it may fire every timer that is in the clear, without a call of log_timer_fireable_v1.
CREATE OR REPLACE FUNCTION queen.log_timers_keyless_v1()
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN queen.current_key_id_v1() IS NULL AND EXISTS (SELECT FROM queen.queues AS q WHERE q.encryption_enabled);
END
$$;

-- Reports whether this session has the keys to fire a timer (invariant encryption-in-sql). It needs
-- the key of an encrypted timer. For a queue with encryptionEnabled it also needs a key to encrypt
-- with, unless nothing shows that the installation has one.
CREATE OR REPLACE FUNCTION queen.log_timer_fireable_v1(p_tenant UUID, p_queue TEXT, p_key_id TEXT)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    IF NOT queen.has_key_v1(p_key_id) THEN
        RETURN FALSE;
    ELSIF queen.current_key_id_v1() IS NOT NULL OR NOT queen.queue_encrypts_v1(p_tenant, p_queue) THEN
        RETURN TRUE;
    END IF;
    RETURN NOT (SELECT q.encryption_active FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue COLLATE "default")
        AND NOT EXISTS (SELECT FROM queen.encryption_keys_v1());
END
$$;

-- Returns the timers of a shard that a sweeper must look at, and whether their tenants are active. The planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_timers_scan_v1(p_shard INT)
RETURNS TABLE (
    ctid TID, visible_at TIMESTAMPTZ, tenant_id UUID, queue TEXT, timer_key TEXT, key_id TEXT, claimed_until TIMESTAMPTZ, attempts INT, active BOOLEAN
)
LANGUAGE sql STABLE
AS $$
    SELECT t.ctid, t.visible_at, t.tenant_id, t.queue, t.timer_key, t.key_id, t.claimed_until, t.attempts, n.active
    FROM queen.log_timers AS t CROSS JOIN LATERAL queen.scan_tenant_v1(t.tenant_id) AS n
    WHERE t.shard = p_shard AND t.visible_at >= queen.scan_time_v1((SELECT queen.scan_starts_v1('log_timers'))[p_shard + 1])
$$;

-- Reports when the next timer in the given shards is due and how many are due now. It costs one
-- index probe per shard, plus a scan of at most p_cap due rows. lateMs is the age of the earliest
-- due visible_at, so it does not include time spent in backoff. Like the claim, it passes over due
-- timers that this session cannot fire, and those of suspended tenants.
CREATE OR REPLACE FUNCTION queen.log_timers_due_v1(p_shards SMALLINT[], p_now TIMESTAMPTZ DEFAULT NULL, p_cap INT DEFAULT 2000)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_now   TIMESTAMPTZ := COALESCE(p_now, now());
    v_cap   INT := greatest(COALESCE(p_cap, 2000), 1);
    v_first TIMESTAMPTZ;
    v_due   INT := 0;
    v_keyless BOOLEAN := queen.log_timers_keyless_v1();
BEGIN
    SELECT min(f.visible_at) INTO v_first
    FROM unnest(p_shards) AS s (shard)
    CROSS JOIN LATERAL (
        SELECT t.visible_at FROM queen.log_timers_scan_v1(s.shard) AS t
        WHERE (t.visible_at > queen.scan_horizon_v1(v_now) OR t.active)
          AND (t.visible_at > v_now OR t.key_id IS NULL AND NOT v_keyless OR queen.log_timer_fireable_v1(t.tenant_id, t.queue, t.key_id))
        ORDER BY t.visible_at LIMIT 1
    ) AS f;
    IF v_first <= v_now THEN
        SELECT count(*) INTO v_due
        FROM (
            SELECT
            FROM unnest(p_shards) AS s (shard)
            CROSS JOIN LATERAL (
                SELECT FROM queen.log_timers_scan_v1(s.shard) AS t
                WHERE t.active AND t.visible_at <= v_now
                  AND (t.key_id IS NULL AND NOT v_keyless OR queen.log_timer_fireable_v1(t.tenant_id, t.queue, t.key_id))
                ORDER BY t.visible_at LIMIT v_cap
            ) AS d
            LIMIT v_cap
        ) AS c;
    END IF;
    RETURN jsonb_build_object('now', queen.iso_us_v1(v_now), 'nextInMs', ceil(extract(EPOCH FROM v_first - v_now) * 1000)::BIGINT,
        'due', v_due, 'dueCapped', v_due >= v_cap,
        'lateMs', CASE WHEN v_first <= v_now THEN floor(extract(EPOCH FROM v_now - v_first) * 1000)::BIGINT ELSE 0 END);
END
$$;

-- Leases the earliest due timers of the given shards. Each shard contributes its share of
-- p_max_rows (at least 8), and each tenant at most p_per_tenant per shard. The result is ordered by
-- the previous visible_at, tenant, queue and key, and messages are written in that order.
--
-- Successive claims are also ordered if all 64 shards are given: when a shard has more due rows
-- than its share, the claim is cut so that it takes nothing later than the rows left behind. A
-- claim is not cut below a quarter of p_max_rows, so that one overloaded shard (many queues using
-- the same key) does not hold back the rest. No order is guaranteed among equal due times, between
-- concurrent claims, or for rows that become visible after their due time.
--
-- If p_per_tenant is below the shard's share, tenants are separated among the shard's earliest 1000
-- due rows. There is no index by tenant, and reading further would cost more than the claim. Such
-- claims are not cut, so that other tenants do not wait for one that exceeds its share.
--
-- Candidates are read without locks and then locked, in due order, by a second statement. Its newer
-- snapshot excludes rows that others have claimed meanwhile; locking those would make their owner's
-- SKIP LOCKED pass over them. If concurrent claims took all candidates, the following ones are
-- tried, up to three times. Locked rows are addressed by ctid, which cannot change. A row that
-- changed after the statement began is left for the next claim.
--
-- Payloads and headers total at most 32 MiB, or one row, because the caller holds them all in memory.
-- The sizes of payloads are read without detoasting.
--
-- The commit is asynchronous. If a crash loses a claim, firing with its tokens is reported as
-- stale.
--
-- Timers that this session cannot fire are left as they are. r_key_id is the key of an encrypted
-- payload, and r_encrypts tells the caller that the queue requires it to encrypt the message.
BEGIN;
DROP FUNCTION IF EXISTS queen.log_timers_claim_v2(SMALLINT[], TIMESTAMPTZ, INT, INT, INT);
CREATE OR REPLACE FUNCTION queen.log_timers_claim_v2(
    p_shards     SMALLINT[],
    p_now        TIMESTAMPTZ DEFAULT NULL,
    p_lease_ms   INT DEFAULT 30000,
    p_max_rows   INT DEFAULT 200,
    p_per_tenant INT DEFAULT NULL
)
RETURNS TABLE (
    r_tenant       TEXT,
    r_queue        TEXT,
    r_timer_key    TEXT,
    r_partition    TEXT,
    r_txn          TEXT,
    r_message_id   TEXT,
    r_payload      BYTEA,
    r_payload_zstd BOOLEAN,
    r_encrypted    BOOLEAN,
    r_producer_sub TEXT,
    r_attempts     INT,
    r_late_ms      BIGINT,
    r_token        TEXT,
    r_key_id       TEXT,
    r_encrypts     BOOLEAN,
    r_headers      TEXT
)
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
SET enable_hashjoin = off
SET enable_mergejoin = off
AS $$
DECLARE
    v_now        TIMESTAMPTZ := COALESCE(p_now, now());
    v_until      TIMESTAMPTZ := COALESCE(p_now, now()) + greatest(COALESCE(p_lease_ms, 30000), 1) * INTERVAL '1 millisecond';
    v_max        INT := greatest(COALESCE(p_max_rows, 200), 1);
    v_shards     INT := COALESCE(cardinality(p_shards), 0);
    v_per_shard  INT;
    v_per_tenant INT;
    v_max_bytes  BIGINT := 33554432;
    v_places     TID[];
    v_rows       TID[];
    v_due        TIMESTAMPTZ[];
    v_shard_of   SMALLINT[];
    v_sizes      INT[];
    v_bytes      BIGINT;
    v_keep       INT;
    v_round      INT := 0;
    v_end        TIMESTAMPTZ := v_now;
    v_keyless    BOOLEAN := queen.log_timers_keyless_v1();
    v_has_key    BOOLEAN := queen.current_key_id_v1() IS NOT NULL;
BEGIN
    IF v_shards = 0 THEN
        RETURN;
    END IF;
    PERFORM set_config('synchronous_commit', 'off', TRUE), queen.register_writer_v1();
    v_per_shard := greatest((v_max + v_shards - 1) / v_shards, 8);
    v_per_tenant := least(greatest(COALESCE(p_per_tenant, v_per_shard), 1), v_per_shard);

    LOOP
        IF v_per_tenant = v_per_shard THEN
            SELECT array_agg(c.ctid) INTO v_places
            FROM (
                SELECT x.ctid
                FROM unnest(p_shards) AS s (shard)
                CROSS JOIN LATERAL (
                    SELECT t.ctid, t.visible_at, t.tenant_id, t.queue, t.timer_key
                    FROM queen.log_timers_scan_v1(s.shard) AS t
                    WHERE t.active AND t.visible_at <= v_now
                      AND (t.key_id IS NULL AND NOT v_keyless OR queen.log_timer_fireable_v1(t.tenant_id, t.queue, t.key_id))
                    ORDER BY t.visible_at
                    OFFSET v_round * v_per_shard
                    LIMIT v_per_shard
                ) AS x
                ORDER BY x.visible_at, x.tenant_id, x.queue COLLATE "C", x.timer_key COLLATE "C"
            ) AS c;
        ELSE
            SELECT array_agg(c.ctid) INTO v_places
            FROM (
                SELECT x.ctid
                FROM unnest(p_shards) AS s (shard)
                CROSS JOIN LATERAL (
                    SELECT n.*
                    FROM (
                        SELECT w.*, row_number() OVER (PARTITION BY w.tenant_id ORDER BY w.visible_at) AS place,
                               dense_rank() OVER (ORDER BY w.tenant_id) AS tenant
                        FROM (
                            SELECT t.ctid, t.visible_at, t.tenant_id, t.queue, t.timer_key
                            FROM queen.log_timers_scan_v1(s.shard) AS t
                            WHERE t.active AND t.visible_at <= v_now
                              AND (t.key_id IS NULL AND NOT v_keyless OR queen.log_timer_fireable_v1(t.tenant_id, t.queue, t.key_id))
                            ORDER BY t.visible_at
                            LIMIT 1000
                        ) AS w
                    ) AS n
                    WHERE n.place > v_round * v_per_tenant AND n.place <= (v_round + 1) * v_per_tenant AND n.tenant <= v_per_shard
                    ORDER BY n.visible_at
                    LIMIT v_per_shard
                ) AS x
                ORDER BY x.visible_at, x.tenant_id, x.queue COLLATE "C", x.timer_key COLLATE "C"
            ) AS c;
        END IF;
        SELECT array_agg(c.ctid), array_agg(c.visible_at), array_agg(c.shard), array_agg(c.size), sum(c.size)
        INTO v_rows, v_due, v_shard_of, v_sizes, v_bytes
        FROM (
            SELECT t.ctid, t.visible_at, t.shard, octet_length(t.payload) + COALESCE(octet_length(t.headers::TEXT), 0) AS size
            FROM unnest(v_places) AS p (place)
            JOIN queen.log_timers AS t ON t.ctid = p.place
            WHERE t.visible_at <= v_now
              AND (t.key_id IS NULL AND NOT v_keyless OR queen.log_timer_fireable_v1(t.tenant_id, t.queue, t.key_id))
            LIMIT v_max
            FOR UPDATE OF t SKIP LOCKED
        ) AS c;
        EXIT WHEN v_rows IS NOT NULL OR v_places IS NULL OR v_round = 3;
        v_round := v_round + 1;
    END LOOP;

    IF v_per_tenant = v_per_shard AND v_shards >= 64 THEN
        SELECT min(l.visible_at) INTO v_end
        FROM (SELECT u.shard FROM unnest(v_shard_of) AS u (shard) GROUP BY u.shard HAVING count(*) = v_per_shard) AS f
        CROSS JOIN LATERAL (
            SELECT t.visible_at
            FROM queen.log_timers_scan_v1(f.shard) AS t
            WHERE t.active AND t.visible_at <= v_now
              AND (t.key_id IS NULL AND NOT v_keyless OR queen.log_timer_fireable_v1(t.tenant_id, t.queue, t.key_id))
            ORDER BY t.visible_at
            OFFSET (v_round + 1) * v_per_shard
            LIMIT 1
        ) AS l;
        IF (v_due[(v_max + 3) / 4] <= v_end) IS NOT TRUE THEN
            v_end := v_now;
        END IF;
    END IF;

    IF v_bytes > v_max_bytes THEN
        SELECT greatest(count(*), 1) INTO v_keep
        FROM (SELECT sum(u.size) OVER (ROWS UNBOUNDED PRECEDING) AS bytes FROM unnest(v_sizes) AS u (size)) AS b
        WHERE b.bytes <= v_max_bytes;
        v_rows := v_rows[:v_keep];
        v_due := v_due[:v_keep];
    END IF;

    RETURN QUERY
    WITH taken AS (
        UPDATE queen.log_timers AS t
        SET claimed_until = v_until, claim_token = gen_random_uuid(), updated_at = v_now
        FROM unnest(v_rows, v_due) AS c (place, due)
        WHERE t.ctid = c.place AND c.due <= v_end
        RETURNING c.due, t.*
    )
    SELECT k.tenant_id::TEXT, k.queue, k.timer_key, k."partition", k.txn, k.message_id::TEXT, k.payload, k.payload_zstd, k.encrypted,
           k.producer_sub, k.attempts, greatest(floor(extract(EPOCH FROM v_now - k.deliver_at) * 1000), 0)::BIGINT, k.claim_token::TEXT,
           k.key_id, v_has_key AND queen.queue_encrypts_v1(k.tenant_id, k.queue), k.headers::TEXT
    FROM taken AS k
    ORDER BY k.due, k.tenant_id, k.queue, k.timer_key;
END
$$;
COMMIT;
