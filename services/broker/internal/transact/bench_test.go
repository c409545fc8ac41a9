package transact_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// nullStore is a store that succeeds at once and records nothing.
type nullStore struct {
	*fakeStore
	out store.TransactionResult
}

func (k nullStore) Transaction(context.Context, store.Transaction) (store.TransactionResult, error) {
	return k.out, nil
}

// This measures the cost of a transaction with one push and one ack, without its commit.
func BenchmarkPushAndAck(b *testing.B) {
	s := setup(b)
	s.svc.Store = nullStore{s.store, store.TransactionResult{Pushes: make([]store.PushVerdict, 1), Acks: []store.AckOutcome{{OK: true}}}}
	req := wire.TxRequest{
		Ops:            []wire.TxOp{pushOp("q", "p", "", `{"n":1}`), ackOp("a", pid1, wire.AckCompleted, "")},
		RequiredLeases: []string{"l"},
	}
	b.ReportAllocs()
	for b.Loop() {
		resp, err := s.svc.Run(context.Background(), tenant, "", req)
		require.NoError(b, err)
		require.True(b, resp.Success)
		s.woken = s.woken[:0]
	}
}
