package wire

import (
	"cmp"
	"encoding/json"
)

// Limits of the names that a trace carries. Its event type has the limit of a name.
const (
	MaxTraceNames     = 100
	MaxTraceNameBytes = 1024
)

// Trace is the body of POST /api/v1/traces.
type Trace struct {
	TransactionID string
	PartitionID   string
	ConsumerGroup string
	EventType     string
	Data          json.RawMessage
	Names         []string
}

// KindPartitionID is the name of a partition id in error messages.
const KindPartitionID = "partitionId"

var traceMembers = NewNames(KindTransactionID, KindPartitionID, KindGroup, "eventType", "data", "traceNames")

// ReadTrace reads the body of POST /api/v1/traces.
func ReadTrace(body []byte) (Trace, Warnings, error) {
	var t Trace
	f := readObject(body, traceMembers, func(p *parser, name string) (done bool, err error) {
		if done = name == "traceNames"; done {
			t.Names, err = p.traceNames()
		}
		return done, err
	})
	t.TransactionID = f.Name(KindTransactionID, KindTransactionID)
	t.PartitionID = f.Name(KindPartitionID, KindPartitionID)
	t.ConsumerGroup = groupOrDefault(f.Name(KindGroup, KindGroup))
	t.EventType = cmp.Or(f.TextUpTo("eventType", MaxTraceNameBytes), "info")
	t.Data = f.Raw("data")
	switch {
	case t.TransactionID == "" || t.PartitionID == "":
		f.Fail(badRequest("transactionId and partitionId are required"))
	case t.Data == nil:
		f.Fail(badRequest("data is required"))
	}
	return t, f.Warnings(), f.err
}

// traceNames reads an array of names or a single name. Values that are not strings are ignored.
func (p *parser) traceNames() (names []string, err error) {
	add := func(int) error {
		value, err := p.raw()
		if err != nil || value[0] == 'n' {
			return err
		}
		if value[0] != '"' {
			p.warnOnce("traceNames", func() string { return "a value in traceNames is not a string and is ignored" })
			return nil
		}
		switch name := freeTextOf(value, ""); {
		case name == "":
		case len(name) > MaxTraceNameBytes:
			return badRequest("traceNames: a name is longer than %d bytes", MaxTraceNameBytes)
		case len(names) == MaxTraceNames:
			return badRequest("traceNames: more than %d names", MaxTraceNames)
		default:
			names = append(names, name)
		}
		return nil
	}
	if p.dec.PeekKind() == '[' {
		err = p.array(add)
	} else {
		err = add(0)
	}
	return names, err
}
