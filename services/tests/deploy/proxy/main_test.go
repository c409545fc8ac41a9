// Package proxy_test runs the files of deploy/proxy with HAProxy and real brokers.
package proxy_test

import (
	"fmt"
	"net/http"
	"os"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	moved = "3f2b8c1e-5a47-4d09-9e61-7c0d2b9a4f10"
	stays = "aaaaaaaa-5a47-4d09-9e61-7c0d2b9a4f10"

	tenantHeader = "x-queen-tenant"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// cells holds the brokers of each cell by its name.
type cells map[string]*harness.Broker

func startCell(t *testing.T, brokers int, env ...string) *harness.Broker {
	t.Helper()
	return harness.StartSetup(t, harness.Setup{Brokers: brokers, Ops: true, NoMesh: true, Env: env}).Broker
}

func startCells(t *testing.T, env ...string) cells {
	t.Helper()
	return cells{"a": startCell(t, 1, env...), "b": startCell(t, 1, env...)}
}

func pushBody(queue string) []byte {
	return fmt.Appendf(nil, `{"items":[{"queue":%q,"payload":1}]}`, queue)
}

func push(t *testing.T, client *harness.Client, queue string, header ...string) harness.Response {
	t.Helper()
	response, err := client.Call(t.Context(), http.MethodPost, "/api/v1/push", pushBody(queue), header...)
	require.NoError(t, err)
	return response
}

// requireStored pushes a message, and checks which cell stored it and for which tenant.
func (c cells) requireStored(t *testing.T, client *harness.Client, cell, tenant string, header ...string) {
	t.Helper()
	queue := uuid.NewString()
	response := push(t, client, queue, header...)
	require.Equal(t, http.StatusCreated, response.Status, "%.200q: %s", header, response)
	c.requireQueue(t, queue, cell, tenant)
}

func (c cells) requireQueue(t *testing.T, queue, cell, tenant string) {
	t.Helper()
	found := map[string]string{}
	for name, b := range c {
		var owner *string
		require.NoError(t, b.DB.Pool.QueryRow(t.Context(), `SELECT min(tenant_id::text) FROM queen.queues WHERE name = $1`, queue).Scan(&owner))
		if owner != nil {
			found[name] = *owner
		}
	}
	require.Equal(t, map[string]string{cell: tenant}, found)
}
