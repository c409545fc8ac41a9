package produce_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
)

func TestARevokedFenceFailsNoOtherRequestOfItsBundle(t *testing.T) {
	t.Parallel()
	r := newRig(t, true, produce.BundleMaxDefault, limits.AdmissionConfig{})
	r.push(part("a", "first"))
	first := r.next()
	closed := make(chan struct{})
	forwarded, late, repeat := part("a", "lost", "same"), part("a", "own", "same"), part("a", "same")
	forwarded.Origin, late.Deadline, repeat.Deadline = &produce.Origin{Fence: 7, Closed: closed}, time.Now(), time.Now()
	all := []produce.Part{forwarded, late, repeat}
	for _, p := range all {
		r.push(p)
	}
	r.accumulated(5)
	first.commit()

	shared := r.next()
	require.Contains(t, shared.segments[0].Fences, int64(7))
	close(closed)
	shared.response <- &pgconn.PgError{Code: "40001"}
	again := r.next()
	require.NotContains(t, again.segments[0].Fences, int64(7))
	again.commit()
	r.pending.Wait()
	require.Equal(t, []string{"first", "own", "same"}, r.db.partitions["a"])
	require.Equal(t, []produce.Outcome{produce.Failed, produce.Failed, produce.Queued, produce.Queued, produce.Duplicate}, outcomes(all))

	abandoned := part("a", "never submitted")
	abandoned.Origin = forwarded.Origin
	r.fuser.Push(t.Context(), []produce.Part{abandoned})
	require.Equal(t, produce.Failed, abandoned.Messages[0].Outcome)
}
