package pushfusion_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/fusion/pushfusion"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
)

func TestARevokedFenceFailsNoOtherRequestOfItsBundle(t *testing.T) {
	t.Parallel()
	r := newRig(t, true, pushfusion.FuserConfig{}, admission.AdmissionConfig{})
	r.push(part("a", "first"))
	first := r.next()
	closed := make(chan struct{})
	forwarded, late, repeat := part("a", "lost", "same"), part("a", "own", "same"), part("a", "same")
	forwarded.Origin, late.Deadline, repeat.Deadline = &pushfusion.Origin{Fence: 7, Closed: closed}, time.Now(), time.Now()
	all := []pushfusion.Part{forwarded, late, repeat}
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
	require.Equal(t, []pushfusion.Outcome{pushfusion.Failed, pushfusion.Failed, pushfusion.Queued, pushfusion.Queued, pushfusion.Duplicate}, outcomes(all))

	abandoned := part("a", "never submitted")
	abandoned.Origin = forwarded.Origin
	r.fuser.Push(t.Context(), []pushfusion.Part{abandoned})
	require.Equal(t, pushfusion.Failed, abandoned.Messages[0].Outcome)
}
