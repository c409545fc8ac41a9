-- Schedules, which send a message at every instant of a cron expression or an interval. They have a
-- table of their own, so sweepers of generation 5 never take one for a timer.
--
-- Locks: none on existing tables.
-- Re-applying is safe: IF NOT EXISTS only.

-- next_at is NULL while a schedule is paused. With a key_id, the payload is an envelope.
CREATE TABLE IF NOT EXISTS queen.log_schedules (
    tenant_id    UUID NOT NULL,
    queue        TEXT COLLATE "C" NOT NULL,
    schedule_key TEXT COLLATE "C" NOT NULL,
    "partition"  TEXT NOT NULL DEFAULT 'Default',
    cron         TEXT,
    timezone     TEXT,
    every_ms     BIGINT,
    payload      TEXT NOT NULL,
    headers      JSONB,
    producer_sub TEXT,
    key_id       TEXT,
    next_at      TIMESTAMPTZ,
    last_at      TIMESTAMPTZ,
    created_at   TIMESTAMPTZ NOT NULL DEFAULT now(),
    updated_at   TIMESTAMPTZ NOT NULL DEFAULT now(),
    PRIMARY KEY (tenant_id, queue, schedule_key)
) WITH (
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 500,
    autovacuum_vacuum_cost_delay = 0,
    vacuum_truncate = off
);

-- Deduplication is off for the reason given at idx_log_timers_visible.
CREATE INDEX IF NOT EXISTS idx_log_schedules_next ON queen.log_schedules (next_at) WITH (deduplicate_items = off)
    WHERE next_at IS NOT NULL;
