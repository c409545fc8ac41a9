// Package roundtest runs rounds on fake stores.
package roundtest

import (
	"context"
	"testing"

	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/round"
)

// Store is a round.Store that makes one call for each part of a round. A test sets the functions that it needs.
type Store struct {
	Push  func(ctx context.Context, segments []store.PushSegment, wait store.LockWait) ([]store.PushVerdict, error)
	Ack   func(ctx context.Context, rows []store.AckRow, wait bool) ([]store.AckOutcome, error)
	Claim func(ctx context.Context, claims []*round.Claim) error
}

// Commit implements round.Store.
func (s Store) Commit(ctx context.Context, w *round.Work) (err error) {
	if len(w.Segments) > 0 {
		w.Verdicts, err = s.Push(ctx, w.Segments, store.SkipLocked)
	}
	if len(w.Acks) > 0 && err == nil {
		var outcomes []store.AckOutcome
		outcomes, err = s.Ack(ctx, w.Acks, false)
		for _, o := range outcomes {
			w.Acked = append(w.Acked, o.OK)
		}
	}
	if len(w.Claims) > 0 && err == nil {
		err = s.Claim(ctx, w.Claims)
	}
	return err
}

// AckWhole implements round.Store.
func (s Store) AckWhole(ctx context.Context, rows []store.AckRow, wait bool) ([]store.AckOutcome, error) {
	return s.Ack(ctx, rows, wait)
}

// New returns a Runner without metrics.
func New(t testing.TB, cfg round.Config, gate *limits.Admission, s round.Store) *round.Runner {
	t.Helper()
	r, err := round.New(cfg, round.Deps{Store: s, Admission: gate, Meter: noop.Meter{}})
	if err != nil {
		t.Fatal(err)
	}
	return r
}
