package httpapi

import (
	"context"
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
)

// Purger is the part of the store that a purge uses.
type Purger interface {
	PurgeStep(ctx context.Context, p store.Purge, kind store.PurgeKind, last store.PurgeStep) (store.PurgeStep, error)
}

// noPartition is the response for an unknown partition.
const noPartition = `{"error":"Partition not found"}`

// purgeResponse is the body for a purge. In a dry run, Deleted counts what would be deleted.
type purgeResponse struct {
	Success   bool                      `json:"success"`
	Queue     string                    `json:"queue"`
	Partition *string                   `json:"partition"`
	DryRun    bool                      `json:"dryRun"`
	Deleted   map[store.PurgeKind]int64 `json:"deleted"`
}

// purgeQueue handles POST /api/v1/resources/queues/:queue/purge.
func (a *API) purgeQueue(c echo.Context) error {
	queue, err := name(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	var req wire.Purge
	if err := a.withBody(c, func(body []byte) (err error) {
		req, err = wire.ReadPurge(body)
		return err
	}); err != nil {
		return err
	}
	kinds := []store.PurgeKind{store.PurgeDelayed, store.PurgeStaged, store.PurgeMessages}
	if req.DeadLetters {
		kinds = append(kinds, store.PurgeDeadLetters)
	}
	if req.Traces {
		kinds = append(kinds, store.PurgeTraces)
	}
	p := store.Purge{Tenant: a.tenant(c), Queue: queue, Partition: req.Partition, DryRun: req.DryRun}
	deleted, missing, err := a.purgeInSteps(c.Request().Context(), p, kinds)
	switch {
	case err != nil:
		return err
	case missing == wire.KindQueue:
		return respond(c, statusOf(errNotFound), store.RawJSON(noQueue))
	case missing == wire.KindPartition:
		return respond(c, statusOf(errNotFound), store.RawJSON(noPartition))
	}
	return respondValue(c, http.StatusOK, purgeResponse{
		Success: true, Queue: queue, Partition: orNull(p.Partition), DryRun: p.DryRun, Deleted: deleted,
	})
}

// purgeInSteps runs one pass for each kind. Each step waits for its own management slot.
func (a *API) purgeInSteps(ctx context.Context, p store.Purge, kinds []store.PurgeKind) (deleted map[store.PurgeKind]int64, missing string, err error) {
	deleted = map[store.PurgeKind]int64{store.PurgeMessages: 0, store.PurgeDeadLetters: 0, store.PurgeTraces: 0}
	released := map[string]bool{}
	defer func() { // after an error as well: earlier steps have ended leases
		for group := range released {
			a.deps.GroupListener.CursorMoved(p.Tenant, p.Queue, p.Partition, group)
		}
	}()
	var step store.PurgeStep
	for _, kind := range kinds {
		for more := true; more; more = step.More {
			_, err := a.manage(ctx, "purge", func(ctx context.Context) (_ store.RawJSON, err error) {
				step, err = a.deps.Purger.PurgeStep(ctx, p, kind, step)
				return nil, err
			})
			switch {
			case err == nil && step.Missing != "" && deleted[store.PurgeMessages] > 0:
				return deleted, "", nil // the queue or partition had only staged messages
			case err != nil || step.Missing != "":
				return nil, step.Missing, err
			case kind == store.PurgeDelayed, kind == store.PurgeStaged:
				deleted[store.PurgeMessages] += step.Deleted
			default:
				deleted[kind] += step.Deleted
			}
			for _, group := range step.Groups {
				released[group] = true
			}
		}
	}
	return deleted, "", nil
}
