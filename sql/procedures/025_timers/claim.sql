-- Polling for due timers and claiming them. fire.sql delivers the claimed ones.
--
-- Locks: rows of queen.log_timers with SKIP LOCKED, so no function can deadlock on them.

-- Reports whether this session has no key to encrypt with although a queue has or would get encryptionEnabled.
-- If not, it may fire every timer that is in the clear, without a call of log_timer_fireable_v1.
CREATE OR REPLACE FUNCTION queen.log_timers_keyless_v1()
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN queen.current_key_id_v1() IS NULL AND (EXISTS (SELECT FROM queen.encryption_uses_v1()) OR EXISTS (SELECT FROM queen.encrypting_names));
END
$$;

-- Reports whether this session has the keys to fire a timer (invariant encryption-in-sql). It needs
-- the key of an encrypted timer. For a queue with encryptionEnabled it also needs a key to encrypt with.
CREATE OR REPLACE FUNCTION queen.log_timer_fireable_v1(p_tenant UUID, p_queue TEXT, p_key_id TEXT)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN queen.has_key_v1(p_key_id) AND (queen.current_key_id_v1() IS NOT NULL OR NOT queen.queue_encrypts_v1(p_tenant, p_queue));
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

-- Returns the due timers of a shard that this session can fire. The planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_timers_ready_v1(p_shard INT, p_now TIMESTAMPTZ, p_keyless BOOLEAN)
RETURNS TABLE (ctid TID, visible_at TIMESTAMPTZ, tenant_id UUID, part BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT t.ctid, t.visible_at, t.tenant_id, queen.log_timer_partition_v1(t.tenant_id, t.queue, t."partition")
    FROM queen.log_timers AS t CROSS JOIN LATERAL queen.scan_tenant_v1(t.tenant_id) AS n
    WHERE t.shard = p_shard AND t.visible_at >= queen.scan_time_v1((SELECT queen.scan_starts_v1('log_timers'))[p_shard + 1])
      AND t.visible_at <= p_now AND n.active
      AND (t.key_id IS NULL AND NOT p_keyless OR queen.log_timer_fireable_v1(t.tenant_id, t.queue, t.key_id))
$$;

-- Returns the partitions of the earliest p_per_shard due timers of each shard. r_places are those timers, r_since is
-- when the first of them became visible, and r_head is the partition's first timer, which decides r_state:
--
--   free   it can be claimed
--   busy   a sweeper has claimed it within the last second, or released it during this call
--   stuck  it has been claimed for longer, is in a backoff, or needs a key that this session lacks
--
-- If p_per_tenant is below p_per_shard, tenants are separated among the shard's earliest 1000 due rows.
-- There is no index by tenant, and reading further would cost more than the claim.
CREATE OR REPLACE FUNCTION queen.log_timers_candidates_v1(
    p_shards SMALLINT[], p_now TIMESTAMPTZ, p_per_shard INT, p_per_tenant INT, p_keyless BOOLEAN)
RETURNS TABLE (r_partition BIGINT, r_places TID[], r_since TIMESTAMPTZ, r_head TID, r_state TEXT)
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN QUERY
    SELECT p.part, p.places, p.since, h.ctid, CASE
        WHEN queen.log_timer_claimed_v1(h.claim_token, h.claimed_until, p_now)
            THEN CASE WHEN h.updated_at > p_now - INTERVAL '1 second' THEN 'busy' ELSE 'stuck' END
        WHEN h.visible_at > p_now AND NOT h.parked THEN CASE WHEN h.updated_at > p_now THEN 'busy' ELSE 'stuck' END
        WHEN h.key_id IS NULL AND NOT p_keyless OR queen.log_timer_fireable_v1(h.tenant_id, h.queue, h.key_id) THEN 'free'
        ELSE 'stuck' END
    FROM (
        SELECT c.part, array_agg(c.ctid) AS places, min(c.visible_at) AS since
        FROM (
            SELECT x.ctid, x.visible_at, x.part
            FROM unnest(p_shards) AS s (shard)
            CROSS JOIN LATERAL (SELECT t.* FROM queen.log_timers_ready_v1(s.shard, p_now, p_keyless) AS t ORDER BY t.visible_at LIMIT p_per_shard) AS x
            WHERE p_per_tenant >= p_per_shard
            UNION ALL
            SELECT x.ctid, x.visible_at, x.part
            FROM unnest(p_shards) AS s (shard)
            CROSS JOIN LATERAL (
                SELECT n.*
                FROM (
                    SELECT w.*, row_number() OVER (PARTITION BY w.tenant_id ORDER BY w.visible_at) AS place,
                           dense_rank() OVER (ORDER BY w.tenant_id) AS tenant
                    FROM (SELECT t.* FROM queen.log_timers_ready_v1(s.shard, p_now, p_keyless) AS t ORDER BY t.visible_at LIMIT 1000) AS w
                ) AS n
                WHERE n.place <= p_per_tenant AND n.tenant <= p_per_shard
                ORDER BY n.visible_at
                LIMIT p_per_shard
            ) AS x
            WHERE p_per_tenant < p_per_shard
        ) AS c
        GROUP BY c.part
    ) AS p
    CROSS JOIN LATERAL (
        SELECT t.ctid, t.tenant_id, t.queue, t.key_id, t.claim_token, t.claimed_until, t.visible_at, t.updated_at, t.parked
        FROM queen.log_timers AS t
        WHERE queen.log_timer_partition_v1(t.tenant_id, t.queue, t."partition") = p.part
        ORDER BY t.deliver_at, t.message_id
        LIMIT 1
    ) AS h;
END
$$;

-- Locks the first due timers of a partition, and stops at one that cannot be claimed, so a concurrent claim gets none.
-- It adds them to r_rows while their sizes fit into r_bytes, which is what the claim has left. A claim's first timer always fits.
--
-- When a failed timer is tried again, the failed ones behind it are too. They would otherwise use their attempts one after another.
CREATE OR REPLACE FUNCTION queen.log_timers_lock_first_v1(
    p_partition BIGINT, p_limit INT, p_now TIMESTAMPTZ, p_keyless BOOLEAN, INOUT r_rows TID[], INOUT r_bytes BIGINT)
LANGUAGE plpgsql
AS $$
DECLARE
    v_retry  BOOLEAN;
    v_locked TID;
    r        RECORD;
BEGIN
    FOR r IN
        SELECT t.ctid, t.attempts, t.visible_at > p_now AND NOT t.parked AS hidden,
               octet_length(t.payload) + COALESCE(octet_length(t.headers::TEXT), 0) AS size,
               NOT queen.log_timer_claimed_v1(t.claim_token, t.claimed_until, p_now)
                   AND (t.key_id IS NULL AND NOT p_keyless OR queen.log_timer_fireable_v1(t.tenant_id, t.queue, t.key_id)) AS free
        FROM queen.log_timers AS t
        WHERE queen.log_timer_partition_v1(t.tenant_id, t.queue, t."partition") = p_partition AND t.deliver_at <= p_now
        ORDER BY t.deliver_at, t.message_id
        LIMIT p_limit
    LOOP
        EXIT WHEN NOT r.free OR r.hidden AND v_retry IS NOT TRUE;
        IF r.size > r_bytes AND r_rows <> '{}' THEN
            r_bytes := -1; -- ends the claim, so that smaller timers cannot keep passing this one
            EXIT;
        END IF;
        -- The lock returns the newest version of a row that has just changed, hence the comparison.
        SELECT t.ctid INTO v_locked FROM queen.log_timers AS t WHERE t.ctid = r.ctid FOR UPDATE SKIP LOCKED;
        EXIT WHEN v_locked IS DISTINCT FROM r.ctid;
        r_rows := r_rows || r.ctid;
        r_bytes := r_bytes - r.size;
        v_retry := COALESCE(v_retry, r.attempts > 0);
    END LOOP;
END
$$;

-- Leases due timers, and returns them in the order in which their messages must be written (order.sql).
--
-- Each of the given shards names the partitions of its earliest due timers: its share of p_max_rows, and at least 8.
-- The partition that has waited longest gives all its due timers, in whichever shards they are, then the next one, up
-- to p_max_rows. If p_per_tenant is below the share, each tenant names that many timers per shard, and a partition
-- gives only as many as were named.
--
-- If stuck partitions or concurrent claims leave nothing, the shards are read further, up to twice.
--
-- Payloads and headers total at most 32 MiB, or one row, because the caller keeps them all in memory.
-- The sizes of payloads are read without detoasting.
--
-- The commit is asynchronous. If a crash loses a claim, firing with its tokens is reported as
-- stale.
--
-- Timers that this session cannot fire are left as they are. r_key_id is the key of an encrypted
-- payload, and r_encrypts tells the caller that the queue requires it to encrypt the message.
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
    v_bytes      BIGINT := 33554432;
    v_rows       TID[] := '{}';
    v_stuck      TID[];
    v_locked     TID[] := '{}'; -- the first timers of backlogs that other transactions hold
    v_depth      INT;
    v_further    BOOLEAN;
    c            RECORD;
    v_taken      RECORD;
    v_keyless    BOOLEAN := queen.log_timers_keyless_v1();
    v_has_key    BOOLEAN := queen.current_key_id_v1() IS NOT NULL;
BEGIN
    IF v_shards = 0 THEN
        RETURN;
    END IF;
    PERFORM set_config('synchronous_commit', 'off', TRUE), queen.register_writer_v1();
    v_per_shard := greatest((v_max + v_shards - 1) / v_shards, 8);
    v_per_tenant := least(greatest(COALESCE(p_per_tenant, v_per_shard), 1), v_per_shard);

    FOREACH v_depth IN ARRAY '{1,4,16}'::INT[] LOOP
        v_stuck := '{}';
        v_further := FALSE;
        FOR c IN
            SELECT x.* FROM queen.log_timers_candidates_v1(p_shards, v_now, v_depth * v_per_shard, v_depth * v_per_tenant, v_keyless) AS x
            WHERE x.r_state <> 'busy'
            ORDER BY x.r_since, x.r_partition
        LOOP
            v_further := TRUE;
            IF c.r_state = 'stuck' OR c.r_head = ANY (v_locked) THEN
                v_stuck := v_stuck || array_remove(c.r_places, c.r_head);
            ELSIF cardinality(v_rows) < v_max AND v_bytes >= 0 THEN
                v_taken := queen.log_timers_lock_first_v1(c.r_partition,
                    least(v_max - cardinality(v_rows), CASE WHEN v_per_tenant < v_per_shard THEN cardinality(c.r_places) END),
                    v_now, v_keyless, v_rows, v_bytes);
                v_rows := v_taken.r_rows;
                v_bytes := v_taken.r_bytes;
                IF v_rows = '{}' AND v_depth = 1 AND cardinality(c.r_places) > 1 AND c.r_since < v_now - INTERVAL '1 second' THEN
                    v_locked := v_locked || c.r_head;
                END IF;
            END IF;
        END LOOP;
        IF v_stuck <> '{}' THEN
            PERFORM queen.log_timers_park_v1(v_stuck, v_now);
        END IF;
        EXIT WHEN v_rows <> '{}' OR NOT v_further;
        -- A concurrent claim commits within this time. A timer that is still unchanged afterwards counts as stuck.
        IF v_depth = 1 AND v_locked <> '{}' THEN
            PERFORM pg_sleep(0.05);
        END IF;
    END LOOP;

    RETURN QUERY
    WITH taken AS (
        UPDATE queen.log_timers AS t
        SET claimed_until = v_until, claim_token = gen_random_uuid(), parked = FALSE, updated_at = v_now
        WHERE t.ctid = ANY (v_rows)
        RETURNING t.*
    )
    SELECT k.tenant_id::TEXT, k.queue, k.timer_key, k."partition", k.txn, k.message_id::TEXT, k.payload, k.payload_zstd, k.encrypted,
           k.producer_sub, k.attempts, greatest(floor(extract(EPOCH FROM v_now - k.deliver_at) * 1000), 0)::BIGINT, k.claim_token::TEXT,
           k.key_id, v_has_key AND queen.queue_encrypts_v1(k.tenant_id, k.queue), k.headers::TEXT
    FROM taken AS k
    ORDER BY k.deliver_at, k.message_id;
END
$$;

-- Timers whose delivery an outage of the database has interrupted.

-- Ends the leases and backoffs that end within p_within_ms, or have ended, and returns their number.
-- Their partitions can then go on at once. Timers that have used an attempt keep their backoff.
-- claimed_until stays set, because log_timers_overtake_v1 counts only such timers.
--
-- A claim whose response was lost has a token that nobody knows, so this ends the leases of all sweepers.
-- That is safe: a fire checks its tokens, and reports a segment without them as stale.
CREATE OR REPLACE FUNCTION queen.log_timers_resume_v1(p_within_ms INT)
RETURNS INT
LANGUAGE sql
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
    SELECT queen.register_writer_v1();
    WITH resumed AS (
        UPDATE queen.log_timers AS t
        SET claim_token = NULL, claimed_until = t.deliver_at
        WHERE t.ctid = ANY (ARRAY(
            SELECT l.ctid FROM queen.log_timers AS l
            WHERE l.ctid = ANY (ARRAY(
                SELECT x.ctid
                FROM generate_series(0, 63) AS s (shard)
                CROSS JOIN LATERAL (
                    -- The limit keeps a large backlog from making the call time out.
                    SELECT c.ctid, c.claimed_until, c.attempts FROM queen.log_timers_scan_v1(s.shard) AS c
                    WHERE c.active AND c.visible_at <= now() + p_within_ms * INTERVAL '1 millisecond'
                    ORDER BY c.visible_at LIMIT 4000
                ) AS x
                WHERE x.claimed_until IS NOT NULL AND x.attempts = 0))
            FOR UPDATE SKIP LOCKED))
        RETURNING 1
    )
    SELECT count(*)::INT FROM resumed
$$;
