package httpapi

import (
	"context"
	"errors"
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/deadletter"
)

// redriveResponse is the body for a redrive.
type redriveResponse struct {
	Success         bool           `json:"success"`
	Queue           string         `json:"queue"`
	ToQueue         string         `json:"toQueue"`
	DryRun          bool           `json:"dryRun"`
	Limit           int            `json:"limit"`
	Replayed        int64          `json:"replayed"`
	Remaining       int64          `json:"remaining"`
	AlreadyReplayed int64          `json:"alreadyReplayed"`
	Skipped         redriveSkipped `json:"skipped"`
}

// redriveSkipped counts the dead letters that cannot be replayed, by reason.
type redriveSkipped struct {
	Timers     int64 `json:"timers"`
	KeyMissing int64 `json:"keyMissing"`
	Unreadable int64 `json:"unreadable"`
}

// redrive handles POST /api/v1/dlq/redrive.
func (a *API) redrive(c echo.Context) error {
	var req wire.Redrive
	if err := a.withBody(c, func(body []byte) (err error) {
		req, err = wire.ReadRedrive(body)
		return err
	}); err != nil {
		return err
	}
	c.Set(queueKey, req.Queue)
	out, err := a.deps.Mover.Redrive(c.Request().Context(), deadletter.Redrive{
		Filter: store.RedriveFilter{
			DLQFilter: store.DLQFilter{
				Tenant: a.tenant(c), Queue: req.Queue, ConsumerGroup: req.ConsumerGroup, Partition: req.Partition, From: req.From, To: req.To,
				ErrorContains: req.ErrorContains, Cause: req.Cause,
			},
			ToQueue: req.ToQueue,
		},
		ProducerSub: a.producer(c), Limit: req.Limit, DryRun: req.DryRun,
		Step: func(ctx context.Context, step func(context.Context) error) error {
			if !req.DryRun && a.deps.Modes.PushMaintenance() {
				return errMaintenance
			}
			_, err := a.manage(ctx, "dlq redrive", func(ctx context.Context) (store.RawJSON, error) { return nil, step(ctx) })
			return err
		},
	})
	switch {
	case errors.Is(err, deadletter.ErrNoQueue):
		return respond(c, statusOf(errNotFound), store.RawJSON(noQueue))
	case errors.Is(err, errMaintenance):
		c.Response().Header().Set(echo.HeaderRetryAfter, retryAfter())
		return respondValue(c, statusOf(err), replayFailure{
			Result: "maintenance", Error: "push maintenance is on: repeat the redrive when it is off",
		})
	case err != nil:
		return err
	}
	return respondValue(c, http.StatusOK, redriveResponse{
		Success: true, Queue: req.Queue, ToQueue: req.ToQueue, DryRun: req.DryRun, Limit: req.Limit,
		Replayed: out.Replayed, Remaining: out.Left.Ready, AlreadyReplayed: out.Dropped,
		Skipped: redriveSkipped{Timers: out.Left.Timer, KeyMissing: out.Left.KeyMissing, Unreadable: out.Left.Unreadable},
	})
}
