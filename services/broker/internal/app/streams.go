package app

import (
	"github.com/queenmq/queen/services/broker/internal/features/streams"
	"github.com/queenmq/queen/services/broker/internal/produce"
)

// buildStreams builds stream queries. Their state reads share the memory budget of pop responses.
func (e *engine) buildStreams() (err error) {
	e.streams, err = streams.New(streams.Config{Tenancy: e.cfg.Security.Tenancy()}, streams.Deps{
		Store: e.store, Pushes: produce.TxDeps{Packer: e.packer, Settings: e.settings, Dedup: e.dedup, Backlog: e.backlog},
		Admission: e.gate, Announcer: e.announcer, Registry: e.registry, Responses: e.pops.Replies.Budget(),
		Late: e.acks.Late, IDs: e.ids, Counters: e.counters, Meter: e.meter("streams"),
	})
	return err
}
