package procedures_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

func TestThePreviousReleasePassesArgumentsOfPopsAsSettings(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	blob, _ := packed(t, 10, 1000)
	b.lay("q", "p", laid{0, 10, hour, blob})
	pop := func(prepare, queue, group string) (meta struct {
		Unregistered bool
		Partitions   []struct {
			Segments []struct{ StartOff, Take int }
		}
	},
	) {
		b.inTx(func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, prepare)
			require.NoError(t, err)
			return tx.QueryRow(ctx, `SELECT meta FROM queen.log_pop_wildcard_bin_v1($1, $2, 10, 60, 'w', FALSE, 1, 'all', '')`, queue, group).Scan(&meta)
		})
		return meta
	}

	require.Equal(t, 1, pop(`SET LOCAL queen.pop_max_bytes = 1`, "q", "small").Partitions[0].Segments[0].Take)
	require.True(t, pop(`SET LOCAL queen.pop_waited = 'on'`, "deleted", "g").Unregistered)
	conflate := `SELECT queen.log_pop_conflation_v1('` + store.DefaultTenant().String() + `', 'newest', 'q', '', '', TRUE, FALSE, FALSE, 1, 1)`
	require.Equal(t, 9, pop(conflate, "q", "newest").Partitions[0].Segments[0].StartOff)
	require.Equal(t, 10, pop(`SELECT`, "q", "all").Partitions[0].Segments[0].Take, "the settings belong to one transaction")
}
