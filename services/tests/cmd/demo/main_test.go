package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestArguments(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"":                       "exactly one of -url and -queen",
		"-url http://a -queen q": "exactly one of -url and -queen",
		"-queen q -pg p":         "-pg is allowed only with -url",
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
	database := b.DB.Application(t, harness.Tenant()).URL()
	for range 2 {
		var stderr bytes.Buffer
		require.Equal(t, exitOK, run(t.Context(), []string{"-url", b.URL, "-pg", database, "-once"}, io.Discard, &stderr), stderr.String())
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
	var dead struct {
		Messages []struct{ Headers map[string]string }
	}
	b.Get(t, "/api/v1/dlq?queue="+emails).Into(t, &dead)
	require.Len(t, dead.Messages, 23)
	require.Equal(t, "back-office", dead.Messages[0].Headers["source"])
	require.Len(t, b.Get(t, "/api/v1/schedules/"+reminders).Object(t)["rows"], 8)
	// No sweeper runs, so all that was sent is still staged.
	var staged struct{ Ready, Delayed int }
	b.Get(t, "/api/v1/staging").Into(t, &staged)
	require.Equal(t, 2*seedRounds, staged.Ready)
	require.Equal(t, dueDates, staged.Delayed, "those of the second run are duplicates")

	require.NoError(t, fillLarge(t.Context(), newClient(b.URL), 4, 40))
	require.Len(t, b.Get(t, "/api/v1/resources/queues/store-000.orders").Object(t)["partitions"], 25)
	require.Len(t, b.Get(t, "/api/v1/resources/queues/store-000.reviews").Object(t)["partitions"], 5)
}

func TestCarrierWebhookFailsWithAResponse(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, harness.AllowReceivers, "QUEEN_WEBHOOK_SHOW_RESPONSES=true")
	s := newShop(newClient(b.URL), "")
	require.NoError(t, s.seed(t.Context()))
	stop, err := s.startCarrier(t.Context(), io.Discard)
	require.NoError(t, err)
	defer stop()
	harness.Eventually(t, time.Minute, "the webhook fails", func() bool {
		read := b.Get(t, harness.WebhookPath(shipments, carrier)).Object(t)
		return read["state"] == "failing" && strings.Contains(fmt.Sprint(read["lastError"]), "postal code")
	})
}

func TestAddressesComeFromTheOutputOfTheStack(t *testing.T) {
	t.Parallel()
	output := "  PostgreSQL is up at postgres://me@127.0.0.1:5/db, with its data in a, b\n  Queen is ready:  http://127.0.0.1:6\n"
	require.Equal(t, addresses{"http://127.0.0.1:6", "postgres://me@127.0.0.1:5/db"}, readAddresses(strings.NewReader(output), io.Discard))
}

func TestStackIgnoresTheUsersDatabase(t *testing.T) {
	t.Parallel()
	env := stackEnv([]string{"PG_URL=postgres://real", "JWT_ENABLED=true", "PORT=7000"})
	require.Contains(t, env, "PORT=7000")
	require.NotContains(t, env, "PG_URL=postgres://real")
	require.NotContains(t, env, "JWT_ENABLED=true")
}
