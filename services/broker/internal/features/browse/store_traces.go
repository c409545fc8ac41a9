package browse

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// TraceRecord is an event that a consumer records for a message.
type TraceRecord struct {
	Tenant        uuid.UUID
	Tenancy       bool   // the callers belong to different tenants
	PartitionID   string // unparsed; the database validates it
	TransactionID string
	ConsumerGroup string
	EventType     string
	Data          json.RawMessage
	WorkerID      string
	Names         []string
	// Secret says that the caller knows Data to need encryption, so that it is not sent in the clear first.
	Secret bool
}

// RecordTrace stores a trace (record_trace_v1). Data that jsonb rejects is stored as {"$raw":
// base64}, as for a dead letter. It is encrypted if the messages of its partition may be.
func (d Database) RecordTrace(ctx context.Context, t TraceRecord) (json.RawMessage, error) {
	key := d.DB.Keys().Current()
	if key == nil || !t.Secret {
		if doc, err := d.recordClearTrace(ctx, t); key == nil || !sqlcall.MustEncrypt(err) {
			return doc, err
		}
	}
	return d.recordTrace(ctx, t, key.Seal(nil, t.Data), key)
}

func (d Database) recordClearTrace(ctx context.Context, t TraceRecord) (doc json.RawMessage, err error) {
	err = store.WriteSnapshot(t.Data, func(data []byte) error {
		doc, err = d.recordTrace(ctx, t, data, nil)
		return err
	})
	return doc, err
}

// recordTrace stores data in place of t.Data. It is an envelope under key, unless that is nil.
func (d Database) recordTrace(ctx context.Context, t TraceRecord, data []byte, key *envelope.Key) (json.RawMessage, error) {
	members := map[string]any{
		"_tenant": t.Tenant, "partitionId": t.PartitionID, "transactionId": t.TransactionID, "consumerGroup": t.ConsumerGroup,
		"eventType": t.EventType, "data": json.RawMessage(data), "workerId": t.WorkerID, "traceNames": t.Names, "_tenancy": t.Tenancy,
	}
	if key != nil {
		members["keyId"] = key.ID()
	}
	body, err := json.Marshal(members)
	if err != nil {
		return nil, fmt.Errorf("record trace: write it: %w", err)
	}
	return sqlcall.For(d.DB, t.Tenant).Confirmed().JSON(ctx, "record trace", `SELECT queen.record_trace_v1($1)`, string(body))
}

// MessageTraces lists the traces of a message, oldest first (get_message_traces_v1).
func (d Database) MessageTraces(ctx context.Context, tenant, partition uuid.UUID, txn string, p PageArgs) (json.RawMessage, error) {
	return d.traces(ctx, sqlcall.For(d.DB, tenant), `SELECT queen.get_message_traces_v1($1, $2, $3, $4, $5)`, partition, txn, p.Limit, p.after(), tenant)
}

// TracesByName lists the traces with a given name, oldest first (get_traces_by_name_v1).
func (d Database) TracesByName(ctx context.Context, scope sqlcall.Scope, name string, p PageArgs) (json.RawMessage, error) {
	return d.traces(ctx, sqlcall.Within(d.DB, scope), `SELECT queen.get_traces_by_name_v1($1, $2, $3, $4, $5)`, name, p.Limit, p.Offset, p.after(), scope.Tenant)
}

// TraceNames lists trace names, most recently seen first (get_available_trace_names_v1).
func (d Database) TraceNames(ctx context.Context, scope sqlcall.Scope, p PageArgs) (json.RawMessage, error) {
	doc, err := sqlcall.Within(d.DB, scope).JSON(ctx, "list traces", `SELECT queen.get_available_trace_names_v1($1, $2, $3, $4)`, p.Limit, p.Offset, p.after(), scope.Tenant)
	return doc, listing.Rejection(err)
}

func (d Database) traces(ctx context.Context, caller sqlcall.Caller, call string, args ...any) (json.RawMessage, error) {
	doc, err := caller.JSON(ctx, "list traces", call, args...)
	if err != nil {
		return nil, listing.Rejection(err)
	}
	return store.OpenRows(d.DB.Keys(), doc, "traces")
}

// PageArgs selects one page of a listing.
type PageArgs struct {
	Limit, Offset int
	After         string // the "next" of an earlier page
}

// after returns the page token, or nil for the first page.
func (p PageArgs) after() *string {
	if p.After == "" {
		return nil
	}
	return &p.After
}
