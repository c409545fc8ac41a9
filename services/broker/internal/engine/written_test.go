package engine

import (
	"crypto/rand"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/wire"
)

// large is a segment of one partition that compression leaves above 8 KiB.
func large(partition string, round int) []wire.PushItem {
	all := items("q", partition, fmt.Sprint(partition, round, "-"), 500)
	for i := range all {
		all[i].Payload = fmt.Appendf(nil, "%q", rand.Text())
	}
	return all
}

func TestLargeSegmentsOfOurOwnAreNotReadBack(t *testing.T) {
	t.Parallel()
	e := setup(t)
	read := func(pushed []wire.PushItem) {
		t.Helper()
		ms := e.popped("q", batch(2000), partitionsOf(4), waiting(5*time.Second))
		var want []string
		for _, it := range pushed {
			want = append(want, it.TransactionID)
		}
		require.ElementsMatch(t, want, ids(ms))
		e.settle(wire.AckCompleted, ms...)
	}
	round := 0
	for ; e.tails.Bytes() == 0; round++ { // until the ring serves the group
		require.Less(t, round, 100)
		e.queued(large("a", round)...)
		read(large("a", round))
	}
	both := append(large("a", round), large("b", round)...)
	e.queued(both...)
	e.exec(`UPDATE queen.log_segments SET blob = 'unreadable' WHERE partition_id = (SELECT id FROM queen.log_partitions WHERE name = 'a')`)
	read(both)
}
