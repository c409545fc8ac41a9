package brokertest

import (
	"context"

	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/internal/store"
)

// RoundStore is a round.Store that makes one call for each part of a round. A test sets the functions that it needs.
type RoundStore struct {
	Push  func(ctx context.Context, segments []store.PushSegment, wait store.LockWait) ([]store.PushVerdict, error)
	Ack   func(ctx context.Context, rows []store.AckRow, wait bool) ([]store.AckOutcome, error)
	Claim func(ctx context.Context, claims []*round.Claim) error
	// DeclinesAcks has rounds leave every ack to a transaction of its own, so that Ack sees it once.
	DeclinesAcks bool
}

// Commit implements round.Store.
func (s RoundStore) Commit(ctx context.Context, w *round.Work) (err error) {
	if len(w.Segments) > 0 {
		w.Verdicts, err = s.Push(ctx, w.Segments, store.SkipLocked)
	}
	if s.DeclinesAcks {
		w.Acked = make([]bool, len(w.Acks))
	} else if len(w.Acks) > 0 && err == nil {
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
func (s RoundStore) AckWhole(ctx context.Context, rows []store.AckRow, wait bool) ([]store.AckOutcome, error) {
	return s.Ack(ctx, rows, wait)
}

// Rounds returns a Runner without metrics, for three rounds at once.
func Rounds(gate *limits.Admission, s round.Store) *round.Runner {
	return round.New(3, round.Deps{Store: s, Admission: gate, Meter: noop.Meter{}})
}
