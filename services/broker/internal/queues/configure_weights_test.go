package queues_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/queues"
)

func TestWeightsAreCountedBeforeTheyAreDecoded(t *testing.T) {
	body := func(shares int) []byte {
		var text strings.Builder
		for i := range shares {
			fmt.Fprintf(&text, `,"%x":2`, i)
		}
		return []byte(`{"queue":"q","options":{"fairnessWeights":{` + text.String()[1:] + `}}}`)
	}
	_, _, err := queues.ReadConfigure(body(1000))
	require.NoError(t, err)
	for _, tooMany := range [][]byte{body(1001), body(100_000)} {
		allocations := testing.AllocsPerRun(1, func() { _, _, err = queues.ReadConfigure(tooMany) })
		require.ErrorContains(t, err, "at most 1000 names")
		require.Less(t, allocations, 1000.0)
	}
}
