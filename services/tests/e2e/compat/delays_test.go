package compat_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestReleasedSweepersMoveADelayedPushAndReleasedBrokersRejectOneFromTheSDK(t *testing.T) {
	t.Parallel()
	eachRelease(t, 6, func(t *testing.T, released version) {
		key := "QUEEN_ENCRYPTION_KEY=" + strings.Repeat("ab", 32)
		db := harness.NewDatabaseFor(t, false)
		released.Migrate(t, db, true)
		old := released.StartBroker(t, db, key)
		released.StartSweeper(t, db, key)
		current.Migrate(t, db, false)
		b := current.StartBroker(t, db, key)
		b.Configure(t, "q", `{"encryptionEnabled":true}`)
		b.PushQueued(t, harness.Item{Queue: "q", Payload: 7, DelayMs: 1})
		require.Equal(t, []string{"7"}, pop(t, old, "q", "").Payloads())

		c, err := client.New(client.Config{URLs: []string{old.URL}})
		require.NoError(t, err)
		_, err = c.Push(t.Context(), client.Outgoing{Queue: "q", DeliverAt: time.Now().Add(time.Hour)})
		require.ErrorIs(t, err, client.ErrInvalid)
	})
}
