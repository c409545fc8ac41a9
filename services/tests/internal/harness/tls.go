package harness

import (
	"slices"
	"strings"
	"testing"
)

// RestartWithTLS restarts a single broker with the variables that switch TLS on, and returns its
// URL and a client of its operations listener. It needs a Setup with Ops. The broker's own client
// no longer works.
func (b *Broker) RestartWithTLS(t testing.TB, env ...string) (url string, ops *Client) {
	t.Helper()
	b.Terminate(t)
	b.env, b.ready = slices.Concat(b.env, env), b.ops+"/ready"
	b.Restart(t)
	return strings.Replace(b.URL, "http:", "https:", 1), NewClient(b.ops)
}
