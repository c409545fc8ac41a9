package streams_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/streams"
	"github.com/queenmq/queen/services/internal/wire"
)

func TestAWordThatWouldHaveNoEffectIsRejected(t *testing.T) {
	t.Parallel()
	const ids = `{"query_id":"00000000-0000-0000-0000-000000000001","partition_id":"00000000-0000-0000-0000-000000000001",`
	for _, c := range []struct{ sent, want string }{
		{`"ack":{"status":"dlq"}}`, "no dead letter"},
		{`"ack":{"status":"failed"},"push_items":[{"queue":"q","payload":1}]}`, "comes again"},
		{`"ack":{},"release_lease":false}`, `"count"`},
		{`"state_ops":[{"type":"upsert","key":"k"}]}`, "`value`"},
	} {
		_, _, err := streams.ReadCycle([]byte(ids+c.sent), nil)
		require.ErrorContains(t, err, c.want, c.sent)
	}
	_, _, err := streams.ReadStateRead([]byte(ids + `"ripe_at_or_before":"soon"}`))
	require.ErrorContains(t, err, "a number")
}

func TestTheKeysOfAStateReadAreLimited(t *testing.T) {
	t.Parallel()
	read := func(n int) error {
		const id = `"00000000-0000-0000-0000-000000000001"`
		_, _, err := streams.ReadStateRead([]byte(`{"query_id":` + id + `,"partition_id":` + id + `,"keys":["k"` + strings.Repeat(`,"k"`, n-1) + `]}`))
		return err
	}
	require.NoError(t, read(wire.MaxStrings))
	require.ErrorContains(t, read(wire.MaxStrings+1), "more than 100000 elements")
}
