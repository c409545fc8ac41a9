-- Makes a transaction that changes no data wait for the synchronous standbys (invariant
-- confirmed-commits).
--
-- Locks: none that conflicts with any other call.

-- The log is replicated in order. Once the calling transaction has committed, the standbys therefore
-- have everything that was visible before.
CREATE OR REPLACE FUNCTION queen.await_standby_v1()
RETURNS VOID
LANGUAGE plpgsql
AS $$
BEGIN
    IF current_setting('synchronous_standby_names') <> '' THEN
        PERFORM setval('queen.commit_check', 1);
    END IF;
END
$$;
