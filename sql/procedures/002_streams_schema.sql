-- Tables for stream processing: registered queries, their keyed state, and the grants of tenants.
-- Their procedures are in 007 to 009.
--
-- Locks: none when the objects exist. Adding a column takes ACCESS EXCLUSIVE and changes only the
-- catalogue.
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

-- True while a reset or a deletion has removed only a part of the query's state. Cycles then fail,
-- and reads return nothing.
ALTER TABLE queen_streams.queries ADD COLUMN IF NOT EXISTS clearing BOOLEAN NOT NULL DEFAULT FALSE;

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

-- The version is at least the id of the transaction that wrote the row, so a row that is deleted
-- and created again never repeats one.
ALTER TABLE queen_streams.state ADD COLUMN IF NOT EXISTS version BIGINT NOT NULL DEFAULT 1;

-- The size of the row, stored so that it is known without reading the value. It is NULL if no cycle
-- wrote the row. Read it through streams_row_bytes_v1.
ALTER TABLE queen_streams.state ADD COLUMN IF NOT EXISTS bytes INTEGER;

CREATE INDEX IF NOT EXISTS idx_streams_state_partition ON queen_streams.state (partition_id);

-- A tenant other than the default one needs an enabled row to register a new query. Only operators
-- write this table.
CREATE TABLE IF NOT EXISTS queen_streams.quota (
    tenant_id   UUID PRIMARY KEY,
    enabled     BOOLEAN NOT NULL DEFAULT TRUE,
    max_queries BIGINT,
    created_at  TIMESTAMPTZ NOT NULL DEFAULT now(),
    updated_at  TIMESTAMPTZ NOT NULL DEFAULT now()
);

-- Keeps the runtime roles of an upgraded database working if the upgrade does not name them.
DO $$
DECLARE
    v_role TEXT;
BEGIN
    FOR v_role IN
        SELECT r.rolname
        FROM pg_catalog.pg_class AS c CROSS JOIN aclexplode(c.relacl) AS x JOIN pg_catalog.pg_roles AS r ON r.oid = x.grantee
        WHERE c.oid = 'queen.log_segments'::regclass AND x.privilege_type = 'INSERT'
          AND NOT has_table_privilege(r.oid, 'queen_streams.quota', 'SELECT')
    LOOP
        EXECUTE format('GRANT SELECT ON queen_streams.quota TO %I', v_role);
    END LOOP;
END
$$;

GRANT USAGE ON SCHEMA queen_streams TO PUBLIC;
