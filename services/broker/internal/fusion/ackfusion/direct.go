package ackfusion

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
)

// Direct replaces Fuser when ack fusion is off. It makes one database call per batch, and holds one
// admission slot for the whole request.
type Direct struct {
	Store     Store
	Admission *admission.Gate
	Batches   *dbcall.Recorder
	// Deadline is how long a request retries (default 10 s).
	Deadline time.Duration
}

// Ack has the same contract as Fuser.Ack.
func (d *Direct) Ack(ctx context.Context, rows []store.AckRow) ([]Result, error) {
	deadline := time.Now().Add(cmp.Or(d.Deadline, DeadlineDefault))
	release, err := d.Admission.Acquire(ctx, admission.Ack)
	if err != nil {
		return nil, err
	}
	defer release()
	ctx = store.WithCursorWait(context.WithoutCancel(ctx), dbcall.CursorWait)
	results := make([]Result, len(rows))
	var calls dbcall.RetrySeries
	for i := range rows {
		results[i] = d.commit(ctx, &calls, deadline, rows[i:i+1])
	}
	return results, nil
}

func (d *Direct) commit(ctx context.Context, calls *dbcall.RetrySeries, deadline time.Time, batch []store.AckRow) Result {
	var out []store.AckOutcome
	err := calls.Do(ctx, deadline, func(ctx context.Context) error {
		var err error
		began := time.Now()
		out, err = d.Store.AckWhole(ctx, batch, true)
		d.Batches.Fired(ctx, dbcall.Ack, len(batch), time.Since(began))
		return err
	})
	switch {
	case err == nil && out[0].OK:
		d.Admission.Commit()
		return committed(&out[0])
	case err == nil, errors.Is(err, store.ErrLocked):
		return Result{State: Rejected}
	case store.Ambiguous(err):
		return Result{State: Unknown, Err: err}
	default:
		return Result{State: Failed, Err: err}
	}
}
