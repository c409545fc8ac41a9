package kv

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/pkg/pgdb"
)

// shedFor is how long writes are rejected after the last call that found the pool exhausted. It
// lets writes resume even if no read arrives to show that the pool has recovered.
const shedFor = time.Second

// shed rejects writes while the pool is exhausted. It stops as soon as any call gets a connection,
// or after shedFor. If the next write finds the pool exhausted again, it resumes immediately.
type shed struct {
	after    int64
	rejected atomic.Int64 // consecutive calls that found the pool exhausted
	last     atomic.Int64 // time of the last such call, in Unix nanoseconds
}

func (s *shed) on() bool {
	return s.rejected.Load() >= s.after && time.Since(time.Unix(0, s.last.Load())) < shedFor
}

// noConnection records a call that found the pool exhausted.
func (s *shed) noConnection() {
	s.last.Store(time.Now().UnixNano())
	s.rejected.Add(1)
}

// connected records a call that got a connection, whatever its outcome.
func (s *shed) connected() {
	if s.rejected.Load() != 0 {
		s.rejected.Store(0)
	}
}

// pool records whether a call got a connection.
func (s *Service) pool(d Demand, err error) {
	switch {
	case errors.Is(err, pgdb.ErrExhausted):
		s.shed.noConnection()
		s.gate.KVPoolRejected(d.Reads > 0, d.Writes > 0)
	case !errors.Is(err, pgdb.ErrPool):
		s.shed.connected()
	}
}
