package e2e_test

import (
	"context"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestSuspensionAndTheTransactionsOfApplications(t *testing.T) {
	t.Parallel()
	s, tenant := startWithoutGrants(t, 1), uuid.NewString()
	c := s.WithTenantHeader(tenant)
	c.PushEach(t, "q", "p", 1)
	m := c.Pop(t, "q", "wait=true&leaseSeconds=3600")
	conn, err := pgx.Connect(t.Context(), s.DB.Application(t, tenant).URL())
	require.NoError(t, err)
	defer conn.Close(context.Background())
	run := func(sql string) error {
		_, err := conn.Exec(t.Context(), sql)
		return err
	}
	// suspend returns the processes for which the suspension still waits.
	suspend := func(id string, waitMs int) []uint32 {
		s.DB.Exec(t, `SELECT queen.tenants_suspend_v1(ARRAY[$1::UUID], 'operator')`, id)
		return harness.Value[[]uint32](t, s.DB, `SELECT queen.tenants_await_writers_v1(ARRAY[$1::UUID], $2)`, id, waitMs)
	}
	const long = 60000

	for _, call := range []string{
		`SELECT queen.send('q', '1')`,
		`SELECT queen.send('q', '1', deliver_at => now() + INTERVAL '1 hour')`,
		`SELECT queen.ack('` + m.PartitionID + `', NULL, '` + m.LeaseID + `', 0)`,
	} {
		for _, level := range []string{"READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"} {
			begin := `BEGIN ISOLATION LEVEL ` + level + `; SELECT 1`
			require.NoError(t, run(begin))
			require.Empty(t, suspend(uuid.NewString(), long))
			require.NoError(t, run(call), "another tenant was suspended after the snapshot")
			require.Empty(t, suspend(uuid.NewString(), long), "another tenant does not wait for this transaction")
			require.Contains(t, suspend(tenant, 30), conn.PgConn().PID())
			require.Equal(t, "suspending", harness.Value[string](t, s.DB, `SELECT state FROM queen.suspended_tenants WHERE tenant_id = $1`, tenant))
			require.NoError(t, run(`ROLLBACK`))
			require.Empty(t, suspend(tenant, long))
			require.ErrorContains(t, run(call), "QC001")
			operate(t, s.Client, "resume", tenant)

			require.NoError(t, run(begin))
			require.Empty(t, suspend(tenant, long))
			want := "QC001"
			if level == "SERIALIZABLE" {
				want += "|40001"
			}
			require.Regexp(t, want, run(call), "%s with a snapshot from before the suspension", level)
			require.NoError(t, run(`ROLLBACK`))
			operate(t, s.Client, "resume", tenant)
		}
		require.NoError(t, run(call))
	}
}
