-- The key/value store: its tables and basic helpers. The other 024 files validate operations
-- (checks), run one operation (operations) and run a whole call (requests).
--
-- Locks, for all of these files: rows of queen.kv in ascending byte order of (namespace, key)
-- within one tenant. A call writes each key at most once, so the order is total. These locks come
-- first in a transaction: no row of queen.kv may be locked while a timer or log row is held
-- (invariant lock-order).
-- Re-applying is safe: the tables, sequence and index are created only if they are missing, and
-- every function keeps its signature.

-- One row per key, including expired keys until the sweeper deletes them. The number of shards is
-- permanently 64, and no other code recomputes a key's shard. There is no index on updated_at or
-- value, so that rewriting a key without an expiry is a HOT update; the fillfactor leaves room for
-- that.
CREATE TABLE IF NOT EXISTS queen.kv (
    tenant_id  UUID NOT NULL DEFAULT '00000000-0000-0000-0000-000000000001',
    namespace  TEXT COLLATE "C" NOT NULL,
    key        TEXT COLLATE "C" NOT NULL,
    value      JSONB NOT NULL,
    version    BIGINT NOT NULL,
    expires_at TIMESTAMPTZ,
    shard      SMALLINT NOT NULL GENERATED ALWAYS AS ((hashtextextended(key, 0) & 63)::SMALLINT) STORED,
    created_at TIMESTAMPTZ NOT NULL DEFAULT now(),
    updated_at TIMESTAMPTZ NOT NULL DEFAULT now(),
    PRIMARY KEY (tenant_id, namespace, key)
) WITH (
    fillfactor = 70,
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 500,
    autovacuum_vacuum_cost_delay = 0,
    vacuum_truncate = off
);

CREATE INDEX IF NOT EXISTS idx_kv_shard_expires ON queen.kv (shard, expires_at) WHERE expires_at IS NOT NULL;

-- Versions are opaque and unique but not monotonic, because each session caches a thousand. They
-- start low because JavaScript cannot represent integers above 2^53.
CREATE SEQUENCE IF NOT EXISTS queen.kv_version_seq AS BIGINT START WITH 1 CACHE 1000;

-- The limits of each tenant. Only operators write this table.
CREATE TABLE IF NOT EXISTS queen.kv_quota (
    tenant_id           UUID PRIMARY KEY,
    updated_at          TIMESTAMPTZ NOT NULL DEFAULT now(),
    enabled             BOOLEAN NOT NULL DEFAULT TRUE,
    max_rows            BIGINT,
    max_bytes           BIGINT,
    max_timers          BIGINT,
    max_timer_horizon_s BIGINT,
    max_reads_per_sec   INTEGER,
    max_writes_per_sec  INTEGER
) WITH (
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 500,
    vacuum_truncate = off
);

-- The usage of each tenant. Only the sweeper writes this table, in kv_usage_step_v1.
CREATE TABLE IF NOT EXISTS queen.kv_usage (
    tenant_id    UUID PRIMARY KEY,
    computed_at  TIMESTAMPTZ NOT NULL DEFAULT now(),
    kv_rows      BIGINT NOT NULL DEFAULT 0,
    kv_bytes     BIGINT NOT NULL DEFAULT 0,
    timer_rows   BIGINT NOT NULL DEFAULT 0,
    timer_bytes  BIGINT NOT NULL DEFAULT 0,
    timer_oldest TIMESTAMPTZ
) WITH (
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 500,
    vacuum_truncate = off
);

-- The following helpers accept every input. Their parameters are unnamed, because their signatures
-- are checked as lists of types.

-- (expiry, now): reports whether a row is visible to readers. A row is expired from the exact
-- instant of its expiry.
CREATE OR REPLACE FUNCTION queen.kv_live_v1(TIMESTAMPTZ, TIMESTAMPTZ)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT $1 IS NULL OR ($1 > $2) IS TRUE
$$;

-- (value, expiry, now): returns the value of a live counter, or 0 for anything else.
CREATE OR REPLACE FUNCTION queen.kv_num_v1(JSONB, TIMESTAMPTZ, TIMESTAMPTZ)
RETURNS NUMERIC
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN ($2 IS NULL OR ($2 > $3) IS TRUE) AND jsonb_typeof($1) = 'number' THEN $1::NUMERIC ELSE 0 END
$$;

-- (prefix): returns the exclusive upper bound, in byte order, of the strings that start with the
-- prefix, or NULL if there is none. U+10FFFF has no successor and is dropped; the successor of
-- U+D7FF is U+E000. The body is one expression so that it is inlined.
CREATE OR REPLACE FUNCTION queen.kv_prefix_end_v1(TEXT)
RETURNS TEXT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN rtrim($1, chr(1114111)) <> '' THEN
        left(rtrim($1, chr(1114111)), -1)
            || CASE ascii(right(rtrim($1, chr(1114111)), 1))
                WHEN 55295 THEN chr(57344) ELSE chr(ascii(right(rtrim($1, chr(1114111)), 1)) + 1) END
        END
$$;
