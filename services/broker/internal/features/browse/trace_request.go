package browse

import (
	"cmp"
	"encoding/json"

	"github.com/queenmq/queen/services/internal/wire"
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

var traceMembers = wire.NewNames(wire.KindTransactionID, wire.KindPartitionID, wire.KindGroup, "eventType", "data", "traceNames")

// ReadTrace reads the body of POST /api/v1/traces.
func ReadTrace(body []byte) (Trace, wire.Warnings, error) {
	var t Trace
	f := wire.ReadNested(body, traceMembers, func(p *wire.Parser, name string) (done bool, err error) {
		if done = name == "traceNames"; done {
			t.Names, err = readTraceNames(p)
		}
		return done, err
	})
	t.TransactionID = f.Name(wire.KindTransactionID, wire.KindTransactionID)
	t.PartitionID = f.Name(wire.KindPartitionID, wire.KindPartitionID)
	t.ConsumerGroup = wire.GroupOrDefault(f.Name(wire.KindGroup, wire.KindGroup))
	t.EventType = cmp.Or(f.TextUpTo("eventType", MaxTraceNameBytes), "info")
	t.Data = f.Raw("data")
	switch {
	case t.TransactionID == "" || t.PartitionID == "":
		f.Fail(wire.Invalid("transactionId and partitionId are required"))
	case t.Data == nil:
		f.Fail(wire.Invalid("data is required"))
	}
	return t, f.Warnings(), f.Err()
}

// traceNames reads an array of names or a single name. Values that are not strings are ignored.
func readTraceNames(p *wire.Parser) (names []string, err error) {
	add := func(int) error {
		value, err := p.Raw()
		if err != nil || value[0] == 'n' {
			return err
		}
		if value[0] != '"' {
			p.WarnOnce("traceNames", func() string { return "a value in traceNames is not a string and is ignored" })
			return nil
		}
		switch name := wire.FreeTextOf(value, ""); {
		case name == "":
		case len(name) > MaxTraceNameBytes:
			return wire.Invalid("traceNames: a name is longer than %d bytes", MaxTraceNameBytes)
		case len(names) == MaxTraceNames:
			return wire.Invalid("traceNames: more than %d names", MaxTraceNames)
		default:
			names = append(names, name)
		}
		return nil
	}
	if p.Next() == '[' {
		err = p.Array(add)
	} else {
		err = add(0)
	}
	return names, err
}
