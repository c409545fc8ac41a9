-- Suspended tenants, and the positions from which sweepers scan past their rows.

-- A tenant without a row is active.
--
-- state  suspending  new writes are rejected, but one that began earlier may still commit
--        suspended   nothing commits any more
--        erasing     its rows are being deleted
--        erased      only this row is left
-- cause  operator    suspended through the API
--        split       suspended by a split that is neither finished nor abandoned
--        otherCell   a split has left the tenant in another cell
CREATE TABLE IF NOT EXISTS queen.suspended_tenants (
    tenant_id    UUID PRIMARY KEY,
    state        TEXT NOT NULL DEFAULT 'suspending' CHECK (state IN ('suspending', 'suspended', 'erasing', 'erased')),
    cause        TEXT NOT NULL DEFAULT 'operator' CHECK (cause IN ('operator', 'split', 'otherCell')),
    suspended_at TIMESTAMPTZ NOT NULL DEFAULT now(),
    -- The r_order of the rule that an erasure has reached, and the position in that rule's table.
    erase_rule   INT NOT NULL DEFAULT 0,
    erase_from   JSONB
) WITH (fillfactor = 70, vacuum_truncate = off);

-- Erased tenants stay for good, and must not slow down the checks by partition.
CREATE INDEX IF NOT EXISTS idx_suspended_tenants_not_erased ON queen.suspended_tenants (state) WHERE state <> 'erased';

-- An erasure begins with a suspension, whose row must fit on a full disk (invariant deleting-needs-no-space). This
-- insert is rolled back. It gives the table and its indexes their first page, which no vacuum removes.
DO $$
BEGIN
    INSERT INTO queen.suspended_tenants (tenant_id) VALUES (gen_random_uuid());
    RAISE EXCEPTION 'roll back';
EXCEPTION WHEN raise_exception THEN
    NULL;
END
$$;

-- The value changes whenever a tenant is suspended, erased or resumed, so brokers poll this row instead of the table.
INSERT INTO queen.system_state (key, value)
SELECT 'suspensions', '""' WHERE NOT EXISTS (SELECT FROM queen.system_state WHERE key = 'suspensions') ON CONFLICT DO NOTHING;

-- starts has one element per shard. Every row before the position settled is committed, or comes with a rewind.
-- That is true of next_settled too, once the transactions in writers have ended.
CREATE TABLE IF NOT EXISTS queen.scan_starts (
    table_name        TEXT PRIMARY KEY,
    starts            BIGINT[] NOT NULL,
    settled           BIGINT NOT NULL,
    next_settled      BIGINT NOT NULL,
    writers           TEXT[] NOT NULL,
    advanced_at       TIMESTAMPTZ NOT NULL,
    server_started_at TIMESTAMPTZ NOT NULL
);

-- A rewind moves the start of a shard back, or with a NULL shard all starts. It commits with an overdue row or a resume.
-- An update of scan_starts would make those wait for each other and for a sweeper.
CREATE TABLE IF NOT EXISTS queen.scan_rewinds (
    table_name TEXT NOT NULL,
    id         UUID NOT NULL DEFAULT gen_random_uuid(),
    shard      INT,
    start      BIGINT NOT NULL,
    PRIMARY KEY (table_name, id)
);
