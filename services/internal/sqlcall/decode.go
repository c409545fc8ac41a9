package sqlcall

import (
	"context"
	"encoding/json"
	"fmt"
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
