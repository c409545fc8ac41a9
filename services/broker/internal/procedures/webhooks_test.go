package procedures_test

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/features/webhooks"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
)

const manyWebhooks = 1000

func webhookWrite(queue, group string) webhooks.Write {
	return webhooks.Write{
		Key: webhooks.Key{Tenant: store.DefaultTenant(), Queue: queue, Group: group}, Secrets: []byte(`{}`),
		Settings: json.RawMessage(`{"url":"http://localhost/in?token=1","subscriptionMode":"new","retryLimit":30}`),
	}
}

// writeWebhook requires a status, and returns the write that would replace the webhook.
func (b *bench) writeWebhook(in webhooks.Write, want webhooks.PutStatus) webhooks.Write {
	b.t.Helper()
	status, _, err := b.store.PutWebhook(b.t.Context(), in, manyWebhooks)
	require.NoError(b.t, err)
	require.Equal(b.t, want, status)
	stored, err := b.store.WebhookDefinition(b.t.Context(), in.Key)
	require.NoError(b.t, err)
	if in.Replaces = nil; stored != nil {
		in.Replaces = &stored.Revision
	}
	return in
}

func (b *bench) webhookView(key webhooks.Key) (view map[string]any) {
	b.t.Helper()
	doc, err := b.store.GetWebhook(b.t.Context(), key, false)
	require.NoError(b.t, err)
	require.NoError(b.t, json.Unmarshal(doc, &view))
	return view
}

func TestPutWebhookWritesOnlyOverTheRevisionThatWasRead(t *testing.T) {
	t.Parallel()
	b := setup(t)
	first := b.writeWebhook(webhookWrite("q", "g"), webhooks.WebhookCreated)
	b.writeWebhook(webhookWrite("q", "g"), webhooks.WebhookStale)
	b.Exec(`UPDATE queen.webhooks SET status = '{"failing":true,"throttled":true,"inFlight":2}'`)
	require.Equal(t, first, b.writeWebhook(first, webhooks.WebhookUnchanged))
	require.Equal(t, true, b.webhookView(first.Key)["throttled"])

	first.Secrets = []byte(`{"secret":"another"}`)
	second := b.writeWebhook(first, webhooks.WebhookReplaced)
	require.EqualValues(t, 1, b.Count(`SELECT count(*) FROM queen.webhooks WHERE status = '{"failing":true,"inFlight":2}'`))
	b.writeWebhook(first, webhooks.WebhookStale)

	b.Exec(`SELECT queen.delete_queue_v1('q')`)
	require.Nil(t, b.writeWebhook(second, webhooks.WebhookStale).Replaces)
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.queues`))
}

func TestPutWebhookPositionsOnlyANewGroup(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Queued(segment("q", "p", 3))
	b.Exec(`SELECT queen.log_subscribe_v1(tenant_id, id, 'existing', 'all', NULL, FALSE) FROM queen.queues`)
	all := webhookWrite("q", "all")
	all.Settings = json.RawMessage(`{"subscriptionMode":"all"}`)
	for _, in := range []webhooks.Write{all, webhookWrite("q", "new"), webhookWrite("q", "existing")} {
		b.writeWebhook(in, webhooks.WebhookCreated)
	}
	var committed map[string]int64
	b.One([]any{&committed}, `SELECT jsonb_object_agg(consumer_group, committed) FROM queen.log_consumers`)
	require.Equal(t, map[string]int64{"all": -1, "existing": -1, "new": b.Count(`SELECT last_offset FROM queen.log_partitions`)}, committed)
}

func TestWebhookLimitHoldsUnderConcurrentPuts(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for limit := 1; limit <= 10; limit++ {
		var puts sync.WaitGroup
		for range 8 {
			puts.Go(func() {
				_, _, err := b.store.PutWebhook(t.Context(), webhookWrite(uuid.NewString(), "g"), limit)
				assert.NoError(t, err)
			})
		}
		puts.Wait()
		require.EqualValues(t, limit, b.Count(`SELECT count(*) FROM queen.webhooks`))
		require.EqualValues(t, limit, b.Count(`SELECT count(*) FROM queen.queues`), "a rejected write creates no queue")
	}
}

func TestPutWebhookRunsBesideDeletionsAndPauses(t *testing.T) {
	t.Parallel()
	b, ctx, in := setup(t), t.Context(), webhookWrite("q", "g")
	put := func() (any, error) {
		next := in
		stored, err := b.store.WebhookDefinition(ctx, in.Key)
		if err != nil {
			return nil, err
		}
		if stored != nil {
			next.Replaces, next.Secrets = &stored.Revision, stored.Revision[:]
		}
		_, view, err := b.store.PutWebhook(ctx, next, 1)
		return view, err
	}
	var callers sync.WaitGroup
	for _, call := range []func() (any, error){
		put, put,
		func() (any, error) { return b.store.DeleteQueue(ctx, in.Tenant, "q") },
		func() (any, error) { return b.store.DeleteGroupStep(ctx, in.Tenant, "q", "g", true, admin.GroupStep{}) },
		func() (any, error) {
			return b.store.DeleteGroupStep(ctx, in.Tenant, "q", "g", false, admin.GroupStep{})
		},
		func() (any, error) {
			return b.store.Pause(ctx, admin.TenantScope{Tenant: in.Tenant, Queue: "q", Group: "g"}, time.Time{})
		},
	} {
		callers.Go(func() {
			for range longtest.Pick(50, 1000) {
				_, err := call()
				assert.NoError(t, err)
			}
		})
	}
	callers.Wait()
}

func TestPutWebhookRejectsASuspendedTenant(t *testing.T) {
	t.Parallel()
	b, in := setup(t), webhookWrite("q", "g")
	b.Exec(`INSERT INTO queen.suspended_tenants (tenant_id) VALUES ($1)`, in.Tenant)
	_, _, err := b.store.PutWebhook(t.Context(), in, 1)
	require.True(t, sqlcall.Suspended(err), err)
}

func TestWebhookViewShowsTheFirstStateThatHolds(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.writeWebhook(webhookWrite("q", "g"), webhooks.WebhookCreated).Key
	for _, step := range []struct{ change, want string }{
		{`INSERT INTO queen.webhook_leases (broker) VALUES ('b')`, "unassigned <nil> 0 <nil>"},
		{`UPDATE queen.webhooks SET lease_id = (SELECT id FROM queen.webhook_leases)`, "active b 0 <nil>"},
		{`UPDATE queen.webhooks SET status = '{"failing":true,"inFlight":2,"recentErrors":[{"error":"new"},{"error":"old"}]}'`, "failing b 2 map[error:new]"},
		{`UPDATE queen.webhook_leases SET renewed_at = now() - INTERVAL '15 seconds'`, "unassigned <nil> 0 map[error:new]"},
		{`INSERT INTO queen.log_pauses (queue_id, consumer_group) SELECT id, 'g' FROM queen.queues`, "paused <nil> 0 map[error:new]"},
		{`UPDATE queen.log_pauses SET paused_until = now()`, "unassigned <nil> 0 map[error:new]"},
	} {
		b.Exec(step.change)
		v := b.webhookView(key)
		require.Equal(t, step.want, fmt.Sprintf("%v %v %v %v", v["state"], v["broker"], v["inFlight"], v["lastError"]), step.change)
	}
}

func TestListWebhooksPagesByQueueAndGroup(t *testing.T) {
	t.Parallel()
	b := setup(t)
	all := []string{"B/g", "a/b.c", "a/g", "ab/.c", "é/g", "é/é"}
	for _, name := range all {
		queue, group, _ := strings.Cut(name, "/")
		b.writeWebhook(webhookWrite(queue, group), webhooks.WebhookCreated)
	}
	list := func(tenant uuid.UUID, queue string, limit int) (names []string) {
		for at := (store.SortedPage{Limit: limit}); ; {
			doc, err := b.store.ListWebhooks(t.Context(), sqlcall.WholeTenant(tenant), queue, at, false)
			require.NoError(t, err)
			var page struct {
				Webhooks []webhooks.Key
				Next     string
			}
			require.NoError(t, json.Unmarshal(doc, &page))
			require.LessOrEqual(t, len(page.Webhooks), limit)
			for _, w := range page.Webhooks {
				names = append(names, w.Queue+"/"+w.Group)
			}
			length, after, more := strings.Cut(page.Next, ".")
			if !more {
				return names
			}
			at.After = after
			at.Rank, _ = strconv.ParseInt(length, 10, 64)
		}
	}
	for _, limit := range []int{1, 4, 6} {
		require.Equal(t, all, list(store.DefaultTenant(), "", limit))
		require.Equal(t, all[1:3], list(store.DefaultTenant(), "a", limit))
	}
	require.Empty(t, list(uuid.New(), "", 1))
}

func TestListWebhooksReadsOnlyHaltedPartitions(t *testing.T) {
	b := setup(t)
	large, other := b.writeWebhook(webhookWrite("large", "g"), webhooks.WebhookCreated), b.writeWebhook(webhookWrite("other", "g"), webhooks.WebhookCreated)
	b.Exec(`INSERT INTO queen.log_partitions (queue_id, name) SELECT id, generate_series(1, $1) FROM queen.queues WHERE name = 'large'`, longtest.Pick(10_000, 100_000))
	b.Exec(`INSERT INTO queen.log_consumers (partition_id, consumer_group, halted_offset)
		SELECT id, 'g', CASE WHEN name IN ('1', '2', '3') THEN 0 END FROM queen.log_partitions`)
	require.EqualValues(t, 3, b.webhookView(large.Key)["haltedPartitions"])
	require.EqualValues(t, 0, b.webhookView(other.Key)["haltedPartitions"])
	const rowsRead = `(SELECT sum(seq_tup_read + idx_tup_fetch) FROM pg_stat_xact_user_tables WHERE relname IN ('log_partitions', 'log_consumers'))`
	for range 2 {
		b.Exec(`DO $$ DECLARE n BIGINT := ` + rowsRead + `; BEGIN
			PERFORM queen.webhooks_list_v1('` + large.Tenant.String() + `', NULL, 0, '', 100, FALSE);
			n := ` + rowsRead + ` - n;
			ASSERT n BETWEEN 1 AND 20, n || ' rows were read';
		END $$`)
		b.Exec(`ANALYZE queen.log_partitions, queen.log_consumers, queen.webhooks`)
	}
}
