package wire_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/wire"
)

func TestAckResultMembers(t *testing.T) {
	t.Parallel()
	got := wire.AppendAckResults(nil, []wire.AckResult{
		{Index: 0, TransactionID: "a", Success: true, LeaseReleased: true, DLQ: true},
		{Index: 1, TransactionID: "b", Error: `no "x"`, Detail: "why"},
		{Index: 2, TransactionID: "c", Success: true, Noop: true},
		{Index: 3, TransactionID: "d", Success: true, Unapplied: true},
	})
	require.Equal(t, `[{"index":0,"transactionId":"a","success":true,"error":null,"leaseReleased":true,"dlq":true,"noop":false},`+
		`{"index":1,"transactionId":"b","success":false,"error":"no \"x\"","leaseReleased":false,"dlq":false,"noop":false,"detail":"why"},`+
		`{"index":2,"transactionId":"c","success":true,"error":null,"leaseReleased":false,"dlq":false,"noop":true},`+
		`{"index":3,"transactionId":"d","success":true,"error":null,"leaseReleased":false,"dlq":false,"noop":false,"applied":false}]`, string(got))
	require.Equal(t, "[]", string(wire.AppendAckResults(nil, nil)))
}
