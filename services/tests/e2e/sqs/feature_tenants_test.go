package sqs_test

import (
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestSeveralTenants(t *testing.T) { //nolint:tparallel // the subtests share tenants
	t.Parallel()
	second, suspended, erased := uuid.NewString(), uuid.NewString(), uuid.NewString()
	s := start(t, options{Tenants: []string{second, suspended, erased}})
	t.Run("share no messages", func(t *testing.T) { s.tenantsShareNoMessages(t, second) })
	t.Run("share no dead letters", func(t *testing.T) { s.tenantsShareNoDeadLetters(t, second) })
	t.Run("suspension", func(t *testing.T) { s.suspensionChangesNothing(t, suspended) })
	t.Run("erasure", func(t *testing.T) { s.erasureLeavesNothing(t, erased) })
}

func (s *stack) tenantsShareNoMessages(t *testing.T, tenant string) {
	other := s.as(t, tenantKey(tenant))
	mine := s.api.fifo(t, nil)
	send := func(q queue, body string) {
		q.sendWith(t, sqs.SendMessageInput{MessageBody: &body, MessageGroupId: new("g"), MessageDeduplicationId: new("same")})
	}
	send(mine, "mine")
	mine.via(other).requireGone(t)
	listed, err := other.ListQueues(t.Context(), &sqs.ListQueuesInput{})
	require.NoError(t, err)
	require.Empty(t, listed.QueueUrls)

	theirs := other.create(t, mine.name, attrs{"FifoQueue": "true", "VisibilityTimeout": "7200"})
	send(theirs, "theirs")
	attempt := sqs.ReceiveMessageInput{MaxNumberOfMessages: 10, ReceiveRequestAttemptId: new("same")}
	held := mine.receiveWith(t, attempt)
	require.Equal(t, []string{"mine"}, bodiesOf(held))
	require.Equal(t, []string{"theirs"}, bodiesOf(theirs.receiveWith(t, attempt)))
	require.Equal(t, []string{`"theirs"`}, s.WithToken(tenant).PopPartition(t, mine.name, "g", "batch=10").Payloads())

	requireCode(t, "ReceiptHandleIsInvalid", theirs.tryDelete(t, held[0]))
	requireCode(t, "ReceiptHandleIsInvalid", theirs.tryChange(t, held[0], 0))
	theirs.purge(t)
	theirs.deleteQueue(t)
	require.Equal(t, counts{inFlight: 1}, mine.counts(t))
}

func (s *stack) tenantsShareNoDeadLetters(t *testing.T, tenant string) {
	other := s.as(t, tenantKey(tenant))
	mine, source := s.api.standard(t, nil), other.standard(t, nil)
	require.Error(t, source.trySet(t, redriveTo(mine, 1)))
	dead := other.create(t, mine.name, nil)
	source.set(t, redriveTo(dead, 1))
	source.send(t, "theirs")
	source.release(t, source.await(t, 1)...)
	require.Empty(t, source.receive(t, 1))
	dead.awaitCounts(t, counts{visible: 1})
	require.Zero(t, mine.counts(t))
	sources, err := s.api.ListDeadLetterSourceQueues(t.Context(), &sqs.ListDeadLetterSourceQueuesInput{QueueUrl: &mine.url})
	require.NoError(t, err)
	require.Empty(t, sources.QueueUrls)

	task, err := other.StartMessageMoveTask(t.Context(), &sqs.StartMessageMoveTaskInput{SourceArn: &dead.arn})
	require.NoError(t, err)
	_, err = s.api.CancelMessageMoveTask(t.Context(), &sqs.CancelMessageMoveTaskInput{TaskHandle: task.TaskHandle})
	requireCode(t, "ResourceNotFoundException", err)
	require.Equal(t, []string{"theirs"}, bodiesOf(source.await(t, 1)))
}

// resume returns when every broker serves the tenant again.
func (s *stack) resume(t *testing.T, tenant string) {
	t.Helper()
	s.operate(t, "/api/v1/system/tenants/"+tenant+"/resume", "")
	for _, b := range s.Each {
		c := newClient(t, tenantKey(tenant), b.SQS)
		harness.Eventually(t, timeout, "the tenant is resumed", func() bool {
			_, err := c.ListQueues(t.Context(), &sqs.ListQueuesInput{})
			return err == nil
		})
	}
}

func (s *stack) suspensionChangesNothing(t *testing.T, tenant string) {
	q, bystander := s.as(t, tenantKey(tenant)).standard(t, nil), s.api.standard(t, nil)
	q.send(t, "a", "b")
	held, before := q.await(t, 1)[0], q.attributes(t)
	requireRejected := func() {
		_, created := q.api.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: new("new")})
		_, purged := q.api.PurgeQueue(t.Context(), &sqs.PurgeQueueInput{QueueUrl: &q.url})
		_, deleted := q.api.DeleteQueue(t.Context(), &sqs.DeleteQueueInput{QueueUrl: &q.url})
		requireUnavailable(t, created, purged, deleted)
		requireUnavailable(t, q.sendError(t, "c"), q.receiveError(t), q.tryChange(t, held, 0), q.tryDelete(t, held), q.trySet(t, attrs{"DelaySeconds": "1"}))
		bystander.send(t, "served")
		bystander.delete(t, bystander.await(t, 1)...)
	}
	// Brokers do not notice this row, so the procedures themselves must reject the calls.
	s.DB.Exec(t, `INSERT INTO queen.suspended_tenants (tenant_id) VALUES ($1)`, tenant)
	requireRejected()
	s.resume(t, tenant)

	s.operate(t, "/api/v1/system/tenants/"+tenant+"/suspend", "")
	requireRejected()
	s.resume(t, tenant)
	require.Equal(t, before, q.attributes(t))
	q.release(t, held)
	require.ElementsMatch(t, []string{"a", "b"}, bodiesOf(q.receiveAll(t)))
}

func (s *stack) erasureLeavesNothing(t *testing.T, tenant string) {
	c, bystander := s.as(t, tenantKey(tenant)), s.api.fifo(t, nil)
	bystander.sendGroup(t, "g", "kept")
	pair := newRedrivePair(t, c, true)
	pair[inSource].sendGroup(t, "g", "held", "behind")
	pair[inSource].await(t, 1)
	_, err := c.StartMessageMoveTask(t.Context(), &sqs.StartMessageMoveTaskInput{SourceArn: &pair[inDeadLetters].arn})
	require.NoError(t, err)
	ids := harness.Value[[]string](t, s.DB, `SELECT array_agg(id::text) FROM queen.queues WHERE tenant_id = $1`, tenant)
	requireRows := func(want bool) {
		for _, table := range []string{"sqs_queues", "sqs_messages", "sqs_dedup", "sqs_move_tasks"} {
			require.Equal(t, want, harness.Value[bool](t, s.DB, `SELECT EXISTS (SELECT FROM queen.`+table+` WHERE queue_id = ANY ($1::uuid[]))`, ids), table)
		}
	}
	requireRows(true)

	harness.StartMaintainer(t, s.DB)
	path := "/api/v1/system/tenants/" + tenant
	s.operate(t, path+"/suspend", "")
	harness.Eventually(t, timeout, "the tenant is erased", func() bool { return s.Delete(t, path).Status == http.StatusOK })
	requireRows(false)
	s.resume(t, tenant)
	pair[inSource].requireGone(t)
	require.Equal(t, []string{"kept"}, bodiesOf(bystander.receiveAll(t)))
}
