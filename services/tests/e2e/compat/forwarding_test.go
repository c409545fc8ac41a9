package compat_test

import (
	"testing"

	"github.com/queenmq/queen/services/tests/internal/audit"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// A broker of generation 6 is the preferred one of some queues, but serves no forwarded calls.
func TestBrokersForwardBesideAReleasedOne(t *testing.T) {
	t.Parallel()
	released := releaseOf(t, 6)
	db, mesh := harness.NewDatabaseFor(t, true), harness.Mesh(t, 3)
	old := released.StartBroker(t, db, mesh[0]...)
	entry, preferred := current.StartBroker(t, db, mesh[1]...), current.StartBroker(t, db, mesh[2]...)
	entry.AwaitForwarding(t, 1)
	var loads []*audit.Strict
	for _, b := range []*harness.Broker{old, preferred} {
		loads = append(loads, audit.StartStrict(t, []*harness.Broker{old, entry}, b.PreferredQueue(t, entry.Client), b.PreferredQueue(t, entry.Client)))
	}
	for _, call := range []string{"push", "claim"} {
		harness.Eventually(t, timeout, "a "+call+" is forwarded only to the new broker", func() bool {
			return preferred.Received(t, call) > 100 && entry.ServedLocally(t, call, "incompatible") > 100
		})
	}
	preferred.Kill()
	for _, load := range loads {
		load.AwaitProgress()
		load.Finish()
	}
}

func TestBrokersForwardToAndFromAReleasedOne(t *testing.T) {
	t.Parallel()
	eachRelease(t, 7, func(t *testing.T, released version) {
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
	})
}
