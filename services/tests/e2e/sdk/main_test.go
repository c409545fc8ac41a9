// Package sdk tests the Go SDK against real brokers.
package sdk

import (
	"encoding/json"
	"net/http"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestMain(m *testing.M) {
	var process crashingProcess
	if json.Unmarshal([]byte(os.Getenv(crashVariable)), &process) == nil {
		process.run()
		return
	}
	os.Exit(harness.Main(m))
}

// connect returns a client of the broker, with the identity that the harness uses. The functions
// can change its configuration.
func connect(t testing.TB, b *harness.Broker, changes ...func(*client.Config)) *client.Client {
	t.Helper()
	config := client.Config{URLs: []string{b.URL}}
	if name, value := b.Identity("/api/v1/push"); name != "" {
		config.Header = http.Header{name: {value}}
	}
	for _, change := range changes {
		change(&config)
	}
	c, err := client.New(config)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}
