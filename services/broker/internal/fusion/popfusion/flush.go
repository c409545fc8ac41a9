package popfusion

import (
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/fusion"
)

// claimsKey is the span attribute for the number of pops that a flush claims for.
const claimsKey = attribute.Key("queen.claims")

// flush lets each pop name its partition and claims for all of them in one call. A partition
// that is named twice would be delivered twice, so the second pop misses.
func (g *group) flush(batch []*waiter) {
	m := store.MultiPop{Tenant: g.key.Tenant, Queue: g.key.Queue, Group: g.key.Group, AutoAck: g.key.AutoAck, CreateCursors: true}
	var claiming []*waiter
	for _, w := range batch {
		c, ok := w.In.Choose()
		switch {
		case !ok:
			w.Finish(Outcome{State: NoPartition}, nil)
		case slices.ContainsFunc(m.Claims, func(other store.PopClaim) bool { return other.Partition == c.Partition }):
			w.Finish(Outcome{State: Missed}, nil)
		default:
			claiming, m.Claims = append(claiming, w), append(m.Claims, c)
			if w.In.MaxStoredBytes != nil {
				m.MaxStoredBytes += *w.In.MaxStoredBytes
			}
		}
	}
	if len(claiming) > 0 {
		m.Bound(maxBytes)
		g.claim(m, claiming)
	}
}

// claim makes the call and finishes the waiters.
func (g *group) claim(m store.MultiPop, batch []*waiter) {
	ctx, span := fusion.StartSpan(context.Background(), "pop flush", batch)
	defer span.End()
	if span.IsRecording() {
		span.SetAttributes(semconv.MessagingDestinationName(m.Queue), semconv.MessagingConsumerGroupName(m.Group), claimsKey.Int(len(batch)))
	}
	started := time.Now()
	var served []store.PopServed
	err := dbcall.Retry(ctx, started.Add(timeout), func(ctx context.Context) (err error) {
		began := time.Now()
		served, err = g.Store.PopMulti(ctx, m)
		g.Batches.Fired(ctx, dbcall.Pop, taken(served), time.Since(began))
		return err
	})
	dbcall.FailSpan(ctx, err)
	switch {
	case err == nil:
		g.deliver(ctx, batch, served, time.Since(started))
	case store.Classify(err) == store.Permanent && !store.Ambiguous(err):
		// Each pop repeats its claim alone, so that only the one that caused the error fails.
		fusion.FinishAll(batch, Outcome{State: Missed}, nil)
		g.backOff()
	default:
		fusion.FinishAll(batch, Outcome{}, err)
	}
}

// deliver gives each pop what was claimed for it.
func (g *group) deliver(ctx context.Context, batch []*waiter, served []store.PopServed, lasted time.Duration) {
	partitions, full := 0, false
	for i, w := range batch {
		s := &served[i]
		if len(s.Segments) == 0 {
			w.Finish(Outcome{State: Missed}, nil)
			continue
		}
		partitions++
		full = full || s.Messages() >= w.In.Want
		w.Finish(Outcome{State: Served, Served: *s}, nil)
	}
	if partitions > 0 {
		g.Admission.Commit()
		g.throttle(lasted, full)
	}
	g.record(partitions > 0)
	g.metrics.done(ctx, partitions, len(batch)-partitions)
}

// taken is how many messages were claimed.
func taken(served []store.PopServed) (messages int) {
	for i := range served {
		messages += served[i].Messages()
	}
	return messages
}
