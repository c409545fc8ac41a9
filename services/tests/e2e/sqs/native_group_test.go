package sqs_test

import (
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	sdk "github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestNativeCallsCannotUseTheSQSGroup(t *testing.T) {
	t.Parallel()
	other := uuid.NewString()
	s := start(t, options{Tenants: []string{other}})
	q := s.api.standard(t, nil)
	id := s.PushTogether(t, q.name, "p", 1)[0]
	partition := s.DB.PartitionID(t, q.name, "p")
	withoutPort := harness.StartOn(t, s.DB, append(harness.TenancyByClaim(), "QUEEN_WEBHOOK_ALLOW=127.0.0.1/32")...)
	c := withoutPort.WithToken(harness.Tenant())

	const group = "consumerGroup=__sqs__"
	ack := fmt.Sprintf(`"transactionId":%q,"partitionId":%q,"status":"completed"`, id, partition)
	for name, response := range map[string]harness.Response{
		"pop":           c.Get(t, harness.PopPath(q.name, group)),
		"waiting pop":   s.Get(t, harness.PopPath(q.name, group+"&wait=true")),
		"partition pop": c.Get(t, harness.PopPartitionPath(q.name, "p", group)),
		"namespace pop": c.Get(t, "/api/v1/pop?namespace=shop&"+group),
		"ack":           c.Post(t, "/api/v1/ack", `{"consumerGroup":"__sqs__",`+ack+`}`),
		"batch ack":     c.Post(t, "/api/v1/ack/batch", `{"acknowledgments":[{`+ack+`}],"consumerGroup":"__sqs__"}`),
		"transaction":   c.Post(t, "/api/v1/transaction", `{"operations":[{"type":"ack","consumerGroup":"__sqs__",`+ack+`}]}`),
		"cycle":         c.Post(t, "/streams/v1/cycle", fmt.Sprintf(`{"query_id":%q,"partition_id":%q,"consumer_group":"__sqs__"}`, uuid.New(), partition)),
		"skip":          c.Post(t, sqsGroupPath+"/queues/"+q.name+"/partitions/p/skip", `{}`),
		"subscription":  c.Post(t, sqsGroupPath+"/subscription", `{"subscriptionTimestamp":"2020-01-01T00:00:00Z"}`),
		"webhook":       c.Put(t, harness.WebhookPath(q.name, "__sqs__"), `{"url":"`+harness.StartReceiver(t, harness.Hang).URL+`"}`),
	} {
		assert.Equal(t, http.StatusBadRequest, response.Status, name)
		assert.Contains(t, string(response.Body), "__sqs__ is reserved", name)
	}
	// queen.ack needs a live lease, which this cursor never has.
	s.DB.Application(t, harness.Tenant()).Exec(t, `DO $$ BEGIN
		PERFORM queen.ack('`+partition+`', '__sqs__', '', 0);
		RAISE 'the ack succeeded';
	EXCEPTION WHEN SQLSTATE 'QA001' THEN END $$`)
	q.await(t, 1)

	// For a tenant without an SQS queue, the name is an ordinary group.
	c = withoutPort.WithToken(other)
	c.PushTogether(t, "orders", "p", 3)
	c.AckOK(t, "__sqs__", c.Pop(t, "orders", group+"&subscriptionMode=all&batch=1").Acks("completed")...)
	detail := c.Get(t, "/api/v1/resources/queues/orders")
	assertMembers(t, detail, "totals", `{"pending":2,"completed":1}`)
	assert.NotContains(t, detail.Object(t), "sqs")
	assertMembers(t, c.Get(t, sqsGroupPath+"/queues/orders/cursors"), "cursors", `{"pending":2,"skipOffset":1}`)
}

// queenctl runs a command that must exit with code, and returns its output.
func (s *stack) queenctl(t *testing.T, code int, stdin, line string) string {
	t.Helper()
	_, bearer := s.Identity("/api/v1/push")
	cmd := exec.CommandContext(t.Context(), harness.Queenctl(t), strings.Fields(line)...)
	home := t.TempDir() // also for the bus, so that no real keychain is reached
	cmd.Env = []string{
		"HOME=" + home, "DBUS_SESSION_BUS_ADDRESS=unix:path=" + home + "/no-bus", "QUEEN_SERVER=" + s.Each[0].URL, "QUEEN_TOKEN=" + strings.TrimPrefix(bearer, "Bearer "),
	}
	cmd.Stdin = strings.NewReader(stdin)
	out, _ := cmd.CombinedOutput()
	require.Equal(t, code, cmd.ProcessState.ExitCode(), string(out))
	return string(out)
}

func TestQueenctlShowsAnSQSQueue(t *testing.T) {
	t.Parallel()
	s := shared(t)
	q := s.withEveryState(t, s.api.standard(t, nil))
	_, bearer := s.Identity("/api/v1/push")
	token := strings.TrimPrefix(bearer, "Bearer ")
	run := func(code int, line string) string {
		return s.queenctl(t, code, "", strings.Replace(line, "QUEUE", q.name, 1))
	}
	api, err := sdk.New(sdk.Config{URLs: []string{s.Each[0].URL}, Token: sdk.StaticToken(token)})
	require.NoError(t, err)
	detail, err := api.Queue(t.Context(), q.name)
	require.NoError(t, err)
	assert.Equal(t, &sdk.SQSQueue{Visible: 3, InFlight: 2, Delayed: 1}, detail.SQS)

	assert.Regexp(t, `inFlight:? +2\n`, run(0, "queue describe QUEUE -o table"))
	assert.Equal(t, 4, strings.Count(run(0, "messages list --queue QUEUE --cg __sqs__ --status completed -o table"), "completed"))
	assert.Contains(t, run(1, "skip QUEUE --cg __sqs__ --partition p --yes"), "delete the message with an SQS client")
	assert.Contains(t, run(1, "cg delete __sqs__ --queue QUEUE"), "ends SQS access")
	run(0, "cg delete __sqs__ --queue QUEUE --yes")
	assert.NotContains(t, run(0, "queue describe QUEUE -o table"), "inFlight")
}
