package routes

import (
	"context"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
)

// listTimerQueues handles GET /api/v1/resources/timers.
func (a *api) listTimerQueues(c *httpapi.Exchange, p *wire.Fields) error {
	after, limit := pageToken(p, 0), p.Limit("limit", timersLimitDefault, 1, timersLimitMax)
	if err := p.Err(); err != nil {
		return err
	}
	return a.procedure(c, "timer queue list", func(ctx context.Context) (store.RawJSON, error) {
		return a.Store.TimerQueues(ctx, c.Call.Tenant, after, limit)
	})
}

// listStuckTimers handles GET /api/v1/resources/timers/stuck.
func (a *api) listStuckTimers(c *httpapi.Exchange, p *wire.Fields) error {
	queue, limit := p.Name("queue", wire.KindQueue), p.Limit("limit", timersLimitDefault, 1, timersLimitMax)
	if err := p.Err(); err != nil {
		return err
	}
	return a.procedure(c, "stuck timer list", func(ctx context.Context) (store.RawJSON, error) {
		return a.Store.StuckTimers(ctx, c.Call.Tenant, queue, limit)
	})
}
