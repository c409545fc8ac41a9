package store

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/cron"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// RepairGroupTimes repairs up to limit search watermarks and as many subscriptions that were written
// later than now (clock_repair_groups_v1). It returns their number and the database's time.
func (s *Store) RepairGroupTimes(ctx context.Context, limit int) (rows int, now time.Time, err error) {
	err = sqlcall.ForAll(s.db).Row(ctx, "repair the times of groups", `SELECT queen.clock_repair_groups_v1($1), clock_timestamp()`, []any{limit}, &rows, &now)
	return rows, now, err
}

// RepairDeadlines does the same for up to limit each of cursors, schedules, timers, dead letters, usages and SQS messages,
// and reads whole tables to find them. The due times of timers and the times of dead letters never move
// to before witness, the time on this machine. If that is zero, they stay. A failure in one table does
// not stop the others.
func (s *Store) RepairDeadlines(ctx context.Context, limit int, witness time.Time) (rows int, err error) {
	var at *time.Time
	if !witness.IsZero() {
		at = &witness
	}
	var cursors, schedules, timers, dead, usage, sqs int
	err = errors.Join(
		sqlcall.ForAll(s.db).Row(ctx, "repair the times of cursors", `SELECT queen.clock_repair_cursors_v1($1)`, []any{limit}, &cursors),
		s.repairSchedules(ctx, limit, &schedules),
		sqlcall.ForAll(s.db).Row(ctx, "repair the times of timers", `SELECT queen.clock_repair_timers_v1($1, $2)`, []any{limit, at}, &timers),
		sqlcall.ForAll(s.db).Row(ctx, "repair the times of dead letters", `SELECT queen.clock_repair_dead_letters_v1($1, $2)`, []any{limit, at}, &dead),
		sqlcall.ForAll(s.db).Row(ctx, "repair the times of usage", `SELECT queen.clock_repair_usage_v1($1)`, []any{limit}, &usage),
		sqlcall.ForAll(s.db).Row(ctx, "repair the times of SQS messages", `SELECT queen.clock_repair_sqs_v1($1)`, []any{limit}, &sqs),
	)
	return cursors + schedules + timers + dead + usage + sqs, err
}

func (s *Store) repairSchedules(ctx context.Context, limit int, repaired *int) error {
	return sqlcall.ForAll(s.db).Do(ctx, "repair the times of schedules", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, `SELECT r_cron, r_timezone, r_now FROM queen.clock_schedules_ahead_v1($1)`, limit)
		if err != nil {
			return err
		}
		var (
			text, zone      string
			now             time.Time
			texts, zones    []string
			firsts, seconds []time.Time
		)
		_, err = pgx.ForEachRow(rows, []any{&text, &zone, &now}, func() error {
			// A timing that this process cannot evaluate is left to another.
			if first, second, ok := nextInstants(text, zone, now); ok || text == "" {
				texts, zones, firsts, seconds = append(texts, text), append(zones, zone), append(firsts, first), append(seconds, second)
			}
			return nil
		})
		if err != nil || len(texts) == 0 {
			return err
		}
		return conn.QueryRow(ctx, `SELECT queen.clock_repair_schedules_v1($1, $2, $3, $4, $5)`, limit, texts, zones, firsts, seconds).Scan(repaired)
	})
}

// nextInstants returns the first two instants of a cron expression after now.
func nextInstants(text, zoneName string, now time.Time) (first, second time.Time, ok bool) {
	expression, parseErr := cron.Parse(text)
	zone, zoneErr := cron.Zone(zoneName)
	if parseErr != nil || zoneErr != nil {
		return first, second, false
	}
	first = expression.Next(now, zone)
	return first, expression.Next(first, zone), true
}
