package streams

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Database calls the procedures for stream queries.
type Database struct{ DB *pgdb.DB }

func (s *Service) database() Database { return Database{s.DB.DB} }

// Codes of a rejected stream cycle or state read.
const (
	StreamBadRequest    = "bad_request"
	StreamNoPartition   = "partition_not_found"
	StreamNoQuery       = "query_not_found"
	StreamAckRejected   = "ack_rejected"
	StreamStateConflict = "state_conflict"
	StreamStateTooLarge = "state_too_large"
	// StreamDuplicate means that a sink segment has both duplicates and new messages.
	StreamDuplicate = "duplicate"
)

// Query is the body of POST /streams/v1/queries.
type Query struct {
	Name        string `json:"name"`
	SourceQueue string `json:"source_queue"`
	SinkQueue   string `json:"sink_queue"`
	ConfigHash  string `json:"config_hash"`
	Reset       bool   `json:"reset"` // delete the state if the stored hash differs
}

// Registered is the result of a registration.
type Registered struct {
	Success bool      `json:"success"`
	QueryID uuid.UUID `json:"query_id"`
	Fresh   bool      `json:"fresh"`
	Reset   bool      `json:"reset"`
	Denied  bool      `json:"denied"`  // the tenant may not register another query
	Pending bool      `json:"pending"` // a reset has more state to delete, so the call must be repeated
	Error   string    `json:"error"`
}

// RegisterStreamQuery creates, updates or resets a query (streams_register_query_v1).
func (d Database) RegisterStreamQuery(ctx context.Context, scope sqlcall.Scope, q Query) (out Registered, err error) {
	err = sqlcall.Within(d.DB, scope).Confirmed().Row(ctx, "register a stream query",
		`SELECT queen.streams_register_query_v1($1, $2) -> 0 -> 'result'`, []any{[]Query{q}, scope.Tenant}, &out)
	return out, err
}

// DeleteStreamQuery deletes a query with its state (streams_delete_query_v1). If pending is true, it
// has deleted only a part of the state and must be called again.
func (d Database) DeleteStreamQuery(ctx context.Context, scope sqlcall.Scope, name string) (deleted, pending bool, err error) {
	err = sqlcall.Within(d.DB, scope).Confirmed().Row(ctx, "delete a stream query",
		`SELECT (r -> 'deleted')::boolean, (r -> 'pending')::boolean FROM queen.streams_delete_query_v1($1, $2) AS r`,
		[]any{name, scope.Tenant}, &deleted, &pending)
	return deleted, pending, err
}

// StreamQueries returns the page of queries that follows the name after (streams_list_queries_v1).
func (d Database) StreamQueries(ctx context.Context, scope sqlcall.Scope, after string, limit int) (json.RawMessage, error) {
	return sqlcall.Within(d.DB, scope).JSON(ctx, "list stream queries", `SELECT queen.streams_list_queries_v1($1, $2, $3)`, after, limit, scope.Tenant)
}

// StateRead selects state rows of one query and partition. An empty filter passes every row.
type StateRead struct {
	QueryID     uuid.UUID   `json:"query_id"`
	PartitionID uuid.UUID   `json:"partition_id"`
	Keys        []string    `json:"keys,omitempty"`
	KeyPrefix   string      `json:"key_prefix,omitempty"`
	RipeAt      json.Number `json:"ripe_at_or_before,omitempty"`
	// MaxBytes lowers the limit on the size of the rows.
	MaxBytes int64 `json:"max_bytes,omitempty"`
	// RequirePartition rejects the read unless the partition exists and is the tenant's.
	RequirePartition bool `json:"require_partition,omitempty"`
}

// StateRows is the result of a StateRead.
type StateRows struct {
	JSON  json.RawMessage // the response for the client
	Code  string          // set if the read was rejected
	Bytes int64           // with StreamStateTooLarge, the rows take at least this much
}

// StreamState reads state rows (streams_state_get_v1).
func (d Database) StreamState(ctx context.Context, tenant uuid.UUID, read StateRead) (StateRows, error) {
	body, err := json.Marshal([]StateRead{read})
	if err != nil {
		return StateRows{}, fmt.Errorf("read stream state: write the request: %w", err)
	}
	var out StateRows
	err = sqlcall.For(d.DB, tenant).Row(ctx, "read stream state",
		`SELECT r, COALESCE(r ->> 'code', ''), COALESCE((r -> 'bytes')::bigint, 0)
		 FROM (SELECT queen.streams_state_get_v1($1, $2) -> 0 -> 'result' AS r OFFSET 0) AS one`,
		[]any{body, tenant}, (*[]byte)(&out.JSON), &out.Code, &out.Bytes)
	return out, err
}
