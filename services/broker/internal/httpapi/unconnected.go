package httpapi

import (
	"fmt"
	"strings"
	"time"

	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/limits/quota"
)

// A broker with a spool may start during an outage. Until it has reached the database, it has neither
// checked the schema, nor read the switches and quotas, nor joined the mesh.

const notConnectedText = "the broker has not reached the database since it started"

var errNotConnected = fmt.Errorf("%w: %s", pgdb.ErrPool, notConnectedText)

// whileUnconnected returns nil if such a broker serves the route, and otherwise the error that the
// route's clients know from any outage.
func (r Route) whileUnconnected() error {
	under := func(prefix string) bool { return strings.HasPrefix(r.Path, "/api/v1/"+prefix) }
	unavailable := func(code string) error {
		return &wire.Refusal{Code: code, Reason: "connection", Detail: notConnectedText, RetryAfter: time.Second, Cause: errNotConnected}
	}
	switch {
	case r.Access == Public, r.Path == pushPath, r.Path == "/status", r.Path == "/api/v1/status/buffers",
		under("system/"), strings.HasPrefix(r.Path, "/internal/"):
		return nil
	case r.Path == ackPath, r.Path == ackBatchPath:
		return nil // the engine fails each item
	case under("kv"), under("resources/kv/"):
		return unavailable(quota.CodeKVUnavailable)
	case under("timers"):
		return unavailable(quota.CodeTimersUnavailable)
	case under("ephemeral/"):
		return &wire.EphemeralError{Code: wire.CodeEphemeralUnavailable, Text: notConnectedText, Cause: errNotConnected}
	}
	return errNotConnected
}
