package procedures_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

func TestClaimOfMoreStoredBytesThanAllowedIsRolledBack(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	blob, _ := packed(t, 10, 1000)
	b.lay("q", "p", laid{0, 10, hour, blob})
	for i, autoAck := range []bool{false, true} {
		p := popArgs("g"+strconv.Itoa(i), 1)
		p.AutoAck, p.MaxStoredBytes = autoAck, 1
		_, err := b.store.PopSpecific(t.Context(), "q", "p", p)
		size, ok := store.OversizeClaim(err)
		require.True(t, ok, err)
		require.EqualValues(t, len(blob), size)

		p.MaxStoredBytes = size - 1
		_, err = b.store.PopWildcard(t.Context(), "q", p)
		_, ok = store.OversizeClaim(err)
		require.True(t, ok, err)

		p.MaxStoredBytes = size
		require.Equal(t, []span{{"p", 0, 0}}, b.specific("q", "p", p), "nothing was leased or consumed")
	}
}
