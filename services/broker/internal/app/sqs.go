package app

import "github.com/queenmq/queen/services/broker/internal/features/sqs"

// buildSQS builds the engine of the SQS API, if that is switched on.
func (e *engine) buildSQS() (err error) {
	if !e.cfg.SQS.On() {
		return nil
	}
	e.sqs, err = sqs.New(e.cfg.SQS.Region, sqs.Deps{
		Store: e.store, Admin: e.admin, Pops: e.pops, Packer: e.packer, Reader: e.reader, Keys: e.db.Keys(), Settings: e.settings, IDs: e.ids,
		Admission: e.gate, Memory: e.entry.Memory, Backlog: e.backlog, Modes: e.modes, Hub: e.hub, Announcer: e.announcer,
		Counters: e.counters, Meter: e.meter("sqs"), Logger: e.log,
	})
	return err
}
