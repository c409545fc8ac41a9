package e2e_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestPushDeliversItsTraceIDOrIsRejected(t *testing.T) {
	t.Parallel()
	b, q, id := harness.Shared(t), queueName(t), uuid.NewString()
	push := func(more string) harness.Response {
		return b.Post(t, "/api/v1/push", fmt.Sprintf(`{"items":[{"queue":%[1]q,"payload":1,%[2]s},{"queue":%[1]q,"payload":2}]}`, q, more))
	}
	for more, cause := range map[string]string{`"traceId":"order-7"`: "not a UUID", `"delayMs":60000,"traceId":"` + id + `"`: "a delayed item cannot have one"} {
		res := push(more)
		require.Equal(t, http.StatusBadRequest, res.Status, res)
		require.Contains(t, res.Object(t)["error"], cause)
	}
	require.Equal(t, http.StatusCreated, push(`"traceId":"`+id+`"`).Status)
	messages := b.Pop(t, q, "batch=10&wait=true").Messages
	require.Len(t, messages, 2)
	require.Equal(t, []*string{&id, nil}, []*string{messages[0].TraceID, messages[1].TraceID})
}
