package httpapi

import (
	"context"

	"github.com/google/uuid"
	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
)

// TimerOverview is the part of the store that reads the timers of all queues.
type TimerOverview interface {
	TimerQueues(ctx context.Context, tenant uuid.UUID, after string, limit int) (store.RawJSON, error)
	StuckTimers(ctx context.Context, tenant uuid.UUID, queue string, limit int) (store.RawJSON, error)
}

// listTimerQueues handles GET /api/v1/resources/timers.
func (a *API) listTimerQueues(c echo.Context, p *wire.Fields) error {
	after, limit := pageToken(p, 0), p.Limit("limit", timersLimitDefault, 1, timersLimitMax)
	if err := p.Err(); err != nil {
		return err
	}
	return a.procedure(c, "timer queue list", func(ctx context.Context) (store.RawJSON, error) {
		return a.deps.TimerOverview.TimerQueues(ctx, a.tenant(c), after, limit)
	})
}

// listStuckTimers handles GET /api/v1/resources/timers/stuck.
func (a *API) listStuckTimers(c echo.Context, p *wire.Fields) error {
	queue, limit := p.Name("queue", wire.KindQueue), p.Limit("limit", timersLimitDefault, 1, timersLimitMax)
	if err := p.Err(); err != nil {
		return err
	}
	return a.procedure(c, "stuck timer list", func(ctx context.Context) (store.RawJSON, error) {
		return a.deps.TimerOverview.StuckTimers(ctx, a.tenant(c), queue, limit)
	})
}
