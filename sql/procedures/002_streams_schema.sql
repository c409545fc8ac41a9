-- Tables for stream processing: registered queries and their keyed state. The numbers 007 to 009
-- are reserved for the procedures that use them.
--
-- Locks: none when the objects exist.
-- Re-applying is safe: the statements only create missing objects and repeat a grant.

-- IF NOT EXISTS would need CREATE on the database even where the schema exists.
DO $$
BEGIN
    IF to_regnamespace('queen_streams') IS NULL THEN
        CREATE SCHEMA queen_streams;
    END IF;
END
$$;

CREATE TABLE IF NOT EXISTS queen_streams.queries (
    id           UUID PRIMARY KEY DEFAULT gen_random_uuid(),
    tenant_id    UUID NOT NULL DEFAULT '00000000-0000-0000-0000-000000000001',
    name         TEXT NOT NULL,
    source_queue TEXT NOT NULL,
    sink_queue   TEXT,
    config_hash  TEXT NOT NULL,
    created_at   TIMESTAMPTZ NOT NULL DEFAULT now(),
    updated_at   TIMESTAMPTZ NOT NULL DEFAULT now(),
    UNIQUE (tenant_id, name)
);

-- partition_id has no foreign key, because deleting a partition must not silently drop state.
-- Instead, cleanup keeps any partition that has state.
CREATE TABLE IF NOT EXISTS queen_streams.state (
    query_id     UUID NOT NULL REFERENCES queen_streams.queries (id) ON DELETE CASCADE,
    partition_id UUID NOT NULL,
    key          TEXT NOT NULL,
    value        JSONB NOT NULL,
    updated_at   TIMESTAMPTZ NOT NULL DEFAULT now(),
    PRIMARY KEY (query_id, partition_id, key)
);

CREATE INDEX IF NOT EXISTS idx_streams_state_partition ON queen_streams.state (partition_id);

GRANT USAGE ON SCHEMA queen_streams TO PUBLIC;
