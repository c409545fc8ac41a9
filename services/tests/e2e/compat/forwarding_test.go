package compat_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/audit"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestBrokersForwardToAndFromAReleasedOne(t *testing.T) {
	t.Parallel()
	released := previous()
	db, mesh := harness.NewDatabaseFor(t, true), harness.Mesh(t, 2)
	old, b := released.StartBroker(t, db, mesh[0]...), current.StartBroker(t, db, mesh[1]...)
	old.AwaitForwarding(t, 1)
	b.AwaitForwarding(t, 1)
	load := audit.StartStrict(t, []*harness.Broker{old, b}, old.PreferredQueue(t, b.Client), b.PreferredQueue(t, old.Client))
	for _, call := range []string{"push", "claim"} {
		harness.Eventually(t, timeout, "a "+call+" is forwarded in both directions", func() bool {
			return old.Received(t, call) > 20 && b.Received(t, call) > 20
		})
	}
	load.Finish()

	// Either release records that a pop is concurrent, whichever broker the client has reached.
	for _, preferred := range []*harness.Broker{old, b} {
		for _, reached := range []*harness.Broker{old, b} {
			for _, concurrent := range []bool{true, false} {
				queue := preferred.PreferredQueue(t, reached.Client)
				reached.PushTogether(t, queue, "p", 9)
				query := fmt.Sprintf("batch=1&concurrent=%t", concurrent)
				check := func(got harness.Popped) {
					require.Equal(t, concurrent, harness.Value[bool](t, db, `SELECT concurrent FROM queen.log_consumers WHERE worker_id = $1`, got.LeaseID))
					reached.AckOK(t, "", got.Acks("completed")...)
				}
				// The first pop of a group, its later ones and that of a partition reach different procedures.
				for range 3 {
					check(reached.Pop(t, queue, query))
				}
				check(reached.PopPartition(t, queue, "p", query))
			}
		}
	}
}
