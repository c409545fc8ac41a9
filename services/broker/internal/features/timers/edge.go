package timers

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/produce"
)

// Horizons returns how far ahead a tenant may schedule.
type Horizons interface {
	Horizon(tenant uuid.UUID) time.Duration
}

// Edge validates timer operations and prepares them for the database. It is safe for concurrent
// use.
type Edge struct {
	maxPayload, maxOps int
	horizons           Horizons
	ids                *produce.IDs
	scans              sync.Pool // of *scan
}

// NewEdge returns an Edge.
func NewEdge(cfg config.Timers, horizons Horizons, ids *produce.IDs) *Edge {
	return &Edge{maxPayload: cfg.MaxPayloadBytes, maxOps: cfg.MaxOps, horizons: horizons, ids: ids, scans: sync.Pool{New: func() any { return new(scan) }}}
}

// Prepared holds validated operations.
type Prepared struct {
	// Ops is the JSON array for the database, in which every schedule has a message id. It may
	// share memory with the input of Prepare.
	Ops json.RawMessage
	// Count is the number of operations, and Schedules the number of those that schedule or
	// reschedule.
	Count, Schedules int
	// Others is true if any operation is not a schedule or reschedule.
	Others bool
	// Soonest is the shortest delay of the schedules. It is never negative.
	Soonest time.Duration

	kinds        []Kind
	schedules    []schedule
	payloadBytes int64
}

// Prepare validates a JSON array of operations and gives every schedule a message id. inTransaction
// selects the name that error texts use for the array. A validation error is a *wire.Refusal.
// Cancels and unknown operations are left for the procedure to validate.
func (e *Edge) Prepare(tenant uuid.UUID, ops json.RawMessage, inTransaction bool) (Prepared, error) {
	s := e.scans.Get().(*scan)
	defer e.scans.Put(s)
	defer s.forget()
	s.begin(e, ops, inTransaction)
	s.horizon = e.horizons.Horizon(tenant)
	if err := s.run(); err != nil {
		return Prepared{}, err
	}
	p := Prepared{
		Ops: ops, Count: len(s.kinds), Schedules: len(s.starts), Others: len(s.starts) < len(s.kinds),
		Soonest: s.soonest, kinds: append([]Kind(nil), s.kinds...), payloadBytes: s.payloadBytes,
	}
	if p.Schedules == 0 {
		return p, nil
	}
	p.schedules = slices.Clone(s.schedules)
	var err error
	if p.Ops, err = s.stamp(e.ids); err != nil {
		return Prepared{}, fmt.Errorf("schedule timers: %w", err)
	}
	return p, nil
}
