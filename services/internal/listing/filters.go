// Package listing has what the calls of listing procedures share: their filter argument, their rejections, and
// the decryption of errors in their results.
package listing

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

// Rejection converts a rejection to *FilterError and returns other errors unchanged.
func Rejection(err error) error {
	var pg *pgconn.PgError
	if errors.As(err, &pg) && pg.Code == "QB001" {
		return &FilterError{Text: pg.Message, cause: err}
	}
	return err
}

// Filters is the JSON filter argument of a listing procedure. Empty values do not filter.
type Filters map[string]any

// NewFilters returns filters that select the rows of a tenant.
func NewFilters(tenant uuid.UUID) Filters { return Filters{"_tenant": tenant} }

// Text sets a filter.
func (f Filters) Text(key, value string) {
	if value != "" {
		f[key] = value
	}
}

// Time sets a filter, unless the time is zero.
func (f Filters) Time(key string, at time.Time) {
	if !at.IsZero() {
		f[key] = at.UTC().Format(time.RFC3339Nano)
	}
}

// Page sets the paging filters. A zero limit selects the default.
func (f Filters) Page(limit, offset int, after string) {
	if limit > 0 {
		f["limit"] = limit
	}
	f["offset"] = offset
	f.Text("after", after)
}

// JSON returns the argument of the procedure.
func (f Filters) JSON() (string, error) {
	body, err := json.Marshal(f)
	if err != nil {
		return "", fmt.Errorf("write the filters: %w", err)
	}
	return string(body), nil
}
