package streams

import (
	"encoding/json"
	"math"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/wire"
)

// CycleRequest is the body of POST /streams/v1/cycle.
type CycleRequest struct {
	QueryID, PartitionID uuid.UUID
	Group                string
	StateOps             []StateOp
	Sinks                []SinkItem
	Ack                  *CycleAck // nil for an idle flush
	ReleaseLease         bool
	digests              []byte // of the body, by which the database recognises a repeat
}

// StateOp writes or deletes one state row.
type StateOp struct {
	Type            string // "upsert", "delete", or an unknown word, which fails the cycle
	Key             string
	Value           json.RawMessage // aliases the body; nil if absent
	ExpectedVersion *int64
}

// SinkItem is a message that a cycle pushes.
type SinkItem struct {
	wire.TxOp
	MessageID uuid.UUID // uuid.Nil if the broker is to generate it
}

// CycleAck is the ack of a cycle's source batch.
type CycleAck struct {
	LeaseID, TransactionID string
	OK, HasOffset          bool
	Offset                 int64
	Count                  int
}

var (
	cycleNames = wire.NewNames("query_id", "partition_id", "consumer_group", "state_ops", "push_items", "ack", "release_lease").
			Mistake("group", "consumer_group").Mistake("acks", "ack").Mistake("items", "push_items").
			Unsupported("expected_version", `"expected_version" in an element of "state_ops"`)
	stateOpNames = wire.NewNames("type", "key", "value", "expected_version").Mistake("version", "expected_version").
			Mistake("op", "type").Mistake("val", "value")
	sinkNames     = wire.ItemNames("data", "messageId")
	cycleAckNames = wire.AckItemNames("count")
)

// cycleReader reads a cycle.
type cycleReader struct {
	req        CycleRequest
	element    wire.Fields
	lastPush   wire.PushItem
	stateBytes int
	counted    bool // the ack has a count
	failed     bool // the ack has that status
}

// ReadCycle reads the body of POST /streams/v1/cycle. It stops with ErrStateTooLarge at the state
// operation that exceeds the limit.
func ReadCycle(body []byte, keys *entry.DigestKeys) (CycleRequest, wire.Warnings, error) {
	var c cycleReader
	f := wire.ReadNested(body, cycleNames, c.member)
	c.req.QueryID, c.req.PartitionID = requiredUUID(f, "query_id"), requiredUUID(f, "partition_id")
	c.req.Group = wire.GroupOrDefault(f.Name("consumer_group", wire.KindGroup))
	c.req.ReleaseLease = f.Bool("release_lease", true)
	if a := c.req.Ack; a != nil && a.OK && !c.req.ReleaseLease && a.TransactionID == "" && !a.HasOffset {
		switch {
		case !c.counted:
			f.Fail(f.Errorf(`when "release_lease" is false, the ack needs "transactionId", "offset" or "count"`))
		case a.Count > 0 && len(c.req.StateOps)+len(c.req.Sinks) == 0:
			f.Warn(`a cycle that writes nothing and keeps its lease acknowledges the next messages each time that it is sent; ` +
				`add "transactionId" to its ack to make it safe to repeat`)
		}
	}
	if c.failed && len(c.req.StateOps)+len(c.req.Sinks) > 0 {
		f.Fail(f.Errorf(`a cycle whose ack is "failed" cannot have state_ops or push_items, because its batch comes again; use "retry" to store them all the same`))
	}
	// A cycle that writes nothing gets no digest: a filter sends the same one for each message that it drops.
	if a := c.req.Ack; f.Err() == nil && a != nil && !a.HasOffset && !c.req.ReleaseLease && len(c.req.StateOps)+len(c.req.Sinks) > 0 {
		c.req.digests = keys.Digests(body)
	}
	return c.req, f.Warnings(), f.Err()
}

func (c *cycleReader) member(p *wire.Parser, name string) (bool, error) {
	switch {
	case p.Next() == 'n':
	case name == "state_ops":
		return true, p.Objects(stateOpNames, &c.element, c.stateOp)
	case name == "push_items":
		return true, p.Objects(sinkNames, &c.element, c.sink)
	case name == "ack":
		return true, c.ack(p)
	}
	return false, nil
}

func (c *cycleReader) stateOp() error {
	f := &c.element
	op := StateOp{Type: wire.Clip(f.Text("type")), Key: readStateKey(f, "key")}
	if word, ok := wire.MatchWord(op.Type, "upsert", "delete"); ok {
		op.Type = word
		if !f.Given("key") {
			f.Fail(f.Errorf("missing field `key`: a string is needed"))
		}
	}
	if op.Type == "upsert" {
		if op.Value = f.Raw("value"); op.Value == nil {
			f.Fail(f.Errorf("missing field `value`: an upsert needs one"))
		}
	}
	if f.Given("expected_version") {
		op.ExpectedVersion = new(int64(f.Int("expected_version", 0, 0, math.MaxInt)))
	}
	c.req.StateOps = append(c.req.StateOps, op)
	if c.stateBytes += max(len(op.Key)+wire.ExpandedLength(op.Value), MinStateRowBytes); c.stateBytes > MaxStateBytes {
		f.Fail(wire.ErrStateTooLarge)
	}
	return f.Err()
}

func (c *cycleReader) sink() error {
	f := &c.element
	item := SinkItem{TxOp: wire.ReadTxPush(f, &c.lastPush)}
	item.MessageID, _ = f.OptionalUUID("messageId")
	if item.MessageID != uuid.Nil && item.Push.TransactionID == "" {
		item.Push.TransactionID = item.MessageID.String()
	}
	c.req.Sinks = append(c.req.Sinks, item)
	return f.Err()
}

func (c *cycleReader) ack(p *wire.Parser) error {
	f := &c.element
	if err := f.Read(p, cycleAckNames, nil); err != nil {
		return err
	}
	item := wire.ReadAckItem(f, &wire.AckItem{})
	if item.Status == wire.AckDLQ || item.Status == wire.AckUnprocessable {
		f.Reject("status", "a cycle stores no dead letter; send %q to /api/v1/ack", item.Status)
	}
	c.counted, c.failed = f.Given("count"), item.Status == wire.AckFailed
	c.req.Ack = &CycleAck{
		LeaseID: item.LeaseID, TransactionID: item.TransactionID, OK: item.Status == wire.AckCompleted, HasOffset: item.HasOffset, Offset: item.Offset,
		Count: f.Clamped("count", 0, 0, math.MaxInt32),
	}
	return f.Err()
}

// CycleResponse is the response to a cycle. After a failure, StateOps shows how far it got
// before it was rolled back.
type CycleResponse struct {
	Success     bool            `json:"success"`
	QueryID     uuid.UUID       `json:"query_id"`
	PartitionID uuid.UUID       `json:"partition_id"`
	Queue       *string         `json:"queueName"`
	StateOps    int             `json:"state_ops_applied"`
	Pushes      []SinkResult    `json:"push_results"`
	Ack         *CycleAckResult `json:"ack_result"`
	Error       string          `json:"error,omitempty"`
	Code        string          `json:"code,omitempty"`
	AckCode     wire.AckCode    `json:"ack_code,omitempty"` // if Code says that the ack was rejected
}

// SinkResult reports the messages of a cycle for one partition. Its status is StatusDuplicate if none
// of them was new.
type SinkResult struct {
	Queue      string    `json:"queue"`
	Partition  string    `json:"partition"`
	Ordered    *bool     `json:"ordered,omitempty"`
	Status     string    `json:"status"`
	BaseOffset *int64    `json:"baseOffset,omitempty"`
	CreatedAt  string    `json:"createdAt,omitempty"`
	Dups       []SinkDup `json:"dups,omitempty"`
}

// SinkDup identifies a sink item that was not stored again.
type SinkDup struct {
	Index  int   `json:"i"`   // among the items for its partition
	Offset int64 `json:"off"` // of the original
}

// CycleAckResult reports the ack of a cycle.
type CycleAckResult struct {
	Success  bool `json:"success"`
	Count    int  `json:"count"`
	Released bool `json:"lease_released"`
	DLQ      bool `json:"dlq"` // the failure came after the ack of a later message
}
