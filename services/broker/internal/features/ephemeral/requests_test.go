package ephemeral

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/ephemeral/memqueue"
)

func TestAnAckNeedsAKnownStatusAndShortNames(t *testing.T) {
	t.Parallel()
	read := func(queue, status string) error {
		_, _, err := ReadAcks([]byte(`{"queue":"` + queue + `","acks":[{"id":"1","status":"` + status + `"}]}`))
		return err
	}
	longest := strings.Repeat("q", memqueue.MaxEphemeralNameBytes)
	require.NoError(t, read(longest, "failed"))
	require.ErrorContains(t, read(longest+"q", "failed"), "queue: is longer than")
	require.ErrorContains(t, read("q", "done"), "one of completed, failed")
}
