package app

import (
	"github.com/queenmq/queen/services/broker/internal/features/spool"
)

// buildSpool builds the disk spool if one is configured. Its gauges exist in any case.
func (e *engine) buildSpool() (err error) {
	meter := e.meter("spool")
	if c := e.cfg.Spool; c.On() {
		e.spool, err = spool.New(spool.Config{
			Broker: e.cfg.Server.ServerID, Dir: c.Dir, MaxBytes: c.MaxBytes, Interval: c.Flush, Partitions: c.MaxBatch, FileMessages: c.EventsPerFile,
		}, spool.Deps{
			Store: e.store, Finder: e.finder(), Settings: e.settings, Keys: e.db.Keys(), Packer: e.packer, Reader: e.reader, Dedup: e.dedup,
			Announcer: e.announcer, Counters: e.counters, Large: e.pops.Decoding, Admit: e.admitMaintenance, Suspensions: e.suspensions,
			MissingKeys: e.keyWatch.Err, Held: e.modes.PushMaintenance, Meter: meter, Logger: e.log,
		})
		if err != nil {
			return err
		}
	}
	return spool.Observe(meter, e.spool)
}
