-- Timers and schedules.

-- Identifies a timer's partition, which need not exist yet. With the names in the index instead of this hash, the
-- planner could choose it to find a timer by its key. The index stores the results, so they must never change.
CREATE OR REPLACE FUNCTION queen.log_timer_partition_v1(p_tenant UUID, p_queue TEXT, p_partition TEXT)
RETURNS BIGINT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT hashtextextended(p_partition, hashtextextended(p_queue, uuid_hash_extended(p_tenant, 0)))
$$;

-- One row per pending timer; delivered and cancelled timers are deleted. The queue need not exist
-- until the timer fires. Every state change moves the indexed column visible_at, so no update is
-- HOT.
CREATE TABLE IF NOT EXISTS queen.log_timers (
    tenant_id     UUID NOT NULL DEFAULT '00000000-0000-0000-0000-000000000001',
    queue         TEXT COLLATE "C" NOT NULL,
    timer_key     TEXT COLLATE "C" NOT NULL,
    "partition"   TEXT NOT NULL DEFAULT 'Default',
    deliver_at    TIMESTAMPTZ NOT NULL,
    txn           TEXT NOT NULL,
    message_id    UUID NOT NULL,
    payload       BYTEA NOT NULL,
    payload_zstd  BOOLEAN NOT NULL DEFAULT FALSE,
    encrypted     BOOLEAN NOT NULL DEFAULT FALSE,
    producer_sub  TEXT,
    attempts      INTEGER NOT NULL DEFAULT 0,
    last_error    TEXT,
    claimed_until TIMESTAMPTZ,
    claim_token   UUID,
    shard         SMALLINT NOT NULL GENERATED ALWAYS AS ((hashtextextended(timer_key, 0) & 63)::SMALLINT) STORED,
    visible_at    TIMESTAMPTZ NOT NULL GENERATED ALWAYS AS (
        CASE WHEN claimed_until IS NULL OR claimed_until < deliver_at THEN deliver_at ELSE claimed_until END) STORED,
    created_at    TIMESTAMPTZ NOT NULL DEFAULT now(),
    updated_at    TIMESTAMPTZ NOT NULL DEFAULT now(),
    -- If it is not NULL, a broker has encrypted the payload with this key (invariant encryption-in-sql).
    -- The column encrypted does not show that, because clients may set it too.
    key_id        TEXT,
    -- The headers of the message, or NULL.
    headers       JSONB,
    -- The key that the timer had until a new timer took it (log_timer_schedule_v1), or NULL.
    former_key    TEXT,
    -- If it is true, claimed_until is the end of the parking, and not of a backoff. A claim resets it.
    parked        BOOLEAN NOT NULL DEFAULT FALSE,
    PRIMARY KEY (tenant_id, queue, timer_key)
) WITH (
    fillfactor = 70,
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 500,
    autovacuum_vacuum_cost_delay = 0,
    vacuum_truncate = off
);

-- Index deduplication is off because a shared entry is not marked dead until all its rows are. With
-- many timers due at the same instant, every claim would revisit the dead ones.
CREATE INDEX IF NOT EXISTS idx_log_timers_visible ON queen.log_timers (shard, visible_at) WITH (deduplicate_items = off);

CREATE INDEX IF NOT EXISTS idx_log_timers_key ON queen.log_timers (key_id) WHERE key_id IS NOT NULL;
CREATE INDEX IF NOT EXISTS idx_log_timers_order
    ON queen.log_timers (queen.log_timer_partition_v1(tenant_id, queue, "partition"), deliver_at, message_id);

-- The timers that are claimed, parked, or were released without a failure. The CASE keeps the planner from choosing this
-- index for a fire.
CREATE INDEX IF NOT EXISTS idx_log_timers_claimed ON queen.log_timers (tenant_id)
    WHERE CASE WHEN attempts = 0 THEN claimed_until IS NOT NULL ELSE claim_token IS NOT NULL END;

-- next_at is NULL while a schedule is paused. With a key_id, the payload is an envelope. retry_at and
-- last_error are set while the instant next_at could not be fired.
CREATE TABLE IF NOT EXISTS queen.log_schedules (
    tenant_id    UUID NOT NULL,
    queue        TEXT COLLATE "C" NOT NULL,
    schedule_key TEXT COLLATE "C" NOT NULL,
    "partition"  TEXT NOT NULL DEFAULT 'Default',
    cron         TEXT,
    timezone     TEXT,
    every_ms     BIGINT CHECK (every_ms > 0),
    payload      TEXT NOT NULL,
    headers      JSONB,
    producer_sub TEXT,
    key_id       TEXT,
    next_at      TIMESTAMPTZ,
    last_at      TIMESTAMPTZ,
    retry_at     TIMESTAMPTZ,
    last_error   TEXT,
    visible_at   TIMESTAMPTZ GENERATED ALWAYS AS (CASE WHEN next_at IS NOT NULL THEN greatest(next_at, retry_at) END) STORED,
    created_at   TIMESTAMPTZ NOT NULL DEFAULT now(),
    updated_at   TIMESTAMPTZ NOT NULL DEFAULT now(),
    -- When next_at or retry_at was computed. It is NULL in rows that were last written under generation 6.
    planned_at   TIMESTAMPTZ,
    PRIMARY KEY (tenant_id, queue, schedule_key)
) WITH (
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 500,
    autovacuum_vacuum_cost_delay = 0,
    vacuum_truncate = off
);

-- Deduplication is off for the reason given at idx_log_timers_visible.
CREATE INDEX IF NOT EXISTS idx_log_schedules_visible ON queen.log_schedules (visible_at) WITH (deduplicate_items = off)
    WHERE visible_at IS NOT NULL;

CREATE INDEX IF NOT EXISTS idx_log_schedules_key ON queen.log_schedules (key_id) WHERE key_id IS NOT NULL;

-- The metric of the most overdue schedule finds those that wait for a retry here.
CREATE INDEX IF NOT EXISTS idx_log_schedules_failing ON queen.log_schedules (next_at) WHERE retry_at IS NOT NULL;
