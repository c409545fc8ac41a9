package e2e_test

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// ownerSecret is in every payload, value and error text of the first tenant.
const ownerSecret = "owner-secret"

// attempt is one request of the second tenant. The names in braces stand for the first tenant's names
// and ids, in the route as well as in the query and the body.
type attempt struct{ route, query, body string }

// withReceiver starts the endpoint of a webhook, if the body needs one.
func (a attempt) withReceiver(t *testing.T) attempt {
	t.Helper()
	if before, after, found := strings.Cut(a.body, "{receiver}"); found {
		a.body = before + harness.StartReceiver(t, nil).URL + after
	}
	return a
}

// attemptsToRead change nothing, so their responses do not depend on when statistics are flushed.
func attemptsToRead() []attempt {
	all := []attempt{
		{"GET /api/v1/resources/queues", "stats=cached", ""},
		{"GET /api/v1/resources/queues/{queue}/depth", "group={group}", ""},
		{"GET /api/v1/resources/queues", "sort=name", ""},
		{"GET /api/v1/resources/partitions", "name={partition}", ""},
		{"GET /api/v1/resources/consumer-groups", "queue={queue}", ""},
		{"POST /api/v1/consumer-groups/{group}/queues/{queue}/seek-preview", "", `{"toEnd":true}`},
		{"POST /api/v1/consumer-groups/{group}/queues/{queue}/partitions/{partition}/seek-preview", "", `{"toEnd":true}`},
		{"POST /api/v1/consumer-groups/{group}/queues/{queue}/wait", "", `{"partitionId":"{partitionId}","offset":0,"timeout":0}`},
		{"POST /api/v1/partitions/changed", "", `{"entries":[{"queue":"{queue}"}]}`},
		{"POST /api/v1/fetch", "", `{"entries":[{"queue":"{queue}","partition":"{partition}","offset":0}]}`},
		{"GET /api/v1/staging", "", ""},
		{"GET /api/v1/queue-defaults", "", ""},
		{"GET /api/v1/consumer-groups/lagging", "minLagSeconds=0", ""},
		{"GET /api/v1/dlq", "queue={queue}", ""},
		{"GET /api/v1/dlq/summary", "", ""},
		{"GET /api/v1/messages", "queue={queue}", ""},
		{"GET /api/v1/messages", "contains=e", ""},
		{"GET /api/v1/messages/search", "contains=e", ""},
		{"GET /api/v1/messages/search", "transactionId={transactionId}", ""},
		{"GET /api/v1/resources/partitions", "contains={partition}", ""},
		{"GET /api/v1/analytics/backlog", "queue={queue}", ""},
		{"GET /api/v1/partitions/messages", "queue={queue}&partition={partition}", ""},
		{"GET /api/v1/partitions/messages/{offset}", "queue={queue}&partition={partition}", ""},
		{"GET /api/v1/resources/timers", "", ""},
		{"GET /api/v1/resources/timers/stuck", "", ""},
		{"GET /api/v1/messages", "status=dead_letter", ""},
		{"GET /api/v1/analytics/dlq-signatures", "queue={queue}", ""},
		{"POST /api/v1/kv", "", `{"operations":[{"op":"getMany","ns":"{ns}","keys":["{key}"]},{"op":"getPrefix","ns":"{ns}","prefix":"{key}"}]}`},
		{"POST /api/v1/resources/kv/list", "", `{"namespace":"{ns}"}`},
		{"GET /api/v1/timers/{queue}", "mode=count&prefix={timerKey}", ""},
		{"GET /streams/v1/queries", "", ""},
	}
	for _, path := range []string{
		"resources/queues", "resources/queues/{queue}", "resources/queues/{queue}/sqs", "resources/overview", "resources/namespaces", "resources/tasks",
		"consumer-groups", "consumer-groups/{group}", "dlq", "messages", "messages/{partitionId}/{transactionId}",
		"resources/queues/{queue}/partitions/{partition}", "resources/consumer-groups", "resources/retention",
		"consumer-groups/{group}/queues/{queue}/cursors", "consumer-groups/{group}/queues/{queue}/workers",
		"traces/names", "traces/by-name/{traceName}", "traces/{partitionId}/{transactionId}",
		"status/queues", "status/queues/{queue}", "status/analytics", "analytics/queue-lag", "analytics/queue-ops",
		"analytics/queue-parked-replicas", "analytics/retention", "analytics/workload", "analytics/partition-liveness",
		"kv/{ns}/{key}", "resources/kv/namespaces", "timers/{queue}", "timers/{queue}/{timerKey}",
		"schedules", "schedules/{queue}", "schedules/{queue}/{key}", "webhooks", "webhooks/{queue}/{group}",
		"ephemeral/queues", "ephemeral/queues/{queue}/depth",
	} {
		all = append(all, attempt{route: "GET /api/v1/" + path})
	}
	return all
}

// attemptsByID cover every path of an ack: a whole batch, a part of one, no lease, and a dead letter.
func attemptsByID() []attempt {
	const (
		first    = `"partitionId":"{partitionId}","consumerGroup":"{group}","transactionId":"leased-1"`
		second   = `"partitionId":"{partitionId}","consumerGroup":"{group}","transactionId":"leased-2"`
		lease    = `,"leaseId":"{leaseId}"`
		inBatch  = `{"partitionId":"{partitionId}","leaseId":"{leaseId}","transactionId":`
		transact = "POST /api/v1/transaction"
	)
	return []attempt{
		{"POST /api/v1/ack/batch", "", `{"consumerGroup":"{group}","acknowledgments":[` + inBatch + `"leased-1"},` + inBatch + `"leased-2"}]}`},
		{"POST /api/v1/ack", "", `{` + first + lease + `}`},
		{"POST /api/v1/ack", "", `{` + first + `}`},
		{"POST /api/v1/ack", "", `{` + first + lease + `,"status":"failed"}`},
		{"POST /api/v1/ack", "", `{` + first + lease + `,"status":"dlq"}`},
		{"POST /api/v1/lease/{leaseId}/extend", "", `{"seconds":7200}`},
		{"POST /api/v1/leases/check", "", `{"leases":[{` + first + lease + `}]}`},
		// This route takes only the id of a range. TestTheIDOfARangeGivesNoAccess tries one that exists.
		{"POST /api/v1/leases/shorten", "", `{"leases":[{"partitionId":"00000000-0000-8f00-8000-000000000001","offset":1` + lease + `}]}`},
		{"POST /api/v1/leases/isolate", "", `{` + first + lease + `}`},
		{transact, "", `{"operations":[{"type":"ack",` + first + lease + `},{"type":"ack",` + second + lease + `}]}`},
		{transact, "", `{"operations":[{"type":"ack",` + first + `}],"requiredLeases":["{leaseId}"]}`},
		{transact, "", `{"operations":[{"type":"ack",` + first + `,"status":"dlq"}]}`},
		{"POST /api/v1/traces", "", `{"partitionId":"{partitionId}","transactionId":"{transactionId}","traceNames":["{traceName}"],"data":1}`},
		{"POST /api/v1/dlq/{id}/replay", "", `{}`},
		{"POST /api/v1/dlq/{id}/replay", "", `{"queue":"stolen"}`},
		{"DELETE /api/v1/dlq/{id}", "", ""},
		{"POST /api/v1/messages/{partitionId}/{transactionId}/retry", "", `{}`},
		{"DELETE /api/v1/messages/{partitionId}/{transactionId}", "", ""},
		{"POST /streams/v1/state/get", "", `{"query_id":"{queryId}","partition_id":"{partitionId}"}`},
		{"POST /streams/v1/cycle", "", `{"query_id":"{queryId}","partition_id":"{partitionId}","consumer_group":"{group}","ack":{"leaseId":"{leaseId}"}}`},
		{"POST /streams/v1/cycle", "", `{"query_id":"{queryId}","partition_id":"{partitionId}","state_ops":[{"type":"delete","key":"{key}"}]}`},
	}
}

// attemptsByName run before and after the second tenant has objects of the same names.
func attemptsByName() []attempt {
	const group = "/api/v1/consumer-groups/{group}"
	const pop = "consumerGroup=other&subscriptionMode=all&batch=10"
	destructive := []attempt{
		{"GET /api/v1/pop", "namespace=shop&" + pop, ""},
		{"GET /api/v1/pop/queue/{queue}/partition/{partition}", pop, ""},
		{"POST " + group + "/queues/{queue}/partitions/{partition}/skip", "", ""},
		{"POST " + group + "/subscription", "", `{"subscriptionTimestamp":"2020-01-01T00:00:00Z"}`},
		{"POST " + group + "/queues/{queue}/seek", "", `{"toEnd":true}`},
		{"POST " + group + "/queues/{queue}/partitions/{partition}/seek", "", `{"toEnd":true}`},
		{"POST " + group + "/queues/{queue}/pause", "", ""},
		{"POST " + group + "/queues/{queue}/partitions/{partition}/pause", "", ""},
		{"GET " + group + "/queues/{queue}/stuck", "", ""},
		{"GET " + group + "/queues/{queue}/limits", "", ""},
		{"DELETE " + group + "/queues/{queue}/limits", "", ""},
		{"PUT " + group + "/queues/{queue}/limits", "", `{"ratePerSecond":1000}`},
		{"POST " + group + "/queues/{queue}/partitions/{partition}/resume", "", ""},
		{"POST " + group + "/queues/{queue}/resume", "", ""},
		{"DELETE " + group + "/queues/{queue}", "", ""},
		{"DELETE " + group, "", ""},
		{"POST /api/v1/dlq/redrive", "", `{"queue":"{queue}"}`},
		{"DELETE /api/v1/resources/queues/{queue}/encryption", "", ""},
		{"POST /api/v1/resources/queues/{queue}/purge", "", `{"deadLetters":true,"traces":true}`},
		{"DELETE /api/v1/dlq", "queue={queue}&dryRun=true", ""},
		{"DELETE /api/v1/dlq", "queue={queue}", ""},
		{"DELETE /api/v1/kv/{ns}/{key}", "", ""},
		{"DELETE /api/v1/timers/{queue}/{timerKey}", "", ""},
		{"DELETE /api/v1/schedules/{queue}/{key}", "", ""},
		{"POST /api/v1/webhooks/{queue}/{group}/test", "", ""},
		{"DELETE /api/v1/webhooks/{queue}/{group}", "", ""},
		{"DELETE /api/v1/resources/queues/{queue}", "", ""},
		{"DELETE /streams/v1/queries/{name}", "", ""},
		{"GET /api/v1/ephemeral/pop", "queue={queue}", ""},
		{"POST /api/v1/ephemeral/ack", "", `{"queue":"{queue}","acks":[{"id":"e:0:Default:1"}]}`},
		{"POST /api/v1/ephemeral/reset", "", `{"queue":"{queue}"}`},
		{"DELETE /api/v1/ephemeral/queue/{queue}", "", ""},
	}
	return slices.Concat(destructive, []attempt{
		{"POST /api/v1/configure", "", `{"queue":"{queue}","options":{"namespace":"shop","leaseTime":77}}`},
		{"PUT /api/v1/queue-defaults", "", `{"options":{"leaseTime":78}}`},
		{"DELETE /api/v1/queue-defaults", "", ""},
		{"POST /api/v1/push", "", `{"items":[{"queue":"{queue}","partition":"{partition}","transactionId":"leased-1","payload":1}]}`},
		{"POST /api/v1/transaction", "", `{"operations":[{"type":"push","items":[{"queue":"{queue}","partition":"{partition}","transactionId":"leased-2","payload":2}]}]}`},
		{"POST /internal/api/notify", "", `{"queue":"{queue}"}`},
		{"GET /api/v1/pop/queue/{queue}", "consumerGroup={group}&subscriptionMode=all&batch=10", ""},
		{"POST /api/v1/ephemeral/configure", "", `{"queue":"{queue}","options":{"maxLength":7}}`},
		{"POST /api/v1/ephemeral/push", "", `{"queue":"{queue}","partition":"other","messages":[]}`},
		{"PUT /api/v1/kv/{ns}/{key}", "", `{"value":1,"forever":true}`},
		{"POST /api/v1/timers", "", scheduleTimer("{queue}", "{timerKey}", "3600000", "MQ==")},
		{"PUT /api/v1/schedules/{queue}/{key}", "", `{"everyMs":7200000,"payload":1}`},
		{"PUT /api/v1/resources/queues/{queue}/sqs", "", `{"tags":{"team":"shop"}}`},
		{"PUT /api/v1/webhooks/{queue}/{group}", "", `{"url":"{receiver}"}`},
		{"POST /streams/v1/queries", "", `{"name":"{name}","source_queue":"{queue}","config_hash":"second","reset":true}`},
	}, destructive)
}

func scheduleTimer(queue, key, delayMs, payload string) string {
	return `{"operations":[{"op":"schedule","queue":"` + queue + `","timerKey":"` + key + `","txn":"timer","delayMs":` + delayMs + `,"payload":"` + payload + `"}]}`
}

// ownerIDs are the ids that a second tenant might have learned.
type ownerIDs struct{ partition, lease, deadLetter, query string }

func (ids ownerIDs) fill(text string) string {
	return strings.NewReplacer("{queue}/sqs", "jobs/sqs", // the name of an SQS queue has no dot
		"{queue}", "shop.orders", "{partition}", "p", "{group}", "g", "{transactionId}", "dead", "{traceName}", "flow",
		"{ns}", "carts", "{key}", "k", "{timerKey}", "reminder", "{partitionId}", ids.partition, "{leaseId}", ids.lease, "{id}", ids.deadLetter,
		"webhooks/{queue}/{group}", "webhooks/events/hook", // its pops must not change what other attempts see
		"{tenant}", "7e4a47aa-0000-4000-8000-000000000001", "{offset}", "0", "{name}", "totals", "{queryId}", ids.query).Replace(text)
}

// send makes an attempt with the client's own identity, even on a route of the whole installation.
func (ids ownerIDs) send(t *testing.T, c *harness.Client, a attempt) harness.Response {
	t.Helper()
	method, path, _ := strings.Cut(a.route, " ")
	var body []byte
	if a.body != "" {
		body = []byte(ids.fill(a.withReceiver(t).body))
	}
	name, value := c.Identity("/api/v1/push")
	res, err := c.Call(t.Context(), method, strings.TrimSuffix(ids.fill(path+"?"+a.query), "?"), body, name, value)
	require.NoError(t, err)
	return res
}

// varying matches the parts of a response that differ between two runs of the same requests.
var varying = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|\d{4}-\d\d-\d\dT[\d:.]+Z|"(version|cellBytes|statsAge|safeTimeDegraded|durationMs)": ?[-\w]+` +
	`|"(url|secret|broker)": ?("[^"]*"|null)|"state": "(active|unassigned)"`)

// transcript makes all attempts and returns their responses without the varying parts.
func (ids ownerIDs) transcript(t *testing.T, c *harness.Client) (lines []string) {
	t.Helper()
	for _, a := range slices.Concat(attemptsToRead(), attemptsByID(), attemptsByName()) {
		res := ids.send(t, c, a)
		require.Contains(t, []int{200, 201, 204, 404}, res.Status, "%v must be a valid request: %s", a, res)
		require.NotContains(t, string(res.Body), ownerSecret, a)
		lines = append(lines, a.route+" "+a.query+" "+a.body+" => "+http.StatusText(res.Status)+" "+varying.ReplaceAllString(string(res.Body), "_"))
	}
	return lines
}

// populate gives a tenant one object of every kind, and waits until its statistics are stored.
func populate(t *testing.T, b *harness.Broker, c *harness.Client, tenant string) (ownerIDs, harness.Popped) {
	t.Helper()
	const q, group = "shop.orders", "consumerGroup=g&subscriptionMode=all&batch="
	c.Configure(t, q, `{"namespace":"shop","task":"orders","leaseTime":600}`)
	for _, id := range []string{"dead", "leased-1", "leased-2", "waiting"} {
		c.PushQueued(t, harness.Item{Queue: q, Partition: "p", TransactionID: id, Payload: ownerSecret})
	}
	dead := c.Pop(t, q, group+"1").Acks("dlq")
	dead[0].Error = ownerSecret
	c.AckOK(t, "g", dead...)
	leased := c.Pop(t, q, group+"2")
	require.Equal(t, []string{"leased-1", "leased-2"}, leased.IDs())
	ids := ownerIDs{leased.PartitionID, leased.LeaseID, c.DLQ(t, q, "")[0].ID, registerQuery(t, c, "totals", q)}
	for _, a := range []attempt{
		{"POST /streams/v1/cycle", "", `{"query_id":"{queryId}","partition_id":"{partitionId}","state_ops":[{"type":"upsert","key":"{key}","value":"` + ownerSecret + `"}]}`},
		{"POST /api/v1/traces", "", `{"partitionId":"{partitionId}","transactionId":"{transactionId}","traceNames":["{traceName}"],"data":"` + ownerSecret + `"}`},
		{"POST /api/v1/ephemeral/configure", "", `{"queue":"{queue}"}`},
		{"POST /api/v1/ephemeral/push", "", `{"queue":"{queue}","messages":[{"payload":"` + ownerSecret + `"}]}`},
		{"PUT /api/v1/kv/{ns}/{key}", "", `{"value":"` + ownerSecret + `","forever":true}`},
		{"POST /api/v1/timers", "", scheduleTimer("{queue}", "{timerKey}", "3600000", "Mg==")},
		{"PUT /api/v1/schedules/{queue}/{key}", "", `{"everyMs":3600000,"payload":"` + ownerSecret + `"}`},
	} {
		require.Less(t, ids.send(t, c, a).Status, 300, a)
	}
	stageRows(t, b.DB, tenant, q, "p", 1, 0)
	stageRows(t, b.DB, tenant, q, "p", 1, time.Hour)
	b.DB.Exec(t, `INSERT INTO queen.retention_history (partition_id, messages_deleted, retention_type) VALUES ($1, 5, 'retention')`, ids.partition)
	b.DB.Exec(t, `INSERT INTO queen.queue_parked_replica (bucket_time, queue_id, hostname, worker_id, parked_count)
		SELECT date_trunc('minute', now()), id, 'host', 0, 1 FROM queen.queues WHERE tenant_id = $1`, tenant)
	awaitCounted(t, b, tenant, "pop_messages", 3)
	require.Equal(t, http.StatusOK, c.Post(t, "/api/v1/stats/refresh", `{}`).Status)
	return ids, leased
}

// awaitCounted waits until a column of the tenant's queue metrics adds up to n.
func awaitCounted(t *testing.T, b *harness.Broker, tenant, column string, n int) {
	t.Helper()
	harness.Eventually(t, 30*time.Second, column+" is flushed", func() bool {
		return n == harness.Value[int](t, b.DB, `SELECT COALESCE(sum(m.`+column+`), 0) FROM queen.queue_lag_metrics AS m
			JOIN queen.queues AS q ON q.id = m.queue_id WHERE q.tenant_id = $1`, tenant)
	})
}

// tenantRows returns the rows of a tenant as text, by table.
func tenantRows(t *testing.T, db *harness.Database, tenant string) map[string]string {
	t.Helper()
	const (
		queues      = `(SELECT id FROM queen.queues WHERE tenant_id = $1)`
		byTenant    = ` AS r WHERE tenant_id = $1`
		byQueue     = ` AS r WHERE queue_id IN ` + queues
		byPartition = ` AS r WHERE partition_id IN (SELECT id FROM queen.log_partitions WHERE queue_id IN ` + queues + `)`
	)
	rows := map[string]string{}
	for _, from := range []string{
		"queen.queues" + byTenant, "queen.consumer_groups_metadata" + byTenant, "queen.kv" + byTenant, "queen.log_timers" + byTenant,
		"queen.queue_defaults" + byTenant,
		"queen.ephemeral_queues" + byTenant, "queen.log_schedules" + byTenant, "queen.log_staged" + byTenant, "queen.log_staged_delayed" + byTenant,
		"queen.log_partitions" + byQueue, "queen.consumer_watermarks" + byQueue, "queen.stats" + byQueue, "queen.log_pauses" + byQueue, "queen.log_limits" + byQueue,
		"queen.log_share_limits" + byQueue,
		`(SELECT queue_id, sum(push_requests + pop_requests + ack_requests + ack_failed + transactions) FROM queen.queue_lag_metrics GROUP BY 1)` + byQueue,
		"queen.log_segments" + byPartition, "queen.log_txns" + byPartition, "queen.log_consumers" + byPartition,
		"queen.log_dlq" + byPartition, "queen.message_traces" + byPartition,
		"queen_streams.queries" + byTenant, "queen_streams.state" + byPartition,
	} {
		rows[from] = harness.Value[string](t, db, `SELECT COALESCE(string_agg(r::text, E'\n' ORDER BY r::text), '') FROM `+from, tenant)
	}
	return rows
}

// describedRoutes returns every operation of the broker's OpenAPI description as "METHOD path".
func describedRoutes(t *testing.T, c *harness.Client) (routes []string) {
	t.Helper()
	var description struct{ Paths map[string]map[string]any }
	require.NoError(t, yaml.Unmarshal(c.Get(t, "/openapi.yaml").Body, &description))
	for path, item := range description.Paths {
		for method := range item {
			if slices.Contains([]string{"get", "post", "put", "patch", "delete"}, method) {
				routes = append(routes, strings.ToUpper(method)+" "+path)
			}
		}
	}
	require.Greater(t, len(routes), 70)
	return routes
}

// The second tenant must get the responses that a tenant got before the first had any data.
func TestSecondTenantSeesAndChangesNothing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		byClaim, long bool
		first, second string // a new tenant if empty
	}{
		"by claim against the default tenant":  {byClaim: true, first: harness.DefaultTenant},
		"by header as the default tenant":      {second: harness.DefaultTenant},
		"by claim as the default tenant":       {byClaim: true, second: harness.DefaultTenant, long: true},
		"by header against the default tenant": {first: harness.DefaultTenant, long: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if c.long {
				longtest.Skip(t)
			}
			env, as := harness.TenancyByHeader(), (*harness.Client).WithTenantHeader
			if c.byClaim {
				env, as = harness.TenancyByClaim(), (*harness.Client).WithToken
			}
			b := harness.StartOne(t, append(env, harness.AllowReceivers, "QUEEN_KV_REQUIRE_GRANT=false", "QUEEN_EPHEMERAL_REQUIRE_GRANT=false", "METRICS_FLUSH_MS=1000")...)
			first, second := cmp.Or(c.first, uuid.NewString()), cmp.Or(c.second, uuid.NewString())
			owner, other := as(b.Client, first), as(b.Client, second)

			third := uuid.NewString()
			control := as(b.Client, third)
			grantStreams(t, b, first, second, third)
			missing := ownerIDs{uuid.NewString(), uuid.NewString(), uuid.NewString(), uuid.NewString()}
			want := missing.transcript(t, control)
			ids, leased := populate(t, b, owner, first)
			before := tenantRows(t, b.DB, first)

			requireLikeMissing(t, other, ids, missing)
			for i, line := range ids.transcript(t, other) {
				require.Equal(t, want[i], line)
			}
			requireAllRoutesTried(t, other, ids, c.byClaim && second != harness.DefaultTenant)

			other.PushEach(t, "last", "p", 1)
			awaitCounted(t, b, second, "push_messages", 1)
			require.Equal(t, before, tenantRows(t, b.DB, first))
			require.Contains(t, string(owner.Get(t, "/api/v1/ephemeral/pop?queue=shop.orders").Body), ownerSecret)
			require.Equal(t, 1, owner.Extend(t, ids.lease, `{"seconds":700}`).Renewed)
			owner.AckOK(t, "g", leased.Acks("completed")...)
		})
	}
}

// requireLikeMissing requires the same bytes for foreign ids as for missing ones, apart from the ids
// that a response repeats and the new id of a transaction.
func requireLikeMissing(t *testing.T, c *harness.Client, foreign, missing ownerIDs) {
	t.Helper()
	rename := strings.NewReplacer(missing.partition, foreign.partition, missing.lease, foreign.lease, missing.deadLetter, foreign.deadLetter)
	newID := regexp.MustCompile(`"transactionId":"[0-9a-f-]{36}"`)
	for _, a := range slices.Concat(attemptsByID(), attemptsToRead()) {
		if text := a.route + a.body; foreign.fill(text) != missing.fill(text) {
			require.Equal(t, newID.ReplaceAllString(rename.Replace(missing.send(t, c, a).String()), ""), newID.ReplaceAllString(foreign.send(t, c, a).String(), ""), a)
		}
	}
}

// requireAllRoutesTried fails for a described route that has no attempt. Routes of the whole
// installation must be forbidden if restricted is true; otherwise a proxy has to protect them.
func requireAllRoutesTried(t *testing.T, c *harness.Client, ids ownerIDs, restricted bool) {
	t.Helper()
	tried := slices.Concat(attemptsToRead(), attemptsByID(), attemptsByName())
	public := []string{"GET /health", "GET /openapi.yaml", "GET /auth/me", "GET /auth/login", "POST /auth/logout"}
	for _, route := range describedRoutes(t, c) {
		_, path, _ := strings.Cut(route, " ")
		switch {
		case slices.Contains(public, route):
			require.NotContains(t, string(ids.send(t, c, attempt{route: route}).Body), ids.fill("{queue}"), route)
		case route == "GET /api/v1/findings":
			// The default tenant gets more checks, so transcripts differ. See TestFindingsKeepTenantsApart.
		case !harness.InstallationWide(path):
			require.True(t, slices.ContainsFunc(tried, func(a attempt) bool { return a.route == route }), "add an attempt for %s", route)
		case restricted:
			require.Equal(t, http.StatusForbidden, ids.send(t, c, attempt{route: route}).Status, route)
		}
	}
}
