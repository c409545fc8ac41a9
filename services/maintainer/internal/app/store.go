package app

import (
	"context"
	"time"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Database makes the database calls of the maintainer's small loops. It is safe for concurrent use.
type Database struct{ DB *pgdb.DB }

const (
	// pauseGrace is how long a pause is kept after its end, so that every broker sees it end.
	pauseGrace = 10 * time.Minute
	// pausePurgeRows is the number of pauses that one transaction deletes.
	pausePurgeRows = 5000
)

// PurgePauses deletes the pauses of all tenants that have ended (log_purge_pauses_v1).
func (d Database) PurgePauses(ctx context.Context) error {
	for deleted := pausePurgeRows; deleted == pausePurgeRows; {
		err := sqlcall.ForAll(d.DB).Row(ctx, "purge pauses", `SELECT queen.log_purge_pauses_v1($1, $2)`, []any{pauseGrace, pausePurgeRows}, &deleted)
		if err != nil {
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
