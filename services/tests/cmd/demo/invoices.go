package main

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// dueDates is the number of messages that a fill sends for later days.
const dueDates = 14

// sendInvoice sends a message from SQL, as an application does in the transaction that writes its invoice.
func (s *shop) sendInvoice(ctx context.Context) error {
	return s.exec(ctx, `SELECT queen.send($1, $2, partition => $3, headers => $4)`,
		invoices, object{"type": "invoice.issued", "order": s.order}, customer(random(customers)), tracedFrom("billing"))
}

// seedDueDates sends messages for the coming days, which stay in the staging backlog until then.
func (s *shop) seedDueDates(ctx context.Context) error {
	return s.exec(ctx, `
		SELECT queen.send($1, jsonb_build_object('type', 'invoice.due', 'order', 70000 + n),
		                  partition => 'customer-' || 1000 + n, transaction_id => 'due-' || 70000 + n,
		                  deliver_at => now() + make_interval(days => n))
		FROM generate_series(1, $2::int) AS n`, invoices, dueDates)
}

// exec runs a statement if the shop has a database. It connects each time, so that the demo
// continues after a restart of PostgreSQL.
func (s *shop) exec(ctx context.Context, sql string, args ...any) error {
	if s.database == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	conn, err := pgx.Connect(ctx, s.database)
	if err != nil {
		return fmt.Errorf("connect to the database: %w", err)
	}
	defer conn.Close(ctx)
	if _, err := conn.Exec(ctx, sql, args...); err != nil {
		return fmt.Errorf("call queen.send: %w", err)
	}
	return nil
}
