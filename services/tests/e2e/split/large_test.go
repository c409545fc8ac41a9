package split_test

import (
	"crypto/rand"
	"strconv"
	"testing"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// The data is written after the base backup, so the standby has replayed all of it.
func TestPauseOfALargeTenant(t *testing.T) {
	longtest.Skip(t)
	const partitions, messages, batch, otherTenants = 100_000, 1_000_000, 2000, 5000
	p := startPair(t)
	p.from.DB.Exec(t, `INSERT INTO queen.queues (tenant_id, name) SELECT gen_random_uuid(), 'orders' FROM generate_series(1, $1::int)`, otherTenants)
	c := startCell(t, harness.Setup{Database: p.from.DB, Brokers: 1}).ForLoad().WithToken(alpha)
	for first := 0; first < messages; first += batch {
		items := make([]harness.Item, batch)
		for i := range items {
			items[i] = harness.Item{Queue: "large", Partition: strconv.Itoa((first + i) / (messages / partitions)), Payload: []string{rand.Text(), rand.Text()}}
		}
		c.Push(t, items...)
	}
	newCell := startCell(t, harness.Setup{Database: p.to.DB, Brokers: 1, NoWait: true})
	split := p.split(t, alpha)
	split.RequireExit(t, done)
	awaitPush(t, newCell.Client, alpha)
	logPause(t, p.from, alpha)
	t.Log(harness.Value[string](t, p.to.DB, `SELECT pg_size_pretty(pg_database_size(current_database()))`), "\n", split.Log())
}
