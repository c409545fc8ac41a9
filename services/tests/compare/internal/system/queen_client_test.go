package system

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

func TestBalancing(t *testing.T) {
	t.Parallel()
	for byConnection, want := range map[bool][]int64{false: {2, 2, 2}, true: {0, 3, 3}} {
		var requests [3]atomic.Int64
		var urls []string
		for i := range requests {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				requests[i].Add(1)
				_, _ = w.Write([]byte(`[{"status":"queued"}]`))
			}))
			t.Cleanup(server.Close)
			urls = append(urls, server.URL)
		}
		q := newQueenClient(&Instance{load: workload.Load{ByConnection: byConnection, Queues: 24}}, urls)
		p, err := q.Producer(t.Context(), 1)
		require.NoError(t, err)
		c, err := q.Consumer(t.Context(), 48) // the third of the first queue
		require.NoError(t, err)
		for range 3 {
			require.NoError(t, p.Push(t.Context(), 0, fillers(1)))
			_, err := c.Receive(t.Context())
			require.NoError(t, err)
		}
		require.Equal(t, want, []int64{requests[0].Load(), requests[1].Load(), requests[2].Load()})
	}
}
