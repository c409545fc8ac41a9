package compat_test

import (
	"net/http"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const encryptingOptions = `{"encryptionEnabled":true}`

// lastWithoutKeyCheck returns the release whose queues could have encryptionEnabled without a key.
func lastWithoutKeyCheck(t *testing.T) version {
	t.Helper()
	if previous().generation != 8 {
		t.Skip("the previous release already requires the key")
	}
	return previous()
}

func TestAnUpgradeStopsWhileEncryptionHasNoKey(t *testing.T) {
	t.Parallel()
	released, db := lastWithoutKeyCheck(t), harness.NewDatabaseFor(t, true)
	released.Migrate(t, db, false)
	old := released.StartBroker(t, db)
	requireStopped := func(named string) {
		t.Helper()
		before := catalogue(t, db)
		for _, args := range [][]string{nil, {"migrate"}, {"preflight"}} {
			ended := harness.RunBroker(t, db, nil, args...)
			require.Equal(t, 1, ended.Code, ended.Stderr)
			for _, part := range []string{named, "set QUEEN_ENCRYPTION_KEY", "switch the option off"} {
				require.Contains(t, ended.Stderr, part)
			}
		}
		require.Equal(t, before, catalogue(t, db))
	}
	old.Configure(t, "patients", encryptingOptions)
	requireStopped(`queue "patients"`)
	old.Configure(t, "patients", `{"encryptionEnabled":false}`)
	old.Put(t, "/api/v1/queue-defaults", `{"options":`+encryptingOptions+`}`)
	requireStopped("the queue defaults of tenant")
	old.Delete(t, "/api/v1/queue-defaults")
	current.Migrate(t, db, false)

	t.Log("the released broker can no longer switch it on")
	require.Equal(t, http.StatusBadRequest, old.Post(t, "/api/v1/configure", `{"queue":"patients","options":`+encryptingOptions+`}`).Status)
}

func TestAnUpgradeWithAKeyKeepsEncrypting(t *testing.T) {
	t.Parallel()
	released, db := lastWithoutKeyCheck(t), harness.NewDatabaseFor(t, true)
	released.Migrate(t, db, false)
	old := released.StartBroker(t, db, upgradeKey)
	keyless := released.StartBroker(t, db)
	old.Configure(t, "patients", encryptingOptions)
	old.PushQueued(t, harness.Item{Queue: "patients", Payload: 1})
	app, err := pgx.Connect(t.Context(), db.Application(t, harness.Tenant()).URL())
	require.NoError(t, err)
	defer app.Close(t.Context())
	send := func() {
		_, err := app.Exec(t.Context(), `SELECT queen.send('patients', '1')`)
		require.NoError(t, err)
	}

	t.Log("the step for a role that sends to such a queue")
	takeSendStep(t, db, db.Name+"_application")
	released.Migrate(t, db, false)
	send()
	current.Migrate(t, db, false) // without the key
	send()

	t.Log("the database keeps released brokers from storing anything in the clear")
	require.Equal(t, true, old.Configure(t, "patients", `{"encryptionEnabled":false}`)["options"].(map[string]any)["encryptionEnabled"])
	require.Equal(t, "failed", keyless.Push(t, harness.Item{Queue: "patients", Payload: 2})[0].Status)
	ack := old.Pop(t, "patients", "").Acks("dlq")[0]
	ack.Error = "diagnosis"
	require.True(t, old.AckOK(t, "", ack)[0].DLQ)
	require.NotContains(t, old.DLQ(t, "patients", "")[0].ErrorMessage, "diagnosis")
}
