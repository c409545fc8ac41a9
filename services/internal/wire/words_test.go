package wire_test

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/wire"
)

func errorOf[T any](read func([]byte) (T, wire.Warnings, error)) func(string) error {
	return func(body string) error {
		_, _, err := read([]byte(body))
		return err
	}
}

func TestAWordThatWouldHaveNoEffectIsRejected(t *testing.T) {
	t.Parallel()
	pop := func(query string) error {
		values, err := url.ParseQuery(query)
		require.NoError(t, err)
		_, err = wire.ReadPop(values, defaults())
		return err
	}
	ack, tx := errorOf(wire.ReadAck), errorOf(wire.ReadTransaction)
	for _, c := range []struct {
		read       func(string) error
		sent, want string
	}{
		{pop, "consumerGroup=g&subscriptionMode=now", "must be one of all,"},
		{pop, "subscriptionMode=new", "need a consumerGroup"},
		{pop, "subscriptionFrom=now", "need a consumerGroup"},
		{pop, "consumerGroup=", "a name"},
		{pop, "cg=billing", `unknown parameter "cg"`},
		{pop, "batch=7&batch=8", "twice"},
		{ack, `{"status":"done"}`, "one of completed, failed"},
		{ack, `{"status":""}`, "one of completed, failed"},
		{ack, `{"error":"boom"}`, `needs a "status"`},
		{ack, `{"ok":false}`, `unknown member "ok"`},
		{errorOf(wire.ReadAckBatch), `{"status":"failed","acknowledgments":[]}`, `unknown member "status"`},
		{errorOf(wire.ReadPush), `{"items":[{"queue":"q","payload":1,"idempotencyKey":"k"}]}`, `unknown member "idempotencyKey"`},
		{errorOf(wire.ReadExtend), `seconds=600`, "invalid character"},
		{errorOf(wire.ReadKVOperations), `[{"op":"put","nx":true}]`, `unknown member "nx"`},
		{errorOf(wire.ReadTimerOperations), `[{"op":"schedule","every":5}]`, `unknown member "every"`},
		{tx, `{"dryRun":true,"operations":[{"type":"ack"}]}`, `unknown member "dryRun"`},
		{tx, `{"operations":[{"type":"push","partition":"p","items":[]}]}`, `"partition" is not allowed beside "items"`},
		{tx, `{"operations":[{"type":"push","queue":"q","data":1,"payload":2}]}`, "differ"},
	} {
		require.ErrorContains(t, c.read(c.sent), c.want, c.sent)
	}
}
