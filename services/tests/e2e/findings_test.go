package e2e_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

type finding struct{ Check, Kind, Severity, Problem, Detail, Advice, Queue, ConsumerGroup, Partition string }

type findingsReport struct {
	Status   string
	Findings []finding
	// Suggestions is the end of the response's findings, from the first with the severity info.
	Suggestions                    []finding `json:"-"`
	Notes, Passed, Skipped, Failed []string
}

// kinds returns "kind queue" for each finding of a check.
func (r findingsReport) kinds(check string) (found []string) {
	for _, f := range r.Findings {
		if f.Check == check {
			found = append(found, strings.TrimSpace(f.Kind+" "+f.Queue))
		}
	}
	return found
}

func readFindings(t *testing.T, c *harness.Client, query string) (r findingsReport) {
	t.Helper()
	response := c.Get(t, "/api/v1/findings?"+query)
	require.Equal(t, http.StatusOK, response.Status, response)
	response.Into(t, &r)
	if i := slices.IndexFunc(r.Findings, func(f finding) bool { return f.Severity == "info" }); i >= 0 {
		r.Findings, r.Suggestions = r.Findings[:i], r.Findings[i:]
	}
	return r
}

// freshFindings ignores the age of the statistics, and other tests' sessions on the same server.
func freshFindings(t *testing.T, c *harness.Client, query string) findingsReport {
	t.Helper()
	return readFindings(t, c, "fresh=true&maxOverdueMs=3600000&"+query)
}

func TestFindingsReportAFullQueueOnEveryBroker(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	other := b.Sibling(t)
	b.PushTogether(t, "orders", "p", 3)
	b.Configure(t, "orders", `{"maxSize":4}`)
	b.Post(t, "/api/v1/stats/refresh", `{}`)
	require.Equal(t, "ok", freshFindings(t, b.Client, "").Status)

	b.Configure(t, "orders", `{"maxSize":3}`)
	harness.Eventually(t, 30*time.Second, "the queue rejects a push", func() bool {
		return strings.Contains(b.Post(t, "/api/v1/push", `{"items":[{"queue":"orders","partition":"p","payload":1}]}`).String(), "queue_full")
	})
	report := freshFindings(t, b.Client, "")
	require.Equal(t, "error", report.Status)
	require.Equal(t, []string{"full orders"}, report.kinds("max-size"))
	require.Equal(t, report, freshFindings(t, other.Client, ""), "this broker has seen no push")

	b.AckOK(t, "g", b.Pop(t, "orders", "consumerGroup=g&batch=100").Acks("completed")...)
	harness.Eventually(t, time.Minute, "the cached finding expires", func() bool {
		return readFindings(t, other.Client, "").kinds("max-size") == nil
	})
}

func TestFindingsApplyTheCallersLimits(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	b.PushTogether(t, "orders", "p", 3)
	b.PushTogether(t, "ordres", "p", 1)
	b.AckOK(t, "g", b.Pop(t, "orders", "consumerGroup=g&batch=1").Acks("completed")...)
	harness.Eventually(t, 30*time.Second, "the messages are a second old", func() bool {
		b.Post(t, "/api/v1/stats/refresh", `{}`)
		return len(freshFindings(t, b.Client, "maxLagMs=0").kinds("groups")) == 2
	})
	strict := freshFindings(t, b.Client, "maxLagMs=0&maxRetained=2")
	require.Equal(t, "warning", strict.Status)
	require.Equal(t, []string{"lagging orders", "unread ordres"}, strict.kinds("groups"))
	require.Equal(t, []string{"no-retention orders"}, strict.kinds("retention"))
	require.Empty(t, readFindings(t, b.Client, "maxRetained=3&maxOverdueMs=9223372036854775807").Findings)

	b.AckOK(t, "g", b.Pop(t, "orders", "consumerGroup=g&batch=2").Acks("completed")...)
	require.Equal(t, []string{"unread ordres"}, freshFindings(t, b.Client, "maxLagMs=0").kinds("groups"), "the statistics still show a backlog")

	for name, value := range map[string]string{"maxLagMs": "-1", "maxOverdueMs": "5m", "maxRetained": "1.5", "fresh": "maybe"} {
		response := b.Get(t, "/api/v1/findings?"+name+"="+value)
		require.Equal(t, http.StatusBadRequest, response.Status, response)
		require.Contains(t, response.ErrorText(t), name)
	}
}

func TestFindingsNameAHaltedPartitionAndShortenItsError(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	b.Configure(t, "ada's", `{"retryLimit":0,"onExhausted":"halt"}`)
	b.PushTogether(t, "ada's", "p", 1)
	fits := strings.Repeat("é", 150)
	for group, text := range map[string]string{"a": fits, "b": "x" + fits} {
		acks := b.Pop(t, "ada's", "consumerGroup="+group).Acks("failed")
		acks[0].Error = text
		b.Ack(t, group, acks...)
	}
	found := freshFindings(t, b.Client, "").Findings
	require.Equal(t, []string{"halted", "ada's", "a", "p"}, []string{found[0].Kind, found[0].Queue, found[0].ConsumerGroup, found[0].Partition})
	require.Contains(t, found[0].Advice, `queenctl stuck 'ada'\''s' --cg a`)
	require.Equal(t, `Partition "p": `+fits, found[0].Detail)
	require.Equal(t, `Partition "p": x`+strings.Repeat("é", 149)+"…", found[1].Detail)
}

func TestFindingsWarnBeforeARedriveOfDelayedDuplicates(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	harness.StartSweeper(t, b.DB)
	b.PushTogether(t, "failed", "p", 1)
	b.AckOK(t, "g", b.Pop(t, "failed", "consumerGroup=g").Acks("dlq")...)
	b.DB.ExecAsApplication(t, `SELECT queen.send('sent', '1', 'p', 'id', NULL, now()) FROM generate_series(1, 2)`)
	harness.Eventually(t, time.Minute, "the second one is a dead letter", func() bool { return len(b.DLQ(t, "sent", "")) == 1 })
	warned := map[string]bool{}
	for _, f := range freshFindings(t, b.Client, "").Findings {
		if f.Kind == "dead-letters" {
			warned[f.Queue] = strings.Contains(f.Advice, "duplicate transaction id")
		}
	}
	require.Equal(t, map[string]bool{"failed": false, "sent": true}, warned)
}

// It runs alone, because beside other tests a report on 10,000 queues can outlast its deadline.
func TestFindingsStayBoundedWithManyQueues(t *testing.T) {
	b := harness.StartOne(t)
	items := make([]harness.Item, 1000)
	for i := range items {
		items[i] = harness.Item{Queue: fmt.Sprintf("q%03d", i), Payload: i}
	}
	b.PushQueued(t, items...)
	b.Post(t, "/api/v1/stats/refresh", `{}`)
	for full, last := range map[int]string{10: `"q999" rejects pushes`, 11: "has 1 more finding.", 1000: "has 990 more findings."} {
		b.DB.Exec(t, `UPDATE queen.queues SET max_queue_size = CASE WHEN name >= $1 THEN 1 ELSE 2 END`, items[1000-full].Queue)
		found := freshFindings(t, b.Client, "").Findings
		require.Len(t, found, min(full, 11))
		require.Contains(t, found[len(found)-1].Problem, last)
	}

	const note = "Only 10000 queues were checked for retention."
	b.DB.Exec(t, `INSERT INTO queen.queues (tenant_id, name) SELECT tenant_id, name || '-' || n FROM queen.queues, generate_series(1, 9) AS n`)
	atLimit := freshFindings(t, b.Client, "")
	require.Contains(t, atLimit.Passed, "retention")
	require.NotContains(t, atLimit.Notes, note)
	b.Configure(t, "one-more", `{}`)
	require.Contains(t, freshFindings(t, b.Client, "").Notes, note)
}

func TestFindingsKeepTenantsApart(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		env []string
		as  func(*harness.Client, string) *harness.Client
	}{
		"by claim":  {harness.TenancyByClaim(), (*harness.Client).WithToken},
		"by header": {harness.TenancyByHeader(), (*harness.Client).WithTenantHeader},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := harness.StartOne(t, c.env...)
			operator, owner, other := c.as(b.Client, harness.DefaultTenant), c.as(b.Client, uuid.NewString()), c.as(b.Client, uuid.NewString())
			owner.PushTogether(t, "orders", "p", 2)
			owner.AckOK(t, "g", owner.Pop(t, "orders", "consumerGroup=g&batch=1").Acks("dlq")...)
			owner.Post(t, "/api/v1/consumer-groups/g/queues/orders/pause", `{}`)
			owner.Configure(t, "orders", `{"maxSize":1}`)
			operator.Post(t, "/api/v1/stats/refresh", `{}`)
			operator.Post(t, "/api/v1/system/ephemeral", `{"enabled":false}`)

			const query = "maxRetained=0&maxOverdueMs=3600000"
			require.Len(t, readFindings(t, owner, query).Findings, 4, "full, paused, a dead letter and no retention")
			report := readFindings(t, other, query)
			require.Empty(t, report.Findings)
			require.Empty(t, report.Notes)
			require.Equal(t, []string{"spool", "maintenance", "switches", "postgres", "metrics", "tenants"}, report.Skipped)
			report = readFindings(t, operator, query)
			require.Len(t, report.Findings, 1)
			require.Equal(t, []string{"switch"}, report.kinds("switches"))
		})
	}
}

func TestFindingsSayWhichCheckFailed(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	b.DB.Exec(t, `ALTER FUNCTION queen.log_group_summaries_v1 RENAME TO renamed`)
	defer b.DB.Exec(t, `ALTER FUNCTION queen.renamed RENAME TO log_group_summaries_v1`)
	report := freshFindings(t, b.Client, "")
	require.Equal(t, "unknown", report.Status)
	require.Equal(t, []string{"groups"}, report.Failed)
	require.Equal(t, []string{"check-failed"}, report.kinds("groups"))
	require.Contains(t, report.Findings[0].Problem, "the schema in the database is incomplete")
	require.NotContains(t, report.Passed, "groups")

	b.PushTogether(t, "orders", "p", 1)
	b.Configure(t, "orders", `{"maxSize":1}`)
	require.Equal(t, "error", freshFindings(t, b.Client, "").Status, "the later checks still run")
}

func TestFindingsNeedNoDatabase(t *testing.T) {
	t.Parallel()
	s, _ := startSpooling(t, harness.Setup{Proxy: true})
	operator := s.WithToken(harness.DefaultTenant)
	requireOutage := func() {
		t.Helper()
		report := readFindings(t, operator, "")
		require.Equal(t, "error", report.Status)
		require.Len(t, report.Findings, 2)
		require.Equal(t, "The broker cannot reach its database.", report.Findings[0].Problem)
		require.Equal(t, "The broker's spool holds 1 message.", report.Findings[1].Problem)
		require.Empty(t, report.Passed)
		require.Contains(t, report.Failed, "max-size")
	}
	require.Empty(t, readFindings(t, operator, "").Failed)
	s.Proxy.Cut()
	s.Push(t, harness.Item{Queue: "orders", Payload: 1})
	requireOutage()
	s.Kill()
	s.Launch(t)
	requireOutage()

	s.Proxy.Heal()
	harness.Eventually(t, time.Minute, "all checks run again", func() bool { return len(readFindings(t, operator, "").Failed) == 0 })
}
