package app

import (
	"github.com/queenmq/queen/services/broker/internal/engine/streams"
	"github.com/queenmq/queen/services/broker/internal/engine/txpush"
)

// buildStreams builds stream queries. Their state reads share the memory budget of pop responses.
func (e *engine) buildStreams() (err error) {
	e.streams, err = streams.New(streams.Config{Tenancy: e.cfg.Security.Tenancy()}, streams.Deps{
		Store: e.store, Pushes: txpush.TxDeps{Packer: e.packer, Settings: e.settings, Dedup: e.dedup, Backlog: e.backlog},
		Admission: e.gate, Announcer: e.announcer, Registry: e.registry, Responses: e.pops.Replies.Budget(),
		Late: e.acks.Late, IDs: e.ids, Counters: e.counters, Meter: e.meter("streams"),
	})
	return err
}
