package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	statsQueue    = "stats"
	statsGroups   = 3
	statsSegments = 2 // per partition
	statsMessages = 10
	statsTouched  = 0.05 // fraction of the segments that a refresh may read, which rules out a scan
	statsRefresh  = 500  // milliseconds
	statsPause    = 20   // minimum pause, as a multiple of the previous refresh
	// statsInterval is the lock sampling interval, long enough not to slow the refresh.
	statsInterval = 20 * time.Millisecond
	// statsLong limits how long the maintainer is observed when refreshes, and therefore pauses,
	// are long.
	statsLong = 2 * time.Minute
	// statsEvery sets an interval that is too short for a database of this size, so the maintainer
	// must lengthen it.
	statsEvery = "STATS_INTERVAL_MS=1000"
)

// runStats measures statistics refreshes after the first one, in two states: with everything
// consumed, and with the slowest group halfway through every partition, so that the oldest pending
// message is not the first.
func runStats(ctx context.Context, b *bench, out *outcome) error {
	return b.single(ctx, func(s *stack) error {
		many := bulk{
			queue: statsQueue, partitions: b.scale.Partitions, segments: statsSegments, messages: statsMessages,
			age: idleAge, groups: statsGroups,
		}
		if err := s.makeMany(ctx, many, staleOff); err != nil {
			return err
		}
		if err := b.firstStats(ctx, s); err != nil {
			return err
		}
		if err := b.statsOf(ctx, s, out, many, ""); err != nil {
			return err
		}
		many.unread = 0.5
		if err := s.unread(ctx, many); err != nil {
			return err
		}
		return b.statsOf(ctx, s, out, many, ", partitions half read")
	})
}

// statsOf measures refreshes in the current state and checks that the resulting statistics are
// correct.
func (b *bench) statsOf(ctx context.Context, s *stack, out *outcome, k bulk, which string) error {
	before, err := s.touched(ctx)
	if err != nil {
		return err
	}
	seen, statement, err := b.watchStats(ctx, s)
	if err != nil {
		return err
	}
	after, err := s.touched(ctx)
	if err != nil {
		return err
	}
	share := (after - before) / float64(len(seen)*k.total())
	out.add("refresh"+which, "ms", seen.millis(), under(statsRefresh))
	out.add("pause/refresh, minimum"+which, "", []float64{slices.Min(seen.pauses())}, atLeast(statsPause))
	out.add("segment rows touched/segments"+which, "", []float64{share}, under(statsTouched))
	out.addInfo("longest statement"+which, "ms", []float64{statement.Seconds() * 1000})
	return s.checkStats(ctx, k)
}

// unread moves the cursors of the last group back.
func (s *stack) unread(ctx context.Context, k bulk) error {
	const q = `UPDATE queen.log_consumers AS c SET committed = p.last_offset - ceil($3::float8 * (p.last_offset + 1))::bigint
		FROM queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id
		WHERE c.partition_id = p.id AND q.name = $1 AND c.consumer_group = $2`
	if _, err := s.db.Exec(ctx, q, k.queue, groupName(k.groups-1), k.unread); err != nil {
		return fmt.Errorf("set the cursors back: %w", err)
	}
	return s.vacuum(ctx)
}

// firstStats runs a maintainer until it has measured the retained bytes. That scans all segments
// and is not due again for several minutes.
func (b *bench) firstStats(ctx context.Context, s *stack) error {
	const q = `SELECT EXISTS (SELECT FROM queen.stats AS t JOIN queen.queues AS q ON t.stat_key = q.id::text
		WHERE q.name = $1 AND t.stat_type = 'queue' AND t.retained_bytes > 0)`
	return b.withMaintainer(ctx, s, nil, func() error {
		return s.await(ctx, "the first statistics", func() (done bool, err error) {
			err = s.db.QueryRow(ctx, q, statsQueue).Scan(&done)
			return done, err
		})
	})
}

// refreshMsg is the maintainer's log message for a completed refresh.
const refreshMsg = "statistics refreshed"

// refresh holds the fields of that log line.
type refresh struct {
	Time    time.Time     `json:"time"` // when the refresh ended
	Elapsed time.Duration `json:"elapsed"`
}

// refreshes lists the refreshes of one maintainer in order.
type refreshes []refresh

// millis returns the durations in milliseconds.
func (r refreshes) millis() []float64 {
	var ms []float64
	for _, one := range r {
		ms = append(ms, one.Elapsed.Seconds()*1000)
	}
	return ms
}

// pauses returns each gap between two refreshes, as a multiple of the duration of the earlier one.
func (r refreshes) pauses() []float64 {
	var ratios []float64
	for i := range len(r) - 1 {
		next := r[i+1].Time.Add(-r[i+1].Elapsed)
		ratios = append(ratios, next.Sub(r[i].Time).Seconds()/r[i].Elapsed.Seconds())
	}
	return ratios
}

// watchStats runs a maintainer with a short statistics interval. It returns the refreshes and the
// duration of the longest statement under the statistics lock.
func (b *bench) watchStats(ctx context.Context, s *stack) (seen refreshes, statement time.Duration, err error) {
	err = b.withMaintainer(ctx, s, []string{statsEvery}, func() error {
		w := startWatch(ctx, s.db, statsLock, statsInterval, func(v lockSample) { statement = max(statement, v.statement) })
		began := time.Now()
		err := s.await(ctx, "refreshes", func() (_ bool, err error) {
			seen, err = logLines[refresh](s.maintainer, withMessage(refreshMsg))
			return len(seen) > b.scale.Cycles || len(seen) > 1 && time.Since(began) > statsLong, err
		})
		return errors.Join(err, w.end())
	})
	return seen, statement, err
}

// checkStats compares the statistics with the data that was written.
func (s *stack) checkStats(ctx context.Context, k bulk) error {
	const q = `SELECT t.total_messages, t.pending_messages FROM queen.stats AS t JOIN queen.queues AS q ON t.stat_key = q.id::text
		WHERE q.name = $1 AND t.stat_type = 'queue'`
	var total, pending int
	if err := s.db.QueryRow(ctx, q, k.queue).Scan(&total, &pending); err != nil {
		return fmt.Errorf("read the statistics: %w", err)
	}
	all := k.total() * k.messages
	if want := int(k.unread * float64(all)); total != all || pending != want {
		return fmt.Errorf("the statistics report %d messages, %d of them pending, not %d and %d", total, pending, all, want)
	}
	return nil
}
