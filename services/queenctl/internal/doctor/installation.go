package doctor

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/queenmq/queen/services/queenctl/internal/output"
)

// A query or a table beyond these limits is a finding. Small tables are often mostly dead rows.
const (
	maxQueryTime      = 15 * time.Minute
	minDeadRows       = 100_000
	maxDeadPercentage = 50
)

// firstStatisticsWait gives a maintainer that has just started the time for its first cycle.
const firstStatisticsWait = 3 * time.Second

func (e *exam) database(ctx context.Context) error {
	health, err := e.client.Health(ctx)
	if health.Database == "waiting for a synchronous standby" {
		e.add(Error, "Start the standby, or correct synchronous_standby_names on the primary. pg_stat_replication lists the connected standbys.",
			"Commits wait for a synchronous standby, so no write is confirmed.")
		return nil
	}
	if err != nil && health.Database != "" {
		e.add(Error, "Check that PostgreSQL runs and has free connections, and check the broker's PG_* variables. The broker's log has the error.",
			"The broker cannot reach its database.")
		return nil
	}
	return err
}

func (e *exam) spool(ctx context.Context) error {
	var spool struct{ Pending, Failed int64 }
	err := e.get(ctx, "/api/v1/status/buffers", &spool)
	if spool.Pending > 0 {
		e.add(Warning, "It drains when the database is reachable and push maintenance is off. Keep this broker and its disk until then.",
			"The broker's spool holds %s.", output.Counted(spool.Pending, "message"))
	}
	if spool.Failed > 0 {
		e.add(Warning, "Check the free space in FILE_BUFFER_DIR, and FILE_BUFFER_MAX_BYTES. Producers must send those messages again.",
			"The broker could not spool %s since it started.", output.Counted(spool.Failed, "message"))
	}
	return err
}

func (e *exam) maintenance(ctx context.Context) error {
	var modes struct{ MaintenanceMode, PopMaintenanceMode bool }
	err := e.get(ctx, "/api/v1/system/maintenance", &modes)
	if modes.MaintenanceMode {
		e.add(Error, "When the work is done, run `queenctl maintenance off`.", "Push maintenance is on, so no push reaches the database.")
	}
	if modes.PopMaintenanceMode {
		e.add(Error, "When the work is done, run `queenctl maintenance off --pop`.", "Pop maintenance is on, so nothing is delivered.")
	}
	return err
}

func (e *exam) switches(ctx context.Context) error {
	var state map[string]any
	for _, path := range []string{"/api/v1/system/kv-timers", "/api/v1/system/ephemeral"} {
		if err := e.get(ctx, path, &state); err != nil {
			return err
		}
	}
	for _, s := range []struct{ name, effect string }{
		{"kv", "key operations are rejected"},
		{"timersSchedule", "new timers and schedules are rejected"},
		{"timersFire", "no timer or schedule fires"},
	} {
		if state[s.name+"Enabled"] == false {
			e.add(Warning, fmt.Sprintf(`To switch it on, POST {%q:true} to /api/v1/system/kv-timers.`, s.name), "The switch %s is off, so %s.", s.name, s.effect)
		}
	}
	if state["ephemeralEnabled"] == false {
		e.add(Warning, `To switch them on, POST {"enabled":true} to /api/v1/system/ephemeral.`, "Ephemeral queues are switched off.")
	}
	return nil
}

func (e *exam) maintainer(ctx context.Context) error {
	const advice = "Start queen-maintainer, or read its log. Without it, retention deletes nothing and lists show old counts."
	for began := time.Now(); ; {
		var overview struct {
			Timestamp time.Time
			StatsAge  int64
		}
		if err := e.get(ctx, "/api/v1/resources/overview", &overview); err != nil {
			return err
		}
		e.now = overview.Timestamp
		switch age := time.Duration(overview.StatsAge) * time.Second; {
		case age > e.limits.Overdue:
			e.add(Warning, advice, "No maintainer has updated the statistics for %s.", output.Duration(age))
		case age < 0 && time.Since(began) < firstStatisticsWait:
			select {
			case <-time.After(firstStatisticsWait / 6):
			case <-ctx.Done():
			}
			continue
		case age < 0:
			e.add(Warning, advice, "No maintainer has run yet.")
		}
		return nil
	}
}

func (e *exam) postgres(ctx context.Context) error {
	var stats struct {
		DeadTuples []struct {
			Table          string
			DeadTuples     int64
			DeadPercentage float64
		}
		ActiveQueries []struct {
			PID                  int
			State, WaitEventType string
			Duration             float64
		}
	}
	err := e.get(ctx, "/api/v1/analytics/postgres-stats", &stats)
	for _, table := range stats.DeadTuples {
		if table.DeadTuples >= minDeadRows && table.DeadPercentage > maxDeadPercentage {
			e.add(Warning, "Check that autovacuum is on, and that no old transaction or replication slot blocks it.",
				"Table %s has %d dead rows, %.0f%% of all.", table.Table, table.DeadTuples, table.DeadPercentage)
		}
	}
	for _, q := range stats.ActiveQueries {
		end := fmt.Sprintf("It holds locks and blocks vacuum. Have its owner end it, or run SELECT pg_terminate_backend(%d).", q.PID)
		switch age := time.Duration(q.Duration * float64(time.Second)); {
		case strings.HasPrefix(q.State, "idle in transaction") && age > e.limits.Overdue:
			e.add(Warning, end, "PostgreSQL session %d has been idle in a transaction for %s.", q.PID, output.Duration(age))
		case q.WaitEventType == "Lock" && age > e.limits.Overdue:
			e.add(Warning, fmt.Sprintf("Find the lock's holder with SELECT pg_blocking_pids(%d).", q.PID),
				"PostgreSQL session %d waits for a lock, in a query that began %s ago.", q.PID, output.Duration(age))
		case age > maxQueryTime:
			e.add(Warning, end, "PostgreSQL session %d has run one query for %s.", q.PID, output.Duration(age))
		}
	}
	return err
}

// metrics reports the states that only the broker's metrics show.
func (e *exam) metrics(ctx context.Context) error {
	var text []byte
	if err := e.get(ctx, "/metrics/prometheus", &text); err != nil {
		return err
	}
	gauges := map[string]int64{}
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 1 {
			name, _, _ := strings.Cut(fields[0], "{")
			value, _ := strconv.ParseFloat(fields[len(fields)-1], 64) // a comment counts as 0
			gauges[name] += int64(value)
		}
	}
	if n := gauges["queen_encryption_missing_keys"]; n > 0 {
		e.add(Error, "Put the current key into QUEEN_ENCRYPTION_KEY, and earlier ones into QUEEN_ENCRYPTION_OLD_KEYS.",
			"The broker lacks %s that stored data needs.", output.Counted(n, "encryption key"))
	}
	if n := gauges["queen_encryption_inactive_queues"]; n > 0 {
		e.add(Warning, "Set QUEEN_ENCRYPTION_KEY for brokers and sweepers.", "The broker has no key for %s with encryptionEnabled.", output.Counted(n, "queue"))
	}
	if n := gauges["queen_file_buffer_failed_files"]; n > 0 {
		e.add(Warning, "Look into the folder failed in FILE_BUFFER_DIR. The broker's log has the reason.", "The spool could not drain %s.", output.Counted(n, "file"))
	}
	if gauges["queen_db_login_failing"] > 0 {
		e.add(Error, "Update the broker's password or certificates. Its log has the reason.",
			"New logins to the database fail, so the broker depends on its open connections.")
	}
	if gauges["queen_db_durability_off"] > 0 {
		e.report.Notes = append(e.report.Notes, "PostgreSQL runs with fsync or synchronous_commit off, so a crash can lose confirmed messages.")
	}
	return nil
}
