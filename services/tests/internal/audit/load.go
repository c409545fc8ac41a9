package audit

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	// pause is the time between two requests of one client.
	pause = 100 * time.Millisecond
	// timeout bounds every request and every wait. It is longer than the timeouts of the services,
	// so that the clients see what those respond.
	timeout = 2 * time.Minute
)

// The queues of the load.
const (
	queuePushes       = "pushes"
	queueTransactions = "transactions"
	// queuePlain has no dedup window, which would hide a message that a service stores twice.
	queuePlain = "plain"
	// queueExpiring is emptied by the maintainer.
	queueExpiring = "expiring"
)

// Load is a running load. It reports what it finds as errors of its test.
type Load struct {
	t           *testing.T
	tenant      Tenant
	inst        atomic.Pointer[harness.Installation] // where the tenant lives
	brokers     []*client.Client
	application atomic.Pointer[pgxpool.Pool] // calls queen.send
	turn        atomic.Uint64

	sequences map[string]*sequence // by name; complete before the consumers start
	// checks run when the writers have stopped.
	checks []func(context.Context) error

	finishing          atomic.Bool // no more writes begin
	writers, consumers sync.WaitGroup
	reported           sync.Map // names for which an error was reported

	confirmed, completed latest
	arrivals             arrivals
	buffered             atomic.Int64
}

// Start runs the load until Finish or the end of the test. It needs a sweeper and a maintainer.
func Start(t *testing.T, inst *harness.Installation) *Load {
	t.Helper()
	l := newLoad(t, inst, Tenant{ID: harness.DefaultTenant})
	for _, b := range inst.Each {
		l.connect(b.URL, nil)
	}
	l.start()
	return l
}

func newLoad(t *testing.T, inst *harness.Installation, tenant Tenant) *Load {
	l := &Load{t: t, tenant: tenant, sequences: map[string]*sequence{}}
	l.inst.Store(inst)
	return l
}

func (l *Load) connect(url string, header http.Header) {
	c, err := client.New(client.Config{URLs: []string{url}, Header: header, Timeout: timeout, MaxAttempts: 1, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(l.t, err)
	l.t.Cleanup(c.Close)
	l.brokers = append(l.brokers, c)
}

// start runs the parts of every load, and more.
func (l *Load) start(more ...func(context.Context)) {
	l.configure(queuePlain, client.QueueOptions{DedupWindow: new(time.Duration)})
	l.configure(queueExpiring, client.QueueOptions{MaxWaitTime: new(time.Second)})
	l.t.Cleanup(func() {
		l.writers.Wait()
		l.consumers.Wait()
	})
	for _, start := range append(more,
		l.startPushes, l.startDelayedPushes, l.startTransactions, l.startTimers, l.startSends, l.startPuts, l.startCounter, l.startExpiry, l.startConsumers,
	) {
		start(l.t.Context())
	}
}

func (l *Load) configure(queue string, options client.QueueOptions) {
	l.t.Helper()
	harness.Eventually(l.t, timeout, "configure "+queue, func() bool {
		_, err := l.either().ConfigureQueue(l.t.Context(), queue, options)
		return l.succeeded(queue, err)
	})
}

// either returns the brokers in turn.
func (l *Load) either() *client.Client { return l.brokers[l.turn.Add(1)%uint64(len(l.brokers))] }

// report fails the test with the first error of each name. Later ones mostly follow from it.
func (l *Load) report(name string, err error) {
	if err == nil {
		return
	}
	if _, again := l.reported.LoadOrStore(name, true); !again {
		l.t.Errorf("%s %s of tenant %s: %v", time.Now().Format(time.TimeOnly), name, l.tenant.ID, err)
	}
}

// succeeded reports whether err is nil. An error that a client would not retry fails the test, and
// so does a broker that does not respond.
func (l *Load) succeeded(name string, err error) bool {
	response, responded := errors.AsType[*client.Error](err)
	rollback, rolledBack := errors.AsType[*client.RollbackError](err)
	switch {
	case l.t.Context().Err() != nil:
	case l.tenant.Stays:
		l.report(name, err)
	case errors.As(err, new(*client.ItemError)):
	case responded && (response.StatusCode >= http.StatusInternalServerError || response.StatusCode == http.StatusTooManyRequests):
	case rolledBack && rollback.Reason == "db_error":
	default:
		l.report(name, err)
	}
	return err == nil
}

// retry repeats a request until it succeeds. It returns false if ctx ends first.
func (l *Load) retry(ctx context.Context, name string, request func() error) bool {
	for !l.succeeded(name, request()) {
		if !rest(ctx) {
			return false
		}
	}
	return true
}

// rest waits for one pause. It returns false if ctx has ended.
func rest(ctx context.Context) bool {
	time.Sleep(pause)
	return ctx.Err() == nil
}

// payload identifies one write.
type payload struct {
	N int `json:"n"`
	// Began is the time before the first attempt.
	Began time.Time `json:"began"`
}

// write starts a writer, which makes one write after the other.
func (l *Load) write(ctx context.Context, one func(payload)) {
	l.writers.Go(func() {
		for n := 0; rest(ctx) && !l.finishing.Load(); n++ {
			one(payload{N: n, Began: time.Now()})
		}
	})
}
