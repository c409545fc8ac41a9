package sqs_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// backdate ages the messages that the queue has so far. It locks the partitions first, as every writer does.
func (s *stack) backdate(t *testing.T, q queue, by time.Duration) {
	t.Helper()
	tx, err := s.DB.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = tx.Rollback(t.Context()) }()
	_, err = tx.Exec(t.Context(), `SELECT FROM queen.log_partitions WHERE id IN `+partitionsOfQueue+` ORDER BY id FOR NO KEY UPDATE`, q.name)
	require.NoError(t, err)
	for _, update := range []string{
		`UPDATE queen.log_partitions SET oldest_live_at = oldest_live_at - $2::interval WHERE id IN `,
		`UPDATE queen.log_segments SET created_at = created_at - $2::interval WHERE partition_id IN `,
		`UPDATE queen.sqs_messages SET stored_at = stored_at - $2::interval WHERE partition_id IN `,
	} {
		_, err := tx.Exec(t.Context(), update+partitionsOfQueue, q.name, by)
		require.NoError(t, err)
	}
	require.NoError(t, tx.Commit(t.Context()))
}

func (s *stack) awaitSegments(t *testing.T, q queue, want int) {
	t.Helper()
	harness.Eventually(t, timeout, fmt.Sprintf("%d segments are left", want), func() bool {
		return want == harness.Value[int](t, s.DB, `SELECT count(*) FROM queen.log_segments WHERE partition_id IN `+partitionsOfQueue, q.name)
	})
}

func TestRetention(t *testing.T) {
	t.Parallel()
	s := start(t, options{})
	harness.StartMaintainer(t, s.DB)
	for name, test := range map[string]func(*testing.T){
		"keeps an open message between deleted ones":       s.retentionKeepsOpenMessages,
		"removes expired messages in every state":          s.retentionRemovesExpiredMessages,
		"lets a FIFO group go on":                          s.retentionUnblocksAGroup,
		"has the period that the queue reports":            s.retentionIsWhatTheQueueReports,
		"deletes no history of an adopted queue":           s.retentionKeepsAdoptedHistory,
		"deletes nothing that a native group has not read": s.retentionWaitsForNativeGroups,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

func (s *stack) retentionKeepsOpenMessages(t *testing.T) {
	q := s.api.standard(t, nil)
	var got []types.Message
	for _, body := range []string{"before", "open", "after", "last"} {
		q.sendWith(t, sqs.SendMessageInput{MessageBody: &body, MessageGroupId: new("one-partition")})
		got = append(got, q.await(t, 1)...)
	}
	q.delete(t, got[3], got[2], got[0])
	s.backdate(t, q, time.Hour)
	s.awaitSegments(t, q, 3)
	require.Equal(t, counts{inFlight: 1}, q.counts(t))

	q.release(t, got[1])
	again := q.receiveAll(t)
	require.Equal(t, []string{"open"}, bodiesOf(again))
	q.delete(t, again...)
	s.awaitSegments(t, q, 0)
}

func (s *stack) retentionRemovesExpiredMessages(t *testing.T) {
	q := s.api.standard(t, nil)
	q.send(t, numbered("old", 3)...)
	held := q.await(t, 1)[0]
	q.sendWith(t, sqs.SendMessageInput{MessageBody: new("delayed"), DelaySeconds: 900})
	s.backdate(t, q, time.Hour)
	q.send(t, "young")
	s.backdate(t, q, 30*time.Minute)
	require.Equal(t, counts{visible: 3, inFlight: 1, delayed: 1}, q.counts(t))

	q.set(t, attrs{"MessageRetentionPeriod": "3600"})
	s.awaitSegments(t, q, 1)
	require.Equal(t, counts{visible: 1}, q.counts(t))
	requireCode(t, "InvalidParameterValue", q.tryChange(t, held, 0))
	q.delete(t, held)
	require.Equal(t, []string{"young"}, bodiesOf(q.receiveAll(t)))
}

func (s *stack) retentionUnblocksAGroup(t *testing.T) {
	q := s.api.fifo(t, attrs{"MessageRetentionPeriod": "3600"})
	q.sendGroup(t, "g", "held", "behind")
	q.await(t, 1)
	s.backdate(t, q, 40*time.Minute)
	q.sendGroup(t, "g", "young0", "young1")
	got := q.waitFor(t, func() { s.backdate(t, q, 40*time.Minute) })
	require.Equal(t, numbered("young", 2), bodiesOf(got))
	require.Equal(t, counts{inFlight: 2}, q.counts(t))

	s.backdate(t, q, time.Hour)
	s.awaitSegments(t, q, 0)
	q.sendGroup(t, "g", "next")
	require.Equal(t, []string{"next"}, bodiesOf(q.receiveAll(t)))
}

// backdateWithQueue also ages the SQS queue itself.
func (s *stack) backdateWithQueue(t *testing.T, q queue, by time.Duration) {
	t.Helper()
	s.backdate(t, q, by)
	s.DB.Exec(t, `UPDATE queen.sqs_queues SET retention_since = retention_since - $2::interval
		WHERE queue_id = (SELECT id FROM queen.queues WHERE name = $1)`, q.name, by)
}

func (s *stack) retentionIsWhatTheQueueReports(t *testing.T) {
	for name, c := range map[string]struct {
		before, after string // native options; without the first, CreateQueue makes the queue
		named         attrs
		want          time.Duration
	}{
		"plain configure":         {"", `{"retryLimit":1}`, attrs{"MessageRetentionPeriod": "7200"}, 2 * time.Hour},
		"retention switched off":  {"", `{"retentionEnabled":false}`, nil, 96 * time.Hour},
		"maxWaitTimeSeconds":      {"", `{"maxWaitTimeSeconds":7200}`, nil, 2 * time.Hour},
		"adopted":                 {`{}`, "", nil, 96 * time.Hour},
		"an option that was off":  {`{"retentionSeconds":5}`, "", attrs{"MessageRetentionPeriod": "7200"}, 2 * time.Hour},
		"a longer native period":  {`{"retentionEnabled":true,"retentionSeconds":2592000}`, "", nil, 720 * time.Hour},
		"a shorter native period": {`{"retentionEnabled":true,"retentionSeconds":60,"maxWaitTimeSeconds":60}`, "", attrs{"MessageRetentionPeriod": "7200"}, 2 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			name := uniqueName()
			if c.before != "" {
				s.Configure(t, name, c.before)
			}
			q := s.api.create(t, name, c.named)
			if c.after != "" {
				s.Configure(t, name, c.after)
			}
			require.Equal(t, fmt.Sprint(int(c.want.Seconds())), q.attributes(t)["MessageRetentionPeriod"])
			q.sendWith(t, sqs.SendMessageInput{MessageBody: new("old"), MessageGroupId: new("g")})
			s.backdateWithQueue(t, q, 20*time.Minute)
			q.sendWith(t, sqs.SendMessageInput{MessageBody: new("young"), MessageGroupId: new("g")})
			s.backdateWithQueue(t, q, c.want-10*time.Minute)
			s.awaitSegments(t, q, 1)
			require.Equal(t, []string{"young"}, bodiesOf(q.receiveAll(t)))
		})
	}
}

// sendLater leaves a message on its way to a queue, in a stack without a sweeper.
func (s *stack) sendLater(t *testing.T, queue, way string) {
	t.Helper()
	switch way {
	case "delayed":
		require.Equal(t, http.StatusCreated, s.Post(t, "/api/v1/push", `{"items":[{"queue":"`+queue+`","payload":1,"delayMs":60000}]}`).Status)
	case "staged":
		application, err := pgx.Connect(t.Context(), s.DB.Application(t, harness.Tenant()).URL())
		require.NoError(t, err)
		defer application.Close(t.Context())
		_, err = application.Exec(t.Context(), `SELECT queen.send($1, '1')`, queue)
		require.NoError(t, err)
	case "timer":
		s.operate(t, "/api/v1/timers", `{"operations":[{"op":"schedule","queue":"`+queue+`","timerKey":"k","txn":"k","delayMs":60000,"payload":"MQ=="}]}`)
	case "schedule":
		require.Equal(t, http.StatusOK, s.Put(t, "/api/v1/schedules/"+queue+"/k", `{"everyMs":86400000,"payload":1}`).Status)
	}
}

func TestAQueueWithMessagesOnTheirWayIsNativeFirst(t *testing.T) {
	t.Parallel()
	s := start(t, options{Setup: harness.Setup{Env: []string{"QUEEN_KV_REQUIRE_GRANT=false"}}})
	options := func(queue string) any { return s.Get(t, "/api/v1/resources/queues/"+queue).Object(t)["options"] }
	s.PushEach(t, "pushed", "p", 1)
	want := options("pushed").(map[string]any)
	for _, way := range []string{"delayed", "staged", "timer", "schedule"} {
		s.sendLater(t, way, way)
		s.api.create(t, way, attrs{"MessageRetentionPeriod": "60"})
		want["namespace"] = way
		require.Equal(t, want, options(way))
	}
}

func TestAdoptionGivesARetentionOnlyToAnUnusedQueue(t *testing.T) {
	t.Parallel()
	s := start(t, options{Setup: harness.Setup{Env: []string{"QUEEN_KV_REQUIRE_GRANT=false"}}})
	for _, use := range []string{"messages", "group", "label", "delayed", "staged", "timer", "schedule", "none"} {
		name := uniqueName()
		s.Configure(t, name, `{"onExhausted":"halt","namespace":"`+name+`"}`)
		want := s.Get(t, "/api/v1/resources/queues/"+name).Object(t)["options"].(map[string]any)
		switch use {
		case "messages":
			s.PushEach(t, name, "p", 1)
		case "group":
			s.Pop(t, name, "consumerGroup=audit").RequireEmpty(t)
		case "label":
			s.Get(t, "/api/v1/pop?consumerGroup=audit&namespace="+name)
		case "none":
			want["retentionEnabled"], want["completedRetentionSeconds"], want["partitionIdleSeconds"] = true, 60.0, 900.0
		default:
			s.sendLater(t, name, use)
		}
		q := s.api.create(t, name, attrs{"MessageRetentionPeriod": "60"})
		require.Equal(t, want, s.Get(t, "/api/v1/resources/queues/"+name).Object(t)["options"], use)
		q.sendWith(t, sqs.SendMessageInput{MessageBody: new("m")})
		s.Post(t, "/api/v1/stats/refresh", `{}`)
		require.Equal(t, use != "none", strings.Contains(s.queueFindings(t, q), "only grows"), use)
	}
}

func (s *stack) retentionKeepsAdoptedHistory(t *testing.T) {
	name := uniqueName()
	s.PushEach(t, name, "p", 2)
	q, made := s.api.create(t, name, attrs{"MessageRetentionPeriod": "60"}), s.api.create(t, uniqueName(), attrs{"MessageRetentionPeriod": "60"})
	q.await(t, 2)
	s.backdateWithQueue(t, q, time.Hour)
	harness.Eventually(t, time.Minute, "the period ends for SQS consumers", func() bool { return q.counts(t) == counts{} })
	for range 2 { // the second deletion proves a whole later cycle of the maintainer
		made.sendWith(t, sqs.SendMessageInput{MessageBody: new("m")})
		s.backdateWithQueue(t, made, time.Hour)
		s.awaitSegments(t, made, 0)
	}
	require.Len(t, s.Pop(t, name, "consumerGroup=audit").Messages, 2)
}

func (s *stack) retentionWaitsForNativeGroups(t *testing.T) {
	for _, native := range []string{`{}`, `{"retentionEnabled":true,"retentionSeconds":2592000,"completedRetentionSeconds":60}`} {
		t.Run(native, func(t *testing.T) {
			t.Parallel()
			q := queue{name: uniqueName() + ".fifo"}
			s.Configure(t, q.name, native)
			s.Pop(t, q.name, "consumerGroup=audit&subscriptionMode=all").RequireEmpty(t)
			s.PushEach(t, q.name, "g", 3)
			s.backdate(t, q, 240*time.Hour)
			q = s.api.create(t, q.name, attrs{"FifoQueue": "true", "MessageRetentionPeriod": "7200", "VisibilityTimeout": "3600"})
			q.set(t, attrs{"MessageRetentionPeriod": "3600"})
			require.Empty(t, harness.Value[[]string](t, s.DB, `SELECT ARRAY(SELECT id::text FROM queen.queues WHERE name = $1 AND id = ANY (queen.sqs_expiring_v1()))`, q.name),
				"the stored messages get a whole period")
			q.await(t, 1)

			s.backdateWithQueue(t, q, 2*time.Hour)
			q.sendGroup(t, "g", "young")
			require.Equal(t, []string{"young"}, bodiesOf(q.await(t, 1)))
			require.Equal(t, counts{inFlight: 1}, q.counts(t))
			require.Len(t, s.readNatively(t, q, 4).Messages, 4)
			if native != `{}` { // the other keeps its history
				s.awaitSegments(t, q, 1)
			}
		})
	}
}
