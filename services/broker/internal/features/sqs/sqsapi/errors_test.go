package sqsapi

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/sqs"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

func (f *fixture) failWith(err error) {
	f.engine.during = func(context.Context, *entry.Call) error { return err }
}

func TestErrorsHaveTheirTypeAndCode(t *testing.T) {
	t.Parallel()
	f := setup(t)
	f.failWith(sqs.QueueDoesNotExist.Errorf("no <q>"))
	res := f.do(jsonRequest("PurgeQueue", `{"QueueUrl":"q"}`))
	require.JSONEq(t, `{"__type":"com.amazonaws.sqs#QueueDoesNotExist","message":"no <q>"}`, res.body)
	require.Equal(t, "AWS.SimpleQueueService.NonExistentQueue;Sender", res.header.Get("X-Amzn-Query-Error"))

	f.failWith(sqs.ServiceUnavailable.Errorf("no <q>"))
	res = f.do(getRequest("/q?Action=PurgeQueue"))
	require.Equal(t, xmlDocument("ErrorResponse", "<Error><Type>Receiver</Type><Code>ServiceUnavailable</Code><Message>no &lt;q&gt;</Message>"+
		"<Detail></Detail></Error><RequestId>"+res.id()+"</RequestId>"), res.body)
}

func TestErrorsOfTheBroker(t *testing.T) {
	t.Parallel()
	f := setup(t)
	const unavailable, slowDown = "503 ServiceUnavailable", "403 RequestThrottled"
	for _, tc := range []struct {
		err           error
		send, receive string
	}{
		{limits.ErrOverloaded, slowDown, unavailable},
		{limits.ErrMemoryBusy, slowDown, unavailable},
		{limits.ErrResponses, slowDown, unavailable},
		{&wire.RejectionError{Code: queues.CodeQueueFull}, slowDown, slowDown},
		{errors.Join(limits.ErrOverloaded, pgdb.ErrPool), unavailable, unavailable},
		{entry.ErrNotConnected, unavailable, unavailable},
		{dbcall.Failed("receive", context.DeadlineExceeded), unavailable, unavailable},
		{sqlcall.SuspendedError(store.DefaultTenant()), unavailable, unavailable},
		{sqlcall.ErrLocked, unavailable, unavailable},
		{produce.ErrMaintenance, unavailable, unavailable},
		{&entry.ForbiddenError{}, "403 AccessDenied", "403 AccessDenied"},
		{errors.New("unexpected"), "500 InternalFailure", "500 InternalFailure"},
	} {
		f.failWith(fmt.Errorf("private: %w", tc.err))
		require.Equal(t, tc.send, f.do(jsonRequest("SendMessage", `{"QueueUrl":"q"}`)).outcome(), tc.err)
		res := f.do(getRequest("/q?Action=ReceiveMessage"))
		require.Equal(t, tc.receive, res.outcome(), tc.err)
		require.NotContains(t, res.body, "private")
	}
}

func TestAPanicIsLoggedAndFailsItsRequest(t *testing.T) {
	t.Parallel()
	f := setup(t)
	f.engine.during = func(context.Context, *entry.Call) error { panic("broken") }
	res := f.do(jsonRequest("ListQueues", "{}"))
	require.Equal(t, "500 InternalFailure", res.outcome())
	require.Regexp(t, "request failed.*"+res.id()+".*panic: broken", f.logged.String())
}
