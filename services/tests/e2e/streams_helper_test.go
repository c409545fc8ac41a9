package e2e_test

import (
	"encoding/json"
	"maps"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	queriesPath  = "/streams/v1/queries"
	stateGetPath = "/streams/v1/state/get"
	cyclePath    = "/streams/v1/cycle"
	streamGroup  = "streams.test"
)

// members is a JSON object in a request.
type members = map[string]any

// streamQuery is a registered query whose source has one partition.
type streamQuery struct {
	b                          *harness.Broker
	name, source, sink         string
	id, partitionID, partition string
}

type stateRow struct {
	Key     string
	Value   json.RawMessage
	Version int64
}

type cycleResult struct {
	Success     bool
	Error, Code string
	AckCode     string          `json:"ack_code"`
	Pushes      json.RawMessage `json:"push_results"`
	Ack         json.RawMessage `json:"ack_result"`
}

func grantStreams(t *testing.T, b *harness.Broker, tenants ...string) {
	t.Helper()
	b.DB.Exec(t, `INSERT INTO queen_streams.quota (tenant_id) SELECT unnest($1::uuid[]) ON CONFLICT DO NOTHING`, tenants)
}

func registerQuery(t *testing.T, c *harness.Client, name, source string) (id string) {
	t.Helper()
	res := c.Post(t, queriesPath, mustJSON(t, members{"name": name, "source_queue": source, "config_hash": "one", "reset": false}))
	require.Equal(t, http.StatusOK, res.Status, res)
	return res.Object(t)["query_id"].(string)
}

// newStream registers a query and pushes the numbers below n to its source.
func newStream(t *testing.T, b *harness.Broker, n int) *streamQuery {
	t.Helper()
	grantStreams(t, b, harness.Tenant())
	q := queueName(t)
	s := &streamQuery{b: b, name: q + "/query", source: q, sink: q + "-sink", partition: "p"}
	s.id = registerQuery(t, b.Client, s.name, q)
	b.PushTogether(t, q, s.partition, n)
	s.partitionID = b.DB.PartitionID(t, q, s.partition)
	return s
}

func (s *streamQuery) body(t *testing.T, more members) string {
	t.Helper()
	body := members{"query_id": s.id, "partition_id": s.partitionID}
	maps.Copy(body, more)
	return mustJSON(t, body)
}

func (s *streamQuery) pop(t *testing.T, batch string) harness.Popped {
	t.Helper()
	return s.b.Pop(t, s.source, "consumerGroup="+streamGroup+"&wait=true&timeout=20000&batch="+batch)
}

func (s *streamQuery) cycle(t *testing.T, more members) (out cycleResult) {
	t.Helper()
	more["consumer_group"] = streamGroup
	res := s.b.Post(t, cyclePath, s.body(t, more))
	require.Equal(t, http.StatusOK, res.Status, res)
	require.Empty(t, res.Header.Get("Queen-Warning"))
	res.Into(t, &out)
	return out
}

func (s *streamQuery) commit(t *testing.T, more members) cycleResult {
	t.Helper()
	out := s.cycle(t, more)
	require.True(t, out.Success, out.Error)
	return out
}

func (s *streamQuery) write(t *testing.T, ops ...members) {
	t.Helper()
	s.commit(t, members{"state_ops": ops, "push_items": []any{}, "ack": nil, "release_lease": true})
}

func (s *streamQuery) state(t *testing.T, filter members) []stateRow {
	t.Helper()
	res := s.b.Post(t, stateGetPath, s.body(t, filter))
	require.Equal(t, http.StatusOK, res.Status, res)
	var out struct{ Rows []stateRow }
	res.Into(t, &out)
	return out.Rows
}

func (s *streamQuery) keys(t *testing.T, filter members) (keys []string) {
	t.Helper()
	for _, row := range s.state(t, filter) {
		keys = append(keys, row.Key)
	}
	return keys
}

// emit returns sink items with the given payloads.
func (s *streamQuery) emit(payloads ...any) (items []members) {
	for _, p := range payloads {
		items = append(items, members{"queue": s.sink, "partition": s.partition, "payload": p})
	}
	return items
}

func (s *streamQuery) emitted(t *testing.T) []string {
	t.Helper()
	return s.b.Pop(t, s.sink, "batch=1000&partitions=0&autoAck=true").Payloads()
}

func upsertOp(key string, value any) members {
	return members{"type": "upsert", "key": key, "value": value}
}

func deleteOp(key string) members { return members{"type": "delete", "key": key} }

// ackOf acknowledges the first n messages of a pop, as the clients do.
func ackOf(messages []harness.Message, n int) members {
	return members{"transactionId": messages[n-1].TransactionID, "leaseId": messages[n-1].LeaseID, "status": "completed", "count": n}
}
