package sqlcall_test

import (
	"errors"
	"os"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

func TestCallsReturnWhatTheDatabaseSends(t *testing.T) {
	t.Parallel()
	ctx, c := t.Context(), sqlcall.For(pgtest.New(t), store.DefaultTenant())
	doc, err := c.JSON(ctx, "read", `SELECT json_build_object('n', $1::numeric)`, "12345678901234567890")
	require.NoError(t, err)
	require.Equal(t, `{"n" : 12345678901234567890}`, string(doc))

	type row struct {
		N    int
		Text string
	}
	rows, err := sqlcall.Rows[row](ctx, c, "list", `SELECT n, n::text FROM generate_series(1, $1) AS n`, 2)
	require.NoError(t, err)
	require.Equal(t, []row{{1, "1"}, {2, "2"}}, rows)
}

func TestACallWithoutATenantNeverReachesTheDatabase(t *testing.T) {
	t.Parallel()
	_, err := sqlcall.For(nil, uuid.Nil).JSON(t.Context(), "read", `SELECT '1'::json`)
	require.ErrorIs(t, err, sqlcall.ErrNoTenant)
}

// The wait for the standbys is a call of its own. Without its function, the outcome of the write stays unknown.
func TestAConfirmedCallWaitsForTheStandbysIfItsOutcomeShowsRows(t *testing.T) {
	t.Parallel()
	ctx, c := t.Context(), sqlcall.ForAll(pgtest.New(t))
	state := func(c sqlcall.Caller, query string) string {
		err := c.Row(ctx, "write", query, nil, new(int))
		if pg, ok := errors.AsType[*pgconn.PgError](err); ok {
			return pg.Code
		}
		require.NoError(t, err)
		return ""
	}
	require.Empty(t, state(c.Confirmed(), `SELECT 1`))
	require.ErrorIs(t, c.Row(ctx, "hide", `ALTER FUNCTION queen.await_standby_v1 RENAME TO hidden`, nil), pgx.ErrNoRows)
	defer func() { _ = c.Row(ctx, "restore", `ALTER FUNCTION queen.hidden RENAME TO await_standby_v1`, nil) }()
	require.Empty(t, state(c, `SELECT 1`))
	require.Equal(t, "08007", state(c.Confirmed(), `SELECT 1`))
	require.Equal(t, "08007", state(c.Confirmed(), `SELECT 1 WHERE false`))
	require.Equal(t, "22012", state(c.Confirmed(), `SELECT 1 / 0`))
}
