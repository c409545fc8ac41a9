package dbcall_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/internal/pgdb"
)

func TestDatabaseErrorsAreClassified(t *testing.T) {
	t.Parallel()
	state := func(code string) error { return fmt.Errorf("push: %w", &pgconn.PgError{Code: code}) }
	const unknown = "; it may have committed the request all the same"
	for _, c := range []struct {
		err    error
		outage bool
		detail string
	}{
		{fmt.Errorf("%w: %w", pgdb.ErrPool, context.DeadlineExceeded), true, "the database cannot be reached"},
		{state("53100"), true, "the disk of the database is full"},
		{state("25006"), true, "the database is read-only"},
		{state("57P01"), true, "the connection to the database was lost" + unknown},
		{io.ErrUnexpectedEOF, true, "the connection to the database was lost" + unknown},
		{state("57014"), false, "the database did not respond in time"},
		{state("40P01"), false, "other transactions in the database blocked the request"},
		{state("23505"), false, ""},
		{errors.New("segment larger than allowed"), false, ""},
	} {
		require.Equal(t, c.outage, dbcall.Outage(c.err), c.err)
		require.Equal(t, c.detail != "", dbcall.Unavailable(c.err), c.err)
		require.Equal(t, c.detail, dbcall.Detail(c.err))
	}
}
