package produce

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/dedup"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// recent describes what was written to a partition since a push began.
type recent struct {
	partition uuid.UUID // zero if it does not exist
	// The offsets from first to last were written since then. Those from sidecar on have sidecar rows.
	first, sidecar, last int64
	// complete means that nothing else was written since then and has been deleted.
	complete bool
	// deduplicated means that all of these offsets are within the queue's dedup window.
	deduplicated bool
}

// firstMargin is how long the first attempt of since expects its statement to take.
const firstMargin = 250 * time.Millisecond

// since reads what was written after began. The clocks may differ, so the database gets an age, which it counts back from
// whenever the statement arrives. The age includes a margin for that, and a result that took longer is read again.
func (f Finder) since(ctx context.Context, in dedup.Partition, began time.Time) (recent, error) {
	for margin := firstMargin; ; {
		sent := time.Now()
		r, err := f.recent(ctx, in, max(sent.Sub(began), 0)+margin)
		took := time.Since(sent)
		if err != nil || took <= margin {
			return r, err
		}
		margin = 2 * took
	}
}

// recent calls log_recent_writes_v1.
func (f Finder) recent(ctx context.Context, in dedup.Partition, age time.Duration) (r recent, err error) {
	err = sqlcall.For(f.DB, in.Tenant).Row(ctx, "find recent messages",
		`SELECT r_pid, r_first, r_sidecar, r_last, r_complete, r_deduplicated FROM queen.log_recent_writes_v1($1, $2, $3, $4)`,
		[]any{in.Tenant, in.Queue, in.Partition, age.Seconds()}, &r.partition, &r.first, &r.sidecar, &r.last, &r.complete, &r.deduplicated)
	return r, err
}
