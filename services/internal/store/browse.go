package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
)

// FilterError is the error of a read request that the database rejected as invalid or too
// expensive.
type FilterError struct {
	Text  string // describes the problem or suggests a narrower request
	cause error
}

// Error implements error.
func (e *FilterError) Error() string { return e.Text }

// Unwrap returns the database error.
func (e *FilterError) Unwrap() error { return e.cause }

// browseError converts a rejection to *FilterError and returns other errors unchanged.
func browseError(err error) error {
	var pg *pgconn.PgError
	if errors.As(err, &pg) && pg.Code == "QB001" {
		return &FilterError{Text: pg.Message, cause: err}
	}
	return err
}

// filters is the JSON filter argument of a listing procedure. Empty values do not filter.
type filters map[string]any

func newFilters(tenant uuid.UUID) filters { return filters{"_tenant": tenant} }

func (f filters) text(key, value string) {
	if value != "" {
		f[key] = value
	}
}

func (f filters) instant(key string, at time.Time) { f.text(key, instant(at)) }

// page sets the paging filters. A zero limit selects the default.
func (f filters) page(limit, offset int, after string) {
	if limit > 0 {
		f["limit"] = limit
	}
	f["offset"] = offset
	f.text("after", after)
}

func (f filters) json() (string, error) {
	body, err := json.Marshal(f)
	if err != nil {
		return "", fmt.Errorf("write the filters: %w", err)
	}
	return string(body), nil
}

// instant formats a time for a filter. The zero time becomes "".
func instant(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}
