package store

import (
	"context"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// SpoolReport describes a spool that holds, or may hold, messages of some tenants.
type SpoolReport struct {
	// ID names the spool's folder.
	ID     uuid.UUID
	Broker string // its QUEEN_SERVER_ID
	// Messages counts those of the tenants at ReportedAt. With 0, the spool has not confirmed that it still has none.
	Messages   int64
	ReportedAt time.Time
}

// SpoolsHolding returns the spools that hold messages of some tenants (spools_holding_v1). It adds those that may,
// because they have neither stopped nor reported after since, a time of the database, with knowledge of all
// suspensions. A running broker reports every second, so repeat the call with the same since.
func (s *Store) SpoolsHolding(ctx context.Context, tenants []uuid.UUID, since time.Time) (spools []SpoolReport, err error) {
	err = sqlcall.For(s.db, tenants...).Do(ctx, "read spool reports", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, `SELECT * FROM queen.spools_holding_v1($1, $2)`, tenants, since)
		if err == nil {
			spools, err = pgx.CollectRows(rows, pgx.RowToStructByPos[SpoolReport])
		}
		return err
	})
	return spools, err
}

// SpoolContent is what a spool reports.
type SpoolContent struct {
	ID          uuid.UUID
	Broker      string
	Suspensions string // the version of the set of tenants that it rejects
	// Messages counts by tenant, with uuid.Nil for records that cannot be decoded.
	Messages map[uuid.UUID]int64
	First    bool // the report replaces those of earlier brokers on the folder
	Stopped  bool
}

// ReportSpool stores a report for SpoolsHolding (spool_report_v1).
func (s *Store) ReportSpool(ctx context.Context, c SpoolContent) error {
	return sqlcall.ForAll(s.db).Row(ctx, "report the spool", `SELECT queen.spool_report_v1($1, $2, $3, COALESCE($4::JSONB, '{}'), $5, $6)`,
		[]any{c.ID, c.Broker, c.Suspensions, c.Messages, c.First, c.Stopped}, nil)
}

// SpoolCell returns the installation id, or uuid.Nil if there is none yet, and whether the database is one side
// of a split (spool_cell_v1).
func (s *Store) SpoolCell(ctx context.Context) (installation uuid.UUID, split bool, err error) {
	var id uuid.NullUUID
	err = sqlcall.ForAll(s.db).Row(ctx, "read the cell", `SELECT * FROM queen.spool_cell_v1()`, nil, &id, &split)
	return id.UUID, split, err
}

// SpoolTenant tells a spool what to do with the messages of a tenant. The zero value means to store them.
type SpoolTenant struct {
	Suspended bool
	Erased    bool // all of them must be deleted
	// ErasedBefore is when the tenant was resumed after its last erasure, by the caller's clock. It errs on the early side.
	ErasedBefore time.Time
}

// SpoolTenants returns those of some tenants that are suspended or were once erased (spool_tenants_v1).
func (s *Store) SpoolTenants(ctx context.Context, tenants []uuid.UUID) (map[uuid.UUID]SpoolTenant, error) {
	found := map[uuid.UUID]SpoolTenant{}
	err := sqlcall.For(s.db, tenants...).Do(ctx, "read the tenants of the spool", func(ctx context.Context, conn *pgx.Conn) error {
		asked := time.Now()
		rows, err := conn.Query(ctx, `SELECT * FROM queen.spool_tenants_v1($1)`, tenants)
		if err != nil {
			return err
		}
		var id uuid.UUID
		var t SpoolTenant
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
