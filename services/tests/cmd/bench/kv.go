package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"
)

const (
	kvClients = 32
	// kvGets and kvIncrs are percentages of all operations. The rest are putIfAbsent.
	kvGets  = 30
	kvIncrs = 60

	counterPrefix = "counter-"
	oncePrefix    = "once-"
)

// unlimited turns the rate limits off and gives the broker one key/value connection per client.
var unlimited = []string{
	"QUEEN_KV_READ_RATE=0", "QUEEN_KV_WRITE_RATE=0", "QUEEN_KV_CELL_RATE=0", "QUEEN_KV_POOL_SIZE=" + strconv.Itoa(kvClients),
}

// seedCounters creates the counters of a namespace with the value 0.
const seedCounters = `INSERT INTO queen.kv (namespace, key, value, version)
	SELECT $1, $2 || i, '0', nextval('queen.kv_version_seq') FROM generate_series(0, $3::int - 1) AS i`

func (s *stack) seedKeys(ctx context.Context, namespaces []string, keys int) error {
	progress("  creating %d keys", len(namespaces)*keys)
	for _, ns := range namespaces {
		if _, err := s.db.Exec(ctx, seedCounters, ns, counterPrefix, keys); err != nil {
			return fmt.Errorf("make keys: %w", err)
		}
	}
	_, err := s.db.Exec(ctx, "VACUUM (ANALYZE) queen.kv")
	return err
}

// counted returns the sum of the counters of a namespace.
func (s *stack) counted(ctx context.Context, ns string) (n int64, err error) {
	const q = `SELECT sum((value #>> '{}')::numeric)::bigint FROM queen.kv WHERE namespace = $1 AND starts_with(key, $2)`
	err = s.db.QueryRow(ctx, q, ns, counterPrefix).Scan(&n)
	return n, err
}

// kvLoad is a load of key/value operations.
type kvLoad struct {
	ns      string
	keys    int
	ops     int // per call
	clients int
	incrs   atomic.Int64 // increments that the broker confirmed
}

// kvRun is one run of a kvLoad. Each operation counts as one message.
type kvRun struct {
	*kvLoad
	addrs []string
	done  *loadStats
}

func (l *kvLoad) prepare(s *stack) *kvRun {
	return &kvRun{kvLoad: l, addrs: s.addrs(), done: newLoadStats()}
}

func (r *kvRun) counts() (pushed, acked int64) { return r.done.messages.Load(), 0 }

func (r *kvRun) run(ctx context.Context, stop <-chan struct{}, w *window) {
	ctx, cancel := withStop(ctx, stop)
	defer cancel()
	drive(ctx, loop{workers: r.clients, sender: r.caller}, w, r.done)
}

func (r *kvRun) report(b *block) {
	b.push, b.failures, b.err = r.done.latency, r.done.failures.Load(), r.done.err
}

// caller returns the sender of one client.
func (r *kvRun) caller(worker int) sender {
	c := newClient(r.addrs, worker)
	rng := newRand(int(time.Now().UnixNano()) + worker)
	var body, request []byte
	return func(ctx context.Context, _ int, _ time.Time) (int, error) {
		var want kvCounts
		body, want = r.appendCall(body[:0], rng)
		request = append(appendHead(request[:0], http.MethodPost, "/api/v1/kv", len(body)), body...)
		a, err := c.expect(ctx, request, http.StatusOK)
		if err != nil {
			return 0, err
		}
		if got := countResults(a.body); !got.matches(want) {
			return 0, unexpected(request, a)
		}
		r.incrs.Add(int64(want.incrs))
		return r.ops, nil
	}
}

// kvCounts counts operations or results by kind.
type kvCounts struct{ gets, incrs, puts int }

// matches reports whether the results fit the operations sent: every get found its key and every
// increment was applied. A put may be rejected because its key exists.
func (c kvCounts) matches(sent kvCounts) bool {
	return c.gets == sent.gets && c.incrs >= sent.incrs && c.incrs+c.puts == sent.incrs+sent.puts
}

// PostgreSQL formats these results, so a space follows each colon.
var (
	foundMark    = []byte(`"found": true`)
	appliedMark  = []byte(`"applied": true`)
	rejectedMark = []byte(`"reason": "exists"`)
)

// countResults counts applied puts as increments, because their results look the same.
func countResults(body []byte) kvCounts {
	return kvCounts{
		gets: bytes.Count(body, foundMark), incrs: bytes.Count(body, appliedMark), puts: bytes.Count(body, rejectedMark),
	}
}

// appendCall appends the body of a call. The keys are evenly spaced, because a call may write each
// key only once.
func (l *kvLoad) appendCall(dst []byte, rng *rand.Rand) ([]byte, kvCounts) {
	var n kvCounts
	first, apart := rng.IntN(l.keys), l.keys/l.ops
	dst = append(dst, `{"operations":[`...)
	for i := range l.ops {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = l.appendOperation(dst, &n, rng.IntN(100), (first+i*apart)%l.keys)
	}
	return append(dst, `]}`...), n
}

func (l *kvLoad) appendOperation(dst []byte, n *kvCounts, percentile, key int) []byte {
	op, prefix, more := "putIfAbsent", oncePrefix, `,"value":true,"forever":true`
	switch {
	case percentile < kvGets:
		op, prefix, more = "get", counterPrefix, ""
		n.gets++
	case percentile < kvGets+kvIncrs:
		op, prefix, more = "incr", counterPrefix, `,"delta":1,"forever":true`
		n.incrs++
	default:
		n.puts++
	}
	dst = append(dst, `{"op":"`...)
	dst = append(dst, op...)
	dst = append(dst, `","ns":"`...)
	dst = append(dst, l.ns...)
	dst = append(dst, `","key":"`...)
	dst = append(dst, prefix...)
	dst = strconv.AppendInt(dst, int64(key), 10)
	dst = append(dst, '"')
	dst = append(dst, more...)
	return append(dst, '}')
}
