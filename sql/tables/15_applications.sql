-- The roles that may call queen.send and queen.ack.

-- The OID follows a renamed role and does not pass to a new role of the same name. It is valid only in the
-- table that origin names; a copy goes by role_name. A regrole would do both, but it cannot be restored
-- where the role is missing.
CREATE TABLE IF NOT EXISTS queen.application_roles (
    role            OID NOT NULL,
    tenant_id       UUID NOT NULL,
    role_name       TEXT,
    origin          TEXT NOT NULL DEFAULT '',
    -- The queues that the role may use: names, and prefixes that end in *. It is NULL for all queues.
    queues          TEXT[],
    -- Whether the role may send to a queue that encrypts, although the payload waits in the clear. An operator may add and set
    -- this column before the upgrade that begins to require it.
    allow_plaintext BOOLEAN NOT NULL DEFAULT FALSE,
    PRIMARY KEY (role, origin)
);

CREATE INDEX IF NOT EXISTS idx_application_roles_tenant ON queen.application_roles (tenant_id);

-- A function that runs with its owner's rights cannot find out who called it. An argument of this type proves it,
-- because PostgreSQL checks the value before the call, while current_user is still the caller. A role that may use
-- the type in a definition could make a value that was never checked.
DO $$
BEGIN
    IF to_regtype('queen.application_caller') IS NULL THEN
        CREATE DOMAIN queen.application_caller AS TEXT CHECK (VALUE = CURRENT_USER);
        REVOKE ALL ON DOMAIN queen.application_caller FROM PUBLIC;
    END IF;
END
$$;
