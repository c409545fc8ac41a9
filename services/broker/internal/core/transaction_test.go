package core_test

import (
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

func pushOp(queue, partition, id string) wire.TxOp {
	return wire.TxOp{Kind: wire.TxPush, Push: item(queue, partition, id)}
}

func ackOp(m message, status, lease string) wire.TxOp {
	a := ackOf(m, store.QueueModeGroup, status)
	a.LeaseID = lease
	return wire.TxOp{Kind: wire.TxAck, Ack: a}
}

func (e *engine) run(leases []string, ops ...wire.TxOp) wire.TxResponse {
	e.t.Helper()
	resp, err := e.tx.Run(e.t.Context(), tenant, "", wire.TxRequest{Ops: ops, RequiredLeases: leases})
	require.NoError(e.t, err)
	return resp
}
