-- Encrypted error texts (invariant encryption-in-sql). A consumer's error can quote its message, so it is encrypted if the
-- message may be. The envelope goes into a column sealed_error, and the column for the text gets a fixed one.
--
-- Locks: only those of a SELECT.

-- Reports whether what consumers say about the messages of a partition must be encrypted. That also holds in a queue without
-- encryptionEnabled while the partition has encrypted messages, such as replays from another queue.
CREATE OR REPLACE FUNCTION queen.log_partition_encrypts_v1(p_pid UUID)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
AS $$
BEGIN
    RETURN (SELECT (SELECT q.encryption_enabled FROM queen.queues AS q WHERE q.id = p.queue_id) FROM queen.log_partition_of_v1(p_pid) AS p) IS TRUE
        OR EXISTS (SELECT FROM queen.log_segment_keys AS k
                   WHERE k.key_id = ANY (string_to_array(current_setting('queen.key_ids', TRUE), ',')) AND k.partition_id = queen.log_pid_v1(p_pid));
END
$$;

-- Returns the text that is stored in place of an error that must be encrypted. p_sealed is NULL if the broker has sent no
-- envelope. Rejecting its ack instead would block the partition. services/internal/store knows the second text.
CREATE OR REPLACE FUNCTION queen.hidden_error_v1(p_sealed JSONB)
RETURNS TEXT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT CASE WHEN p_sealed IS NULL THEN '(the error was not stored, because the broker could not encrypt it)' ELSE '(the error is encrypted)' END
$$;

-- Returns what a cursor stores of the errors of an ack: that of the item at p_head, or else the first one. p_sealed is
-- an array with their envelopes, or NULL. A broker that knows that the partition encrypts sends the fixed text instead of the error.
CREATE OR REPLACE FUNCTION queen.log_failure_error_v1(p_pid UUID, p_errors TEXT[], p_sealed JSONB, p_head BIGINT, OUT r_error TEXT, OUT r_sealed JSONB)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_item INT := CASE WHEN p_errors[p_head] <> '' THEN p_head ELSE array_position(p_errors, (array_remove(p_errors, ''))[1]) END;
BEGIN
    r_error := p_errors[v_item];
    IF r_error IS NOT NULL AND (r_error = queen.hidden_error_v1('{}') OR queen.log_partition_encrypts_v1(p_pid)) THEN
        r_sealed := NULLIF(p_sealed -> (v_item - 1), 'null');
        r_error := queen.hidden_error_v1(r_sealed);
    END IF;
END
$$;

-- Returns the envelope of a cursor's error, or NULL.
CREATE OR REPLACE FUNCTION queen.log_cursor_sealed_error_v1(p_pid UUID, p_group TEXT)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT c.sealed_error FROM queen.log_consumer_of_v1(p_pid, p_group) AS c
$$;

-- Returns the members to add to an object that shows an error. A broker replaces the text with that in sealedError.
CREATE OR REPLACE FUNCTION queen.sealed_error_members_v1(p_sealed JSONB)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN p_sealed IS NOT NULL AND queen.has_key_v1(p_sealed ->> 'kid') THEN jsonb_build_object('sealedError', p_sealed) ELSE '{}' END
$$;
