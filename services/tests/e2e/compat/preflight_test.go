package compat_test

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

var upgradeKey = "QUEEN_ENCRYPTION_KEY=" + strings.Repeat("7e", 32)

// preflight returns the message of a check that fails, or "". The broker has tokens unless the settings mention them.
func preflight(t *testing.T, db *harness.Database, env ...string) string {
	t.Helper()
	if !strings.Contains(strings.Join(env, " "), "JWT_") {
		env = append(env, harness.TokenSecret)
	}
	ended := harness.RunBroker(t, db, append(env, "LOG_LEVEL=error"), "preflight")
	if ended.Code == 0 {
		return ""
	}
	require.NotEmpty(t, ended.Stderr)
	return ended.Stderr
}

// takeSendStep runs the statements that preflight prints for a role.
func takeSendStep(t *testing.T, db *harness.Database, role string) {
	t.Helper()
	message := preflight(t, db, upgradeKey)
	named := "the role " + role + " may call"
	require.Contains(t, message, named)
	require.Empty(t, preflight(t, db, upgradeKey, "QUEEN_PREFLIGHT_CONFIRM=send"))
	_, step, _ := strings.Cut(message, named)
	db.Exec(t, strings.Split(step, "`")[1])
	require.NotContains(t, preflight(t, db, upgradeKey), named)
}

func TestPreflightAsksAboutTokensThatMayBeRejected(t *testing.T) {
	t.Parallel()
	released, db := lastWithoutKeyCheck(t), harness.NewDatabaseFor(t, true)
	der, err := x509.MarshalPKIXPublicKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)).Public())
	require.NoError(t, err)
	key, claim := "JWT_PUBLIC_KEY="+string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})), "JWT_QUEUES_CLAIM=queues"
	require.Empty(t, preflight(t, db, key, claim), "a new installation has no clients yet")

	released.Migrate(t, db, false)
	require.Empty(t, preflight(t, db, harness.TokenSecret))
	require.Empty(t, preflight(t, db, key, "JWT_AUDIENCE=queen"))
	both := preflight(t, db, key, claim)
	require.Contains(t, both, "add queues-claim to QUEEN_PREFLIGHT_CONFIRM")
	require.Contains(t, both, "set JWT_AUDIENCE")
	require.Contains(t, preflight(t, db, key, claim, "QUEEN_PREFLIGHT_CONFIRM=audience"), "queues-claim")
	require.Contains(t, preflight(t, db, key, claim, "QUEEN_PREFLIGHT_CONFIRM=all"), "a list of loopback, queues-claim, audience, send")
	require.Empty(t, preflight(t, db, key, claim, "QUEEN_PREFLIGHT_CONFIRM=audience, queues-claim"))

	current.Migrate(t, db, false)
	require.Empty(t, preflight(t, db, key, claim))
}

func TestPreflightAsksAboutClientsOfABrokerThatNowServesOnlyLoopback(t *testing.T) {
	t.Parallel()
	released, db := lastWithoutKeyCheck(t), harness.NewDatabaseFor(t, true)
	released.Migrate(t, db, false)
	require.Contains(t, preflight(t, db, "JWT_ENABLED=", "QUEEN_BIND_ADDR="), "add loopback")
	require.Contains(t, preflight(t, db, "JWT_ENABLED=false", "QUEEN_BIND_ADDR=127.0.0.1"), "add loopback")
	require.Empty(t, preflight(t, db, "JWT_ENABLED=false", "QUEEN_BIND_ADDR=0.0.0.0"))
	require.Empty(t, preflight(t, db, "JWT_ENABLED=", "QUEEN_ALLOWED_HOSTS=queen.example"))
	require.Empty(t, preflight(t, db, "JWT_ENABLED=", "QUEEN_PREFLIGHT_CONFIRM=loopback"))
}

func TestPreflightNamesOnlyGrantsThatCoverAQueueThatEncrypts(t *testing.T) {
	t.Parallel()
	released, db := lastWithoutKeyCheck(t), harness.NewDatabaseFor(t, false)
	released.Migrate(t, db, true)
	old, role := released.StartBroker(t, db, upgradeKey), db.Name+"_application"
	db.Application(t, harness.Tenant())
	require.Empty(t, preflight(t, db, upgradeKey))

	old.Configure(t, "clinic.patients", encryptingOptions)
	asks := func(tenant, queue string) bool {
		db.Exec(t, `SELECT queen.grant_application($1, $2, ARRAY[$3])`, role, tenant, queue)
		return strings.Contains(preflight(t, db, upgradeKey), role)
	}
	require.True(t, asks(harness.Tenant(), "clinic.patients"))
	require.True(t, asks(harness.Tenant(), "clinic.*"))
	require.False(t, asks(harness.Tenant(), "clinic"))
	require.False(t, asks(uuid.NewString(), "*"))
	old.Put(t, "/api/v1/queue-defaults", `{"options":`+encryptingOptions+`}`)
	require.True(t, asks(harness.Tenant(), "clinic"))
}

func TestPreflightNoticesAnOwnerThatSends(t *testing.T) {
	t.Parallel()
	released, db := lastWithoutKeyCheck(t), harness.NewDatabaseFor(t, true)
	released.Migrate(t, db, false)
	// Without tokens the queue is the default tenant's, for which the owner sends.
	released.StartBroker(t, db, upgradeKey, "JWT_ENABLED=false").Configure(t, "patients", encryptingOptions)
	db.Application(t, uuid.NewString())
	require.Empty(t, preflight(t, db, upgradeKey))

	db.Exec(t, `SELECT queen.send('patients', '1'), pg_stat_force_next_flush()`)
	takeSendStep(t, db, harness.Value[string](t, db, `SELECT quote_ident(current_user)`))
	require.Empty(t, preflight(t, db, upgradeKey))
	current.Migrate(t, db, false)
	db.Exec(t, `SELECT queen.send('patients', '2')`)
}

func TestPreflightNeedsTheKeysOfTheStoredData(t *testing.T) {
	t.Parallel()
	for name, v := range map[string]version{"released": previous(), "current": current} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := harness.NewDatabaseFor(t, true)
			v.Migrate(t, db, false)
			b, other := v.StartBroker(t, db, upgradeKey), "QUEEN_ENCRYPTION_KEY="+strings.Repeat("1a", 32)
			b.Configure(t, "patients", encryptingOptions)
			require.Contains(t, preflight(t, db), "set QUEEN_ENCRYPTION_KEY")
			require.Empty(t, preflight(t, db, other))
			b.PushQueued(t, harness.Item{Queue: "patients", Payload: 1})
			require.Contains(t, preflight(t, db, other), "stored data needs the encryption key")
			require.Empty(t, preflight(t, db, upgradeKey))
		})
	}
}
