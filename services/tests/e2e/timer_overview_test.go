package e2e_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTimerQueuesAndStuckTimers(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	const hour = 3_600_000
	require.Equal(t, http.StatusOK, postTimers(t, b, timerOf(q+"-a", "failed", hour, "1", ""), timerOf(q+"-a", "late", hour, "1", ""),
		timerOf(q+"-a", "waiting", hour, "1", ""), timerOf(q+"-b", "second", 2*hour, "1", ""), timerOf(q+"-b", "first", hour, "1", "")).Status)
	// claimed_until keeps sweepers away.
	b.DB.Exec(t, `UPDATE queen.log_timers SET attempts = 2, last_error = 'no', deliver_at = now(), claimed_until = now() + interval '1 hour'
		WHERE queue = $1 AND timer_key = 'failed'`, q+"-a")
	b.DB.Exec(t, `UPDATE queen.log_timers SET deliver_at = now() - interval '61 seconds', claimed_until = now() + interval '1 hour'
		WHERE queue = $1 AND timer_key = 'late'`, q+"-a")

	type queues struct {
		Next   string
		Queues []struct {
			Queue         string
			Count, Stuck  int
			NextDeliverAt time.Time
		}
	}
	first := readAs[queues](t, b, "/api/v1/resources/timers?limit=1&after="+q)
	require.Len(t, first.Queues, 1)
	require.Equal(t, []any{q + "-a", 3, 2}, []any{first.Queues[0].Queue, first.Queues[0].Count, first.Queues[0].Stuck})
	second := readAs[queues](t, b, "/api/v1/resources/timers?after="+first.Next).Queues[0]
	require.Equal(t, []any{q + "-b", 2, 0}, []any{second.Queue, second.Count, second.Stuck})
	require.WithinDuration(t, time.Now().Add(time.Hour), second.NextDeliverAt, 20*time.Minute)

	type stuck struct {
		Total int
		Rows  []struct{ TimerKey string }
	}
	require.Equal(t, stuck{2, []struct{ TimerKey string }{{"late"}}}, readAs[stuck](t, b, "/api/v1/resources/timers/stuck?limit=1&queue="+q+"-a"))
	require.Zero(t, readAs[stuck](t, b, "/api/v1/resources/timers/stuck?queue="+q+"-b").Total)
	require.GreaterOrEqual(t, readAs[stuck](t, b, "/api/v1/resources/timers/stuck").Total, 2)
	requireRejectedReads(t, b, map[string]string{"/api/v1/resources/timers?limit=0": "from 1", "/api/v1/resources/timers?after=%00": "NUL"})
}
