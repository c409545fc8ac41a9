package admin

import (
	"github.com/queenmq/queen/services/internal/wire"
)

// Purge is the body of POST /api/v1/resources/queues/:queue/purge.
type Purge struct {
	Partition                   string // "" for all
	DeadLetters, Traces, DryRun bool
}

var purgeNames = wire.NewNames(wire.KindPartition, "deadLetters", "traces", "dryRun").Strict()

// ReadPurge reads the body of a purge, which may be empty.
func ReadPurge(body []byte) (Purge, error) {
	f := wire.ReadOptionalObject(body, purgeNames)
	rejectNull(f, wire.KindPartition, "dryRun")
	p := Purge{
		Partition: f.Name(wire.KindPartition, wire.KindPartition), DeadLetters: f.Bool("deadLetters", false),
		Traces: f.Bool("traces", false), DryRun: f.Bool("dryRun", false),
	}
	return p, f.Err()
}

// rejectNull rejects null for members that restrict a call. A client's unset variable would
// otherwise make the call affect more than was meant.
func rejectNull(f *wire.Fields, names ...string) {
	for _, name := range names {
		if f.Has(name) && !f.Given(name) {
			f.Fail(f.Errorf("member %q is null: give it a value or leave it out; %s", name, f.Known()))
		}
	}
}
