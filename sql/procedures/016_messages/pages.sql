-- The paging helpers that the listings share.
--
-- A page starts at an offset or after a page token. The token is the "next" member of the previous
-- page and contains the sort key of its last row, so paging is not disturbed by concurrent writes and
-- deletes. "next" is present only if more rows follow.
--
-- Locks: none.

-- Builds a page from up to p_limit + 1 rows. If the extra row is present, "next" is the page
-- token.
CREATE OR REPLACE FUNCTION queen.page_v1(p_key TEXT, p_rows JSONB[], p_marks TEXT[], p_limit BIGINT)
RETURNS JSONB
LANGUAGE sql IMMUTABLE
AS $$
    SELECT jsonb_build_object(p_key, COALESCE(to_jsonb(p_rows[:p_limit::INT]), '[]'))
        || CASE WHEN cardinality(p_rows) > p_limit AND p_limit > 0 THEN jsonb_build_object('next', p_marks[p_limit::INT]) ELSE '{}' END
$$;

-- Builds a row's page token from its timestamp and a tie-breaker.
CREATE OR REPLACE FUNCTION queen.page_mark_v1(p_at TIMESTAMPTZ, p_rest TEXT)
RETURNS TEXT
LANGUAGE sql STABLE
AS $$
    SELECT (extract(EPOCH FROM p_at) * 1000000)::BIGINT || '.' || p_rest
$$;

-- Returns the timestamp of a page token, or NULL if there is no token. The tie-breaker must match
-- the pattern p_rest, in which UUID stands for any UUID. An invalid token raises QB001, the
-- SQLSTATE of all rejected read requests.
CREATE OR REPLACE FUNCTION queen.page_mark_at_v1(p_mark TEXT, p_rest TEXT)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    IF p_mark !~ ('^[0-9]{1,16}\.' || replace(p_rest, 'UUID', '[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}') || '$') THEN
        RAISE EXCEPTION 'after must be the "next" of an earlier page' USING ERRCODE = 'QB001';
    END IF;
    RETURN 'epoch'::TIMESTAMPTZ + split_part(p_mark, '.', 1)::BIGINT * INTERVAL '1 microsecond';
END
$$;

-- Returns the tie-breaker of a page token.
CREATE OR REPLACE FUNCTION queen.page_mark_rest_v1(p_mark TEXT)
RETURNS TEXT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT substr(p_mark, strpos(p_mark, '.') + 1)
$$;
