package wire

// Purge is the body of POST /api/v1/resources/queues/:queue/purge.
type Purge struct {
	Partition                   string // "" for all
	DeadLetters, Traces, DryRun bool
}

var purgeNames = NewNames(KindPartition, "deadLetters", "traces", "dryRun").Strict()

// ReadPurge reads the body of a purge, which may be empty.
func ReadPurge(body []byte) (Purge, error) {
	f := ReadOptionalObject(body, purgeNames)
	f.rejectNull(KindPartition, "dryRun")
	p := Purge{
		Partition: f.Name(KindPartition, KindPartition), DeadLetters: f.Bool("deadLetters", false),
		Traces: f.Bool("traces", false), DryRun: f.Bool("dryRun", false),
	}
	return p, f.err
}

// rejectNull rejects null for members that restrict a call. A client's unset variable would
// otherwise make the call affect more than was meant.
func (f *Fields) rejectNull(names ...string) {
	for _, name := range names {
		if f.Has(name) && !f.Given(name) {
			f.Fail(f.failure("member %q is null: give it a value or leave it out; %s", name, f.names.list()))
		}
	}
}
