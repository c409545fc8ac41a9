-- The key/value store, and the quotas and usage of keys and timers.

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
