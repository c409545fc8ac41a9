package sqlcall

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"
)

// Decode runs a query that returns one JSON value, and decodes it into dest.
func (c Caller) Decode(ctx context.Context, name string, dest any, query string, args ...any) error {
	text, err := c.JSON(ctx, name, query, args...)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, dest); err != nil {
		return fmt.Errorf("%s: %w: %w", name, ErrUnreadable, err)
	}
	return nil
}

// UnstorableJSON reports whether err means that jsonb cannot hold a value: class 22 (invalid
// JSON, bad escapes, numbers out of range), nesting too deep for the server's stack (54001), or a
// string or document that is too large (54000).
func UnstorableJSON(err error) bool {
	var pg *pgconn.PgError
	return errors.As(err, &pg) && (class(pg) == "22" || class(pg) == "54")
}
