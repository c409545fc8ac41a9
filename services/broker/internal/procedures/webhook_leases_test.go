package procedures_test

import (
	"encoding/json"
	"strconv"
	"sync"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/webhooks"
	"github.com/queenmq/queen/services/internal/store"
)

func webhookBroker() *webhooks.SyncCall {
	return &webhooks.SyncCall{Lease: uuid.New(), Broker: "broker", NewLease: true, Takes: true}
}

func (b *bench) syncWebhooks(broker *webhooks.SyncCall, reports ...webhooks.Report) webhooks.Assignment {
	b.t.Helper()
	broker.Reports = reports
	out, err := b.store.SyncWebhooks(b.t.Context(), broker)
	require.NoError(b.t, err)
	broker.NewLease, broker.Version = broker.NewLease && !out.Leased, out.Version
	for i := range out.Changed {
		broker.Running = append(broker.Running, out.Changed[i].Revision)
	}
	return out
}

func TestSyncWithoutWebhooksWritesNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	require.Zero(t, b.syncWebhooks(webhookBroker()))
	require.Zero(t, b.Count(`SELECT count(pg_current_xact_id_if_assigned())
		FROM queen.webhooks_sync_v1(gen_random_uuid(), 'broker', TRUE, TRUE, 0, NULL, '[]')`))
}

func TestWebhookMovesWithItsReportOnceItHasStopped(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.writeWebhook(webhookWrite("q", "a"), webhooks.WebhookCreated)
	b.writeWebhook(webhookWrite("q", "b"), webhooks.WebhookCreated)
	first, second := webhookBroker(), webhookBroker()
	require.Len(t, b.syncWebhooks(first).Changed, 2)
	require.Empty(t, b.syncWebhooks(second).Held)

	again := b.syncWebhooks(first)
	require.Equal(t, 1, again.Share)
	require.Empty(t, again.Changed)
	require.Empty(t, again.All)
	stopped := webhooks.Report{ID: again.Held[0], Status: json.RawMessage(`{"failing":true,"inFlight":1}`), WaitMs: 3_600_000, Stopped: true}
	require.Empty(t, b.syncWebhooks(second, stopped).Reported, "it is another broker's")
	require.EqualValues(t, 1, b.syncWebhooks(first, stopped).Unassigned)

	taken := b.syncWebhooks(second).Changed
	require.Len(t, taken, 1)
	require.JSONEq(t, `{"failing":true}`, string(taken[0].Status))
	require.InDelta(t, 3_600_000, taken[0].WaitMs, 600_000)
}

func TestEachWebhookOfAnExpiredLeaseGoesToOneBroker(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for i := range 24 {
		b.writeWebhook(webhookWrite("q", strconv.Itoa(i)), webhooks.WebhookCreated)
	}
	dead := webhookBroker()
	all := b.syncWebhooks(dead).Held
	b.Exec(`UPDATE queen.webhook_leases SET renewed_at = now() - INTERVAL '16 seconds'`)

	brokers := []*webhooks.SyncCall{webhookBroker(), webhookBroker(), webhookBroker(), webhookBroker()}
	var calls sync.WaitGroup
	for _, broker := range brokers {
		calls.Go(func() { b.syncWebhooks(broker) })
	}
	calls.Wait()
	var held []uuid.UUID
	for _, broker := range brokers {
		own := b.syncWebhooks(broker).Held
		require.Len(t, broker.Running, len(own), "it has lost none")
		held = append(held, own...)
	}
	require.ElementsMatch(t, all, held)
	require.False(t, b.syncWebhooks(dead).Leased)
}

func TestWebhookLeaseExpiresAfterTheClockWasSetBack(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.writeWebhook(webhookWrite("q", "g"), webhooks.WebhookCreated)
	b.syncWebhooks(webhookBroker())
	b.Exec(`UPDATE queen.webhook_leases SET renewed_at = now() + INTERVAL '1 day'`)
	other := webhookBroker()
	require.Empty(t, b.syncWebhooks(other).Held)
	b.Exec(`UPDATE queen.webhook_leases SET renewed_at = renewed_at - INTERVAL '16 seconds'`)
	require.Len(t, b.syncWebhooks(other).Held, 1)
}

func TestPopOfARegisteredGroupCreatesNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	p := store.Pop{Tenant: store.DefaultTenant(), Group: "g", Budget: 1, Worker: "w", SubMode: "registered"}
	_, err := b.store.PopWildcard(t.Context(), "q", p)
	require.NoError(t, err)
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.queues`))

	b.Exec(`SELECT queen.log_provision_v1(ARRAY[$1::UUID], '{q}', '{p}')`, p.Tenant)
	_, err = b.store.PopWildcard(t.Context(), "q", p)
	require.NoError(t, err)
	_, err = b.store.PopList(t.Context(), "q", []string{"p"}, false, p)
	require.NoError(t, err)
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.consumer_groups_metadata`))
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_consumers`))

	p.SubMode = "all"
	_, err = b.store.PopList(t.Context(), "q", []string{"p"}, false, p)
	require.NoError(t, err)
	require.EqualValues(t, 1, b.Count(`SELECT count(*) FROM queen.log_consumers`))
}
