package e2e_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

type skippedMessage struct {
	Skipped struct {
		Groups             []struct{ Group, Reason string }
		Total, CompletedBy int
	}
}

// skipReasons returns the reason for each message of the partition p by offset. All routes must agree.
func (o operator) skipReasons() (reasons []string) {
	o.t.Helper()
	type page struct{ Messages []skippedMessage }
	names := "?partition=p&queue=" + o.queue
	messages := readAs[page](o.t, o.b, "/api/v1/partitions/messages"+names).Messages
	require.Equal(o.t, messages, readAs[page](o.t, o.b, "/api/v1/messages"+names).Messages)
	slices.Reverse(messages)
	for i, m := range messages {
		require.Equal(o.t, m, readAs[skippedMessage](o.t, o.b, fmt.Sprint("/api/v1/partitions/messages/", i, names)))
		reasons = append(reasons, "")
		for _, g := range m.Skipped.Groups {
			reasons[i] += g.Reason
		}
	}
	return reasons
}

func (o operator) ackNext(status string) {
	o.t.Helper()
	o.b.AckOK(o.t, o.group, o.b.PopPartition(o.t, o.queue, "p", o.query("batch=1")).Acks(status)...)
}

func TestSkippedMessagesAreToldFromCompletedOnes(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	ids := o.b.PushEach(t, o.queue, "p", 7)
	o.ackNext("completed")
	o.do("p", "seek", `{"offset":3}`)
	o.ackNext("completed")
	o.do("p", "skip", "")
	o.ackNext("dlq")
	for _, id := range ids[4:6] {
		require.Equal(t, http.StatusOK, o.b.Delete(t, "/api/v1/messages/"+o.b.DB.PartitionID(t, o.queue, "p")+"/"+id).Status)
	}
	require.Equal(t, []string{"", "seek", "seek", "", "skip", "dead_letter", ""}, o.skipReasons())

	o.do("p", "seek", `{"offset":2}`)
	o.ackNext("completed")
	o.do("", "seek", `{"toEnd":true}`)
	require.Equal(t, []string{"", "seek", "", "seek", "seek", "seek", "seek"}, o.skipReasons())

	require.Len(t, o.b.Pop(t, o.queue, "consumerGroup=other&subscriptionMode=all&batch=2&autoAck=true").Messages, 2)
	require.JSONEq(t, `{"groups":[{"group":"`+o.group+`","reason":"seek"}],"total":1,"completedBy":1}`,
		mustJSON(t, readAs[object](t, o.b, "/api/v1/partitions/messages/1?partition=p&queue="+o.queue)["skipped"]))
}

func TestSkippedByTheStartOfAGroupOrByConflation(t *testing.T) {
	t.Parallel()
	for name, pop := range map[string]func(o operator, query string) harness.Popped{
		"queue":     func(o operator, query string) harness.Popped { return o.b.Pop(o.t, o.queue, query) },
		"partition": func(o operator, query string) harness.Popped { return o.b.PopPartition(o.t, o.queue, "p", query) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const query = "consumerGroup=late&subscriptionMode=new&conflation=true"
			o := newOperator(t, `{}`)
			o.b.PushEach(t, o.queue, "p", 1)
			require.Empty(t, pop(o, query).Messages)
			o.b.PushEach(t, o.queue, "p", 2)
			o.b.AckOK(t, "late", pop(o, query+"&wait=true").Acks("completed")...)
			require.Equal(t, []string{"start", "conflation", ""}, o.skipReasons())
		})
	}
}

func TestSkippedAfterExpiredLeases(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{"maxDeliveries":1,"deadLetterQueue":false,"dlqAfterMaxRetries":false}`)
	o.b.PushEach(t, o.queue, "p", 1)
	for range 3 {
		o.b.PopPartition(t, o.queue, "p", o.query("batch=1"))
		o.b.DB.ExpireLeases(t, o.queue)
	}
	require.Equal(t, []string{"dropped"}, o.skipReasons())
}

func TestSkippedRangesAreLimited(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{"retryLimit":0,"deadLetterQueue":false,"dlqAfterMaxRetries":false}`)
	o.b.PushTogether(t, o.queue, "p", 33)
	for range 16 {
		o.ackNext("failed")
		o.ackNext("completed")
	}
	require.Equal(t, slices.Repeat([]string{"dropped", ""}, 16), o.skipReasons()[:32])
	o.ackNext("failed")
	require.Equal(t, []string{"unknown", "unknown", "unknown", "", "dropped"}, o.skipReasons()[:5])
}

func TestSkippedNamesALimitedNumberOfGroups(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushEach(t, q, "p", 1)
	for groups := 1; groups <= 51; groups++ {
		postOK(t, b, fmt.Sprintf("/api/v1/consumer-groups/g%02d/queues/%s/seek", groups, q), `{"toEnd":true}`)
		if groups < 50 {
			continue
		}
		m := readAs[skippedMessage](t, b, "/api/v1/partitions/messages/0?partition=p&queue="+q)
		require.Len(t, m.Skipped.Groups, 50)
		require.Equal(t, groups, m.Skipped.Total)
		require.Equal(t, []skippedMessage{m}, readAs[struct{ Messages []skippedMessage }](t, b, "/api/v1/messages?queue="+q).Messages)
	}
}
