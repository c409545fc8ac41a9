package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// Workers write a row with each queen.ack, as an application's role, while they also fail, shorten their leases, die and use leases
// that have ended. Brokers are killed meanwhile, and a maintainer deletes rows and messages.
func TestEachUnorderedMessageHasOneEffectUnderFaults(t *testing.T) {
	t.Parallel()
	rng, _ := harness.Seeded(t)
	b := harness.StartSetup(t, harness.Setup{Brokers: 2}).Broker
	harness.StartMaintainer(t, b.DB, "RETENTION_INTERVAL=200")
	b.Configure(t, "q", `{"retryLimit":1000,"retryDelay":0,"retentionEnabled":true,"completedRetentionSeconds":1}`)
	groups := []string{"free", "limited"}
	operator{t, b, "q", "limited"}.limit(`{"maxRunning":3,"shareMaxRunning":2}`)
	for _, group := range groups {
		operator{t, b, "q", group}.requireNothing()
	}
	app := b.DB.Application(t, harness.Tenant())
	b.DB.Exec(t, `CREATE TABLE public.effects (consumer_group TEXT, payload TEXT); GRANT INSERT ON public.effects TO PUBLIC`)

	ctx, stop := context.WithCancel(t.Context())
	workers, ctx := errgroup.WithContext(ctx)
	defer func() { stop(); _ = workers.Wait() }()
	var rejected atomic.Int64
	for i := range 6 {
		conn, err := pgx.Connect(t.Context(), app.URL())
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close(context.Background()) })
		w := &faultyWorker{operator: operator{t, b, "q", groups[i%2]}, conn: conn, rng: rand.New(rand.NewPCG(rng.Uint64(), 1)), rejected: &rejected}
		workers.Go(func() error { return w.run(ctx) })
	}
	const round = 60
	total := longtest.Pick(3, 60) * round
	awaitEffects := func(n int) {
		harness.Eventually(t, 2*time.Minute, fmt.Sprint(n, " messages have an effect"), func() bool {
			if ctx.Err() != nil {
				require.NoError(t, workers.Wait())
			}
			return harness.Value[int](t, b.DB, `SELECT count(DISTINCT e) FROM public.effects AS e`) >= n*len(groups)
		})
	}
	for from := 0; from < total; from += round {
		b.PushQueued(t, append(unorderedItems("q", "a", from, from+round/2), unorderedItems("q", "b", from+round/2, from+round)...)...)
		awaitEffects(from + rng.IntN(round/2))
		victim := anyOf(rng, b.Each...)
		victim.Kill()
		victim.Restart(t)
		b.CloseIdle()
	}
	awaitEffects(total)
	stop()
	require.NoError(t, workers.Wait())
	require.Equal(t, total*len(groups), harness.Value[int](t, b.DB, `SELECT count(*) FROM public.effects`))
	require.Positive(t, rejected.Load())
	for _, group := range groups {
		require.Equal(t, object{"pending": 0.0}, operator{t, b, "q", group}.depth("pending"))
	}
}

type faultyWorker struct {
	operator
	conn     *pgx.Conn
	rng      *rand.Rand
	earlier  []harness.Message // the first messages of earlier ranges
	rejected *atomic.Int64
}

// run ignores failed requests, because their broker may have been killed.
func (w *faultyWorker) run(ctx context.Context) error {
	for ctx.Err() == nil {
		got, _ := w.b.TryPop(ctx, harness.PopPath(w.queue, w.query(fmt.Sprintf("wait=true&timeout=1000&leaseSeconds=2&batch=%d&partitions=%d", 1+w.rng.IntN(8), 1+w.rng.IntN(3)))))
		if err := w.checkLeases(); err != nil {
			return err
		}
		for rest := got.Messages; len(rest) > 0; {
			n := 1
			for n < len(rest) && rest[n].PartitionID == rest[0].PartitionID {
				n++
			}
			if err := w.handle(ctx, rest[:n]); err != nil {
				return err
			}
			w.earlier, rest = append(w.earlier, rest[0]), rest[n:]
		}
	}
	return nil
}

// checkLeases reads what one snapshot has of the group's ranges.
func (w *faultyWorker) checkLeases() error {
	var overlaps, running, inShare int
	err := w.b.DB.Pool.QueryRow(w.t.Context(), `
		WITH r AS (SELECT partition_id AS id, queen.log_pid_v1(partition_id) AS pid, int8range(committed, range_end) AS offsets, lease_expires_at > clock_timestamp() AS live
			FROM queen.log_consumers WHERE consumer_group = $1 AND range_end > committed),
		shares AS (SELECT sum(upper(offsets) - lower(offsets)) AS n FROM r WHERE live GROUP BY pid)
		SELECT (SELECT count(*) FROM r AS a, r AS b WHERE a.pid = b.pid AND a.id < b.id AND a.offsets && b.offsets), COALESCE(sum(n), 0), COALESCE(max(n), 0) FROM shares`,
		w.group).Scan(&overlaps, &running, &inShare)
	if err == nil && (overlaps > 0 || w.group == "limited" && (running > 3 || inShare > 2)) {
		err = fmt.Errorf("group %s has %d overlapping ranges and runs %d messages, %d of them in one share", w.group, overlaps, running, inShare)
	}
	return err
}

// handle works on the messages of one range, up to the first that it does not complete.
func (w *faultyWorker) handle(ctx context.Context, messages []harness.Message) error {
	if len(w.earlier) > 0 { // its range may have another lease by now
		stale := anyOf(w.rng, w.earlier[max(len(w.earlier)-10, 0):]...)
		if _, err := w.commit(stale); err != nil {
			return err
		}
	}
	if len(messages) > 1 && w.rng.IntN(2) == 0 {
		var shortening sync.WaitGroup
		defer shortening.Wait()
		body, after := mustJSON(w.t, object{"leases": []any{anyOf(w.rng, messages...)}}), time.Duration(w.rng.IntN(10))*time.Millisecond
		shortening.Go(func() {
			time.Sleep(after)
			_, _ = w.b.Call(ctx, http.MethodPost, "/api/v1/leases/shorten", []byte(body))
		})
	}
	for _, m := range messages {
		switch n := w.rng.IntN(50); {
		case n == 0:
			return nil // the worker dies
		case n < 8:
			ack := m.Ack(anyOf(w.rng, "failed", "retry"))
			ack.DelayMs = anyOf(w.rng, 0, 50)
			_, _ = w.b.TryAck(ctx, w.group, ack)
			return nil
		}
		if committed, err := w.commit(m); !committed {
			return err
		}
	}
	_, _ = w.b.Call(ctx, http.MethodPost, "/api/v1/leases/check", []byte(mustJSON(w.t, object{"leases": messages[:1]}))) // announces the free place
	return nil
}

// commit stores the effect of a message with its ack. A rejected ack is no error.
func (w *faultyWorker) commit(m harness.Message) (bool, error) {
	ctx := w.t.Context()
	err := pgx.BeginFunc(ctx, w.conn, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, ackInSQL, m.PartitionID, w.group, m.LeaseID, m.Offset); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, `INSERT INTO public.effects VALUES ($1, $2)`, w.group, string(m.Data))
		return err
	})
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && strings.HasPrefix(pg.Code, "QA") {
		w.rejected.Add(1)
		return false, nil
	}
	return err == nil, err
}

func TestAStaleLeaseCannotCompleteTheNextMessageOfItsRange(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.pushUnordered("p", 0, 2)
	first := o.next()
	o.ackAs("completed", first)
	second := o.next()
	require.Equal(t, first.PartitionID, second.PartitionID, "the range is reused")
	for _, offset := range []int64{first.Offset, second.Offset} {
		_, err := o.b.DB.Pool.Exec(t.Context(), ackInSQL, first.PartitionID, o.group, first.LeaseID, offset)
		require.ErrorContains(t, err, "QA001")
	}
	require.Equal(t, "ended", o.shorten(first))
	first.LeaseID = ""
	o.b.Ack(t, o.group, first.Ack("completed"))
	o.b.Ack(t, o.group, first.Ack("dlq"))
	require.Equal(t, object{"pending": 1.0}, o.depth("pending"))
	o.ackAs("completed", second)
	require.Empty(t, o.b.DLQ(t, o.queue, ""))
}
