package watch

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Database makes the database calls of a Watch. It is safe for concurrent use.
type Database struct{ DB *pgdb.DB }

// groupLagPage is the number of partitions per statement. It keeps each statement short.
const groupLagPage = 50_000

// QueueBacklog holds a queue's statistics from the last refresh.
type QueueBacklog struct {
	Queue                string
	Partitions           int64
	Pending, Processing  int64 // messages
	RetainedBytes        int64
	OldestPendingSeconds float64
}

// QueueBacklogs returns the refreshed statistics of the queues (queue_backlogs_v1). The maxQueues
// oldest queues are reported by name, and the rest are summed as the queue Other.
func (d Database) QueueBacklogs(ctx context.Context, maxQueues int) ([]QueueBacklog, error) {
	return sqlcall.Rows[QueueBacklog](ctx, sqlcall.ForAll(d.DB), "read backlogs",
		`SELECT r_queue, r_partitions, r_pending, r_processing, r_retained_bytes, r_oldest_pending_sec FROM queen.queue_backlogs_v1($1)`, maxQueues)
}

// GroupLag is what a consumer group has yet to consume in a queue.
type GroupLag struct {
	Queue, Group string
	Messages     int64
	Partitions   int64 // that have messages for the group and are not held
	Halted       int64 // partitions
}

// Plus returns the sum of two lags, under the queue and group of g.
func (g GroupLag) Plus(other GroupLag) GroupLag {
	g.Messages += other.Messages
	g.Partitions += other.Partitions
	g.Halted += other.Halted
	return g
}

// GroupLags sums the lag of every consumer group in every queue (group_lag_page_v2). maxQueues
// works as in QueueBacklogs. It reads the partitions in several statements, so the result is
// not one snapshot.
func (d Database) GroupLags(ctx context.Context, maxQueues int) ([]GroupLag, error) {
	return d.groupLags(ctx, maxQueues, groupLagPage)
}

func (d Database) groupLags(ctx context.Context, maxQueues, partitions int) ([]GroupLag, error) {
	type key struct{ queue, group string }
	sums := map[key]GroupLag{}
	for next := new(uuid.UUID); next != nil; {
		page, after, err := d.groupLagPage(ctx, *next, partitions, maxQueues)
		if err != nil {
			return nil, err
		}
		for _, g := range page {
			k := key{g.Queue, g.Group}
			sums[k] = g.Plus(sums[k])
		}
		next = after
	}
	all := make([]GroupLag, 0, len(sums))
	for _, g := range sums {
		all = append(all, g)
	}
	return all, nil
}

// groupLagPage reads one page of partitions. next is where the following page starts, or nil after
// the last.
func (d Database) groupLagPage(ctx context.Context, first uuid.UUID, partitions, maxQueues int) (page []GroupLag, next *uuid.UUID, err error) {
	err = sqlcall.ForAll(d.DB).Do(ctx, "read the lag of groups", func(ctx context.Context, conn *pgx.Conn) error {
		page, next = nil, nil
		rows, err := conn.Query(ctx, `SELECT r_queue, r_group, r_lag, r_partitions, r_halted, r_next FROM queen.group_lag_page_v2($1, $2, $3)`,
			first, partitions, maxQueues)
		if err != nil {
			return err
		}
		var queue, group *string
		var g GroupLag
		_, err = pgx.ForEachRow(rows, []any{&queue, &group, &g.Messages, &g.Partitions, &g.Halted, &next}, func() error {
			if queue != nil && group != nil { // both are NULL for a page without groups
				g.Queue, g.Group = *queue, *group
				page = append(page, g)
			}
			return nil
		})
		return err
	})
	return page, next, err
}

// DatabaseHealth holds the aspects of PostgreSQL's state that affect Queen. Times are in seconds.
// A number that the server withholds is -1, and such a horizon or table is left out.
type DatabaseHealth struct {
	OldestSnapshot      float64 `json:"oldestSnapshot"` // of a session or a prepared transaction
	LongestTransaction  float64 `json:"longestTransaction"`
	LongTransactions    int64   `json:"longTransactions"` // open for more than a minute
	LongestIdle         float64 `json:"longestIdle"`      // idle in a transaction
	IdleInTransaction   int64   `json:"idleInTransaction"`
	WaitingForLocks     int64   `json:"waitingForLocks"`
	Connections         int64   `json:"connections"` // across the whole server
	MaxConnections      int64   `json:"maxConnections"`
	ReservedConnections int64   `json:"reservedConnections"` // for superusers
	// Horizons holds the age, in transactions, of the oldest snapshot per kind of holder: session,
	// slot or prepared.
	Horizons        map[string]int64 `json:"horizons"`
	NextTransaction int64            `json:"nextTransaction"` // the id from which those ages count back
	Tables          []TableRows      `json:"tables"`
	DatabaseBytes   int64            `json:"databaseBytes"`
	FreezeAge       int64            `json:"freezeAge"`  // age of the oldest unfrozen transaction
	WALWritten      int64            `json:"walWritten"` // bytes since the cluster was created
	WALBytes        *int64           `json:"walBytes"`   // bytes on disk; nil if the role lacks the privilege
}

// TableRows holds the estimated live and dead rows of a table.
type TableRows struct {
	Table string `json:"table"`
	Live  int64  `json:"live"`
	Dead  int64  `json:"dead"`
}

// DatabaseHealth reads the state of PostgreSQL (database_health_v1).
func (d Database) DatabaseHealth(ctx context.Context) (h DatabaseHealth, err error) {
	h = DatabaseHealth{ // the document omits what is withheld
		OldestSnapshot: -1, LongestTransaction: -1, LongTransactions: -1, LongestIdle: -1, IdleInTransaction: -1, WaitingForLocks: -1,
		Connections: -1, NextTransaction: -1, DatabaseBytes: -1, FreezeAge: -1, WALWritten: -1,
	}
	err = sqlcall.ForAll(d.DB).Decode(ctx, "read the health of the database", &h, `SELECT queen.database_health_v1()`)
	return h, err
}

// RetentionSwitchedOff counts the queues that have retention periods but retention disabled
// (retention_switched_off_v1).
func (d Database) RetentionSwitchedOff(ctx context.Context) (queues int64, err error) {
	err = sqlcall.ForAll(d.DB).Row(ctx, "count queues without retention", `SELECT queen.retention_switched_off_v1()`, nil, &queues)
	return queues, err
}
