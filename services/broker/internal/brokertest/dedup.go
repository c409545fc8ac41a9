package brokertest

import (
	"context"
	"io"
	"log/slog"

	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/internal/dedup"
	"github.com/queenmq/queen/services/internal/store"
)

// Dedup returns a cache without metrics that reads from s.
func Dedup(s dedup.Store) *dedup.Cache {
	c, err := dedup.New(dedup.Config{Bytes: 16 << 20}, dedup.Deps{Store: s, Meter: noop.Meter{}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		panic(err)
	}
	return c
}

// NoWindows is a dedup.Store whose reads fail, so that its cache verifies nothing.
type NoWindows struct{ dedup.Store }

// DedupStates implements dedup.Store.
func (NoWindows) DedupStates(context.Context, []store.DedupQuery, int, int) ([]*store.DedupState, error) {
	return nil, io.ErrUnexpectedEOF
}
