-- The rules for the headers of a message. The Go package headers applies the same ones.
--
-- Locks: none.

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
