package stats

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Database makes the database calls of a Reconciler. It is safe for concurrent use.
type Database struct{ DB *pgdb.DB }

// These sizes keep each statement of the statistics refresh short.
const (
	statsPagePartitions = 50_000 // partitions summed per statement
	statsWriteQueues    = 500    // rows written per statement
	statsPageSegments   = 10_000 // segments measured per statement
)

// The system_state keys that hold the schedules of the two statistics jobs.
const (
	statsRefreshJob  = "stats_refresh"
	statsRetainedJob = "stats_retained_bytes"
)

// State is the outcome of an attempt to run a statistics job.
type State string

// The possible outcomes.
const (
	Done  State = "done"
	Busy  State = "busy"  // another replica holds the lock; nothing was done
	Early State = "early" // it is not due yet; nothing was done
)

// Turn is the result of an attempt to run a statistics job.
type Turn struct {
	State State
	// For Early, Since is the time since any replica last started the job, and Wait the time
	// until it is due.
	Since, Wait time.Duration
}

// Summary describes a completed refresh of queen.stats.
type Summary struct {
	Queues      int64     `json:"queuesUpdated"`
	Partitions  int64     `json:"segPartitions"`
	Namespaces  int64     `json:"namespaces"`
	Tasks       int64     `json:"tasks"`
	RefreshedAt time.Time `json:"refreshedAt"`
}

// RefreshStats recomputes queen.stats in one transaction of short statements, under the advisory
// lock 737002. It does nothing if another replica holds the lock, if any replica started a refresh
// less than every ago, or if refreshing now would use more than 5% of the time. If every is 0, a
// refresh is always due.
func (d Database) RefreshStats(ctx context.Context, every time.Duration) (Turn, Summary, error) {
	return d.refreshStats(ctx, every, statsPagePartitions, statsWriteQueues)
}

func (d Database) refreshStats(ctx context.Context, every time.Duration, partitions, queues int) (turn Turn, sum Summary, err error) {
	turn, err = d.statsTurn(ctx, "refresh stats", func(ctx context.Context, tx pgx.Tx) (Turn, error) {
		turn, err := statsDue(ctx, tx, statsRefreshJob, every)
		if err != nil || turn.State != Done {
			return turn, err
		}
		sum, err = refreshStats(ctx, tx, partitions, queues)
		return turn, err
	})
	return turn, sum, err
}

// statsTurn runs fn in a transaction that holds the statistics lock. It does nothing if the lock is
// taken.
func (d Database) statsTurn(ctx context.Context, name string, fn func(context.Context, pgx.Tx) (Turn, error)) (turn Turn, err error) {
	err = sqlcall.ForAll(d.DB).Do(ctx, name, func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			var locked bool
			if err := tx.QueryRow(ctx, `SELECT queen.log_stats_lock_v1()`).Scan(&locked); err != nil {
				return err
			}
			if !locked {
				turn = Turn{State: Busy}
				return nil
			}
			var err error
			turn, err = fn(ctx, tx)
			return err
		})
	})
	return turn, err
}

// statsDue checks a job's schedule. It is a separate statement because its snapshot must be taken
// after the lock.
func statsDue(ctx context.Context, tx pgx.Tx, job string, every time.Duration) (Turn, error) {
	if every <= 0 {
		return Turn{State: Done}, nil
	}
	var since, wait int64 // milliseconds
	err := tx.QueryRow(ctx, `SELECT r_since, r_wait FROM queen.log_stats_clock_v1($1, $2)`, job, every.Milliseconds()).Scan(&since, &wait)
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return Turn{}, err
	}
	if wait <= 0 {
		return Turn{State: Done}, nil
	}
	return Turn{State: Early, Since: time.Duration(since) * time.Millisecond, Wait: time.Duration(wait) * time.Millisecond}, nil
}

// statsBegan records the start of this transaction as the job's last run.
func statsBegan(ctx context.Context, tx pgx.Tx, job string) error {
	_, err := tx.Exec(ctx, `SELECT queen.log_stats_began_v1($1)`, job)
	return err
}

// queueSums holds one queue's sums over all pages.
type queueSums struct {
	queue                                           uuid.UUID
	partitions, total, pending, leased, deadLetters int64
	oldest                                          *time.Time
}

// refreshStats reads everything before it writes, so that the transaction holds no row locks and
// does not hold back vacuum while it reads.
func refreshStats(ctx context.Context, tx pgx.Tx, pageSize, queues int) (Summary, error) {
	queueStats, err := sumPages(ctx, tx, pageSize)
	if err != nil {
		return Summary{}, err
	}
	var written, partitions int64
	for chunk := range slices.Chunk(queueStats, queues) {
		n, err := writeSums(ctx, tx, chunk)
		if err != nil {
			return Summary{}, err
		}
		written += n
	}
	for _, f := range queueStats {
		partitions += f.partitions
	}
	var doc []byte
	if err := tx.QueryRow(ctx, `SELECT queen.log_stats_finish_v1($1, $2)`, written, partitions).Scan(&doc); err != nil {
		return Summary{}, err
	}
	var sum Summary
	if err := json.Unmarshal(doc, &sum); err != nil {
		return Summary{}, fmt.Errorf("%w: %w", sqlcall.ErrUnreadable, err)
	}
	return sum, statsBegan(ctx, tx, statsRefreshJob)
}

// sumPages reads all pages and returns the sums of every queue, by ascending id.
func sumPages(ctx context.Context, tx pgx.Tx, partitions int) ([]*queueSums, error) {
	ids, err := statsQueues(ctx, tx)
	if err != nil {
		return nil, err
	}
	byQueue := make(map[uuid.UUID]*queueSums, len(ids))
	for _, id := range ids {
		byQueue[id] = &queueSums{queue: id}
	}
	for next := new(uuid.UUID); next != nil; {
		if next, err = addPage(ctx, tx, *next, partitions, byQueue); err != nil {
			return nil, err
		}
	}
	all := make([]*queueSums, 0, len(byQueue))
	for _, f := range byQueue {
		all = append(all, f)
	}
	slices.SortFunc(all, func(a, b *queueSums) int { return bytes.Compare(a.queue[:], b.queue[:]) })
	return all, nil
}

func statsQueues(ctx context.Context, tx pgx.Tx) (ids []uuid.UUID, err error) {
	return ids, tx.QueryRow(ctx, `SELECT queen.log_stats_queues_v1()`).Scan(&ids)
}

// addPage adds one page of partitions to sums. next is where the following page starts, or nil
// after the last.
func addPage(ctx context.Context, tx pgx.Tx, first uuid.UUID, partitions int, sums map[uuid.UUID]*queueSums) (next *uuid.UUID, err error) {
	rows, err := tx.Query(ctx, `SELECT r_queue, r_partitions, r_total, r_pending, r_leased, r_dead_letter, r_oldest, r_next
		FROM queen.log_stats_page_v1($1, $2)`, first, partitions)
	if err != nil {
		return nil, err
	}
	var p queueSums
	_, err = pgx.ForEachRow(rows, []any{&p.queue, &p.partitions, &p.total, &p.pending, &p.leased, &p.deadLetters, &p.oldest, &next}, func() error {
		sum, ok := sums[p.queue]
		if !ok { // created since the queues were listed
			sum = &queueSums{queue: p.queue}
			sums[p.queue] = sum
		}
		sum.add(p)
		return nil
	})
	return next, err
}

func (f *queueSums) add(p queueSums) {
	f.partitions += p.partitions
	f.total += p.total
	f.pending += p.pending
	f.leased += p.leased
	f.deadLetters += p.deadLetters
	if p.oldest != nil && (f.oldest == nil || p.oldest.Before(*f.oldest)) {
		f.oldest = p.oldest
	}
}

// writeSums writes the statistics rows of some queues and returns how many it wrote.
func writeSums(ctx context.Context, tx pgx.Tx, chunk []*queueSums) (written int64, err error) {
	var (
		queues                                          []uuid.UUID
		partitions, total, pending, leased, deadLetters []int64
		oldest                                          []*time.Time
	)
	for _, f := range chunk {
		queues, partitions, total = append(queues, f.queue), append(partitions, f.partitions), append(total, f.total)
		pending, leased, deadLetters = append(pending, f.pending), append(leased, f.leased), append(deadLetters, f.deadLetters)
		oldest = append(oldest, f.oldest)
	}
	err = tx.QueryRow(ctx, `SELECT queen.log_stats_write_v1($1, $2, $3, $4, $5, $6, $7)`,
		queues, partitions, total, pending, leased, deadLetters, oldest).Scan(&written)
	return written, err
}
