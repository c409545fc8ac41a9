package main

import (
	"bytes"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestArguments(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"":                       "exactly one of -url and -queen",
		"-url http://a -queen q": "exactly one of -url and -queen",
		"-url localhost":         "http://",
		"-url http://a more":     `unknown arguments ["more"]`,
	} {
		var stderr bytes.Buffer
		require.Equal(t, exitUsage, run(t.Context(), strings.Fields(args), io.Discard, &stderr), args)
		require.Contains(t, stderr.String(), want, args)
	}
}

func TestTwoRunsLeaveEachProblemOnce(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	for range 2 {
		var stderr bytes.Buffer
		require.Equal(t, exitOK, run(t.Context(), []string{"-url", b.URL, "-once"}, io.Discard, &stderr), stderr.String())
	}
	stuck := func(group, queue string) map[string]string {
		var list struct {
			Partitions []struct{ Partition, State string }
		}
		b.Get(t, "/api/v1/consumer-groups/"+group+"/queues/"+queue+"/stuck").Into(t, &list)
		states := map[string]string{}
		for _, p := range list.Partitions {
			states[p.Partition] = p.State
		}
		return states
	}
	require.Equal(t, map[string]string{haltedCustomer: "halted"}, stuck("ledger", payments))
	require.Equal(t, map[string]string{waitingCustomer: "waiting", pausedCustomer: "paused"}, stuck("dispatch", shipments))
	require.Len(t, b.Get(t, "/api/v1/dlq?queue="+emails).Object(t)["messages"], 23)

	require.NoError(t, fillLarge(t.Context(), newClient(b.URL), 4, 40))
	require.Len(t, b.Get(t, "/api/v1/resources/queues/store-000.orders").Object(t)["partitions"], 25)
	require.Len(t, b.Get(t, "/api/v1/resources/queues/store-000.reviews").Object(t)["partitions"], 5)
}

func TestStackIgnoresTheUsersDatabase(t *testing.T) {
	t.Parallel()
	env := stackEnv([]string{"PG_URL=postgres://real", "JWT_ENABLED=true", "PORT=7000"})
	require.Contains(t, env, "PORT=7000")
	require.NotContains(t, env, "PG_URL=postgres://real")
	require.NotContains(t, env, "JWT_ENABLED=true")
}
