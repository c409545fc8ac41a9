package compat_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

var encryptionKey = "QUEEN_ENCRYPTION_KEY=" + strings.Repeat("5a", 32)

// feature stores one kind of data through a released broker, while no sweeper runs. The features share a
// database, so each names its queues with the prefix q. It returns the paths whose responses must stay
// the same, and a check that the new version goes on with the data.
type feature func(t *testing.T, old *harness.Broker, q string) (views []string, then check)

type check func(t *testing.T, b *harness.Broker)

// features lists each kind of data with the first generation that stores it.
var features = []struct {
	since int
	name  string
	store feature
}{
	{6, "headers", storeHeaders(false)},
	{6, "encrypted-segments", storeHeaders(true)},
	{6, "holds", storeHolds},
	{6, "schedules", storeSchedules},
	{6, "staged-messages", storeStaged},
	{6, "stream-state", storeStreamState},
	{8, "rate-limits", storeRateLimits},
	{8, "fair-shares", storeFairShares},
	{8, "delayed-pushes", storeDelayedPushes},
	{8, "group-replays", storeGroupReplay},
	{8, "limited-grants", storeLimitedGrant},
	{8, "queue-defaults", storeQueueDefaults}, // last, because the defaults apply to every later queue
}

func TestDataOfFeaturesOpensAfterTheUpgrade(t *testing.T) {
	t.Parallel()
	eachRelease(t, 6, func(t *testing.T, released version) {
		db := harness.NewDatabaseFor(t, true)
		old := released.StartBroker(t, db, encryptionKey)
		before, checks := object{}, map[string]check{}
		for _, f := range features {
			if f.since <= released.generation {
				var paths []string
				paths, checks[f.name] = f.store(t, old, f.name)
				for _, path := range paths {
					before[path] = get(t, old, path)
				}
			}
		}
		old.Terminate(t)

		b, after := current.StartBroker(t, db, encryptionKey), object{}
		for path := range before {
			after[path] = get(t, b, path)
		}
		requireCompatible(t, unconverted(released, valueBreaks("", before, after)))
		// The checks make rows due with SQL, of which a sweeper learns only by polling.
		current.StartSweeper(t, db, encryptionKey, "QUEEN_SWEEPER_IDLE_MAX_SLEEP_MS=1000")
		for name, then := range checks {
			t.Run(name, func(t *testing.T) { then(t, b) })
		}
	})
}

const someHeaders = `{"kind":"zażółć"}`

func withHeaders(pushed []harness.Item) []harness.Item {
	for i := range pushed {
		pushed[i].Headers = object{"kind": "zażółć"}
	}
	return pushed
}

// requireNext requires that a queue delivers these payloads next, each with someHeaders.
func requireNext(t *testing.T, b *harness.Broker, queue string, payloads ...string) {
	t.Helper()
	for _, want := range payloads {
		m := pop(t, b, queue, "batch=1&autoAck=true").Messages[0]
		require.Equal(t, want, string(m.Data))
		require.JSONEq(t, someHeaders, string(m.Headers))
	}
}

// makeDue ends the delay of the only delayed message of a queue.
func makeDue(t *testing.T, db *harness.Database, queue string) {
	t.Helper()
	require.EqualValues(t, 1, db.Exec(t, `UPDATE queen.log_staged_delayed SET deliver_at = now() WHERE queue = $1`, queue))
}
