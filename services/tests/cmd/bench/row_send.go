package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	sendRatio      = 0.7
	sendClients    = 8
	sendPartitions = 100

	sendCall   = `SELECT queen.send('orders', $1, partition => $2)`
	sendInsert = `INSERT INTO outbox (payload, partition) VALUES ($1, $2)`
)

// runSend compares transactions that call queen.send with transactions that insert the same payload
// into a table with a primary key. No sweeper runs, so both sides only write.
func runSend(ctx context.Context, b *bench, out *outcome) error {
	return b.single(ctx, func(s *stack) error {
		load, err := newWorkload(shape{Batch: 1, Partitions: sendPartitions})
		if err != nil {
			return err
		}
		app, err := s.application(ctx)
		if err != nil {
			return err
		}
		defer app.Close()
		side := func(name, sql string, clients int) variant {
			return variant{name, s, func() runner {
				return newBaselineRun(clients, func(ctx context.Context, n int, _ time.Time) (int, error) {
					return 1, pgx.BeginFunc(ctx, app, func(tx pgx.Tx) error {
						_, err := tx.Exec(ctx, sql, load.payloads[n%len(load.payloads)][0], strconv.Itoa(n%sendPartitions))
						return err
					})
				})
			}}
		}
		got, err := b.alternate(ctx,
			side("queen.send", sendCall, sendClients), side("INSERT", sendInsert, sendClients),
			side("queen.send, one client", sendCall, 1), side("INSERT, one client", sendInsert, 1))
		if err != nil {
			return err
		}
		out.addFailures(got...)
		out.add("send/INSERT", "", ratios(got[0], got[1], block.pushRate), atLeast(sendRatio))
		out.addInfo("send/INSERT, one client", "", ratios(got[2], got[3], block.pushRate))
		out.addInfo("send", "tx/s", each(got[0], block.pushRate))
		out.addInfo("INSERT", "tx/s", each(got[1], block.pushRate))
		out.addInfo("send postgres", "µs/tx", each(got[0], block.postgresCPU))
		out.addInfo("INSERT postgres", "µs/tx", each(got[1], block.postgresCPU))
		return nil
	})
}

// application connects as a new role that has the grant for queen.send and the table outbox.
func (s *stack) application(ctx context.Context) (*pgxpool.Pool, error) {
	role := s.name + "_application"
	if _, err := s.db.Exec(ctx, fmt.Sprintf(`CREATE ROLE %[1]s LOGIN; SELECT queen.grant_application('%[1]s');
		CREATE TABLE outbox (id BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY, partition TEXT NOT NULL, payload JSONB NOT NULL);
		GRANT INSERT ON outbox TO %[1]s`, role)); err != nil {
		return nil, fmt.Errorf("create the application's role: %w", err)
	}
	cfg := s.db.Config()
	cfg.ConnConfig.User = role
	return pgxpool.NewWithConfig(ctx, cfg)
}
