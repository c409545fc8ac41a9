package browse_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/browse"
	"github.com/queenmq/queen/services/internal/wire"
)

func TestParseTrace(t *testing.T) {
	t.Parallel()
	names := strings.Repeat(`"n",`, browse.MaxTraceNames-1) + `"n"`
	for body, want := range map[string]browse.Trace{
		`{"transactionId":"t","partitionId":"p","data":null}`: {
			TransactionID: "t", PartitionID: "p", ConsumerGroup: wire.QueueModeGroup, EventType: "info", Data: []byte(`null`),
		},
		`{"transactionId":"t","partitionId":"p","data":{"a": 1},"consumerGroup":"g","eventType":"e","traceNames":["a",1,null,{"x":[]},"","b"]}`: {
			TransactionID: "t", PartitionID: "p", ConsumerGroup: "g", EventType: "e", Data: []byte(`{"a": 1}`), Names: []string{"a", "b"},
		},
		`{"transactionId":"t","partitionId":"p","data":1,"traceNames":"one","consumerGroup":null,"eventType":null}`: {
			TransactionID: "t", PartitionID: "p", ConsumerGroup: wire.QueueModeGroup, EventType: "info", Data: []byte(`1`), Names: []string{"one"},
		},
		`{"transactionId":"t","partitionId":"p","data":1,"traceNames":{"no":"name"}}`: {
			TransactionID: "t", PartitionID: "p", ConsumerGroup: wire.QueueModeGroup, EventType: "info", Data: []byte(`1`),
		},
		`{"transactionId":"t","partitionId":"p","data":1,"traceNames":[` + names + `]}`: {
			TransactionID: "t", PartitionID: "p", ConsumerGroup: wire.QueueModeGroup, EventType: "info", Data: []byte(`1`),
			Names: strings.Split(strings.Repeat("n,", browse.MaxTraceNames-1)+"n", ","),
		},
	} {
		got, _, err := browse.ReadTrace([]byte(body))
		require.NoError(t, err, body)
		require.Equal(t, want, got, body)
	}
	for body, want := range map[string]string{
		`{"transactionId":"t","data":1}`:                                                         "transactionId and partitionId are required",
		`{"partitionId":"p","data":1}`:                                                           "transactionId and partitionId are required",
		`{"transactionId":"","partitionId":"p","data":1}`:                                        "transactionId and partitionId are required",
		`{"transactionId":"t","partitionId":"p"}`:                                                "data is required",
		`{"transactionId":"t","partitionId":"p","data":1,"data":2}`:                              `key "data" is given twice`,
		`{"transactionId":"t","partitionId":"p","data":1,"eventType":5}`:                         "eventType: a string is allowed here, got a number",
		`{"transactionId":[]}`:                                                                   "transactionId: a string is allowed here, got an array",
		`{"transactionId":"t","partitionId":"p","data":1} x`:                                     "1 bytes follow the JSON object",
		`{"transactionId":"t","partitionId":"p","data":1,"traceNames":["n",` + names + `]}`:      "traceNames: more than 100 names",
		`{"data":1,"traceNames":"` + strings.Repeat("n", browse.MaxTraceNameBytes+1) + `"}`:      "traceNames: a name is longer than 1024 bytes",
		`{"transactionId":"` + strings.Repeat("t", wire.MaxTransactionIDBytes+1) + `","data":1}`: "transactionId: longer than 1024 bytes",
	} {
		_, _, err := browse.ReadTrace([]byte(body))
		require.EqualError(t, err, want, "%.100s", body)
	}
}
