package schema

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// These tables hold no data of a tenant, or only figures about it.
var tablesWithoutSuspension = regexp.MustCompile(`^queen\.(system_|worker_|spool|backlog_|scan_|(tenant_)?stats$|kv_usage$|log_writes$|partition_events$|` +
	`queue_lag_metrics$|queue_parked_replica$|retention_history$|suspended_tenants$|application_roles$)`)

// writersDuringSuspension may change the rows of a suspended tenant, for the given reason.
var writersDuringSuspension = map[string]string{
	"queen.kv_expire_step_v1":        "an expired key is invisible already",
	"queen.sqs_expire_dedup_v1":      "an expired deduplication id has no effect already",
	"queen.log_purge_pauses_v1":      "the pause has ended already",
	"queen.consumer_polls_purge_v1":  "old polls are only figures",
	"queen.traces_expire_v1":         "traces are only diagnostics",
	"queen.tenant_erase_step_v1":     "it erases",
	"queen.log_schedules_fire_v1":    "the same transaction has checked when it locked the schedules",
	"queen.log_schedule_seal_v1":     "the same transaction has checked when it locked the schedule",
	"queen.deleted_queues_remove_v1": "the queue was deleted before the suspension",
	"queen.copy_rows_v1":             "it only describes repairs",
	"queen.copy_reopen_sqs_v1":       "it restores rows that the tenant had",
}

// Invariant suspended-tenants: on every way to a write, some function checks.
func TestEveryWriterChecksForSuspension(t *testing.T) {
	t.Parallel()
	var (
		write = regexp.MustCompile(`(?:INSERT INTO|UPDATE|DELETE FROM) (queen\w*\.\w+)`)
		check = regexp.MustCompile(`require_active_|suspended_among_v1|register_writer_v1`)
		call  = regexp.MustCompile(`(queen\.\w+) ?\(`)
	)
	functions, _ := sqlTexts(t)
	called := map[string]bool{}
	// unchecked returns the calls from a function to a write without a check.
	var unchecked func(path ...string) []string
	unchecked = func(path ...string) []string {
		name := path[len(path)-1]
		if check.MatchString(functions[name]) || writersDuringSuspension[name] != "" || slices.Index(path, name) < len(path)-1 {
			return nil
		}
		for _, m := range write.FindAllStringSubmatch(functions[name], -1) {
			if !tablesWithoutSuspension.MatchString(m[1]) {
				return append(path, m[0])
			}
		}
		for _, m := range call.FindAllStringSubmatch(functions[name], -1) {
			if found := unchecked(append(path, m[1])...); found != nil {
				return found
			}
		}
		return nil
	}
	for name, text := range functions {
		for _, m := range call.FindAllStringSubmatch(text, -1) {
			called[m[1]] = called[m[1]] || m[1] != name
		}
	}
	services := strings.Join(goTexts(t), "\n")
	for name, text := range functions {
		if strings.HasPrefix(name, "queen.clock_repair_") {
			continue // a wrong time must be repaired while it is still recognisable
		}
		if strings.Contains(strings.ToUpper(text), "RETURNS TRIGGER") || called[name] && !strings.Contains(services, name+"(") {
			continue
		}
		if path := unchecked(name); path != nil {
			t.Errorf("no check for a suspended tenant in %s", strings.Join(path, " > "))
		}
	}
}
