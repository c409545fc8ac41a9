package app

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Database makes the database calls of the maintainer's small loops. It is safe for concurrent use.
type Database struct{ DB *pgdb.DB }

const (
	// pauseGrace is how long a pause is kept after its end, so that every broker sees it end.
	pauseGrace = 10 * time.Minute
	// One transaction deletes at most purgeRows pauses or shares, or reviews at most reviewRows cursors.
	purgeRows  = 5000
	reviewRows = 100
)

// PurgePauses deletes the pauses of all tenants that have ended (log_purge_pauses_v1).
func (d Database) PurgePauses(ctx context.Context) error {
	return d.repeat(ctx, "purge pauses", `SELECT queen.log_purge_pauses_v1($1, $2) = $2`, pauseGrace, purgeRows)
}

// PurgeShares deletes what idle shares have used of their limits (log_purge_shares_v1), one group after the other.
func (d Database) PurgeShares(ctx context.Context) error {
	var queue uuid.NullUUID
	var group *string
	for more := true; more; more = queue.Valid {
		err := sqlcall.ForAll(d.DB).Row(ctx, "purge shares", `SELECT * FROM queen.log_purge_shares_v1($1, $2, $3)`, []any{queue, group, purgeRows}, &queue, &group)
		if err != nil {
			return err
		}
	}
	return nil
}

// ReviewRanges moves the cursors of unordered messages that no claim has moved in time (log_review_overdue_v1).
func (d Database) ReviewRanges(ctx context.Context) error {
	return d.repeat(ctx, "review ranges", `SELECT queen.log_review_overdue_v1($1) = $1`, reviewRows)
}

// repeat runs a statement until it returns false.
func (d Database) repeat(ctx context.Context, name, statement string, args ...any) error {
	for more := true; more; {
		if err := sqlcall.ForAll(d.DB).Row(ctx, name, statement, args, &more); err != nil {
			return err
		}
	}
	return nil
}

// PurgePolls deletes the times of old polls (consumer_polls_purge_v1).
func (d Database) PurgePolls(ctx context.Context) error {
	return sqlcall.ForAll(d.DB).Row(ctx, "purge polls", `SELECT FROM queen.consumer_polls_purge_v1()`, nil)
}

// CompleteSuspensions waits for the open writers of all tenants whose suspension is unfinished
// (tenants_complete_suspensions_v1). A transaction that stays open is no error.
func (d Database) CompleteSuspensions(ctx context.Context, wait time.Duration) error {
	return sqlcall.ForAll(d.DB).Row(ctx, "complete suspensions", `SELECT queen.tenants_complete_suspensions_v1($1)`, []any{wait.Milliseconds()}, nil)
}
