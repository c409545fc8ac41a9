package main

import (
	"context"
	"fmt"
	"time"
)

// These describe a backlog of expired segments for retention to delete.
const (
	staleQueue    = "stale"
	staleSegments = 1000 // per partition
	staleMessages = 19   // per segment, about 6 kB
	staleAge      = 4 * time.Hour
	staleUntil    = 2 * time.Hour

	// staleOn expires the whole backlog but no message pushed during the run. staleOff keeps
	// everything.
	staleOn  = `{"retentionEnabled":true,"retentionSeconds":3600}`
	staleOff = `{"retentionEnabled":false}`

	awaitInterval = 50 * time.Millisecond
	timeout       = 10 * time.Minute
)

// staleBulk describes a backlog of about the given number of segments.
func staleBulk(queue string, segments int) bulk {
	perPartition := min(staleSegments, segments)
	return bulk{
		queue: queue, partitions: segments / perPartition, segments: perPartition, messages: staleMessages,
		age: staleAge, until: staleUntil,
	}
}

func (k bulk) total() int { return len(k.names()) * k.partitions * k.segments }

// makeStale writes a backlog into a queue that has retention turned off.
func (s *stack) makeStale(ctx context.Context, k bulk) error {
	progress("  creating %d segments in %d partitions of %s", k.total(), k.partitions, k.queue)
	if err := s.configure(ctx, k.queue, staleOff); err != nil {
		return err
	}
	return k.write(ctx, s.db, func() ([]byte, error) { return newPayload(payloadBytes) })
}

// segmentBytes returns the average stored size of a sample of a queue's segments.
func (s *stack) segmentBytes(ctx context.Context, queue string) (float64, error) {
	const q = `SELECT avg(octet_length(s.blob))::float8
		FROM queen.queues AS q JOIN queen.log_partitions AS p ON p.queue_id = q.id
		CROSS JOIN LATERAL (SELECT g.blob FROM queen.log_segments AS g WHERE g.partition_id = p.id LIMIT 8) AS s
		WHERE q.name = $1`
	var size float64
	err := s.db.QueryRow(ctx, q, queue).Scan(&size)
	return size, err
}

// left counts the segments of a queue.
func (s *stack) left(ctx context.Context, queue string) (int, error) {
	const q = `SELECT count(*) FROM queen.queues AS q JOIN queen.log_partitions AS p ON p.queue_id = q.id
		JOIN queen.log_segments AS s ON s.partition_id = p.id WHERE q.name = $1`
	var n int
	err := s.db.QueryRow(ctx, q, queue).Scan(&n)
	return n, err
}

// awaitSweep waits until retention has emptied every partition of a queue. It returns the time from
// the start of the first step to the end of the last.
func (s *stack) awaitSweep(ctx context.Context, queue string) (time.Duration, error) {
	// The history has no queue column, so it is joined through the partitions.
	const q = `SELECT count(*) FILTER (WHERE p.log_start <= p.last_offset),
			clock_timestamp() - min(h.began)
		FROM queen.queues AS q JOIN queen.log_partitions AS p ON p.queue_id = q.id
		LEFT JOIN (SELECT partition_id, min(executed_at) AS began FROM queen.retention_history GROUP BY partition_id) AS h
			ON h.partition_id = p.id
		WHERE q.name = $1`
	var partitions int
	var elapsed *time.Duration
	err := s.await(ctx, "the sweep of "+queue, func() (bool, error) {
		err := s.db.QueryRow(ctx, q, queue).Scan(&partitions, &elapsed)
		return partitions == 0 && elapsed != nil, err
	})
	if err != nil {
		return 0, err
	}
	return *elapsed, nil
}

// await polls until done returns true or an error, or the timeout passes.
func (s *stack) await(ctx context.Context, what string, done func() (bool, error)) error {
	deadline := time.Now().Add(timeout)
	for {
		switch ok, err := done(); {
		case ok || err != nil:
			return err
		case time.Now().After(deadline):
			return fmt.Errorf("%s: not done after %s", what, timeout)
		case !waitUntil(ctx, time.Now().Add(awaitInterval)):
			return ctx.Err()
		}
	}
}

// vacuumSegments removes the dead rows that a deletion left.
func (s *stack) vacuumSegments(ctx context.Context) error {
	_, err := s.db.Exec(ctx, "VACUUM queen.log_segments")
	return err
}
