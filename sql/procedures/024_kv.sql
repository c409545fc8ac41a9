-- The key/value store: its tables and basic helpers. The other 024 files validate operations
-- (checks), run one operation (operations) and run a whole call (requests).
--
-- Locks, for all of these files: rows of queen.kv in ascending byte order of (namespace, key)
-- within one tenant. A call writes each key at most once, so the order is total. These locks come
-- first in a transaction: no row of queen.kv may be locked while a timer or log row is held
-- (invariant lock-order).

-- The following helpers accept every input. Their parameters are unnamed, because their signatures
-- are checked as lists of types.

-- (expiry, now): reports whether a row is visible to readers. A row is expired from the exact
-- instant of its expiry.
CREATE OR REPLACE FUNCTION queen.kv_live_v1(TIMESTAMPTZ, TIMESTAMPTZ)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT $1 IS NULL OR ($1 > $2) IS TRUE
$$;

-- (value, expiry, now): returns the value of a live counter, or 0 for anything else.
CREATE OR REPLACE FUNCTION queen.kv_num_v1(JSONB, TIMESTAMPTZ, TIMESTAMPTZ)
RETURNS NUMERIC
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN ($2 IS NULL OR ($2 > $3) IS TRUE) AND jsonb_typeof($1) = 'number' THEN $1::NUMERIC ELSE 0 END
$$;

-- (prefix): returns the exclusive upper bound, in byte order, of the strings that start with the
-- prefix, or NULL if there is none. U+10FFFF has no successor and is dropped; the successor of
-- U+D7FF is U+E000. The body is one expression so that it is inlined.
CREATE OR REPLACE FUNCTION queen.kv_prefix_end_v1(TEXT)
RETURNS TEXT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN rtrim($1, chr(1114111)) <> '' THEN
        left(rtrim($1, chr(1114111)), -1)
            || CASE ascii(right(rtrim($1, chr(1114111)), 1))
                WHEN 55295 THEN chr(57344) ELSE chr(ascii(right(rtrim($1, chr(1114111)), 1)) + 1) END
        END
$$;
