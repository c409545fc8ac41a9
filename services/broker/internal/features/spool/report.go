package spool

import (
	"context"
	"errors"
	"time"

	"golang.org/x/time/rate"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
)

// reportInterval is the time between two reports, and so the longest that a split waits for a healthy broker.
const reportInterval = time.Second

// reporter tells the database which tenants have messages in the spool. One goroutine owns it.
type reporter struct {
	*Spool
	last     *Content // the last report that was stored
	failures rate.Sometimes
}

// Reports returns the component that reports to the database. It must stop after the drain. It fails if the folder
// belongs to another cell.
func (s *Spool) Reports() lifecycle.Component {
	r := &reporter{Spool: s, failures: rate.Sometimes{Interval: logInterval}}
	return lifecycle.Component{Name: "spool reports", Start: func(ctx context.Context) error { return r.try(ctx, false) }, Run: r.run}
}

func (r *reporter) run(ctx context.Context) error {
	every := time.NewTicker(reportInterval)
	defer every.Stop()
	for {
		select {
		case <-ctx.Done():
			if r.Away() {
				return nil
			}
			return r.try(context.WithoutCancel(ctx), true)
		case <-every.C:
		case <-r.changed:
		}
		// An interrupted report could commit after the last one.
		if err := r.try(r.period.Load().ctx, false); err != nil { //nolint:contextcheck // limit bounds it
			return err
		}
	}
}

// try sends a report, and returns only an error that must stop the broker.
func (r *reporter) try(ctx context.Context, stopped bool) error {
	if ctx.Err() != nil {
		return nil // the next report follows after the outage
	}
	ctx, cancel := limit(ctx)
	defer cancel()
	err := r.report(ctx, stopped)
	if errors.Is(err, errOtherCell) {
		return err
	}
	if err != nil && ctx.Err() == nil && !dbcall.Unavailable(err) { // other components log an outage
		r.failures.Do(func() { r.Logger.WarnContext(ctx, "spool: cannot report to the database", logging.Err(err)) })
	}
	return nil
}

func (r *reporter) report(ctx context.Context, stopped bool) error {
	if r.last == nil {
		if _, err := r.Store.Installation(ctx); err != nil { // creates the id
			return err
		}
	}
	if err := r.checkCell(ctx); err != nil {
		return err
	}
	c := Content{ID: r.state.ID, Broker: r.Config.Server.ServerID, Suspensions: r.save(ctx), First: r.last == nil, Stopped: stopped}
	if c.First || stopped || c.Suspensions != r.last.Suspensions {
		// The count must include the writes that were accepted under the previous set.
		r.writing.Lock()
		r.stopped = stopped
		r.writing.Unlock()
	}
	c.Messages = r.log.Load().ByTenant()
	if err := r.database().ReportSpool(ctx, c); err != nil {
		return err
	}
	r.last = &c
	return nil
}
