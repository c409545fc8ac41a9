package compat_test

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/freeport"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestSQSQueueWorksBesideAReleasedBroker(t *testing.T) {
	t.Parallel()
	eachRelease(t, 6, func(t *testing.T, released version) {
		db := harness.NewDatabaseFor(t, false)
		released.Migrate(t, db, true)
		old := released.StartBroker(t, db)
		old.PushEach(t, "q", "p", 2)
		current.Migrate(t, db, false)
		port, err := freeport.Reserve()
		require.NoError(t, err)
		b := current.StartBroker(t, db, "QUEEN_SQS_PORT="+strconv.Itoa(port))
		b.SQS = "http://" + freeport.Address(port)

		b.CallSQS(t, "Action=CreateQueue&QueueName=q", http.StatusOK)
		old.PushEach(t, "q", "later", 3)
		require.Equal(t, 5, strings.Count(b.CallSQS(t, "Action=ReceiveMessage&QueueUrl=q&MaxNumberOfMessages=10", http.StatusOK), "<Message>"))
		b.CallSQS(t, "Action=SendMessage&QueueUrl=q&MessageGroupId=sent&MessageBody=hello", http.StatusOK)
		require.Equal(t, []string{`"hello"`}, old.PopPartition(t, "q", "sent", "").Payloads())

		require.Equal(t, http.StatusOK, old.Delete(t, "/api/v1/resources/queues/q").Status)
		require.Contains(t, b.CallSQS(t, "Action=SendMessage&QueueUrl=q&MessageBody=late", http.StatusBadRequest), "NonExistentQueue")
		require.Zero(t, harness.Value[int](t, db, `SELECT count(*) FROM queen.sqs_messages`))
	})
}
