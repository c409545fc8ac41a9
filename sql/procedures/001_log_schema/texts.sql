-- Limits on stored texts. Readers apply them too, because rows from before generation 7 exceed them.
--
-- Locks: none.

-- The byte limit of a page whose rows can be large. The first row is returned even if it exceeds
-- the limit.
CREATE OR REPLACE FUNCTION queen.page_bytes_v1()
RETURNS BIGINT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT 8388608::BIGINT
$$;

-- Returns the whole characters within the first p_bytes of a text, without fetching the rest of it.
CREATE OR REPLACE FUNCTION queen.text_start_v1(p_text TEXT, p_bytes INT)
RETURNS TEXT
LANGUAGE plpgsql STABLE STRICT PARALLEL SAFE
AS $$
DECLARE
    v_start BYTEA := convert_to(substr(p_text, 1, p_bytes), 'UTF8');
    v_end   INT := p_bytes;
BEGIN
    WHILE v_end < octet_length(v_start) LOOP
        EXIT WHEN get_byte(v_start, v_end) & 192 <> 128; -- a character begins here
        v_end := v_end - 1;
    END LOOP;
    RETURN convert_from(substr(v_start, 1, v_end), 'UTF8');
END
$$;

-- How much of a dead letter's error is kept. wire.MaxErrorBytes has the same value.
CREATE OR REPLACE FUNCTION queen.error_bytes_v1()
RETURNS INT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT 4096
$$;

-- Shortens the error of a dead letter. The planner inlines it, so a short error costs no call.
CREATE OR REPLACE FUNCTION queen.short_error_v1(p_error TEXT)
RETURNS TEXT
LANGUAGE sql STABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN octet_length(p_error) > queen.error_bytes_v1() THEN queen.text_start_v1(p_error, queen.error_bytes_v1()) ELSE p_error END
$$;

-- Returns a dead letter or a trace as a page lists it, and its size as text, in which jsonb writes
-- numbers out in full. If the zeros of its numbers make a row larger than a page, its data is left out.
-- Brokers store such data as {"$raw": ...} since generation 7.
CREATE OR REPLACE FUNCTION queen.page_row_v1(p_row JSONB, OUT r_row JSONB, OUT r_bytes BIGINT)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_text TEXT COLLATE "C" := p_row;
BEGIN
    r_row := p_row;
    r_bytes := octet_length(v_text);
    -- The binary size rules out zeros in strings, and the count of zeros rules out escapes.
    IF r_bytes > greatest(queen.page_bytes_v1(), 2 * pg_column_size(p_row)::BIGINT)
       AND r_bytes > 2 * octet_length(replace(v_text, '00000000', ''))::BIGINT THEN
        r_row := p_row || jsonb_build_object('data', NULL,
            'error', format('the data is not listed, because it has %s MiB with its numbers written out in full', r_bytes >> 20));
        -- r_bytes stays as it is and ends the page, because each such row takes long to measure.
    END IF;
END
$$;

-- The rules for the headers of a message. The Go package headers applies the same ones.

-- Returns why a value cannot be the headers of a message, or NULL if it can. NULL, the JSON null and
-- an empty object stand for no headers.
CREATE OR REPLACE FUNCTION queen.headers_fault_v1(p_headers JSONB)
RETURNS TEXT
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE
AS $$
BEGIN
    IF p_headers IS NULL OR jsonb_typeof(p_headers) = 'null' THEN
        RETURN NULL;
    ELSIF jsonb_typeof(p_headers) <> 'object' THEN
        RETURN 'headers must be an object of strings, such as {"source":"web"}';
    END IF;
    RETURN (
        SELECT CASE
            WHEN count(*) > 64 THEN 'headers has more than the 64 entries that are allowed'
            WHEN bool_or(h.key = '') THEN 'a name in headers is empty'
            WHEN bool_or(jsonb_typeof(h.value) <> 'string') THEN format('the value of the header %s must be a string',
                to_json(left(min(h.key) FILTER (WHERE jsonb_typeof(h.value) <> 'string'), 64)))
            WHEN sum(octet_length(h.key) + octet_length(h.value #>> '{}')) > 8192
                THEN 'the names and values of headers have more than the 8192 bytes that are allowed'
        END
        FROM jsonb_each(p_headers) AS h);
END
$$;
