-- What the database knows about the brokers' disk spools.

-- Every file has a random id of its own, so a copy of a folder shares the rows of the files that
-- were copied and no others. The row of a finished file is kept for 30 days, in case a copy
-- appears. The row of an unfinished file is kept for ever, because the file may still return.
CREATE TABLE IF NOT EXISTS queen.spool_files (
    id            UUID PRIMARY KEY,
    drained_bytes BIGINT NOT NULL DEFAULT 0,
    finished_at   TIMESTAMPTZ
);

-- The fences under which no push may commit any more. A negative id records when a queue was last deleted.
CREATE TABLE IF NOT EXISTS queen.spool_fences (
    id         BIGINT PRIMARY KEY,
    revoked_at TIMESTAMPTZ NOT NULL
);

CREATE INDEX IF NOT EXISTS idx_spool_fences_revoked_at ON queen.spool_fences (revoked_at);

-- What each spool contains. A running broker rewrites its row every second, and deletes it when it stops with an
-- empty spool. The broker's name is part of the key because a copy of a folder has the same id.
CREATE TABLE IF NOT EXISTS queen.spool_reports (
    id           UUID NOT NULL,
    broker       TEXT NOT NULL,
    installation TEXT,             -- the cluster_id at the time, so that a new cell ignores the rows that it has copied
    messages     JSONB NOT NULL,   -- counts by tenant; the nil UUID stands for records that cannot be decoded
    up_to_date   BOOLEAN NOT NULL, -- the spool rejected all tenants that were suspended at reported_at
    stopped      BOOLEAN NOT NULL,
    reported_at  TIMESTAMPTZ NOT NULL,
    PRIMARY KEY (id, broker)
);

-- When a tenant was last resumed after an erasure. A spool that has missed both deletes what it received before then.
CREATE TABLE IF NOT EXISTS queen.spool_erasures (
    tenant_id  UUID PRIMARY KEY,
    resumed_at TIMESTAMPTZ NOT NULL
);
