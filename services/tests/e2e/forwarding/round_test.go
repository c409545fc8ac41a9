package forwarding_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// A test cannot know when the pop has begun to wait at the preferred broker, so it tries several messages.
func TestAForwardedPushAndAForwardedPopShareACommit(t *testing.T) {
	t.Parallel()
	c := start(t, harness.Setup{})
	q := c.queue(t, noDedup)
	for n := 0; ; n++ {
		response := c.startPop(t.Context(), q, wait)
		time.Sleep(time.Duration(n+1) * 100 * time.Millisecond)
		c.push(t, q, n, n+1)
		popped := response(t)
		require.Equal(t, numbers(n, n+1), popped.Payloads())
		if harness.Value[bool](t, c.entry.DB, `SELECT EXISTS (SELECT FROM queen.log_consumers AS c JOIN queen.log_segments AS s ON s.xmin = c.xmin)`) {
			return
		}
		require.Less(t, n, 20, "no lease was written by the commit that stored its message")
		c.entry.AckOK(t, "g", popped.Acks("completed")...)
	}
}
