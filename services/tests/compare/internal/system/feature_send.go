package system

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

const (
	sendOne   = `SELECT queen.send('` + queueName + `', $1, partition => $2)`
	insertOne = `INSERT INTO outbox (payload, partition) VALUES ($1, $2)`

	createApplication = `CREATE ROLE application LOGIN; SELECT queen.grant_application('application');
		CREATE TABLE outbox (id BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY, partition TEXT NOT NULL, payload JSONB NOT NULL);
		GRANT INSERT ON outbox TO application`
)

// startApplication makes each push a transaction that runs the statement for every message, as a
// role with only an application's grants.
func startApplication(statement string) startFunc {
	return func(ctx context.Context, q *queenClient) (workload.Queue, error) {
		if _, err := q.db.Exec(ctx, createApplication); err != nil {
			return nil, fmt.Errorf("create the application's role: %w", err)
		}
		config := q.db.Config()
		config.ConnConfig.User = "application"
		pool, err := pgxpool.NewWithConfig(ctx, config)
		if err != nil {
			return nil, err
		}
		q.onStop(pool.Close)
		return q.producing(func(ctx context.Context, _, partition int, payloads [][]byte) error {
			return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
				for _, payload := range payloads {
					if _, err := tx.Exec(ctx, statement, payload, partitionName(partition)); err != nil {
						return err
					}
				}
				return nil
			})
		}), nil
	}
}
