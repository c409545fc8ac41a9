package store

import (
	"context"
	"time"
)

// DeletionStep removes some rows of a deleted queue and returns their number (deleted_queues_remove_v1).
// The limit does not count the partitions that the step has emptied.
func (m *MaintenanceSession) DeletionStep(ctx context.Context, rows int) (deleted int64, err error) {
	err = m.write(ctx, "deletion step", `SELECT queen.deleted_queues_remove_v1($1)`, []any{rows}, &deleted)
	return deleted, err
}

// ForecastDeletion counts the deleted queues that still have rows, and those rows, apart from staged
// ones (deleted_queues_forecast_v1).
func (m *MaintenanceSession) ForecastDeletion(ctx context.Context) (queues, rows int64, err error) {
	err = m.row(ctx, "deletion forecast", `SELECT r_queues, r_rows FROM queen.deleted_queues_forecast_v1()`, nil, &queues, &rows)
	return queues, rows, err
}

// ExpireTraces deletes up to rows traces from before the cutoff and returns their number
// (traces_expire_v1).
func (m *MaintenanceSession) ExpireTraces(ctx context.Context, cutoff time.Time, rows int) (deleted int64, err error) {
	err = m.write(ctx, "expire traces", `SELECT queen.traces_expire_v1($1, $2)`, []any{cutoff, rows}, &deleted)
	return deleted, err
}

// ForecastTraces counts the traces from before the cutoff (traces_expire_forecast_v1).
func (m *MaintenanceSession) ForecastTraces(ctx context.Context, cutoff time.Time) (rows int64, err error) {
	err = m.row(ctx, "traces forecast", `SELECT queen.traces_expire_forecast_v1($1)`, []any{cutoff}, &rows)
	return rows, err
}
