package e2e_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// The limits are checked through a broker that forwards, and the last part without a database.
func TestEphemeralLimitsAndOutage(t *testing.T) {
	t.Parallel()
	b := harness.StartSetup(t, harness.Setup{Brokers: 2, Proxy: true, Env: append(harness.TenancyByClaim(),
		"QUEEN_EPHEMERAL_MAX_BYTES=1000000", "QUEEN_MAX_PARKED_POPS=1")})
	owner, other := b.Each[0], b.Each[1]
	small, slow, locked := uuid.NewString(), uuid.NewString(), uuid.NewString()
	b.DB.Exec(t, `INSERT INTO queen.ephemeral_quota (tenant_id, enabled, max_bytes, max_queues, max_msgs_per_sec)
		VALUES ($1, true, 4, 1, NULL), ($2, true, NULL, NULL, 1), ($3, false, NULL, NULL, NULL)`, small, slow, locked)
	for _, one := range b.Each { // faster than the next read of the grants
		one.Kill()
		one.Restart(t)
		one.Client = one.WithToken(harness.DefaultTenant)
	}
	q := ownedBy(t, owner, other.Client, `{}`)
	as := func(tenant string) ephemeralQueue { return ephemeralQueue{t, other.WithToken(tenant), q.name} }

	q.fails(as(uuid.NewString()).tryPush("", "1"), http.StatusForbidden, "feature_gated")
	q.fails(as(locked).tryDepth(""), http.StatusForbidden, "feature_gated")
	as(slow).push("", numbers(0, 100)...)
	q.fails(as(slow).tryPush("", "1"), http.StatusTooManyRequests, "rate_limited")

	tenant := ownedBy(t, owner, other.WithToken(small), `{}`)
	tenant.push("", "1234")
	tenant.fails(tenant.tryPush("", "5"), http.StatusForbidden, "ephemeral_quota_exceeded")
	q.fails(as(small).tryPush("", "1"), http.StatusForbidden, "ephemeral_quota_exceeded")
	q.fails(as(small).post("configure", ""), http.StatusForbidden, "ephemeral_quota_exceeded")
	ephemeralQueue{t, q.c, tenant.name}.pop("", "")
	res, err := other.Call(t.Context(), http.MethodGet, tenant.popPath(""), nil, "X-Queen-Eph-Fwd", "1", "X-Queen-Tenant", small)
	require.NoError(t, err)
	require.Equal(t, http.StatusForbidden, res.Status, res)
	tenant.ack("", "completed", tenant.pop("", "1234"), "acked")
	tenant.push("", "5")

	// A forwarded pop takes the owner's only place until its client disconnects.
	full := func() bool {
		return owner.Get(t, q.popPath("&wait=true&timeout=1")).Status == http.StatusTooManyRequests
	}
	ctx, disconnect := context.WithCancel(t.Context())
	go func() {
		_, _ = other.Call(ctx, http.MethodGet, q.popPath("&group=leaves&partition=p"+ephemeralWait), nil)
	}()
	harness.Eventually(t, ephemeralTimeout, "the pop waits", func() bool { return strings.Contains(string(q.tryDepth("").Body), "leaves") })
	require.True(t, full())
	require.Equal(t, http.StatusTooManyRequests, owner.Get(t, "/api/v1/pop/queue/durable?wait=true&timeout=1").Status)
	disconnect()
	harness.Eventually(t, 10*time.Second, "the place is free", func() bool { return !full() })

	b.Proxy.Close()
	large := `"` + strings.Repeat("x", 500_000) + `"`
	q.push("", large)
	q.fails(q.tryPush("", large), http.StatusServiceUnavailable, "ephemeral_unavailable")
	q.ack("", "completed", q.pop(ephemeralWait, large), "acked")
	q.push("", large)
	q.fails(q.post("configure", ""), http.StatusServiceUnavailable, "ephemeral_unavailable")
	q.fails(q.delete(), http.StatusServiceUnavailable, "ephemeral_unavailable")
	require.Equal(t, true, ephemeralQueue{t, q.c, tenant.name}.delete().Object(t)["deleted"], "an implicit queue")
}
