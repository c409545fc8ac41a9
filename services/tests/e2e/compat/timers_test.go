package compat_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// popAll returns the next n payloads of a queue.
func popAll(t *testing.T, b *harness.Broker, queue string, n int) (payloads []string) {
	t.Helper()
	for len(payloads) < n {
		payloads = append(payloads, pop(t, b, queue, "autoAck=true&batch=1000").Payloads()...)
	}
	return payloads
}

func TestReleasedServicesKeepTheGuaranteesOfTimers(t *testing.T) {
	t.Parallel()
	eachRelease(t, 7, func(t *testing.T, released version) {
		db := harness.NewDatabaseFor(t, false)
		released.Migrate(t, db, true)
		old := released.StartBroker(t, db)
		var ops, want []string
		for i, key := range rand.Perm(250) { // with equal due times
			want = append(want, fmt.Sprint(i))
			ops = append(ops, timer("backlog", fmt.Sprint("k", key), 0, want[i]))
		}
		post(t, old, "/api/v1/timers", `{"operations":[`+strings.Join(ops, ",")+`]}`)
		apply(t, old, "/api/v1/timers", timer("again", "k", -60_000, `"first"`))
		current.Migrate(t, db, false)

		const smallClaims = "QUEEN_SWEEPER_CLAIM_BATCH=10"
		proxy := harness.NewProxy(t, db)
		fire := proxy.HoldStatement("log_timers_fire_v1")
		released.StartSweeper(t, db, append(proxy.Env(), smallClaims, "QUEEN_SWEEPER_LEASE_MS=600000")...)
		awaitCaught(t, fire)
		response := old.TransactRaw(t, `{"timers":[`+timer("again", "k", 0, `"second"`)+`]}`)
		require.Contains(t, string(response.Body), `"scheduled"`)
		current.StartSweeper(t, db, smallClaims)
		fire.Release()

		require.Equal(t, want, popAll(t, old, "backlog", len(want)))
		harness.Eventually(t, timeout, "every timer is fired", func() bool {
			return harness.Value[int](t, db, `SELECT count(*) FROM queen.log_timers`) == 0
		})
		require.Equal(t, []string{`"first"`, `"second"`}, popAll(t, old, "again", 2))
	})
}
