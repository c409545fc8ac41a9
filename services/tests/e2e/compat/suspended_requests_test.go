package compat_test

import (
	"fmt"
	"net/http"
	"sync"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestReleasedBrokerConfirmsNothingForASuspendedTenant(t *testing.T) {
	t.Parallel()
	released := releaseOf(t, 6) // later ones know of suspensions, and reject the requests themselves
	db, tenant := harness.NewDatabaseFor(t, true), uuid.NewString()
	old := released.StartBroker(t, db, append(harness.TenancyByHeader(), "QUEEN_KV_REQUIRE_GRANT=false", "FILE_BUFFER_DIR="+t.TempDir())...)
	operator := current.StartBroker(t, db, harness.TenancyByHeader()...)
	c, other := old.ForLoad().WithTenantHeader(tenant), old.WithTenantHeader(uuid.NewString())
	c.PushEach(t, "q", "leased", 1)
	leased := c.Pop(t, "q", "wait=true&leaseSeconds=3600")
	c.PushEach(t, "q", "waiting", 1)
	post(t, operator, "/api/v1/system/tenants/"+tenant+"/suspend", "")

	var pushing sync.WaitGroup
	for i := range 16 {
		item := harness.Item{Queue: "q", Partition: fmt.Sprint(i), Payload: i}
		pushing.Go(func() { other.PushEach(t, "q", item.Partition, 5) })
		pushing.Go(func() {
			for range 5 {
				assert.Equal(t, "failed", c.Push(t, item)[0].Status)
			}
		})
	}
	pushing.Wait()
	require.False(t, c.Ack(t, "", leased.Acks("completed")...)[0].Success)
	for _, res := range []harness.Response{
		c.Get(t, harness.PopPath("q", "wait=true")), c.Post(t, "/api/v1/configure", `{"queue":"q","options":{"leaseTime":5}}`),
		c.Post(t, "/api/v1/kv", `{"operations":[{"op":"put","ns":"n","key":"k","value":1,"forever":true}]}`),
		c.Post(t, "/api/v1/timers", `{"operations":[`+timer("q", "k", 1000, "1")+`]}`), c.Delete(t, "/api/v1/resources/queues/q"),
	} {
		require.GreaterOrEqual(t, res.Status, http.StatusInternalServerError, res)
	}

	post(t, operator, "/api/v1/system/tenants/"+tenant+"/resume", "")
	c.AckOK(t, "", leased.Acks("completed")...)
	require.Equal(t, []string{"waiting"}, c.Pop(t, "q", "wait=true&batch=100&partitions=64").Partitions())
}
