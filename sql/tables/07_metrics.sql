-- The metrics that the services store about themselves and about queues.

-- One row per replica and flush, with the counts since its previous flush. Lag is the age of
-- messages at delivery. pop_requests includes empty pops. ack_failed counts acks that the broker
-- rejected, whatever status they reported.
CREATE TABLE IF NOT EXISTS queen.worker_metrics (
    id                    BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    flush_id              UUID NOT NULL UNIQUE, -- chosen by the caller, to detect a repeated flush
    service               TEXT NOT NULL,
    hostname              TEXT NOT NULL,
    worker_id             INTEGER NOT NULL DEFAULT 0,
    port                  INTEGER NOT NULL DEFAULT 0,
    pid                   INTEGER NOT NULL DEFAULT 0,
    captured_at           TIMESTAMPTZ NOT NULL DEFAULT now(),
    interval_ms           BIGINT NOT NULL,
    push_requests         BIGINT NOT NULL,
    push_messages         BIGINT NOT NULL,
    pop_requests          BIGINT NOT NULL,
    pop_messages          BIGINT NOT NULL,
    pop_empty             BIGINT NOT NULL,
    ack_requests          BIGINT NOT NULL,
    ack_success           BIGINT NOT NULL,
    ack_failed            BIGINT NOT NULL,
    transactions          BIGINT NOT NULL,
    dlq_count             BIGINT NOT NULL,
    db_errors             BIGINT NOT NULL,
    avg_lag_ms            DOUBLE PRECISION, -- over pop_messages; NULL without any
    max_lag_ms            DOUBLE PRECISION,
    avg_event_loop_lag_ms DOUBLE PRECISION,
    max_event_loop_lag_ms DOUBLE PRECISION,
    db_connections        INTEGER NOT NULL, -- in use at the flush
    free_slots            INTEGER NOT NULL, -- idle at the flush
    parked                INTEGER NOT NULL  -- waiting pops at the flush
);

CREATE INDEX IF NOT EXISTS idx_worker_metrics_captured_at ON queen.worker_metrics (captured_at);

-- Lifetime totals of the installation, in one row that is never purged.
CREATE TABLE IF NOT EXISTS queen.worker_metrics_summary (
    scope         TEXT PRIMARY KEY,
    push_requests BIGINT NOT NULL,
    push_messages BIGINT NOT NULL,
    pop_requests  BIGINT NOT NULL,
    pop_messages  BIGINT NOT NULL,
    pop_empty     BIGINT NOT NULL,
    ack_requests  BIGINT NOT NULL,
    ack_success   BIGINT NOT NULL,
    ack_failed    BIGINT NOT NULL,
    transactions  BIGINT NOT NULL,
    dlq_count     BIGINT NOT NULL,
    db_errors     BIGINT NOT NULL,
    updated_at    TIMESTAMPTZ NOT NULL DEFAULT now()
) WITH (fillfactor = 50);

-- One row per replica and flush with the state of the process. metrics has cpu.user_us and
-- cpu.system_us (per cent of one processor, times 100), memory.rss_bytes, database.pool_size,
-- pool_idle and pool_active, and uptime_seconds. Brokers add forwarding.forwarded_per_second,
-- local_per_second and received_per_second.
CREATE TABLE IF NOT EXISTS queen.system_metrics (
    id          BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    service     TEXT NOT NULL,
    hostname    TEXT NOT NULL,
    worker_id   INTEGER NOT NULL DEFAULT 0,
    port        INTEGER NOT NULL DEFAULT 0,
    captured_at TIMESTAMPTZ NOT NULL DEFAULT now(),
    metrics     JSONB NOT NULL
);

CREATE INDEX IF NOT EXISTS idx_system_metrics_captured_at ON queen.system_metrics (captured_at);

-- One row per queue and minute, summed over all replicas. parked_count is the mean number of
-- waiting pops during the minute; each flush adds its sample, weighted by the part of the minute
-- that it covers.
CREATE TABLE IF NOT EXISTS queen.queue_lag_metrics (
    bucket_time        TIMESTAMPTZ NOT NULL,
    queue_id           UUID NOT NULL REFERENCES queen.queues (id) ON DELETE CASCADE,
    push_requests      BIGINT NOT NULL DEFAULT 0,
    push_messages      BIGINT NOT NULL DEFAULT 0,
    pop_requests       BIGINT NOT NULL DEFAULT 0,
    pop_messages       BIGINT NOT NULL DEFAULT 0,
    pop_empty          BIGINT NOT NULL DEFAULT 0,
    ack_requests       BIGINT NOT NULL DEFAULT 0,
    ack_success        BIGINT NOT NULL DEFAULT 0,
    ack_failed         BIGINT NOT NULL DEFAULT 0,
    transactions       BIGINT NOT NULL DEFAULT 0,
    avg_lag_ms         DOUBLE PRECISION, -- over pop_messages; NULL without any
    max_lag_ms         DOUBLE PRECISION,
    parked_count       DOUBLE PRECISION NOT NULL DEFAULT 0,
    partitions_created BIGINT NOT NULL DEFAULT 0,
    partitions_deleted BIGINT NOT NULL DEFAULT 0,
    partition_count    BIGINT, -- from the last statistics refresh; NULL before the first
    updated_at         TIMESTAMPTZ NOT NULL DEFAULT now(),
    -- Messages that conflating groups passed without their delivery.
    conflated          BIGINT NOT NULL DEFAULT 0,
    UNIQUE (bucket_time, queue_id)
) WITH (fillfactor = 80);

-- For the cascade from queues, and for the series of one queue.
CREATE INDEX IF NOT EXISTS idx_queue_lag_metrics_queue ON queen.queue_lag_metrics (queue_id, bucket_time);

-- Under a publication, PostgreSQL rejects every UPDATE and DELETE of a table that has neither a primary key nor
-- another replica identity. The catalogue is checked first because ALTER takes ACCESS EXCLUSIVE.
DO $$
BEGIN
    IF EXISTS (
        SELECT FROM pg_catalog.pg_index AS i JOIN pg_catalog.pg_class AS c ON c.oid = i.indrelid
        WHERE i.indexrelid = to_regclass('queen.queue_lag_metrics_bucket_time_queue_id_key') AND c.relreplident = 'd'
    ) THEN
        ALTER TABLE queen.queue_lag_metrics REPLICA IDENTITY USING INDEX queue_lag_metrics_bucket_time_queue_id_key;
    END IF;
END
$$;

-- The parked_count of each replica, for queues that had parked pops.
CREATE TABLE IF NOT EXISTS queen.queue_parked_replica (
    bucket_time  TIMESTAMPTZ NOT NULL,
    queue_id     UUID NOT NULL REFERENCES queen.queues (id) ON DELETE CASCADE,
    hostname     TEXT NOT NULL,
    worker_id    INTEGER NOT NULL DEFAULT 0,
    parked_count DOUBLE PRECISION NOT NULL,
    PRIMARY KEY (bucket_time, queue_id, hostname, worker_id)
) WITH (fillfactor = 80);

CREATE INDEX IF NOT EXISTS idx_queue_parked_replica_queue ON queen.queue_parked_replica (queue_id, bucket_time);

-- An append-only record of created and deleted partitions, so that transactions creating partitions
-- in one queue do not contend on a counter row. metrics_fold_partitions_v1 moves the rows into
-- queue_lag_metrics. There is no foreign key, which would lock the queue, and no index, because
-- readers take all rows.
CREATE TABLE IF NOT EXISTS queen.partition_events (
    bucket_time TIMESTAMPTZ NOT NULL,
    queue_id    UUID NOT NULL,
    created     BIGINT NOT NULL,
    deleted     BIGINT NOT NULL
) WITH (
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 1000,
    autovacuum_vacuum_cost_delay = 0
);

-- This table has no primary key either.
DO $$
BEGIN
    IF (SELECT c.relreplident <> 'f' FROM pg_catalog.pg_class AS c WHERE c.oid = 'queen.partition_events'::regclass) THEN
        ALTER TABLE queen.partition_events REPLICA IDENTITY FULL;
    END IF;
END
$$;
