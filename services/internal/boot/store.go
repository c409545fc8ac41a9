package boot

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// conditions are the states of the database that need an operator, apart from its settings.
type conditions struct {
	diskFull    bool
	rowSecurity []string // the tables that have it
}

func (d *Database) readConditions(ctx context.Context) (c conditions, err error) {
	err = d.Do(ctx, "check the disk and row-level security", func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, `SELECT queen.disk_full_v1(), ARRAY(SELECT r_table FROM queen.row_security_v1() ORDER BY 1)`).
			Scan(&c.diskFull, &c.rowSecurity)
	})
	return c, err
}
