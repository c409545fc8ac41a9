package store

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// Cycle is one atomic step of a stream query on one source partition.
type Cycle struct {
	Tenant      uuid.UUID     `json:"-"`
	QueryID     uuid.UUID     `json:"query_id"`
	PartitionID uuid.UUID     `json:"partition_id"`
	Group       string        `json:"consumer_group"`
	StateOps    []StateOp     `json:"state_ops"`
	Sinks       []PushSegment `json:"-"`      // their Tenant and Fences are ignored
	Worker      string        `json:"worker"` // the lease that Ack requires
	Ack         *CycleAck     `json:"ack"`    // nil for an idle flush
	// ReleaseLease ends the lease. Ack then commits the whole batch, unless it names an earlier message.
	ReleaseLease bool `json:"release_lease"`
	// CursorWait is as in Transaction.
	CursorWait time.Duration `json:"-"`
}

// StateOp writes or deletes one state row.
type StateOp struct {
	Type  string          `json:"type"` // "upsert" or "delete"
	Key   string          `json:"key"`
	Value json.RawMessage `json:"value,omitempty"`
	// ExpectedVersion rejects the cycle unless the row has this version. 0 stands for no row.
	ExpectedVersion *int64 `json:"expected_version,omitempty"`
}

// CycleAck is the ack of a cycle's source batch.
type CycleAck struct {
	OK    bool `json:"ok"` // false only releases the lease
	Count int  `json:"count"`
	// Hash is the hash of the last acknowledged transaction id, or nil. In a cycle that keeps its lease,
	// it takes precedence over Count if a message of the batch has it. A cycle is rejected if that
	// message is already acknowledged, unless it only ends the lease.
	Hash []byte `json:"hashB64,omitempty"`
	// Offset is the offset of that message, or nil.
	Offset *int64 `json:"offset,omitempty"`
	// Digests are as in Transaction.
	Digests []byte `json:"digestsB64,omitempty"`
	// Old holds the ids of the batch that the sidecar no longer has. If it is nil, they are never requested.
	Old *OldIDs `json:"old,omitempty"`
}

// CycleResult is the outcome of a cycle. If Code is set, the cycle was rolled back, and the other
// fields show how far it got.
type CycleResult struct {
	Code      string        `json:"code"`
	Error     string        `json:"error"`
	AckCode   wire.AckCode  `json:"ack_code"`
	Queue     string        `json:"queueName"` // of the source; empty if the partition was not found
	Partition string        `json:"partitionName"`
	StateOps  int           `json:"state_ops_applied"`
	Pushes    []PushVerdict `json:"-"` // aligned with the sinks, or empty
	Ack       *struct {
		Count    int  `json:"count"`
		Released bool `json:"lease_released"`
		Partial  bool `json:"partial"` // the lease has ended before the end of its batch
	} `json:"ack_result"`
	// Purged, unless it is empty, asks for the cycle again with the ids of these offsets in Ack.Old.
	Purged OffsetRange `json:"purged"`
}

// StreamCycle commits state changes, sink messages and the source ack together
// (log_streams_cycle_v2). A rejection is reported in the result, not as an error.
func (s *Store) StreamCycle(ctx context.Context, c Cycle) (CycleResult, error) {
	body, err := json.Marshal(c)
	if err != nil {
		return CycleResult{}, fmt.Errorf("stream cycle: write the request: %w", err)
	}
	caller := sqlcall.For(s.db, c.Tenant).ConfirmedIf(func() bool { return c.Ack == nil })
	const call = `SELECT queen.log_streams_cycle_v2($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13)`
	text, err := pushAndAck(ctx, caller, "stream cycle", call, c.Sinks, c.CursorWait, c.Tenant, body)
	if err != nil {
		return CycleResult{}, err
	}
	var out struct {
		CycleResult
		Results json.RawMessage `json:"push_results"`
	}
	err = json.Unmarshal(text, &out)
	if err == nil && (out.Code == "" || string(out.Results) != "[]") {
		out.Pushes, err = parseResults(out.Results, len(c.Sinks))
	}
	if err != nil {
		return CycleResult{}, fmt.Errorf("stream cycle: %w: %w", sqlcall.ErrUnreadable, err)
	}
	return out.CycleResult, nil
}
