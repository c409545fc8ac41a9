package workload

import (
	"context"
	"time"
)

// Idle is a Queue without traffic, on which Load.IdleGroups groups wait for messages.
type Idle interface {
	// AwaitIdle returns nil once all groups wait, and an error if one has failed.
	AwaitIdle(ctx context.Context) error
}

// IdleCost holds what the servers spend on an Idle queue.
type IdleCost struct {
	Queries    float64          `json:"queries_per_second"`
	Postgres   float64          `json:"postgres_ms_per_second"`
	Brokers    float64          `json:"brokers_ms_per_second"`
	Statements map[string]int64 `json:"statements"` // calls in the whole window
}

func (run Run) measureIdle(ctx context.Context, idle Idle) (result Result, err error) {
	if err := idle.AwaitIdle(ctx); err != nil {
		return result, err
	}
	sleep(ctx, run.Warmup)
	// A sample makes a query, so both lie outside the time in which statements are counted.
	first, err := run.Servers.Sample(ctx)
	if err != nil {
		return result, err
	}
	if err := run.Servers.ResetStatements(ctx); err != nil {
		return result, err
	}
	began, cost := time.Now(), &result.Idle
	sleep(ctx, run.Duration)
	if cost.Statements, err = run.Servers.Statements(ctx); err != nil {
		return result, err
	}
	seconds := time.Since(began).Seconds()
	last, err := run.Servers.Sample(ctx)
	if err != nil {
		return result, err
	}
	for _, calls := range cost.Statements {
		cost.Queries += float64(calls) / seconds
	}
	cost.Postgres = float64((last.Postgres - first.Postgres).Milliseconds()) / seconds
	cost.Brokers = float64((last.Others - first.Others).Milliseconds()) / seconds
	return result, idle.AwaitIdle(ctx)
}
