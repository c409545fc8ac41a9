package store

import (
	"errors"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"
)

// OversizeClaim reports whether a pop was rolled back because its blobs exceed
// MaxStoredBytes, and how many bytes they take. Nothing was leased or consumed.
func OversizeClaim(err error) (bytes int64, ok bool) {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || pg.Code != "QP001" {
		return 0, false
	}
	bytes, err = strconv.ParseInt(pg.Detail, 10, 64)
	return bytes, err == nil
}
