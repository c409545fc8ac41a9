package dedup

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestARowFromAClockThatWasAheadExpiresNoID(t *testing.T) {
	t.Parallel()
	b := setup(t, Config{})
	b.clock.pass(time.Since(b.clock.Now()))
	b.store.windows["orders"] = 3600
	b.warm(t, partition, 10)
	first := random(1)
	b.push(partition, first)
	b.push(partition, random(blockIDs))
	b.clock.pass(24 * time.Hour)
	b.push(partition, random(10))
	require.NotEmpty(t, b.Mark(t.Context(), partition, first).Suspects)
}
