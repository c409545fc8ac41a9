-- Generation 8 to 9: what changes together with the procedures.

-- Functions that are gone, or whose signature has changed.
DROP FUNCTION IF EXISTS queen.application_restrict_v1(REGPROCEDURE);
DROP FUNCTION IF EXISTS queen.application_send_v1(queen.application_caller, TEXT, JSONB, TEXT, TEXT, JSONB, TIMESTAMPTZ);
DROP FUNCTION IF EXISTS queen.application_tenant_v1();
DROP FUNCTION IF EXISTS queen.configure_queue_v1(TEXT, JSONB, UUID);
DROP FUNCTION IF EXISTS queen.configure_queue_v2(TEXT, JSONB, UUID);
DROP FUNCTION IF EXISTS queen.consumer_polls_record_v1(UUID[], TEXT[], TEXT[], TEXT[], TEXT[], INTERVAL[]);
DROP FUNCTION IF EXISTS queen.delete_consumer_group_for_queue_v1(TEXT, TEXT, BOOLEAN, UUID);
DROP FUNCTION IF EXISTS queen.dlq_error_matches_v1(JSONB, TEXT, TEXT);
DROP FUNCTION IF EXISTS queen.get_overview_v1(UUID);
DROP FUNCTION IF EXISTS queen.get_prometheus_metrics_v1(INTEGER);
DROP FUNCTION IF EXISTS queen.grant_application(TEXT, UUID, TEXT[]);
DROP FUNCTION IF EXISTS queen.group_lag_page_v1(UUID, INTEGER, INTEGER);
DROP FUNCTION IF EXISTS queen.kv_ver_v1(BIGINT, TIMESTAMPTZ, TIMESTAMPTZ);
DROP FUNCTION IF EXISTS queen.list_queues_v1(UUID, BOOLEAN);
DROP FUNCTION IF EXISTS queen.log_ack_at_v1(UUID, TEXT, TEXT, BIGINT, BOOLEAN, INTEGER, BOOLEAN, BOOLEAN, JSONB);
DROP FUNCTION IF EXISTS queen.log_ack_completed_v1(UUID, TEXT, TEXT, BYTEA);
DROP FUNCTION IF EXISTS queen.log_ack_decide_v1(UUID, TEXT, TEXT, BYTEA[], TEXT[], BIGINT, BIGINT, BIGINT[]);
DROP FUNCTION IF EXISTS queen.log_ack_decide_v2(UUID, TEXT, TEXT, BYTEA[], TEXT[], BIGINT[], INT8RANGE, BYTEA, BIGINT, BIGINT, BIGINT[], INTEGER[],
    TEXT[]);
DROP FUNCTION IF EXISTS queen.log_ack_refresh_v1(UUID, BIGINT, BIGINT, BYTEA[], BIGINT, BIGINT[]);
DROP FUNCTION IF EXISTS queen.log_ack_seek_v1(UUID, TEXT, TEXT, BYTEA[]);
DROP FUNCTION IF EXISTS queen.log_allowance_v1(UUID, UUID, TEXT);
DROP FUNCTION IF EXISTS queen.log_claim_lease_v1(TID[], BIGINT[], BIGINT[], INTEGER[], INTEGER[], INTEGER[], BOOLEAN[], TEXT[], INTEGER[], BOOLEAN,
    BOOLEAN, TIMESTAMPTZ);
DROP FUNCTION IF EXISTS queen.log_claim_lease_v2(TID[], BIGINT[], BIGINT[], INTEGER[], INTEGER[], INTEGER[], BOOLEAN[], TIMESTAMPTZ[], TEXT[], INTEGER[],
    BOOLEAN, BOOLEAN, TIMESTAMPTZ);
DROP FUNCTION IF EXISTS queen.log_claim_scan_v1(queen.queues, TEXT, UUID[], TEXT[], INTEGER, INTEGER, BOOLEAN[], BOOLEAN, TIMESTAMPTZ);
DROP FUNCTION IF EXISTS queen.log_claim_start_v1(queen.queues, UUID, BIGINT, TEXT, BOOLEAN, BOOLEAN, TIMESTAMPTZ);
DROP FUNCTION IF EXISTS queen.log_claim_v1(TEXT, UUID[], UUID, TEXT[], TEXT[], INTEGER[], BIGINT[], INTEGER[], BOOLEAN[], BOOLEAN, INTEGER, BOOLEAN,
    TEXT, TEXT, BOOLEAN);
DROP FUNCTION IF EXISTS queen.log_claim_v2(queen.queues, TEXT, UUID[], TEXT[], TEXT[], INTEGER[], BIGINT[], INTEGER[], BOOLEAN[], BOOLEAN, INTEGER,
    BOOLEAN, TEXT, TEXT, BOOLEAN);
DROP FUNCTION IF EXISTS queen.log_clear_has_pauses_v1(UUID);
DROP FUNCTION IF EXISTS queen.log_create_partitions_v1(UUID[], TEXT[], TEXT[], UUID[], BOOLEAN);
DROP FUNCTION IF EXISTS queen.log_cursor_figures_v1();
DROP FUNCTION IF EXISTS queen.log_cursor_lag_v1(BIGINT, BIGINT, BIGINT);
DROP FUNCTION IF EXISTS queen.log_dlq_find_v1(UUID, UUID, TEXT, UUID);
DROP FUNCTION IF EXISTS queen.log_fetch_positions_v1(UUID[], TEXT[], TEXT[], BIGINT[]);
DROP FUNCTION IF EXISTS queen.log_fetch_v1(UUID, TEXT[], TEXT[], BIGINT[], BIGINT[], INTEGER, BIGINT, BIGINT, INTEGER);
DROP FUNCTION IF EXISTS queen.log_group_replays_v1(UUID, BIGINT);
DROP FUNCTION IF EXISTS queen.log_handover_v1(UUID[], TEXT[], BIGINT[], TEXT[], INTEGER[], TEXT[], BIGINT[], INTEGER[], BIGINT[], TIMESTAMPTZ[],
    BOOLEAN[]);
DROP FUNCTION IF EXISTS queen.log_held_until_v1(UUID, BOOLEAN, TEXT, TEXT, queen.log_consumers);
DROP FUNCTION IF EXISTS queen.log_hotlist_recent_v1(UUID[], TEXT[], TEXT[], INTEGER, INTEGER);
DROP FUNCTION IF EXISTS queen.log_hotlist_watch_v1(UUID[], TEXT[], TEXT[], INTEGER, INTEGER, INTEGER[], TEXT[]);
DROP FUNCTION IF EXISTS queen.log_lagging_cursors_v1(UUID, TIMESTAMPTZ);
DROP FUNCTION IF EXISTS queen.log_lane_figures_v1(BIGINT, BIGINT, BIGINT);
DROP FUNCTION IF EXISTS queen.log_lane_progress_v1(UUID);
DROP FUNCTION IF EXISTS queen.log_lane_v1(UUID, TEXT, TEXT, INTEGER, UUID, INTEGER);
DROP FUNCTION IF EXISTS queen.log_lanes_pending_v1(UUID[], TEXT[], TEXT[], TEXT[]);
DROP FUNCTION IF EXISTS queen.log_limit_cursor_wait_v1();
DROP FUNCTION IF EXISTS queen.log_limited_until_v1(UUID, TEXT, TIMESTAMPTZ);
DROP FUNCTION IF EXISTS queen.log_message_progress_v2(BOOLEAN, UUID, BIGINT, BIGINT, BIGINT, BOOLEAN, BIGINT[]);
DROP FUNCTION IF EXISTS queen.log_next_written_v1(UUID, BIGINT);
DROP FUNCTION IF EXISTS queen.log_not_pending_v1(UUID, TEXT, BIGINT);
DROP FUNCTION IF EXISTS queen.log_partition_conflates_v1(UUID, TEXT);
DROP FUNCTION IF EXISTS queen.log_pauses_of_v1(UUID, BOOLEAN, TEXT, TIMESTAMPTZ);
DROP FUNCTION IF EXISTS queen.log_pop_conflates_v1(UUID, UUID, TEXT);
DROP FUNCTION IF EXISTS queen.log_pop_known_v1(UUID, TIMESTAMPTZ, UUID[], TIMESTAMPTZ[]);
DROP FUNCTION IF EXISTS queen.log_pop_lanes_v1(UUID[], TEXT, INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, BOOLEAN, BOOLEAN);
DROP FUNCTION IF EXISTS queen.log_pop_list_v2(TEXT, TEXT, TEXT[], INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, BOOLEAN, UUID, UUID[],
    TIMESTAMPTZ[], BIGINT, INTEGER, BOOLEAN);
DROP FUNCTION IF EXISTS queen.log_pop_max_bytes();
DROP FUNCTION IF EXISTS queen.log_pop_multi_v1(UUID, TEXT, TEXT, TEXT[], INTEGER[], INTEGER[], TEXT[], BIGINT[], BOOLEAN[], BOOLEAN, UUID[], BIGINT[],
    TIMESTAMPTZ[], BOOLEAN);
DROP FUNCTION IF EXISTS queen.log_pop_pack_v1(UUID[], TEXT, INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, UUID[], BIGINT[], TIMESTAMPTZ[]);
DROP FUNCTION IF EXISTS queen.log_pop_queues_v1(UUID[], TEXT, INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, BOOLEAN);
DROP FUNCTION IF EXISTS queen.log_pop_ready_v1(UUID[], TEXT, TIMESTAMPTZ, BOOLEAN);
DROP FUNCTION IF EXISTS queen.log_pop_span_set_v1(UUID, TEXT, TEXT[], INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, BOOLEAN, TIMESTAMPTZ[],
    UUID[]);
DROP FUNCTION IF EXISTS queen.log_pop_span_v1(TEXT, TEXT, TEXT[], INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, BOOLEAN, UUID, BIGINT,
    TIMESTAMPTZ[], UUID[]);
DROP FUNCTION IF EXISTS queen.log_pop_waited_v1();
DROP FUNCTION IF EXISTS queen.log_position_fault_v1(TEXT, BIGINT, BOOLEAN, TEXT, TIMESTAMPTZ, BIGINT, BIGINT, BIGINT);
DROP FUNCTION IF EXISTS queen.log_purge_rows_v1(TEXT, UUID[], TIMESTAMPTZ);
DROP FUNCTION IF EXISTS queen.log_purged_span_v1(UUID, BIGINT, BIGINT);
DROP FUNCTION IF EXISTS queen.log_queue_lanes_all_v1(UUID);
DROP FUNCTION IF EXISTS queen.log_queue_segments_all_v1(UUID);
DROP FUNCTION IF EXISTS queen.log_readers_v1(UUID, UUID);
DROP FUNCTION IF EXISTS queen.log_readers_v2(UUID, UUID);
DROP FUNCTION IF EXISTS queen.log_resolve_partitions_v1(UUID[], TEXT[], TEXT[], UUID[], BOOLEAN);
DROP FUNCTION IF EXISTS queen.log_resolve_writable_v1(UUID[], TEXT[], TEXT[], UUID[], BYTEA[]);
DROP FUNCTION IF EXISTS queen.log_retention_plan_v1();
DROP FUNCTION IF EXISTS queen.log_retries_above_v1(JSONB, BIGINT);
DROP FUNCTION IF EXISTS queen.log_search_scope_v1(UUID, BOOLEAN, TEXT, TIMESTAMPTZ);
DROP FUNCTION IF EXISTS queen.log_set_limits_v1(UUID, TEXT, TEXT, DOUBLE PRECISION, INTEGER, DOUBLE PRECISION, INTEGER);
DROP FUNCTION IF EXISTS queen.log_spend_v1(TEXT, JSONB, TIMESTAMPTZ);
DROP FUNCTION IF EXISTS queen.log_staged_oldest_v1(SMALLINT[], INTEGER, UUID[], TEXT[], TEXT[]);
DROP FUNCTION IF EXISTS queen.log_staged_rows_v1(SMALLINT, UUID[], TEXT[], TEXT[]);
DROP FUNCTION IF EXISTS queen.log_stuck_names_v1(UUID, TEXT, TEXT, TEXT, TEXT, BIGINT);
DROP FUNCTION IF EXISTS queen.log_subscribe_v1(UUID, UUID, TEXT, TEXT, TEXT, BOOLEAN);
DROP FUNCTION IF EXISTS queen.log_timers_claim_v1(SMALLINT[], TIMESTAMPTZ, INTEGER, INTEGER, INTEGER);
DROP FUNCTION IF EXISTS queen.log_timers_lanes_v1(UUID[], TEXT[], TEXT[]);
DROP FUNCTION IF EXISTS queen.log_unheld_pending_v1(UUID, BOOLEAN, TEXT, TIMESTAMPTZ, TIMESTAMPTZ);
DROP FUNCTION IF EXISTS queen.log_unread_v1(UUID, TIMESTAMPTZ, UUID[], TEXT[], BIGINT[]);
DROP FUNCTION IF EXISTS queen.log_wait_states_v1(UUID[], TEXT[], UUID[], BIGINT[], BIGINT[]);
DROP FUNCTION IF EXISTS queen.queue_default_columns_v1(JSONB);
DROP FUNCTION IF EXISTS queen.queue_option_list_v1();
DROP FUNCTION IF EXISTS queen.queue_options_with_flags_v1(JSONB);
DROP FUNCTION IF EXISTS queen.queue_rates_v1(INTEGER);
DROP FUNCTION IF EXISTS queen.queue_settings_v1(TEXT, UUID);
DROP FUNCTION IF EXISTS queen.queue_switched_off_v1(queen.queues, JSONB);
DROP FUNCTION IF EXISTS queen.queue_switched_on_v1(queen.queues, queen.queues, TEXT[]);
DROP FUNCTION IF EXISTS queen.send(TEXT, JSONB, TEXT, TEXT, JSONB, TIMESTAMPTZ);
DROP FUNCTION IF EXISTS queen.spool_check_fence_v1(BIGINT);
DROP FUNCTION IF EXISTS queen.spool_recent_start_v1(UUID, TEXT, TEXT, DOUBLE PRECISION);
DROP FUNCTION IF EXISTS queen.sqs_options_v1(queen.queues);
DROP FUNCTION IF EXISTS queen.sqs_partition_backlog_v1(UUID, BIGINT, BIGINT, BIGINT, TEXT[], TIMESTAMPTZ[]);
DROP FUNCTION IF EXISTS queen.sqs_status_ranges_v1(UUID, BIGINT, BIGINT, TEXT, BIGINT);
DROP FUNCTION IF EXISTS queen.streams_ack_element_v1(UUID, JSONB);
DROP FUNCTION IF EXISTS queen.streams_ack_v1(UUID, TEXT, TEXT, JSONB, BOOLEAN);
DROP FUNCTION IF EXISTS queen.streams_push_sinks_v1(UUID, JSONB);
DROP FUNCTION IF EXISTS queen.streams_reject_v1(TEXT, TEXT);

SELECT queen.grant_added_table_v1(t.r_table::regclass, t.r_changes) FROM queen.runtime_tables_v1() AS t
WHERE t.r_table IN ('queen.encrypting_names', 'queen.log_share_limits');

-- Before generation 9, retryDelay and maxSize applied only together with a flag. This sets those without it to 0, so that
-- no queue changes its behaviour, and only then gives new queues a delay. The new functions give the converted values their
-- meaning. It comes at the end, because it holds ACCESS EXCLUSIVE on queues until the commit.
DO $$
DECLARE
    v_tenant  UUID;
    v_options JSONB;
    v_shared  JSONB;
    v_all     JSONB;
BEGIN
    IF NOT EXISTS (
        SELECT FROM pg_catalog.pg_attrdef AS d JOIN pg_catalog.pg_attribute AS a ON a.attrelid = d.adrelid AND a.attnum = d.adnum
        WHERE d.adrelid = 'queen.queues'::regclass AND a.attname = 'retry_delay' AND pg_catalog.pg_get_expr(d.adbin, d.adrelid) = '1000'
    ) THEN
        RETURN;
    END IF;
    ALTER TABLE queen.queues ALTER retry_limit SET DEFAULT 10, ALTER retry_delay SET DEFAULT 2000, ALTER retry_backoff SET DEFAULT 2;
    UPDATE queen.queues
    SET retry_delay = CASE WHEN retry_delay_active THEN retry_delay ELSE 0 END, max_queue_size = CASE WHEN max_size_active THEN max_queue_size ELSE 0 END;

    v_shared := (queen.queue_defaults_v1(NULL)).r_options;
    FOR v_tenant, v_options IN SELECT d.tenant_id, d.options FROM queen.queue_defaults AS d UNION ALL SELECT NULL, v_shared LOOP
        -- A tenant's value did not take the installation's flag, and a delay of 1000 did not imply its own.
        v_all := v_shared - CASE WHEN v_options ? 'retryDelay' THEN 'retryDelayActive' ELSE '' END
            - CASE WHEN v_options ? 'maxSize' THEN 'maxSizeActive' ELSE '' END || v_options;
        v_options := queen.queue_options_without_flags_v1((v_options - 'ttl')
            || CASE WHEN v_options ?| '{retryDelay,retryDelayActive}' THEN jsonb_build_object('retryDelay', COALESCE(v_all -> 'retryDelay', '1000'),
                   'retryDelayActive', COALESCE(v_all -> 'retryDelayActive', to_jsonb(v_all -> 'retryDelay' <> '1000'))) ELSE '{}' END
            || CASE WHEN v_options ? 'maxSizeActive' THEN jsonb_build_object('maxSize', COALESCE(v_all -> 'maxSize', '0')) ELSE '{}' END);
        UPDATE queen.queue_defaults AS d SET options = v_options, columns = queen.queue_columns_v1(v_options) WHERE d.tenant_id = v_tenant;
        UPDATE queen.system_state AS s SET value = jsonb_build_object('options', v_options, 'columns', queen.queue_columns_v1(v_options))
        WHERE s.key = 'queue_defaults' AND v_tenant IS NULL;
    END LOOP;
END
$$;

-- trg_partitions_deleted_segments now deletes the cursors too. A round locks partitions before cursors, so this does the same.
DO $$
DECLARE
    v_name NAME := (
        SELECT c.conname FROM pg_catalog.pg_constraint AS c
        WHERE c.conrelid = 'queen.log_consumers'::regclass AND c.confrelid = 'queen.log_partitions'::regclass LIMIT 1);
BEGIN
    IF v_name IS NOT NULL THEN
        LOCK TABLE queen.log_partitions, queen.log_consumers;
        EXECUTE format('ALTER TABLE queen.log_consumers DROP CONSTRAINT %I', v_name);
    END IF;
END
$$;

-- idx_queues_max_size replaces it, and the functions of generation 8 needed it until now.
DROP INDEX IF EXISTS queen.idx_queues_bounded;
