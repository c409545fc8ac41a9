-- The record of the messages that a cursor has passed although no consumer completed them. Browsing
-- and waits read it, and an ack that completes messages does not write it.
--
-- Locks: only those of a SELECT.

-- Returns log_consumers.gaps for a cursor that goes on at p_next. The body is a single expression, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_gaps_after_v1(p_gaps INT8RANGE, p_committed BIGINT, p_next BIGINT)
RETURNS INT8RANGE
LANGUAGE sql IMMUTABLE
AS $$
    SELECT CASE WHEN p_next > p_committed + 1 THEN int8range(LEAST(lower(p_gaps), p_committed + 1), GREATEST(upper(p_gaps), p_next)) ELSE p_gaps END
$$;

-- Returns log_consumers.skipped for a new cursor, which has not completed the deleted messages either. The body is a single expression, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_skipped_at_start_v1(p_log_start BIGINT, p_committed BIGINT, p_reason TEXT)
RETURNS JSONB
LANGUAGE sql STABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN p_committed >= 0 THEN jsonb_build_array(jsonb_build_array(0, p_committed, p_reason)) END
$$;

-- Returns log_consumers.skipped after a cursor has moved from p_old to p_new without an ack. A move
-- backwards removes the messages that will be delivered again. Every claim rewrites the row, so the
-- number of ranges is limited, and the oldest are merged under the reason "unknown".
CREATE OR REPLACE FUNCTION queen.log_skipped_after_v1(p_skipped JSONB, p_old BIGINT, p_new BIGINT, p_reason TEXT)
RETURNS JSONB
LANGUAGE plpgsql STABLE PARALLEL SAFE
AS $$
DECLARE
    c_ranges CONSTANT INTEGER := 16;
    v_ranges JSONB := COALESCE(p_skipped, '[]');
BEGIN
    IF p_new <= p_old THEN
        WHILE (v_ranges -> -1 -> 0)::BIGINT > p_new LOOP
            v_ranges := v_ranges - (-1);
        END LOOP;
        RETURN CASE WHEN (v_ranges -> -1 -> 1)::BIGINT > p_new THEN jsonb_set(v_ranges, '{-1,1}', to_jsonb(p_new)) ELSE NULLIF(v_ranges, '[]') END;
    END IF;
    IF (v_ranges -> -1 -> 1)::BIGINT = p_old AND v_ranges -> -1 ->> 2 = p_reason THEN
        RETURN jsonb_set(v_ranges, '{-1,1}', to_jsonb(p_new));
    END IF;
    IF jsonb_array_length(v_ranges) >= c_ranges THEN
        v_ranges := jsonb_set(v_ranges - 0, '{0}', jsonb_build_array(v_ranges -> 0 -> 0, v_ranges -> 1 -> 1, 'unknown'));
    END IF;
    RETURN v_ranges || jsonb_build_array(jsonb_build_array(p_old + 1, p_new, p_reason));
END
$$;
