package limits

import (
	"context"

	"github.com/google/uuid"
)

// wait is a request that waits for messages. It must end with its tenant's suspension, so that its client
// follows the tenant to another cell.
type wait struct {
	tenant uuid.UUID
	cancel context.CancelCauseFunc
}

// WhileActive returns a context that also ends when the tenant is suspended, with store.SuspendedError as its cause.
func (w *Suspensions) WhileActive(ctx context.Context, tenant uuid.UUID) (context.Context, context.CancelFunc) {
	if w == nil {
		return context.WithCancel(ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	one := &wait{tenant, cancel}
	w.waits.Store(one, nil)
	w.endIfSuspended(one)
	return ctx, func() {
		w.waits.Delete(one)
		cancel(nil)
	}
}

func (w *Suspensions) endWaits() {
	for one := range w.waits.Range {
		w.endIfSuspended(one.(*wait))
	}
}

func (w *Suspensions) endIfSuspended(one *wait) {
	if err := w.Known(one.tenant); err != nil {
		one.cancel(err)
	}
}
