package entry_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/entry"
)

func TestAPayloadMustFitADeadLetter(t *testing.T) {
	t.Parallel()
	largest := make([]byte, entry.MaxPayloadBytes+1) // never touched, so it takes no memory
	check := func(payloads ...[]byte) error {
		return entry.CheckPayloadSizes("items", payloads, func(p *[]byte) []byte { return *p })
	}
	require.NoError(t, check(nil, largest[1:]))
	require.ErrorContains(t, check(nil, largest), "items[1]: payload: it has 199229441 bytes, and at most 199229440 are allowed")
}
