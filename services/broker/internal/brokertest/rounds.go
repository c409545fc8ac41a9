package brokertest

import (
	"context"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/store"
)

// RoundStore is a round.Store that makes one call for each part of a round. A test sets the functions that it needs.
type RoundStore struct {
	Push  func(ctx context.Context, segments []store.PushSegment, wait store.LockWait) ([]store.PushVerdict, error)
	Ack   func(ctx context.Context, rows []store.AckRow) ([]store.BatchOutcome, error)
	Claim func(ctx context.Context, claims []*round.Claim) error
	// AbortsAcks has every round with acks fail, which leaves them to a transaction of their own, so that Ack sees them once.
	AbortsAcks bool

	// The sources of work, as in round.Deps.
	WritePushes func(r *round.Round)
	TakeClaims  func(r *round.Runner, pushed []store.PushSegment) []*round.Claim
}

// Commit implements round.Store.
func (s RoundStore) Commit(ctx context.Context, w *round.Work) (err error) {
	if len(w.Segments) > 0 {
		w.Verdicts, err = s.Push(ctx, w.Segments, store.SkipLocked)
	}
	if s.AbortsAcks && len(w.Acks) > 0 {
		return pgdb.ErrPool
	}
	if len(w.Acks) > 0 && err == nil {
		w.Acked, err = s.Ack(ctx, w.Acks)
	}
	if len(w.Claims) > 0 && err == nil {
		err = s.Claim(ctx, w.Claims)
	}
	return err
}

// AckWhole implements round.Store.
func (s RoundStore) AckWhole(ctx context.Context, rows []store.AckRow) ([]store.BatchOutcome, error) {
	return s.Ack(ctx, rows)
}

// VersionPages implements round.Store. No row has old versions.
func (RoundStore) VersionPages(_ context.Context, rows []round.Sample) ([]int64, error) {
	return make([]int64, len(rows)), nil
}

// Rounds returns a Runner without metrics, for three rounds at once. Without the sources of s, it has only acks.
func Rounds(gate *limits.Admission, s RoundStore) *round.Runner {
	deps := round.Deps{
		Store: s, Admission: gate, Meter: noop.Meter{}, WritePushes: s.WritePushes, TakeClaims: s.TakeClaims,
		Drained: func(uuid.UUID, string) bool { return false },
	}
	if deps.WritePushes == nil {
		deps.WritePushes = func(*round.Round) {}
	}
	if deps.TakeClaims == nil {
		deps.TakeClaims = func(*round.Runner, []store.PushSegment) []*round.Claim { return nil }
	}
	return round.New(3, deps)
}
