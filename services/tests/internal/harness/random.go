package harness

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Seeded returns a random source whose seed is printed if the test fails. Set QUEEN_TEST_SEED to
// repeat a run.
func Seeded(t *testing.T) (*rand.Rand, uint64) {
	t.Helper()
	seed := uint64(time.Now().UnixNano())
	if text := os.Getenv("QUEEN_TEST_SEED"); text != "" {
		n, err := strconv.ParseUint(text, 10, 64)
		require.NoError(t, err)
		seed = n
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("repeat with QUEEN_TEST_SEED=%d", seed)
		}
	})
	return rand.New(rand.NewPCG(seed, 1)), seed
}
