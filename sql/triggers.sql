-- The triggers. They come last, because they need their functions, and apart from those, because creating one
-- blocks the writers of its table until the commit. The services skip a trigger that exists, so a migration must drop
-- one whose definition has changed. A new function body takes effect without that.

-- Deletions in the log.
CREATE OR REPLACE TRIGGER trg_partitions_deleted_segments AFTER DELETE ON queen.log_partitions
    REFERENCING OLD TABLE AS deleted FOR EACH STATEMENT EXECUTE FUNCTION queen.log_delete_segments_v1();
CREATE OR REPLACE TRIGGER trg_segments_deleted_key AFTER DELETE ON queen.log_segments
    FOR EACH ROW WHEN (OLD.key_id IS NOT NULL) EXECUTE FUNCTION queen.log_forget_segment_key_v1();

-- Changes that waiting pops must notice.
CREATE OR REPLACE TRIGGER trg_queue_changed AFTER UPDATE OF tenant_id, delayed_processing, window_buffer ON queen.queues
    FOR EACH ROW WHEN (OLD.tenant_id <> NEW.tenant_id OR OLD.delayed_processing IS DISTINCT FROM NEW.delayed_processing
                       OR OLD.window_buffer IS DISTINCT FROM NEW.window_buffer)
    EXECUTE FUNCTION queen.log_record_change_v1();
CREATE OR REPLACE TRIGGER trg_group_changed AFTER UPDATE OF moved_at OR DELETE ON queen.consumer_groups_metadata
    FOR EACH ROW EXECUTE FUNCTION queen.log_record_change_v1();

-- The causes of dead letters.
CREATE OR REPLACE TRIGGER trg_dlq_cause BEFORE INSERT OR UPDATE OF error ON queen.log_dlq
    FOR EACH ROW EXECUTE FUNCTION queen.log_dlq_set_cause_v1();

-- Metrics. With transition tables, cascades and cleanup are counted like any other deletion.
CREATE OR REPLACE TRIGGER trg_partitions_created_counter AFTER INSERT ON queen.log_partitions
    REFERENCING NEW TABLE AS created FOR EACH STATEMENT EXECUTE FUNCTION queen.count_partitions_created_v1();
CREATE OR REPLACE TRIGGER trg_partitions_deleted_counter AFTER DELETE ON queen.log_partitions
    REFERENCING OLD TABLE AS deleted FOR EACH STATEMENT EXECUTE FUNCTION queen.count_partitions_deleted_v1();
CREATE OR REPLACE TRIGGER trg_worker_metrics_summary AFTER INSERT ON queen.worker_metrics
    REFERENCING NEW TABLE AS added FOR EACH STATEMENT EXECUTE FUNCTION queen.fold_worker_metrics_v1();

-- Rows that the sweepers' scans may have passed already.
CREATE OR REPLACE TRIGGER trg_tenant_resumed AFTER DELETE ON queen.suspended_tenants
    FOR EACH ROW EXECUTE FUNCTION queen.tenant_resumed_v1();
CREATE OR REPLACE TRIGGER trg_overdue_row AFTER INSERT OR UPDATE ON queen.log_timers
    FOR EACH ROW WHEN (NEW.visible_at < clock_timestamp() - INTERVAL '1 second') EXECUTE FUNCTION queen.overdue_row_written_v1();
CREATE OR REPLACE TRIGGER trg_overdue_row AFTER INSERT OR UPDATE ON queen.log_schedules
    FOR EACH ROW WHEN (NEW.visible_at < clock_timestamp() - INTERVAL '1 second') EXECUTE FUNCTION queen.overdue_row_written_v1();
CREATE OR REPLACE TRIGGER trg_overdue_row AFTER INSERT OR UPDATE ON queen.log_staged_delayed
    FOR EACH ROW WHEN (NEW.deliver_at < clock_timestamp() - INTERVAL '1 second') EXECUTE FUNCTION queen.overdue_row_written_v1();

-- The grants of an erased tenant.
CREATE OR REPLACE TRIGGER trg_tenant_erased_grants AFTER UPDATE OF state ON queen.suspended_tenants
    FOR EACH ROW WHEN (OLD.state = 'erasing' AND NEW.state = 'erased') EXECUTE FUNCTION queen.application_erase_grants_v1();
