package store

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// TimersRequestError is the error of timer operations that were rejected as invalid. Nothing was
// written.
type TimersRequestError struct {
	Text  string // names the operation and what is wrong with it
	Hint  string // describes valid input; may be empty
	cause error
}

// Error implements error.
func (e *TimersRequestError) Error() string { return e.Text }

// Unwrap returns the database error.
func (e *TimersRequestError) Unwrap() error { return e.cause }

// TimersApplied is the outcome of timer operations.
type TimersApplied struct {
	Results json.RawMessage // an array, by position
	// Next is the earliest delivery time among the scheduled timers, or zero if there are none. The
	// broker uses it to wake a sweeper.
	Next time.Time
	// Statuses holds the status of each result: scheduled, rescheduled, cancelled, absent or
	// too_late.
	Statuses []string
}

// TimersApply atomically schedules, reschedules and cancels one tenant's timers
// (log_timers_apply_v1). ops is a JSON array, and producerSub is the authenticated caller or "".
// Invalid operations return *TimersRequestError.
func (s *Store) TimersApply(ctx context.Context, tenant uuid.UUID, producerSub string, ops json.RawMessage) (TimersApplied, error) {
	var text []byte
	caller := sqlcall.For(s.db, tenant).ConfirmedIf(func() bool {
		return bytes.Contains(text, []byte(`"absent"`)) || bytes.Contains(text, []byte(`"too_late"`))
	})
	err := caller.Row(ctx, "timer operations", `SELECT queen.log_timers_apply_v1($1, $2, $3)`, []any{[]byte(ops), tenant, producerSub}, &text)
	if err != nil {
		return TimersApplied{}, timersError(err)
	}
	return ParseTimersApplied(text)
}

// ParseTimersApplied extracts the statuses and the earliest delivery time from the results.
func ParseTimersApplied(text []byte) (TimersApplied, error) {
	var results []struct {
		Status    string    `json:"status"`
		DeliverAt time.Time `json:"deliverAt"` // scheduled and rescheduled only
	}
	if err := json.Unmarshal(text, &results); err != nil {
		return TimersApplied{}, fmt.Errorf("timer operations: %w: %w", sqlcall.ErrUnreadable, err)
	}
	out := TimersApplied{Results: text, Statuses: make([]string, len(results))}
	for i, r := range results {
		out.Statuses[i] = r.Status
		if at := r.DeliverAt; !at.IsZero() && (out.Next.IsZero() || at.Before(out.Next)) {
			out.Next = at
		}
	}
	return out, nil
}

// timersError converts a validation error to *TimersRequestError and returns other errors unchanged.
func timersError(err error) error {
	var pg *pgconn.PgError
	switch {
	case !errors.As(err, &pg):
		return err
	case pg.Code == "22023": // raised by the procedure or by the base64 decoder
		return &TimersRequestError{Text: pg.Message, Hint: pg.Hint, cause: err}
	case sqlcall.UnstorableJSON(err):
		return &TimersRequestError{Text: "QTIMER the operations cannot be read as JSON: " + pg.Message, cause: err}
	}
	return err
}

// TimerPeek returns one timer with its payload (log_timers_peek_v1). If there is none, "found" is
// false.
func (s *Store) TimerPeek(ctx context.Context, tenant uuid.UUID, queue, key string) (json.RawMessage, error) {
	return sqlcall.For(s.db, tenant).JSON(ctx, "peek timer", `SELECT queen.log_timers_peek_v1($1, $2, $3)`, tenant, queue, key)
}

// TimersList returns one page of a queue's timers in key order, without payloads
// (log_timers_list_v1). A zero limit means 100.
func (s *Store) TimersList(ctx context.Context, tenant uuid.UUID, queue, after string, limit int) (json.RawMessage, error) {
	var rows *int
	if limit != 0 {
		rows = &limit
	}
	out, err := sqlcall.For(s.db, tenant).JSON(ctx, "list timers", `SELECT queen.log_timers_list_v1($1, $2, $3, $4)`, tenant, queue, after, rows)
	return out, timersError(err)
}

// TimersCount counts the timers of a queue whose keys begin with prefix
// (log_timers_count_v1).
func (s *Store) TimersCount(ctx context.Context, tenant uuid.UUID, queue, prefix string) (n int64, err error) {
	err = sqlcall.For(s.db, tenant).Row(ctx, "count timers", `SELECT queen.log_timers_count_v1($1, $2, $3)`, []any{tenant, queue, prefix}, &n)
	return n, timersError(err)
}

// TimerQueues returns a page of the queues that have timers, with their counts (log_timer_queues_v1).
func (s *Store) TimerQueues(ctx context.Context, scope sqlcall.Scope, after string, limit int) (json.RawMessage, error) {
	return sqlcall.Within(s.db, scope).JSON(ctx, "list timer queues", `SELECT queen.log_timer_queues_v1($1, $2, $3)`, scope.Tenant, after, limit)
}

// StuckTimers returns the stuck timers that were due first (log_timers_stuck_v1). An empty queue
// means all queues.
func (s *Store) StuckTimers(ctx context.Context, scope sqlcall.Scope, queue string, limit int) (json.RawMessage, error) {
	return sqlcall.Within(s.db, scope).JSON(ctx, "list stuck timers", `SELECT queen.log_timers_stuck_v1($1, $2, $3)`, scope.Tenant, queue, limit)
}
