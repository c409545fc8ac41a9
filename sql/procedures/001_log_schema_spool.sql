-- The tables of the disk spool. 031_spool.sql has their functions.
--
-- Locks: none on existing tables.
-- Re-applying is safe: IF NOT EXISTS only.

-- Every file has a random id of its own, so a copy of a folder shares the rows of the files that
-- were copied and no others. The row of a finished file is kept for 30 days, in case a copy
-- appears. The row of an unfinished file is kept for ever, because the file may still return.
CREATE TABLE IF NOT EXISTS queen.spool_files (
    id            UUID PRIMARY KEY,
    drained_bytes BIGINT NOT NULL DEFAULT 0,
    finished_at   TIMESTAMPTZ
);

-- The fences under which no push may commit any more.
CREATE TABLE IF NOT EXISTS queen.spool_fences (
    id         BIGINT PRIMARY KEY,
    revoked_at TIMESTAMPTZ NOT NULL
);
