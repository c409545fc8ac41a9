// Package queenctl_test runs the built queenctl against brokers that have authentication on.
package queenctl_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestMain(m *testing.M) {
	if err := os.Setenv("QUEEN_TEST_AUTH", "1"); err != nil {
		panic(err)
	}
	os.Exit(harness.Main(m))
}

// ctl runs queenctl with a server, a token and an empty home folder. Its embedded client has the
// same identity, to prepare and check the broker's state without queenctl.
type ctl struct {
	*harness.Client
	// broker has the database, as in harness.StartSweeper(t, c.broker.DB) for timers and schedules.
	broker *harness.Broker
	token  string
	home   string
	env    []string
}

// shared returns an admin of the default tenant on the broker that all tests share.
func shared(t *testing.T) *ctl {
	t.Helper()
	return newCtl(t, harness.Shared(t), harness.DefaultTenant)
}

// newTenant returns an admin of a new tenant on the shared broker. Its lists hold only what the
// test creates, and the routes of the whole installation reject it.
func newTenant(t *testing.T) *ctl {
	t.Helper()
	return newCtl(t, harness.Shared(t), uuid.NewString())
}

// ownBroker is shared with a broker and a database for this test alone.
func ownBroker(t *testing.T, env ...string) *ctl {
	t.Helper()
	return newCtl(t, harness.StartOne(t, env...), harness.DefaultTenant)
}

func newCtl(t *testing.T, b *harness.Broker, tenant string) *ctl {
	t.Helper()
	c := &ctl{Client: b.WithToken(tenant), broker: b, home: t.TempDir()}
	_, header := c.Identity("/api/v1/push")
	c.token = strings.TrimPrefix(header, "Bearer ")
	c.env = []string{
		"HOME=" + c.home, "TERM=xterm", "QUEEN_SERVER=" + b.URL, "QUEEN_TOKEN=" + c.token,
		// No test may reach the keychain of the person who runs it.
		"DBUS_SESSION_BUS_ADDRESS=unix:path=" + filepath.Join(c.home, "no-bus"),
	}
	return c
}

// with returns a copy with more variables, as NAME=value. An empty value counts as unset, except for QUEEN_TENANT.
func (c *ctl) with(env ...string) *ctl {
	changed := *c
	changed.env = slices.Concat(c.env, env)
	return &changed
}

// file writes a file in the home folder, which is also the working folder, and returns its path.
func (c *ctl) file(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(c.home, name)
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// proxy returns the URL of a server that passes requests to the broker, except those that match the pattern.
func (c *ctl) proxy(t *testing.T, pattern string, handle func(w http.ResponseWriter, r *http.Request, broker http.Handler)) string {
	t.Helper()
	target, err := url.Parse(c.broker.URL)
	require.NoError(t, err)
	broker, mux := httputil.NewSingleHostReverseProxy(target), http.NewServeMux()
	mux.Handle("/", broker)
	mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { handle(w, r, broker) })
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

var uniqueNames atomic.Int64

// unique returns a name that no other test uses.
func unique(prefix string) string { return fmt.Sprintf("%s-%04d", prefix, uniqueNames.Add(1)) }
