package spool

import (
	"context"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Database calls the procedures for spools.
type Database struct{ DB *pgdb.DB }

func (s *Spool) database() Database { return Database{s.DB.DB} }

// SpoolPosition returns how many bytes of a spool file are drained (spool_position_v1).
func (d Database) SpoolPosition(ctx context.Context, file uuid.UUID) (position int64, err error) {
	err = sqlcall.ForAll(d.DB).Row(ctx, "read the spool position", `SELECT queen.spool_position_v1($1)`, []any{file}, &position)
	return position, err
}

// PurgeSpool deletes the expired rows of spool files and fences (spool_purge_v1).
func (d Database) PurgeSpool(ctx context.Context) error {
	return sqlcall.ForAll(d.DB).Row(ctx, "purge spool rows", `SELECT queen.spool_purge_v1()`, nil, new(bool))
}

// Content is what a spool reports.
type Content struct {
	ID          uuid.UUID
	Broker      string
	Suspensions string // the version of the set of tenants that it rejects
	// Messages counts by tenant, with uuid.Nil for records that cannot be decoded.
	Messages map[uuid.UUID]int64
	First    bool // the report replaces those of earlier brokers on the folder
	Stopped  bool
}

// ReportSpool stores a report for SpoolsHolding (spool_report_v1).
func (d Database) ReportSpool(ctx context.Context, c Content) error {
	return sqlcall.ForAll(d.DB).Row(ctx, "report the spool", `SELECT queen.spool_report_v1($1, $2, $3, COALESCE($4::JSONB, '{}'), $5, $6)`,
		[]any{c.ID, c.Broker, c.Suspensions, c.Messages, c.First, c.Stopped}, nil)
}

// SpoolCell returns the installation id, or uuid.Nil if there is none yet, and whether the database is one side
// of a split (spool_cell_v1).
func (d Database) SpoolCell(ctx context.Context) (installation uuid.UUID, split bool, err error) {
	var id uuid.NullUUID
	err = sqlcall.ForAll(d.DB).Row(ctx, "read the cell", `SELECT * FROM queen.spool_cell_v1()`, nil, &id, &split)
	return id.UUID, split, err
}

// TenantState tells a spool what to do with the messages of a tenant. The zero value means to store them.
type TenantState struct {
	Suspended bool
	Erased    bool // all of them must be deleted
	// ErasedBefore is when the tenant was resumed after its last erasure, by the caller's clock. It errs on the early side.
	ErasedBefore time.Time
}

// SpoolTenants returns those of some tenants that are suspended or were once erased (spool_tenants_v1).
func (d Database) SpoolTenants(ctx context.Context, tenants []uuid.UUID) (map[uuid.UUID]TenantState, error) {
	found := map[uuid.UUID]TenantState{}
	err := sqlcall.For(d.DB, tenants...).Do(ctx, "read the tenants of the spool", func(ctx context.Context, conn *pgx.Conn) error {
		asked := time.Now()
		rows, err := conn.Query(ctx, `SELECT * FROM queen.spool_tenants_v1($1)`, tenants)
		if err != nil {
			return err
		}
		var id uuid.UUID
		var t TenantState
		var seconds *float64
		_, err = pgx.ForEachRow(rows, []any{&id, &t.Suspended, &t.Erased, &seconds}, func() error {
			if t.ErasedBefore = (time.Time{}); seconds != nil {
				t.ErasedBefore = asked.Add(-time.Duration(*seconds * float64(time.Second)))
			}
			found[id] = t
			return nil
		})
		return err
	})
	return found, err
}
