-- The names and ids of unordered partitions and their ranges (invariant ranges).
--
-- The messages that are pushed with ordered: false go to a second log of their partition. Its row in log_partitions has the
-- user's name followed by U+001F, which no user's name contains. Its id has 8f as its seventh byte, which no random UUID
-- has, and ends with six zero bytes. The id of a range differs from that in those six bytes, so no lookup is needed to get from
-- one to the other. services/internal/wire/unordered.go has the same rules.
--
-- Locks: only those of a SELECT. The bodies in SQL are inlined.

-- Returns the name under which the messages of a partition are stored.
CREATE OR REPLACE FUNCTION queen.log_stored_name_v1(p_partition TEXT, p_ordered BOOLEAN)
RETURNS TEXT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN NOT p_ordered THEN p_partition || chr(31) ELSE p_partition END
$$;

-- Returns the name by which users know a partition.
CREATE OR REPLACE FUNCTION queen.log_user_name_v1(p_stored TEXT)
RETURNS TEXT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT rtrim(p_stored, chr(31))
$$;

-- Returns the stored names that a request means by a name: both, unless it already is that of the unordered log.
CREATE OR REPLACE FUNCTION queen.log_stored_names_v1(p_partition TEXT)
RETURNS TEXT[]
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT ARRAY[p_partition, p_partition || chr(31)]
$$;

-- Returns the members that show a stored name: the user's name under p_key, and "ordered" if that is false.
CREATE OR REPLACE FUNCTION queen.log_name_json_v1(p_key TEXT, p_stored TEXT)
RETURNS JSONB
LANGUAGE sql STABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN right(p_stored, 1) = chr(31) THEN jsonb_build_object(p_key, left(p_stored, -1), 'ordered', FALSE)
                ELSE jsonb_build_object(p_key, p_stored) END
$$;

-- Returns the logs of a partition, the ordered one first.
CREATE OR REPLACE FUNCTION queen.log_logs_named_v1(p_queue_id UUID, p_partition TEXT)
RETURNS SETOF queen.log_partitions
LANGUAGE sql STABLE
AS $$
    SELECT * FROM queen.log_partition_named_v1(p_queue_id, p_partition)
    UNION ALL
    SELECT * FROM queen.log_partition_named_v1(p_queue_id, p_partition || chr(31))
$$;

-- Returns the log that a request with an offset means: the ordered one, unless the partition has only the other.
CREATE OR REPLACE FUNCTION queen.log_one_log_named_v1(p_queue_id UUID, p_partition TEXT)
RETURNS SETOF queen.log_partitions
LANGUAGE sql STABLE
AS $$
    SELECT * FROM queen.log_logs_named_v1(p_queue_id, p_partition) LIMIT 1
$$;

-- Reports whether an id is that of an unordered partition or of one of its ranges.
CREATE OR REPLACE FUNCTION queen.log_unordered_v1(p_id UUID)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT get_byte(uuid_send(p_id), 6) = 143
$$;

-- Replaces the last six bytes of an id. It is not inlined, so that a statement which does not reach it pays little.
CREATE OR REPLACE FUNCTION queen.log_id_ending_v1(p_id UUID, p_hex TEXT)
RETURNS UUID
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE COST 1
AS $$
BEGIN
    RETURN left(p_id::pg_catalog.text, 24) || p_hex;
END
$$;

-- Returns the id of the partition that a cursor's id belongs to.
CREATE OR REPLACE FUNCTION queen.log_pid_v1(p_id UUID)
RETURNS UUID
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN queen.log_unordered_v1(p_id) THEN queen.log_id_ending_v1(p_id, '000000000000') ELSE p_id END
$$;

-- Returns the highest id that a cursor of a partition can have.
CREATE OR REPLACE FUNCTION queen.log_last_cursor_id_v1(p_pid UUID)
RETURNS UUID
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN queen.log_unordered_v1(p_pid) THEN queen.log_id_ending_v1(p_pid, 'ffffffffffff') ELSE p_pid END
$$;

-- Returns an id for a new partition with a stored name.
CREATE OR REPLACE FUNCTION queen.log_new_partition_id_v1(p_stored TEXT)
RETURNS UUID
LANGUAGE sql VOLATILE
AS $$
    SELECT CASE WHEN right(p_stored, 1) = chr(31) THEN queen.log_id_ending_v1(overlay(gen_random_uuid()::TEXT PLACING '8f' FROM 15)::UUID, '000000000000')
                ELSE gen_random_uuid() END
$$;

-- Returns a random id for a range. Its last digit is never 0, so it differs from that of the partition.
CREATE OR REPLACE FUNCTION queen.log_new_range_id_v1(p_pid UUID)
RETURNS UUID
LANGUAGE sql VOLATILE
AS $$
    SELECT queen.log_id_ending_v1(p_pid, right(gen_random_uuid()::TEXT, 11) || '1')
$$;
