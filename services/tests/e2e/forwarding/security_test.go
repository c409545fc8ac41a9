package forwarding_test

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestTenantsWithOneQueueNameStayApart(t *testing.T) {
	t.Parallel()
	c := start(t, harness.Setup{Env: harness.TenancyByClaim()})
	tenants := []*harness.Client{c.entry.WithSubject(uuid.NewString(), "0"), c.entry.WithSubject(uuid.NewString(), "1")}
	q := c.preferred.PreferredQueue(t, tenants...)
	for i, tenant := range tenants {
		c.forwards(t, push, func() { tenant.PushQueued(t, harness.Item{Queue: q, TransactionID: "same", Payload: i}) })
	}
	c.entry.RequireNone(t, harness.PopPath(q, group))
	for i, tenant := range tenants {
		c.forwards(t, claim, func() {
			popped := tenant.Pop(t, q, group)
			require.Equal(t, numbers(i, i+1), popped.Payloads())
			require.Equal(t, new(fmt.Sprint(i)), popped.Messages[0].ProducerSub)
			require.False(t, tenants[1-i].Ack(t, "g", popped.Acks("completed")...)[0].Success)
			tenant.AckOK(t, "g", popped.Acks("completed")...)
		})
	}
}

func TestBrokersForwardOnlyWhileTheirKeysAgree(t *testing.T) {
	t.Parallel()
	keys := func(current, old string) []string {
		return []string{"QUEEN_ENCRYPTION_KEY=" + strings.Repeat(current, 64), "QUEEN_ENCRYPTION_OLD_KEYS=" + strings.Repeat(old, 64)}
	}
	c := start(t, harness.Setup{Env: keys("a", "")})
	q := c.queue(t, `{"encryptionEnabled":true}`)
	for n, step := range []struct {
		broker *broker
		env    []string
		reason string
		used   int // keys that the stored messages need
	}{
		{c.preferred, keys("a", "b"), "incompatible", 1},
		{c.entry, keys("a", "b"), "", 1},
		{c.preferred, keys("b", "a"), "incompatible", 1},
		{c.entry, keys("b", "a"), "", 2},
	} {
		t.Log("step", n)
		step.broker.Terminate(t)
		step.broker.Launch(t, step.env...)
		if step.reason == "" {
			c.heal(t)
		} else {
			c.awaitLocal(t, step.reason)
		}
		c.routes(t, push, step.reason, func() { c.entry.PushQueued(t, items(q, n, n+1)...) })
		c.routes(t, claim, step.reason, func() { c.complete(t, q, c.entry.Pop(t, q, group), n, n+1) })
		require.Equal(t, step.used, harness.Value[int](t, c.entry.DB, `SELECT count(*) FROM queen.encryption_keys_v1()`))
	}
	require.Equal(t, numbers(0, 4), c.stored(t, q))
}

// certificate derives what a member of the mesh with that secret presents.
func certificate(t *testing.T, db *harness.Database, secret string) []tls.Certificate {
	t.Helper()
	label := "queen/" + harness.Value[string](t, db, `SELECT value #>> '{}' FROM queen.system_state WHERE key = 'cluster_id'`)
	seed, err := hkdf.Key(sha256.New, []byte(secret), []byte(label), "queen mesh calls v1", ed25519.SeedSize)
	require.NoError(t, err)
	key := ed25519.NewKeyFromSeed(seed)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "queen-mesh"}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	require.NoError(t, err)
	return []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}
}

func TestAClientCannotMakeAForwardedCall(t *testing.T) {
	t.Parallel()
	const protocol = "queen-forward/1"
	c := start(t, harness.Setup{})
	member := certificate(t, c.entry.DB, harness.MeshSecret)
	// connect also reads, because in TLS 1.3 a server rejects a certificate after the client's handshake.
	connect := func(address string, certificates []tls.Certificate) error {
		dialer := tls.Dialer{
			NetDialer: &net.Dialer{Timeout: timeout},
			Config:    &tls.Config{InsecureSkipVerify: true, NextProtos: []string{protocol}, Certificates: certificates},
		}
		conn, err := dialer.DialContext(t.Context(), "tcp", address)
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
		require.Equal(t, protocol, conn.(*tls.Conn).ConnectionState().NegotiatedProtocol)
		require.NoError(t, conn.SetDeadline(time.Now().Add(timeout)))
		_, err = conn.Read(make([]byte, 1))
		return err
	}
	mesh := c.network.Addr(0)
	require.NotContains(t, fmt.Sprint(connect(mesh, member)), "tls:", "a member is admitted")
	require.ErrorContains(t, connect(mesh, nil), "tls: certificate required")
	require.ErrorContains(t, connect(mesh, certificate(t, c.entry.DB, "another secret")), "tls: unknown certificate authority")
	require.ErrorAs(t, connect(strings.TrimPrefix(c.preferred.URL, "http://"), member), new(tls.RecordHeaderError))
	response, err := c.preferred.ForLoad().Call(t.Context(), http.MethodPost, "/"+protocol, nil, "Connection", "Upgrade", "Upgrade", protocol)
	require.NoError(t, err)
	require.Equal(t, http.StatusNotFound, response.Status)

	require.Zero(t, c.preferred.Received(t, push)+c.preferred.Received(t, claim))
	c.push(t, c.queue(t, `{}`), 0, 1)
}
