package brokertest

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/internal/store"
)

// RoundStore is a round.Store that makes one call for each part of a round. A test sets the functions that it needs.
type RoundStore struct {
	Push  func(ctx context.Context, segments []store.PushSegment, wait store.LockWait) ([]store.PushVerdict, error)
	Ack   func(ctx context.Context, rows []store.AckRow, wait bool) ([]store.AckOutcome, error)
	Claim func(ctx context.Context, claims []*round.Claim) error
}

// Commit implements round.Store.
func (s RoundStore) Commit(ctx context.Context, w *round.Work) (err error) {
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
func (s RoundStore) AckWhole(ctx context.Context, rows []store.AckRow, wait bool) ([]store.AckOutcome, error) {
	return s.Ack(ctx, rows, wait)
}

// Rounds holds the settings of a round.Runner. Its zero value never waits for more pushes.
type Rounds struct {
	Concurrency, BusyPushes int
	MaxGather               time.Duration
	AcksAlone               bool
}

// Config returns a configuration with these settings.
func (r Rounds) Config() *config.Config {
	cfg := Defaults(config.Config{})
	cfg.Fusion.MaxInflight, cfg.Fusion.MaxGather, cfg.Admission.BusyRequests, cfg.Acks.Fusion = r.Concurrency, r.MaxGather, r.BusyPushes, !r.AcksAlone
	return &cfg
}

// New returns a Runner without metrics.
func (r Rounds) New(gate *limits.Admission, s round.Store) *round.Runner {
	return round.New(r.Config(), round.Deps{Store: s, Admission: gate, Meter: noop.Meter{}})
}
