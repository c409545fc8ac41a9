package system

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

// idleCreators is the number of webhooks that are created at once, because a PUT can wait for a second.
const idleCreators = 50

// idleGroups holds the groups that wait for messages that never come.
type idleGroups struct {
	*queenClient
	gauge   string     // the broker's metric that counts them
	failure chan error // holds the first one
}

func newIdleGroups(q *queenClient, gauge string) idleGroups {
	return idleGroups{queenClient: q, gauge: gauge, failure: make(chan error, 1)}
}

// idleGroup returns the name of group number i of the run. The groups take the queues in turn, and the
// first of each queue are those that consumed its old partitions.
func (g idleGroups) idleGroup(i int) string { return nthGroup(i / g.queues()) }

func (g idleGroups) fail(err error) {
	select {
	case g.failure <- err:
	default:
	}
}

// startParkedPops keeps one pop of each group waiting, with the broker's default timeout.
func startParkedPops(ctx context.Context, q *queenClient) (workload.Queue, error) {
	g := newIdleGroups(q, "queen_pop_parked")
	ctx, cancel := context.WithCancel(ctx)
	var popping sync.WaitGroup
	q.onStop(func() {
		cancel()
		popping.Wait()
	})
	for i := range q.load.IdleGroups {
		path := "/api/v1/pop/queue/" + q.queueOf(i) + "?subscriptionMode=new&consumerGroup=" + g.idleGroup(i)
		// The groups are registered one by one, so that the broker rejects no pop as overload.
		if _, err := q.get(ctx, path); err != nil {
			return nil, err
		}
		popping.Go(func() {
			for {
				if response, err := q.get(ctx, path+"&wait=true"); err != nil || response.Get("messages.0").Exists() {
					g.fail(cmp.Or(err, errors.New("an idle group got a message")))
					return
				}
			}
		})
	}
	return g, nil
}

// startIdleWebhooks gives each group a webhook with default settings.
func startIdleWebhooks(ctx context.Context, q *queenClient) (workload.Queue, error) {
	g := newIdleGroups(q, "queen_webhooks_running")
	url := q.serve(func(http.ResponseWriter, *http.Request) { g.fail(errors.New("an idle webhook made a request")) })
	var creating sync.WaitGroup
	errs := make([]error, idleCreators)
	for c := range errs {
		creating.Go(func() {
			for i := c; i < q.load.IdleGroups && errs[c] == nil; i += idleCreators {
				errs[c] = q.putWebhook(ctx, g.idleGroup(i), `{"url":%q}`, url)
			}
		})
	}
	creating.Wait()
	return g, cmp.Or(errs...)
}

func (g idleGroups) AwaitIdle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	want := fmt.Sprint(g.gauge, " ", g.load.IdleGroups)
	var metrics bytes.Buffer
	for !strings.Contains(metrics.String(), "\n"+want+"\n") {
		select {
		case err := <-g.failure:
			return err
		case <-time.After(100 * time.Millisecond):
		}
		if err := g.call(ctx, http.MethodGet, "/metrics/prometheus", nil, &metrics); err != nil {
			return fmt.Errorf("wait for the metric %s: %w", want, err)
		}
	}
	return nil
}
