package proxy_test

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// connect returns a function that pushes to a queue of the tenant moved, always on one connection.
func connect(t *testing.T, h *harness.HAProxy) func(queue string) {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", strings.TrimPrefix(h.URL, "http://"))
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	reader := bufio.NewReader(conn)
	return func(queue string) {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, h.URL+"/api/v1/push", bytes.NewReader(pushBody(queue)))
		require.NoError(t, err)
		request.Header.Set(tenantHeader, moved)
		require.NoError(t, request.Write(conn))
		response, err := http.ReadResponse(reader, request)
		require.NoError(t, err)
		body, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		require.Equal(t, http.StatusCreated, response.StatusCode, "%s", body)
	}
}

func TestChangingRoutesKeepsConnectionsAndSurvivesARestart(t *testing.T) {
	t.Parallel()
	c := startCells(t, harness.TenancyByHeader()...)
	h := harness.StartHAProxy(t, cells{"a": c["a"]}, "QUEEN_PROXY_TENANCY=header")
	waiting := startWaitingPop(t.Context(), t, h, c["a"], "waiting")

	send := connect(t, h)
	send("before-reload")
	h.AddCell(t, "b", c["b"])
	send("after-reload")

	send = connect(t, h)
	for _, cell := range []string{"a", "b", "a", "b"} {
		h.Route(t, cell, strings.ToUpper(moved))
		queue := uuid.NewString()
		send(queue)
		c.requireQueue(t, queue, cell, moved)
	}
	push(t, h.Client, "waiting", tenantHeader, harness.DefaultTenant)
	require.Equal(t, http.StatusOK, <-waiting)

	h.Restart(t)
	c.requireStored(t, h.Client, "b", moved, tenantHeader, moved)
	c.requireStored(t, h.Client, "a", stays, tenantHeader, stays)
	for name := range c {
		c.requireStored(t, h.Cell(name), name, harness.DefaultTenant, tenantHeader, harness.DefaultTenant)
	}
}

func TestTheMapAndItsScript(t *testing.T) {
	t.Parallel()
	c := startCells(t, harness.TenancyByHeader()...)
	h := harness.StartHAProxy(t, c, "QUEEN_PROXY_TENANCY=header")
	path, edited := filepath.Join(h.Dir, "cells.map"), "# edited\r\n\r\n "+strings.ToUpper(moved)+"\tb\r\n"+stays+" misspelt"
	require.NoError(t, os.WriteFile(path, []byte(edited), 0o600))
	h.Restart(t)
	c.requireStored(t, h.Client, "b", moved, tenantHeader, moved)
	requireUnavailable(t, push(t, h.Client, "nowhere", tenantHeader, stays))

	for text, args := range map[string][]string{
		"no cell 'c'; its cells are a, b": {"c", moved},
		"no cell ''":                      {"", moved},
		"must be a UUID, not 'org_x1'":    {"a", moved, "org_x1"},
		"usage:":                          {"a"},
	} {
		output, err := h.TryRoute(t, args[0], args[1:]...)
		require.Error(t, err)
		require.Contains(t, output, text)
	}
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, edited, string(text))

	many := make([]string, 5000)
	for i := range many {
		many[i] = uuid.NewString()
	}
	h.Route(t, "b", many...)
	for _, tenant := range []string{moved, many[0], many[len(many)-1]} {
		c.requireStored(t, h.Client, "b", tenant, tenantHeader, tenant)
	}
	h.Route(t, "a", moved+","+stays)
	c.requireStored(t, h.Client, "a", moved, tenantHeader, moved)
	c.requireStored(t, h.Client, "a", stays, tenantHeader, stays)
}

func TestAMapThatArrivesInPartIsNotUsed(t *testing.T) {
	t.Parallel()
	c := startCells(t, harness.TenancyByHeader()...)
	startup := filepath.Join(t.TempDir(), "startup.sh")
	h := harness.StartHAProxy(t, c, "QUEEN_PROXY_TENANCY=header", "BASH_ENV="+startup)
	h.Route(t, "b", stays)

	// HAProxy cannot be made to drop input on demand, so the script's socat sends only the first command of each batch.
	require.NoError(t, os.WriteFile(startup, []byte(`socat() { cut -d';' -f1 | command socat "$@"; }`), 0o600))
	output, err := h.TryRoute(t, "b", moved)
	require.Error(t, err, output)
	require.Contains(t, output, "received only 1 of the routes and keeps its previous map")
	c.requireStored(t, h.Client, "b", stays, tenantHeader, stays)
	c.requireStored(t, h.Client, "a", moved, tenantHeader, moved)

	require.NoError(t, os.Remove(startup))
	h.Route(t, "b", moved)
	c.requireStored(t, h.Client, "b", stays, tenantHeader, stays)
	c.requireStored(t, h.Client, "b", moved, tenantHeader, moved)
}
