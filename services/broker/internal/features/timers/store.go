package timers

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// Database calls the procedures for timers and schedules.
type Database struct{ DB *pgdb.DB }

func (s *Schedules) database() Database { return Database{s.KeysDB.DB} }

// RequestError is the error of timer operations that were rejected as invalid. Nothing was
// written.
type RequestError struct {
	Text  string // names the operation and what is wrong with it
	Hint  string // describes valid input; may be empty
	cause error
}

// Error implements error.
func (e *RequestError) Error() string { return e.Text }

// Unwrap returns the database error.
func (e *RequestError) Unwrap() error { return e.cause }

// TimersApply atomically schedules, reschedules and cancels one tenant's timers
// (log_timers_apply_v1). ops is a JSON array, and producerSub is the authenticated caller or "".
// Invalid operations return *TimersRequestError.
func (d Database) TimersApply(ctx context.Context, tenant uuid.UUID, producerSub string, ops json.RawMessage) (store.TimersApplied, error) {
	var text []byte
	caller := sqlcall.For(d.DB, tenant).Yielding().ConfirmedIf(func() bool {
		return bytes.Contains(text, []byte(`"absent"`)) || bytes.Contains(text, []byte(`"too_late"`))
	})
	err := caller.Row(ctx, "timer operations", `SELECT queen.log_timers_apply_v1($1, $2, $3)`, []any{[]byte(ops), tenant, producerSub}, &text)
	if err != nil {
		return store.TimersApplied{}, timersError(err)
	}
	return store.ParseTimersApplied(text)
}

// timersError converts a validation error to *TimersRequestError and returns other errors unchanged.
func timersError(err error) error {
	var pg *pgconn.PgError
	switch {
	case !errors.As(err, &pg):
		return err
	case pg.Code == "22023": // raised by the procedure or by the base64 decoder
		return &RequestError{Text: pg.Message, Hint: pg.Hint, cause: err}
	case sqlcall.UnstorableJSON(err):
		return &RequestError{Text: "QTIMER the operations cannot be read as JSON: " + pg.Message, cause: err}
	}
	return err
}

// TimerPeek returns one timer with its payload (log_timers_peek_v1). If there is none, "found" is
// false.
func (d Database) TimerPeek(ctx context.Context, tenant uuid.UUID, queue, key string) (json.RawMessage, error) {
	return sqlcall.For(d.DB, tenant).JSON(ctx, "peek timer", `SELECT queen.log_timers_peek_v1($1, $2, $3)`, tenant, queue, key)
}

// TimersList returns one page of a queue's timers in key order, without payloads
// (log_timers_list_v1). A zero limit means 100.
func (d Database) TimersList(ctx context.Context, tenant uuid.UUID, queue, after string, limit int) (json.RawMessage, error) {
	var rows *int
	if limit != 0 {
		rows = &limit
	}
	out, err := sqlcall.For(d.DB, tenant).JSON(ctx, "list timers", `SELECT queen.log_timers_list_v1($1, $2, $3, $4)`, tenant, queue, after, rows)
	return out, timersError(err)
}

// TimersCount counts the timers of a queue whose keys begin with prefix
// (log_timers_count_v1).
func (d Database) TimersCount(ctx context.Context, tenant uuid.UUID, queue, prefix string) (n int64, err error) {
	err = sqlcall.For(d.DB, tenant).Row(ctx, "count timers", `SELECT queen.log_timers_count_v1($1, $2, $3)`, []any{tenant, queue, prefix}, &n)
	return n, timersError(err)
}

// TimerQueues returns a page of the queues that have timers, with their counts (log_timer_queues_v1).
func (d Database) TimerQueues(ctx context.Context, scope sqlcall.Scope, after string, limit int) (json.RawMessage, error) {
	return sqlcall.Within(d.DB, scope).JSON(ctx, "list timer queues", `SELECT queen.log_timer_queues_v1($1, $2, $3)`, scope.Tenant, after, limit)
}

// StuckTimers returns the stuck timers that were due first (log_timers_stuck_v1). An empty queue
// means all queues.
func (d Database) StuckTimers(ctx context.Context, scope sqlcall.Scope, queue string, limit int) (json.RawMessage, error) {
	return sqlcall.Within(d.DB, scope).JSON(ctx, "list stuck timers", `SELECT queen.log_timers_stuck_v1($1, $2, $3)`, scope.Tenant, queue, limit)
}
