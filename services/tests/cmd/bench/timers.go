package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/pkg/segment"
)

const (
	timerPartitions = 100
	timerTxn        = "txn-"
)

// timerBulk describes timers to write directly to the database.
type timerBulk struct {
	queue  string
	timers int
	at     time.Time     // when the first is due
	step   time.Duration // time between consecutive timers
}

const bulkTimers = `INSERT INTO queen.log_timers (queue, timer_key, "partition", deliver_at, txn, message_id, payload)
	SELECT @queue::text, 'timer-' || g, @prefix || lpad((g % @partitions::int)::text, @digits, '0'),
		@at::timestamptz + g * make_interval(secs => @step::float8), @txn || g, gen_random_uuid(),
		(@payloads::bytea[])[1 + g % cardinality(@payloads::bytea[])]
	FROM generate_series(0, @timers::int - 1) AS g`

// makeTimers writes timers with the same payloads as pushed messages. It then vacuums, so that
// autovacuum does not start during a block.
func (s *stack) makeTimers(ctx context.Context, k timerBulk) error {
	progress("  creating %d timers in %s", k.timers, k.queue)
	payloads := make([][]byte, distinctBodies)
	for i := range payloads {
		var err error
		if payloads[i], err = newPayload(payloadBytes); err != nil {
			return err
		}
	}
	args := pgx.NamedArgs{
		"queue": k.queue, "timers": k.timers, "partitions": timerPartitions, "at": k.at, "step": k.step.Seconds(),
		"payloads": payloads, "prefix": partitionPrefix, "digits": partitionDigits, "txn": timerTxn,
	}
	if _, err := s.db.Exec(ctx, bulkTimers, args); err != nil {
		return fmt.Errorf("write timers: %w", err)
	}
	if _, err := s.db.Exec(ctx, "VACUUM (ANALYZE) queen.log_timers"); err != nil {
		return err
	}
	return s.checkpoint(ctx)
}

const (
	// No timer may become due before the whole backlog is written, so the due time is backlogLeast
	// plus backlogLead per 10,000 timers ahead.
	backlogLead  = time.Second
	backlogLeast = 3 * time.Second
)

// makeBacklog writes timers that all become due at the returned time.
func (s *stack) makeBacklog(ctx context.Context, queue string, timers int) (due time.Time, err error) {
	lead := backlogLeast + time.Duration(timers)*backlogLead/10_000
	const q = `SELECT clock_timestamp() + make_interval(secs => $1)`
	if err := s.db.QueryRow(ctx, q, lead.Seconds()).Scan(&due); err != nil {
		return due, err
	}
	if err := s.makeTimers(ctx, timerBulk{queue: queue, timers: timers, at: due}); err != nil {
		return due, err
	}
	if late := time.Since(due); late > 0 {
		return due, fmt.Errorf("the machine is too busy: %d timers took %s to write", timers, lead+late)
	}
	return due, nil
}

// backlogResult is the measurement of one fired backlog.
type backlogResult struct {
	block
	before, after []series      // the sweepers' metrics
	watched       time.Duration // time between the two scrapes
}

// each returns the growth of a series in each sweeper.
func (e backlogResult) each(name string) ([]float64, error) { return growth(e.before, e.after, name) }

// fireBacklog writes a backlog and waits until the running sweepers have fired it. The block lasts
// from the due time to the timestamp of the last message. The queue must be new.
func (s *stack) fireBacklog(ctx context.Context, queue string, timers int) (e backlogResult, err error) {
	// Fired timers are counted from this scrape, because the one just before the due time may run
	// late.
	idle, err := s.sweeperMetrics(ctx)
	if err != nil {
		return e, err
	}
	due, err := s.makeBacklog(ctx, queue, timers)
	if err != nil {
		return e, err
	}
	waitUntil(ctx, due.Add(-firedInterval))
	before, err := s.usage(ctx)
	if err != nil {
		return e, err
	}
	began := time.Now()
	if e.before, err = s.sweeperMetrics(ctx); err != nil {
		return e, err
	}
	if err := s.awaitFired(ctx, idle, timers); err != nil {
		return e, err
	}
	after, err := s.usage(ctx)
	if err != nil {
		return e, err
	}
	if e.after, err = s.sweeperMetrics(ctx); err != nil {
		return e, err
	}
	e.watched = time.Since(began)
	e.used, e.pushed = after.minus(before), int64(timers)
	const last = `SELECT max(g.created_at) FROM queen.queues AS q JOIN queen.log_partitions AS p ON p.queue_id = q.id
		JOIN queen.log_segments AS g ON g.partition_id = p.id WHERE q.name = $1`
	var ended time.Time
	if err := s.db.QueryRow(ctx, last, queue).Scan(&ended); err != nil {
		return e, err
	}
	e.elapsed = ended.Sub(due)
	e.failures, e.err = s.onceEach(ctx, queue, timers)
	return e, nil
}

// onceEach returns how many timers of a backlog do not have exactly one message in the queue.
func (s *stack) onceEach(ctx context.Context, queue string, timers int) (wrong int64, first error) {
	found, err := s.firedMessages(ctx, queue, timers)
	if err != nil {
		return 1, err
	}
	for n, times := range found {
		if times == 1 {
			continue
		}
		if wrong++; first == nil {
			first = fmt.Errorf("timer %d of %s was delivered %d times", n, queue, times)
		}
	}
	return wrong, first
}

// firedMessages returns the number of messages for each timer of a backlog.
func (s *stack) firedMessages(ctx context.Context, queue string, timers int) ([]int, error) {
	const q = `SELECT g.end_offset - g.base_offset + 1, g.blob FROM queen.queues AS q JOIN queen.log_partitions AS p ON p.queue_id = q.id
		JOIN queen.log_segments AS g ON g.partition_id = p.id WHERE q.name = $1`
	reader, err := segment.NewReader(0)
	if err != nil {
		return nil, err
	}
	rows, err := s.db.Query(ctx, q, queue)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	found := make([]int, timers)
	for rows.Next() {
		var frames int
		var blob []byte
		if err := rows.Scan(&frames, &blob); err != nil {
			return nil, err
		}
		err := reader.Unpack(blob, 0, frames, func(_ int, f segment.Frame) error {
			n, err := timerNumber(f.TransactionID, timers)
			if err == nil {
				found[n]++
			}
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("read the messages of %s: %w", queue, err)
		}
	}
	return found, rows.Err()
}

// timerNumber returns the index of the timer that produced a message.
func timerNumber(txn string, timers int) (int, error) {
	digits, ok := strings.CutPrefix(txn, timerTxn)
	n := number([]byte(digits))
	if !ok || n < 0 || n >= timers {
		return 0, fmt.Errorf("transaction id %q does not belong to any of the %d timers", txn, timers)
	}
	return n, nil
}

// newTimerProbe returns a probe that schedules timers without delay and pops their messages, both
// on the first broker.
func newTimerProbe(ctx context.Context, s *stack, limit, parks time.Duration) (*deliveryProbe, error) {
	payload, err := newPayload(payloadBytes)
	if err != nil {
		return nil, err
	}
	const queue = "hop"
	h := &deliveryProbe{
		queue: queue, from: &conn{addr: s.brokers[0].addr}, to: &conn{addr: s.brokers[0].addr},
		limit: limit, parks: parks, accepted: []byte(`"status": "scheduled"`),
		request: func(n int, at time.Time) []byte { return scheduleRequest(queue, n, at, payload) },
	}
	return h, s.register(ctx, queue)
}

// scheduleRequest builds a request that schedules one timer without delay, with the given time in
// its payload.
func scheduleRequest(queue string, n int, at time.Time, payload []byte) []byte {
	stamp := strconv.AppendInt(nil, at.UnixMicro(), 10)
	copy(payload[len(`{"t":`):], stamp)
	body := fmt.Sprintf(`{"operations":[{"op":"schedule","queue":%q,"partition":%q,"timerKey":"timer-%d","delayMs":0,"txn":"%s%d","payload":%q}]}`,
		queue, partitionName(n%timerPartitions), n, timerTxn, n, base64.StdEncoding.EncodeToString(payload))
	return newRequest(http.MethodPost, "/api/v1/timers", body)
}
