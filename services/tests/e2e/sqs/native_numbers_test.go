package sqs_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const sqsGroupPath = "/api/v1/consumer-groups/__sqs__"

// withEveryState fills partition "p" of a queue. The offsets 0, 2, 3 and 5 are deleted, 1 and 4 are
// in flight, 6 to 8 are visible, and 9 is delayed.
func (s *stack) withEveryState(t *testing.T, q queue) queue {
	t.Helper()
	var items []harness.Item
	for _, n := range numbered("", 9) {
		items = append(items, harness.Item{Queue: q.name, Partition: "p", Payload: json.RawMessage(n)})
	}
	s.PushQueued(t, items...)
	for _, m := range q.await(t, 6) {
		if *m.Body != "1" && *m.Body != "4" {
			q.delete(t, m)
		}
	}
	q.sendWith(t, sqs.SendMessageInput{MessageBody: new("9"), MessageGroupId: new("p"), DelaySeconds: 900})
	return q
}

// assertMembers compares some members of the object at a dotted path. Of an array, it takes the first element.
func assertMembers(t *testing.T, response harness.Response, path, want string) {
	t.Helper()
	require.Equal(t, http.StatusOK, response.Status, response)
	var got any
	response.Into(t, &got)
	for name := range strings.SplitSeq(path, ".") {
		if object, ok := got.(map[string]any); ok && name != "" {
			got = object[name]
		}
		if list, ok := got.([]any); ok && len(list) > 0 {
			got = list[0]
		}
	}
	var members map[string]any
	require.NoError(t, json.Unmarshal([]byte(want), &members))
	assert.Subset(t, got, members, response)
}

// assertStatuses lists the messages of each status in small pages.
func (s *stack) assertStatuses(t *testing.T, q queue, want map[string][]int) {
	t.Helper()
	got := map[string][]int{}
	for _, status := range []string{"pending", "processing", "completed"} {
		for after := ""; after != "&after="; {
			var page struct {
				Messages []map[string]any
				Next     string
			}
			s.Get(t, "/api/v1/messages?limit=2&queue="+q.name+"&status="+status+after).Into(t, &page)
			for _, m := range page.Messages {
				assert.Equal(t, status, m["status"], m)
				got[status] = append(got[status], int(m["offset"].(float64)))
			}
			after = "&after=" + page.Next
		}
	}
	assert.Equal(t, want, got)
}

func TestNativeRoutesCountOpenMessages(t *testing.T) {
	t.Parallel()
	s := shared(t)
	dead := s.api.standard(t, nil)
	q := s.withEveryState(t, s.api.standard(t, redriveTo(dead, 5)))
	const resource, message = "/api/v1/resources/queues/Q", "/api/v1/partitions/messages"
	for _, c := range []struct{ route, path, want string }{
		{resource, "totals", `{"total":10,"pending":6,"processing":2,"completed":4}`},
		{resource, "sqs", `{"fifo":false,"visible":3,"inFlight":2,"delayed":1,"maxReceives":5,"isDeadLetterQueue":false,"deadLetterQueue":"` + dead.name + `"}`},
		{resource + "/depth", "", `{"pending":6,"processing":2,"ready":3}`},
		{resource + "/depth?group=__sqs__", "", `{"pending":6,"processing":2,"ready":3}`},
		{resource + "/depth?group=other", "", `{"pending":10,"processing":0,"ready":10}`},
		{resource + "/partitions/p", "", `{"messages":10,"pending":6}`},
		{resource + "/partitions/p", "groups", `{"pending":6,"state":"leased","nextOffset":1,"skipOffset":null}`},
		{"/api/v1/resources/consumer-groups?queue=Q", "groups", `{"pending":6,"partitionsLeased":1}`},
		{sqsGroupPath + "?queue=Q", q.name + ".partitions", `{"offsetLag":6,"leaseActive":true}`},
		{sqsGroupPath + "/queues/Q/cursors?state=leased", "cursors", `{"pending":6}`},
		{sqsGroupPath + "/queues/Q/stuck", "", `{"partitions":[]}`},
		{message + "?queue=Q&partition=p&start=3", "messages", `{"status":"completed","busStatus":{"consumedBy":1,"totalGroups":1}}`},
		{message + "/3?queue=Q&partition=p", "consumerGroups", `{"consumed":true}`},
		{message + "/4?queue=Q&partition=p", "", `{"status":"processing","sqsStatus":"processing"}`},
	} {
		assertMembers(t, s.Get(t, strings.Replace(c.route, "Q", q.name, 1)), c.path, c.want)
	}
	assert.NotContains(t, s.Get(t, message+"/0?partition=p&queue="+q.name).Object(t), "skipped")
	assertMembers(t, s.Get(t, "/api/v1/resources/queues/"+dead.name), "sqs", `{"visible":0,"deadLetterQueue":null,"isDeadLetterQueue":true}`)
	assertMembers(t, s.Post(t, sqsGroupPath+"/queues/"+q.name+"/partitions/p/seek-preview", `{"offset":3}`), "", `{"skipped":1,"redelivered":2}`)
	s.assertStatuses(t, q, map[string][]int{"pending": {9, 8, 7, 6}, "processing": {4, 1}, "completed": {5, 3, 2, 0}})
}

func TestNativeGroupKeepsDeletedMessagesPending(t *testing.T) {
	t.Parallel()
	s := shared(t)
	q := s.withEveryState(t, s.api.standard(t, nil))
	s.AckOK(t, "audit", s.Pop(t, q.name, "consumerGroup=audit&subscriptionMode=all&batch=3").Acks("completed")...)
	resource := "/api/v1/resources/queues/" + q.name
	assertMembers(t, s.Get(t, resource), "totals", `{"pending":8,"processing":2,"completed":2}`)
	assertMembers(t, s.Get(t, resource+"/depth?group=__sqs__"), "", `{"pending":6}`)
	assertMembers(t, s.Get(t, resource+"/depth?group=audit"), "", `{"pending":7,"processing":0}`)
	s.assertStatuses(t, q, map[string][]int{"pending": {9, 8, 7, 6, 5, 3}, "processing": {4, 1}, "completed": {2, 0}})
}

func TestNativeCountsStopAtTheLimitOfVisibleRows(t *testing.T) {
	t.Parallel()
	const limit = 10_000
	s := shared(t)
	q := s.api.standard(t, nil)
	s.PushTogether(t, q.name, "p", limit)
	// One row for each message, as after single sends.
	s.DB.Exec(t, `WITH old AS (UPDATE queen.sqs_messages AS m SET first_offset = m.last_offset FROM queen.sqs_messages AS was
			WHERE m.partition_id = $1 AND (was.partition_id, was.last_offset) = (m.partition_id, m.last_offset) RETURNING was.*)
		INSERT INTO queen.sqs_messages (queue_id, partition_id, first_offset, last_offset, stored_at, changed_at, visible_at)
		SELECT queue_id, partition_id, n, n, stored_at, changed_at, visible_at FROM old, generate_series(first_offset, last_offset - 1) AS n`,
		s.DB.PartitionID(t, q.name, "p"))
	q.sendWith(t, sqs.SendMessageInput{MessageBody: new("delayed"), MessageGroupId: new("p"), DelaySeconds: 900})
	resource := "/api/v1/resources/queues/" + q.name
	assertMembers(t, s.Get(t, resource+"/depth"), "", fmt.Sprintf(`{"pending":%d,"ready":%[1]d}`, limit+1))
	assertMembers(t, s.Get(t, resource), "sqs", fmt.Sprintf(`{"visible":%d,"delayed":1}`, limit))
	q.await(t, 1)
	assertMembers(t, s.Get(t, resource+"/depth"), "", fmt.Sprintf(`{"pending":%d,"ready":%d}`, limit+1, limit-1))
}

func TestNativeStatisticsReadManySQSPartitionsInShorterPages(t *testing.T) {
	t.Parallel()
	const limit = 10_000
	s := start(t, options{})
	s.api.fifo(t, nil)
	firstPageAfterAdding := func(n int) int {
		s.DB.Exec(t, `INSERT INTO queen.log_partitions (queue_id, name)
			SELECT queue_id, gen_random_uuid() FROM queen.sqs_queues, generate_series(1, $1)`, n)
		return harness.Value[int](t, s.DB, `SELECT sum(r_partitions)::INT FROM queen.log_stats_page_v1($1, 50000)`, uuid.Nil)
	}
	s.PushEach(t, "native", "p", 1)
	assert.Equal(t, limit+1, firstPageAfterAdding(limit))
	assert.Equal(t, limit, firstPageAfterAdding(1))
	assertMembers(t, s.Post(t, "/api/v1/stats/refresh", ""), "", fmt.Sprintf(`{"segPartitions":%d}`, limit+2))
}

// ageByAnHour makes all messages an hour older. Hidden ones stay hidden.
func (s *stack) ageByAnHour(t *testing.T) {
	t.Helper()
	s.DB.Exec(t, `UPDATE queen.log_segments SET created_at = created_at - INTERVAL '1 hour'`)
	s.DB.Exec(t, `UPDATE queen.log_partitions SET oldest_live_at = oldest_live_at - INTERVAL '1 hour'`)
	s.DB.Exec(t, `UPDATE queen.sqs_messages SET visible_at = visible_at - INTERVAL '1 hour' WHERE visible_at <= now()`)
	require.Equal(t, http.StatusOK, s.Post(t, "/api/v1/stats/refresh", "").Status)
}

// queueFindings returns the findings about a queue as one text.
func (s *stack) queueFindings(t *testing.T, q queue) (text string) {
	t.Helper()
	var report struct {
		Findings []map[string]string
		Failed   []string
	}
	s.Get(t, "/api/v1/findings?fresh=true").Into(t, &report)
	require.Equal(t, []string{}, report.Failed)
	for _, f := range report.Findings {
		if f["queue"] == q.name {
			text += f["kind"] + ": " + f["problem"] + " " + f["advice"] + "\n"
		}
	}
	return text
}

func TestNativeLagCountsOnlyVisibleMessages(t *testing.T) {
	t.Parallel()
	s := start(t, options{})
	q := s.withEveryState(t, s.api.standard(t, nil))
	s.Configure(t, q.name, `{"maxSize":7,"retentionEnabled":true,"completedRetentionSeconds":60}`)
	s.ageByAnHour(t)
	const groups, lagging = "/api/v1/consumer-groups", "/api/v1/consumer-groups/lagging?minLagSeconds=600"
	assertMembers(t, s.Get(t, "/api/v1/resources/queues"), "queues.messages", `{"total":10,"pending":6,"processing":2}`)
	assertMembers(t, s.Get(t, groups), "", `{"totalLag":6,"state":"Lagging"}`)
	assertMembers(t, s.Get(t, lagging), "", `{"offset_lag":6}`)
	assert.Regexp(t, `^lagging: SQS queue .* has 3 visible messages.*Add SQS consumers.*\n$`, s.queueFindings(t, q))

	q.await(t, 3)
	s.ageByAnHour(t)
	assertMembers(t, s.Get(t, "/api/v1/resources/queues?sort=lag"), "queues", `{"lagSeconds":0}`)
	assertMembers(t, s.Get(t, "/api/v1/resources/queues/"+q.name+"/partitions/p"), "", `{"lagSeconds":0}`)
	assertMembers(t, s.Get(t, groups), "", `{"totalLag":6,"maxTimeLag":0,"state":"Stable"}`)
	assert.Empty(t, s.Get(t, lagging).Objects(t))
	assert.Empty(t, s.queueFindings(t, q))

	dead := s.api.standard(t, nil)
	dead.send(t, "failed")
	s.ageByAnHour(t)
	assert.Regexp(t, `^lagging: .*No SQS consumer is polling.*\n$`, s.queueFindings(t, dead))
	q.set(t, redriveTo(dead, 1))
	assert.Regexp(t, `^dead-letters: SQS dead-letter queue .* has 1 message.*StartMessageMoveTask.*\n$`, s.queueFindings(t, dead))

	maintainer := harness.StartMaintainer(t, s.DB)
	series := regexp.MustCompile(`\nqueen_consumer_group_lag_messages\{.*` + q.name + `.*\} 6\n`)
	harness.Eventually(t, timeout, "the metric counts the open messages", func() bool {
		return series.Match(maintainer.Get(t, "/metrics/prometheus").Body)
	})
}
