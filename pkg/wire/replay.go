package wire

import (
	"bytes"
	"strings"
)

// Destination is where a dead letter is replayed to. An empty name selects the original queue or
// partition.
type Destination struct {
	Queue     string
	Partition string
}

var replayNames = NewNames(KindQueue, KindPartition).Strict()

// ParseReplay reads the body of POST /api/v1/dlq/:id/replay, which may be empty.
//
// Deprecated: It rejects the member onlyGroup, which brokers accept.
func ParseReplay(body []byte) (Destination, error) {
	if len(bytes.TrimLeft(body, blanks)) == 0 {
		return Destination{}, nil
	}
	f := ReadObject(body, replayNames)
	d := Destination{Queue: destination(f, KindQueue), Partition: destination(f, KindPartition)}
	return d, f.err
}

// destination reads an optional name, which must not be blank if it is given.
func destination(f *Fields, kind string) string {
	name := strings.TrimSpace(f.Name(kind, kind))
	if name == "" && f.Given(kind) {
		f.Fail(badRequest("%s must not be blank; leave it out to keep that of the dead letter", kind))
	}
	return name
}
