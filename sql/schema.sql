-- The two schemas, and the record of applied files. README.md says in which order the other files follow.
--
-- Requires PostgreSQL 15 or newer, because cgm_identity_uk uses NULLS NOT DISTINCT.

-- IF NOT EXISTS would need CREATE on the database even where the schemas exist.
DO $$
BEGIN
    IF to_regnamespace('queen') IS NULL THEN
        CREATE SCHEMA queen;
    END IF;
    IF to_regnamespace('queen_streams') IS NULL THEN
        CREATE SCHEMA queen_streams;
    END IF;
END
$$;

-- This grants no access to tables, because every function runs with its caller's privileges.
GRANT USAGE ON SCHEMA queen, queen_streams TO PUBLIC;

-- Records the applied SQL files. A binary that finds its own checksums here runs no DDL.
-- min_compatible is the oldest generation of binary that may run on this database.
CREATE TABLE IF NOT EXISTS queen.schema_files (
    name           TEXT PRIMARY KEY,
    sha256         TEXT NOT NULL,
    generation     INTEGER NOT NULL,
    min_compatible INTEGER NOT NULL,
    applied_at     TIMESTAMPTZ NOT NULL DEFAULT now()
);
