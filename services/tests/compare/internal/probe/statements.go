package probe

import (
	"context"
	"fmt"
)

// ResetStatements starts counting statements.
func (s Servers) ResetStatements(ctx context.Context) error {
	if _, err := s.Database.Exec(ctx, "SELECT pg_stat_statements_reset()"); err != nil {
		return fmt.Errorf("reset the counts of statements: %w", err)
	}
	return nil
}

// Statements returns how often clients have sent each statement since ResetStatements.
func (s Servers) Statements(ctx context.Context) (calls map[string]int64, err error) {
	const query = `SELECT jsonb_object_agg(query, calls) FROM (
		SELECT query, sum(calls) AS calls FROM pg_stat_statements WHERE query NOT LIKE '%pg_stat_statements%' GROUP BY query) AS s`
	if err := s.Database.QueryRow(ctx, query).Scan(&calls); err != nil {
		return nil, fmt.Errorf("count the statements: %w", err)
	}
	return calls, nil
}
